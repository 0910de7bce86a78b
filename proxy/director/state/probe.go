package state

import (
	"errors"
	"fmt"
	"syscall"
	"time"

	"google.golang.org/grpc/codes"

	"etcdops/discover/member"
	"etcdops/discover/prose"
	"etcdops/discover/remote"
)

// ProbeID identifies a probe, and the link that it has opened. Later probes have higher IDs, and 0 is none.
type ProbeID uint64

// Question is what a probe asks.
type Question string

// The questions.
const (
	// Ping asks whether a member of the cluster answers. It needs no quorum.
	Ping Question = "ping"
	// Read asks whether the member answers a linearizable read.
	Read Question = "read"
	// Check is a Ping and a Read. If it passes on a new connection, that stays open as the link, until CancelProbe.
	Check Question = "check"
	// AwaitLeader is a Read that also succeeds if the member says that it has no leader.
	AwaitLeader Question = "await-leader"
	// WhoLeads asks for the leader and the term.
	WhoLeads Question = "who-leads"
	// Renew sends a keep-alive, which a follower passes on to the leader's peer URL.
	Renew Question = "renew"
	// Handshake only fetches the member's certificate.
	Handshake Question = "handshake"
	// LookUpUser asks whether our certificate names a user with a role. It adds an entry to the cluster's log.
	LookUpUser Question = "look-up-user"
	// AwaitClose opens an idle HTTP/1.1 connection within the timeout, and succeeds when the member closes it.
	AwaitClose Question = "await-close"
)

// Probe is the action of asking a member something. The answer is a Result.
type Probe struct {
	ID       ProbeID
	Endpoint ID
	Question Question
	Timeout  time.Duration
	Link     ProbeID // the endpoint's link; without one, the probe uses a new connection
	NewConn  bool    // the probe uses a new connection even if there is a link
	RTT      time.Duration

	UntilPause bool // AwaitLeader also succeeds after a short pause of the member itself
	// IsComparison means that this probe's answer counts against an earlier probe, so it must not overtake the earlier
	// one's answer within the proxy.
	IsComparison bool
}

// Result is the event at the end of a probe.
type Result struct {
	Probe   ProbeID
	Err     error
	Reached bool            // a member of the cluster has answered, even if Err isn't nil
	Member  member.MemberID // the member that has answered; 0 if a proxy has
	// Took is the duration of a Read or of a Check's read, not counting an election. For AwaitClose, it is how long the
	// connection was idle.
	Took time.Duration

	// For AwaitLeader.
	IsLeaderless bool       // the member says that it has no leader
	IsLogged     bool       // the member logs an error for each such read
	Read         LeaderRead // the read that the member has answered, if a relay may repeat it

	HasRole bool // for LookUpUser

	OpenedLink bool      // see Check
	LinkHeard  time.Time // when Probe.Link last received anything

	Leader member.MemberID // the leader's ID, for WhoLeads; 0 if it is unknown
	Term   uint64          // the Raft term, for WhoLeads; 0 if it is unknown
}

// LeaderRead is a gRPC call that shows that a member has a leader. Which call that is depends on the member's auth
// settings. The zero value is none.
type LeaderRead struct {
	Method  string
	Message string     // the encoded request
	Code    codes.Code // the status code of the answer, which may be a refusal
}

func (r Result) apply(m *Machine) {
	if handle := m.probes[r.Probe]; handle != nil {
		delete(m.probes, r.Probe)
		handle(r)
	}
}

// Reasons why an endpoint isn't serving.
var (
	ErrTimeout       = errors.New("no answer")
	ErrOthersAnswer  = fmt.Errorf("%w, while other members answer", ErrTimeout)
	ErrLoop          = errors.New("requests come back to this proxy")
	ErrDefragmenting = errors.New("the member is being defragmented")
	ErrGone          = errors.New("the member is no longer serving requests")
)

// reasonError makes any error comparable, so that snapshots are.
type reasonError struct{ error }

func (e *reasonError) Unwrap() error { return e.error }

// Prose returns the text, for prose.OfError.
func (e *reasonError) Prose() prose.Text { return prose.OfError(e.error) }

// DialError reports that connecting to a member failed, so nothing was sent.
type DialError struct {
	URL  string
	Step string // the step that failed: "dial", "TLS handshake", "verify", "HTTP" or "HTTP/2 set-up"
	Err  error
}

func (e *DialError) Error() string { return fmt.Sprintf("%s %s: %v", e.Step, e.URL, e.Err) }

func (e *DialError) Unwrap() error { return e.Err }

// isNoResponse reports whether a probe has failed only because the endpoint didn't respond. A process that is exiting
// can cause any of these errors.
func isNoResponse(err error) bool {
	failed, ok := errors.AsType[*DialError](err)
	return (ok && failed.Step == "dial") || errors.Is(err, ErrTimeout) || errors.Is(err, remote.ErrClosed)
}

// MayRecover reports whether a connection's error may end without an operator, because the member only doesn't respond.
func MayRecover(err error) bool { return isNoResponse(err) || errors.Is(err, ErrGone) }

// isSilence is like isNoResponse, but false for a refused or closed connection. That says nothing about open calls:
// the process has exited, or is completing them.
func isSilence(err error) bool { return isNoResponse(err) && !isClosed(err) }

func isClosed(err error) bool {
	return errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, remote.ErrClosed)
}
