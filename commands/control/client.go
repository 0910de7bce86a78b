package control

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"etcdops/discover/datadir"
	"etcdops/discover/health"
	"etcdops/discover/member"
	"etcdops/discover/remote"
	"etcdops/promote"
	"etcdops/proxy/admin"
)

// The limits of the control socket, in bytes.
const (
	requestLimit = remote.BodyLimit
	answerLimit  = 4 * remote.BodyLimit // an answer says more about each member than etcd does
)

// ErrNoAnswer means that a proxy took too long to answer, for example because it is suspended.
var ErrNoAnswer = errors.New("the proxy does not answer (is its process suspended?)")

// ErrExiting means that a proxy has closed the connection without an answer.
var ErrExiting = errors.New("the proxy is exiting, and didn't answer")

// Client sends requests to a running proxy. Its errors wrap os.ErrPermission if the socket belongs
// to another user, os.ErrNotExist or ECONNREFUSED if no proxy is running, and ErrNoAnswer after a
// timeout. They are an *OldAgentError if the proxy must be restarted first.
type Client struct {
	Path string // of the control socket
	// Named means that the operator named the data directory. In this case, root also sends requests
	// to a proxy of the directory's owner. Otherwise, requests are only sent to proxies of the same
	// user, because they may contain a password.
	Named bool

	serviceUser int // root also trusts the user of an active service
}

// Report returns the agent's state and counters.
func (c *Client) Report(ctx context.Context) (*admin.Report, error) {
	report, err := reportRoute.call(ctx, c, struct{}{})
	if errors.Is(err, errUnknownRoute) {
		return c.formerReport(ctx)
	}
	return report, err
}

// Members makes the agent collect evidence. The user may be empty. An earlier release only has a health.Glance.
func (c *Client) Members(ctx context.Context, user promote.User, depth health.Depth) (*Members, error) {
	route := membersRoute
	if depth != health.Glance {
		route.timeout = listening
	}
	answer, err := route.call(ctx, c, membersRequest{user, depth})
	if err == nil && answer.Depth == "" {
		updateEvidence(&answer.Evidence)
	}
	return answer, err
}

// Measure makes the agent read the members' metrics twice, d apart. The user may be empty.
func (c *Client) Measure(ctx context.Context, user promote.User, d time.Duration) (*health.Measurement, error) {
	answer, err := measureRoute(d).call(ctx, c, measureRequest{user, d})
	return answer, c.oldAgent(ctx, err)
}

// Discover makes the agent search for its cluster once more, as it does at a start.
func (c *Client) Discover(ctx context.Context) (*Discovery, error) {
	answer, err := discoveryRoute.call(ctx, c, struct{}{})
	return answer, c.oldAgent(ctx, err)
}

// AcceptCluster makes the agent follow another cluster. If it refuses, the error is a *RefusedError.
func (c *Client) AcceptCluster(ctx context.Context, id member.ClusterID) (*AcceptAnswer, error) {
	return acceptRoute.call(ctx, c, acceptRequest{id})
}

// Change starts, continues or ends a promotion or demotion.
func (c *Client) Change(ctx context.Context, action Action, r ChangeRequest) (*ChangeAnswer, error) {
	answer, err := changeRoute(action).call(ctx, c, r)
	return answer, c.oldAgent(ctx, err)
}

// State returns the agent's phase. If an earlier release reports none, it is one that commands treat alike.
func (c *Client) State(ctx context.Context) (*State, error) {
	s, err := stateRoute.call(ctx, c, struct{}{})
	switch {
	case err != nil || s.Phase != "":
	case s.Plan == nil:
		s.Phase = promote.PhaseProxy
	case s.Demoting:
		s.Phase = promote.PhaseLeaving
	case s.Undoing:
		s.Phase = promote.PhaseUndoing
	case !s.Member:
		s.Phase = promote.PhaseLearner
	case len(s.Left) > 0:
		s.Phase = promote.PhaseFinishing
	default:
		s.Phase = promote.PhaseMember
	}
	return s, c.oldAgent(ctx, err)
}

// RefusedError means that the proxy refused a request.
type RefusedError struct{ Reason string }

func (e *RefusedError) Error() string { return e.Reason }

func (r route[Request, Answer]) call(ctx context.Context, c *Client, request Request) (*Answer, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, r.timeout, ErrNoAnswer)
	defer cancel()
	res, err := r.send(ctx, c, request)
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	body, err := remote.ReadAll(res.Body, "response", answerLimit)
	if err != nil {
		return nil, c.failure(ctx, err)
	}
	answer := new(Answer)
	if err := json.Unmarshal(body, answer); err != nil {
		return nil, fmt.Errorf("read the response of the proxy at %s: %w", c.Path, err)
	}
	return answer, nil
}

// send returns a successful response, whose body the caller must close.
func (r route[Request, Answer]) send(ctx context.Context, c *Client, request Request) (*http.Response, error) {
	asked, _ := json.Marshal(request) // can't fail for these types
	if len(asked) > requestLimit {    // the agent would close the connection while this is being sent
		return nil, c.failure(ctx, &remote.TooLargeError{What: "request", Limit: requestLimit})
	}
	req, _ := http.NewRequestWithContext(ctx, r.method, "http://proxy"+r.path, bytes.NewReader(asked)) // can't fail for these paths
	if r, ok := any(request).(membersRequest); ok && r.Name != "" {
		req.SetBasicAuth(r.Name, r.Password)
	}
	client := http.Client{Transport: &http.Transport{
		DisableKeepAlives: true, MaxResponseHeaderBytes: remote.HeaderLimit,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) { return c.dial(ctx) },
	}}
	res, err := client.Do(req)
	if err != nil {
		return nil, c.failure(ctx, err)
	} else if res.StatusCode == http.StatusOK {
		return res, nil
	}
	defer res.Body.Close()
	var refusal struct{ Error string }
	body, err := remote.ReadAll(res.Body, "response", answerLimit)
	switch {
	case err != nil:
		return nil, c.failure(ctx, err)
	case res.StatusCode == http.StatusConflict && json.Unmarshal(body, &refusal) == nil && refusal.Error != "":
		return nil, &RefusedError{refusal.Error}
	case res.StatusCode == http.StatusNotFound:
		return nil, errUnknownRoute
	}
	return nil, fmt.Errorf("the proxy at %s responded with %s: %s", c.Path, res.Status, body)
}

// failure explains why a request has no complete response.
func (c *Client) failure(ctx context.Context, err error) error {
	if request, ok := errors.AsType[*url.Error](err); ok { // its URL means nothing to users
		err = request.Err
	}
	if errors.Is(context.Cause(ctx), ErrNoAnswer) || errors.Is(err, syscall.EAGAIN) { // connect(2): the socket's queue is full
		err = ErrNoAnswer
	} else if isClosed(err) {
		return ErrExiting
	}
	return fmt.Errorf("request to the proxy at %s: %w", c.Path, err)
}

func isClosed(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
}

// dial connects to the socket. It returns an error if the user that listens there isn't trusted.
func (c *Client) dial(ctx context.Context) (net.Conn, error) {
	conn, err := datadir.DialSocket(ctx, c.Path)
	if err != nil {
		return nil, err
	}
	uid, err := peerUID(conn)
	if err == nil && uid != os.Geteuid() && !c.isOwner(uid) {
		err = fmt.Errorf("the socket belongs to user %d: %w", uid, os.ErrPermission)
	}
	if err != nil {
		_ = conn.Close()
		return nil, err
	}
	return conn, nil
}

// isOwner reports whether the user runs the service, or owns the data directory that the operator named.
// Only root trusts that user.
func (c *Client) isOwner(uid int) bool {
	info, err := os.Stat(filepath.Dir(filepath.Dir(c.Path)))
	return os.Geteuid() == 0 && (uid == c.serviceUser || c.Named && err == nil && int(info.Sys().(*syscall.Stat_t).Uid) == uid)
}
