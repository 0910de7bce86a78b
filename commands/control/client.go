package control

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"time"

	"etcdops/commands/maintenance"
	"etcdops/discover/datadir"
	"etcdops/discover/health"
	"etcdops/discover/health/measure"
	"etcdops/discover/member"
	"etcdops/discover/remote"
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

// IsNotRunning reports whether an error of a Client means that no process listens on the control socket.
func IsNotRunning(err error) bool {
	return errors.Is(err, os.ErrNotExist) || errors.Is(err, syscall.ECONNREFUSED)
}

// Client sends requests to a running proxy. Its errors wrap os.ErrPermission if the socket belongs
// to another user, os.ErrNotExist or ECONNREFUSED if no proxy is running, and ErrNoAnswer after a
// timeout. They are an *OldAgentError if the agent must be restarted first.
type Client struct {
	Path string // the path of the control socket
	// Named means that the operator named the data directory. In this case, root also sends requests
	// to a proxy of the directory's owner. Otherwise, requests are only sent to proxies of the same
	// user, because they may contain a password.
	Named bool

	serviceUser int         // root also trusts the user of an active service
	isCurrent   atomic.Bool // checkVersion has passed
}

// IsListening reports whether an agent may be listening on the socket. It sends no request.
func (c *Client) IsListening(ctx context.Context) bool {
	conn, err := c.dial(ctx)
	if err == nil {
		_ = conn.Close()
	}
	return !IsNotRunning(err)
}

// Report returns the agent's state and counters. An agent that is too old for other requests may still answer this one.
func (c *Client) Report(ctx context.Context) (*admin.Report, error) {
	return ReportRoute.call(ctx, c, struct{}{})
}

// Members makes the agent collect evidence. The user may be empty.
func (c *Client) Members(ctx context.Context, r MembersRequest) (*Members, error) {
	route := MembersRoute
	if r.Depth > health.DepthStatus {
		route.timeout = heartbeatsTimeout
	}
	return route.call(ctx, c, r)
}

// Call implements maintenance.Caller.
func (c *Client) Call(ctx context.Context, r maintenance.Request) (maintenance.Answer, error) {
	answer, err := MaintenanceRoute(r.Operation).call(ctx, c, r)
	if err != nil {
		return maintenance.Answer{}, err
	}
	return *answer, nil
}

// Measure makes the agent read the members' metrics twice, d apart. The user may be empty.
func (c *Client) Measure(ctx context.Context, user remote.Credentials, d time.Duration, metricsURLs ...string) (*measure.Measurement, error) {
	return MeasureRoute(d).call(ctx, c, MeasureRequest{user, d, metricsURLs})
}

// Discover makes the agent search for its cluster once more, as it does at a start.
func (c *Client) Discover(ctx context.Context) (*Discovery, error) {
	return DiscoveryRoute.call(ctx, c, struct{}{})
}

// AcceptCluster makes the agent follow another cluster. If it refuses, the error is a *RefusedError.
func (c *Client) AcceptCluster(ctx context.Context, id member.ClusterID) (*AcceptAnswer, error) {
	return AcceptRoute.call(ctx, c, AcceptRequest{id})
}

// Change starts, continues or ends a promotion or demotion.
func (c *Client) Change(ctx context.Context, action Action, r ChangeRequest) (*ChangeAnswer, error) {
	return ChangeRoute(action).call(ctx, c, r)
}

// State returns the agent's phase.
func (c *Client) State(ctx context.Context) (*State, error) {
	return StateRoute.call(ctx, c, struct{}{})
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
	if os.Geteuid() != 0 {
		return false
	}
	return uid == c.serviceUser || (c.Named && err == nil && int(info.Sys().(*syscall.Stat_t).Uid) == uid)
}
