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
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"etcdops/discover/datadir"
	"etcdops/discover/member"
	"etcdops/promote"
	"etcdops/proxy/admin"
)

const answerLimit = 16 << 20 // bytes

// ErrNoAnswer means that a proxy took too long to answer, for example because it is suspended.
var ErrNoAnswer = errors.New("the proxy does not answer (is its process suspended?)")

// ErrOldAgent means that the running proxy doesn't know a request.
var ErrOldAgent = errors.New("this proxy still runs an earlier version of etcdops")

// Client sends requests to a running proxy. Its errors wrap os.ErrPermission if the socket belongs
// to another user, os.ErrNotExist or ECONNREFUSED if no proxy is running, and ErrNoAnswer after a
// timeout.
type Client struct {
	Path string // of the control socket
	// Named means that the operator named the data directory. In this case, root also sends requests
	// to a proxy of the directory's owner. Otherwise, requests are only sent to proxies of the same
	// user, because they may contain a password.
	Named bool
}

// Report returns the agent's state and counters.
func (c *Client) Report(ctx context.Context) (*admin.Report, error) {
	return reportRoute.call(ctx, c, struct{}{})
}

// Members makes the agent ask the members for their status. The user may be empty.
func (c *Client) Members(ctx context.Context, user promote.User) (*Members, error) {
	return membersRoute.call(ctx, c, user)
}

// AcceptCluster makes the agent follow another cluster. If it refuses, the error is a *RefusedError.
func (c *Client) AcceptCluster(ctx context.Context, id member.ClusterID) (*AcceptAnswer, error) {
	return acceptRoute.call(ctx, c, acceptRequest{id})
}

// Change starts, continues or ends a promotion or demotion.
func (c *Client) Change(ctx context.Context, action Action, r ChangeRequest) (*ChangeAnswer, error) {
	return changeRoute(action).call(ctx, c, r)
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
	return s, err
}

// RefusedError means that the proxy refused a request.
type RefusedError struct{ Reason string }

func (e *RefusedError) Error() string { return e.Reason }

func (r route[Request, Answer]) call(ctx context.Context, c *Client, request Request) (*Answer, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, r.timeout, ErrNoAnswer)
	defer cancel()
	asked, _ := json.Marshal(request)                                                                  // can't fail for these types
	req, _ := http.NewRequestWithContext(ctx, r.method, "http://proxy"+r.path, bytes.NewReader(asked)) // nor for these paths
	if user, ok := any(request).(promote.User); ok && user.Name != "" {
		req.SetBasicAuth(user.Name, user.Password)
	}
	client := http.Client{Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext:       func(ctx context.Context, _, _ string) (net.Conn, error) { return c.dial(ctx) },
	}}
	res, err := client.Do(req)
	var body []byte
	if err == nil {
		defer res.Body.Close()
		body, err = io.ReadAll(io.LimitReader(res.Body, answerLimit))
	}
	if err != nil {
		if request, ok := errors.AsType[*url.Error](err); ok { // its URL means nothing to users
			err = request.Err
		}
		if errors.Is(context.Cause(ctx), ErrNoAnswer) || errors.Is(err, syscall.EAGAIN) { // connect(2): the socket's queue is full
			err = ErrNoAnswer
		}
		return nil, fmt.Errorf("request to the proxy at %s: %w", c.Path, err)
	}
	var refusal struct{ Error string }
	switch {
	case res.StatusCode == http.StatusConflict && json.Unmarshal(body, &refusal) == nil && refusal.Error != "":
		return nil, &RefusedError{refusal.Error}
	case res.StatusCode == http.StatusNotFound:
		return nil, ErrOldAgent
	case res.StatusCode != http.StatusOK:
		return nil, fmt.Errorf("the proxy at %s responded with %s: %s", c.Path, res.Status, body)
	}
	answer := new(Answer)
	if err := json.Unmarshal(body, answer); err != nil {
		return nil, fmt.Errorf("read the response of the proxy at %s: %w", c.Path, err)
	}
	return answer, nil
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

// isOwner reports whether the user owns the data directory that the operator named. Only root trusts
// that user.
func (c *Client) isOwner(uid int) bool {
	info, err := os.Stat(filepath.Dir(filepath.Dir(c.Path)))
	return c.Named && os.Geteuid() == 0 && err == nil && int(info.Sys().(*syscall.Stat_t).Uid) == uid
}

// RunDirs returns the folders where proxies register: the user's runtime directory first.
func RunDirs(getenv func(string) string) []string {
	var dirs []string
	d := getenv("XDG_RUNTIME_DIR")
	if info, err := os.Stat(d); filepath.IsAbs(d) && (err != nil || datadir.Trusted(info)) { // after sudo -E, it belongs to another user
		dirs = append(dirs, filepath.Join(d, "etcdops"))
	}
	return append(dirs, "/run/etcdops")
}

// If a proxy doesn't answer within registeredTimeout, it still counts as running.
const registeredTimeout = 2 * time.Second

// Registered returns the proxies that are running in this network namespace, from the first
// directory in dirs that lists any. It ignores the files of dead proxies, and files that a user
// other than root or the current one could have written.
func Registered(ctx context.Context, dirs []string) []*Registration {
	for _, path := range dirs {
		dir, err := datadir.Open(path)
		if err != nil {
			continue
		}
		defer dir.Close()
		info, err := dir.Lstat(".")
		if err != nil || !datadir.Trusted(info) {
			continue
		}
		names, _ := dir.Names()
		found := make([]*Registration, len(names))
		var asking sync.WaitGroup
		for i, name := range names {
			asking.Go(func() { found[i] = registered(ctx, dir, name) })
		}
		asking.Wait()
		if found = slices.DeleteFunc(found, func(r *Registration) bool { return r == nil }); len(found) > 0 {
			return found
		}
	}
	return nil
}

// registered reads one registration. It returns nil if the proxy is no longer running.
func registered(ctx context.Context, dir *datadir.Dir, name string) *Registration {
	file, err := dir.OpenFile(name, os.O_RDONLY)
	if err != nil {
		return nil
	}
	defer file.Close()
	var r Registration
	if json.NewDecoder(file).Decode(&r) != nil || strings.TrimSpace(r.Control) == "" || r.Network != networkNamespace() {
		return nil
	}
	ctx, cancel := context.WithTimeoutCause(ctx, registeredTimeout, ErrNoAnswer)
	defer cancel()
	report, err := (&Client{Path: r.Control}).Report(ctx)
	if r.Mode = "unknown"; err == nil {
		r.Mode = report.Status.Mode
	}
	if errors.Is(err, os.ErrNotExist) || errors.Is(err, syscall.ECONNREFUSED) {
		return nil
	}
	r.Forbidden = errors.Is(err, os.ErrPermission)
	info, err := file.Stat()
	if err != nil || r.Forbidden && int(info.Sys().(*syscall.Stat_t).Uid) == os.Geteuid() {
		return nil // our proxy has exited, and the socket now belongs to another user
	}
	return &r
}
