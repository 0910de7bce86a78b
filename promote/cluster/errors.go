package cluster

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"etcdops/discover/member"
	"etcdops/discover/prose"
	"etcdops/discover/quote"
	"etcdops/discover/remote"
)

// Errors for a wrong user, if the cluster has auth enabled. If the user is missing, the error is
// remote.ErrNeedsUser.
var (
	ErrWrongPassword = errors.New("wrong user name or password")
	ErrNeedsRoot     = errors.New("only an etcd user that has the root role can change the members")
)

// UserHint says what to do about these errors.
const UserHint prose.Text = "add --user NAME --password-file FILE for an etcd user that has the root role"

var errUnstarted = errors.New("was added, but has never started")

// IsBusy reports whether a change has failed because another member is joining or leaving, or has just started.
func IsBusy(err error) bool {
	return errors.Is(err, errUnstarted) || errors.Is(err, rpctypes.ErrTooManyLearners) || errors.Is(err, rpctypes.ErrUnhealthy)
}

// UnknownOutcomeError reports that a change was requested, but it is unknown whether the cluster has
// made the change or will still make it. The member list will show the result.
type UnknownOutcomeError struct{ Err error }

func (e *UnknownOutcomeError) Error() string {
	return "it is unknown whether the cluster was changed: " + quote.OneLine(e.Err.Error())
}

func (e *UnknownOutcomeError) Unwrap() error { return e.Err }

// VoterError reports that a member wasn't removed because it is a voter.
type VoterError struct{ ID member.MemberID }

func (e *VoterError) Error() string {
	return fmt.Sprintf("member %s is already a voter", e.ID)
}

// LearnerError reports why the new member can't become a voter, or doesn't serve requests.
type LearnerError struct{ prose.Problem }

// NewLearnerError returns a LearnerError. The hint may be empty.
func NewLearnerError(message string, hint prose.Text) *LearnerError {
	return &LearnerError{prose.Problem{Message: message, Hint: hint}}
}

// outcome is the result of a request for a change.
type outcome int

const (
	refused   outcome = iota // nothing was changed, and repeating the request won't help
	transient                // nothing was changed; repeat the request, or check the member list
	unknown                  // the cluster may have made the change
)

var transientErrors = []error{
	// The voter hasn't been connected to a quorum for five seconds yet, is overloaded, or doesn't
	// know our token.
	rpctypes.ErrUnhealthy, rpctypes.ErrTooManyRequests, rpctypes.ErrInvalidAuthToken, rpctypes.ErrAuthOldRevision,
	rpctypes.ErrMemberExist, rpctypes.ErrPeerURLExist, rpctypes.ErrMemberNotFound,
}

// classify returns the outcome of a request. It compares the texts of errors, because their codes
// differ between versions of etcd.
func classify(err error) outcome {
	switch {
	case slices.ContainsFunc(transientErrors, func(known error) bool { return errors.Is(err, known) }):
		return transient
	case IsAuth(err):
		return refused
	}
	code := status.Code(err)
	var etcd rpctypes.EtcdError
	if errors.As(err, &etcd) {
		code = etcd.Code()
	}
	switch code {
	case codes.InvalidArgument, codes.NotFound, codes.AlreadyExists, codes.PermissionDenied,
		codes.Unauthenticated, codes.FailedPrecondition, codes.Unimplemented, codes.OutOfRange:
		return refused
	}
	return unknown
}

func authProblem(err error) error {
	switch {
	case errors.Is(err, rpctypes.ErrAuthFailed):
		return ErrWrongPassword
	case errors.Is(err, rpctypes.ErrPermissionDenied):
		return ErrNeedsRoot
	}
	return err
}

// IsAuth reports whether a request has failed because the user is missing or wrong.
func IsAuth(err error) bool {
	return errors.Is(err, remote.ErrNeedsUser) || errors.Is(err, ErrWrongPassword) || errors.Is(err, ErrNeedsRoot)
}

// isPermanent reports whether a retry would be pointless, even with another voter.
func isPermanent(err error) bool {
	var wrong *member.WrongClusterError
	var learner *LearnerError
	return IsAuth(err) || errors.As(err, &wrong) || errors.As(err, &learner)
}

// Describe returns the name and ID of a member for a message.
func Describe(m member.Member) string {
	name := m.Name
	if !m.Started() {
		name = "unstarted, " + strings.Join(m.PeerURLs, " ")
	}
	return fmt.Sprintf("member %s (%s)", m.ID, name)
}
