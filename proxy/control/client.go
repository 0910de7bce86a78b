// Package control connects commands to a running proxy. [Registered] finds the proxies on this
// machine. A [Client] sends requests to a proxy's control socket, and package admin answers them.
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
	"strconv"
	"syscall"
	"time"

	"github.com/tailscale/peercred"

	"etcdops/discover/datadir"
)

const (
	getTimeout  = 10 * time.Second
	postTimeout = 30 * time.Second // longer than it takes to run "etcd --version"
	answerLimit = 16 << 20         // bytes
)

// ErrNoAnswer means that a proxy took too long to answer, for example because it is suspended.
var ErrNoAnswer = errors.New("the proxy does not answer (is its process suspended?)")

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

// Socket returns the path of the control socket of the proxy in a data directory.
func Socket(dataDir string) string {
	return filepath.Join(dataDir, datadir.StateFolder, "control.sock")
}

// Get sends a GET request and decodes the JSON response into v. If editRequest isn't nil, Get calls
// it before it sends the request. The timeout is 10 s, unless ctx has a deadline.
func (c *Client) Get(ctx context.Context, path string, editRequest func(*http.Request), v any) error {
	timeout := getTimeout
	if deadline, ok := ctx.Deadline(); ok {
		timeout = time.Until(deadline)
	}
	return c.do(ctx, http.MethodGet, path, timeout, nil, editRequest, v)
}

// Post sends a POST request with a JSON body, and decodes the response into v. Both values may be
// nil. If the proxy refuses, the error is a *RefusedError. The timeout is 30 s.
func (c *Client) Post(ctx context.Context, path string, request, v any) error {
	body, err := json.Marshal(request)
	if err != nil {
		return err
	}
	return c.do(ctx, http.MethodPost, path, postTimeout, body, nil, v)
}

// RefusedError means that the proxy refused a request.
type RefusedError struct{ Reason string }

func (e *RefusedError) Error() string { return e.Reason }

func (c *Client) do(ctx context.Context, method, path string, timeout time.Duration, asked []byte, editRequest func(*http.Request), v any) error {
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, ErrNoAnswer)
	defer cancel()
	req, _ := http.NewRequestWithContext(ctx, method, "http://proxy"+path, bytes.NewReader(asked)) // can't fail: all paths are constants
	if editRequest != nil {
		editRequest(req)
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
		return fmt.Errorf("request to the proxy at %s: %w", c.Path, err)
	}
	var refusal struct{ Error string }
	switch {
	case res.StatusCode == http.StatusConflict && json.Unmarshal(body, &refusal) == nil && refusal.Error != "":
		return &RefusedError{refusal.Error}
	case res.StatusCode != http.StatusOK:
		return fmt.Errorf("the proxy at %s responded with %s: %s", c.Path, res.Status, body)
	case v == nil:
		return nil
	}
	if err := json.Unmarshal(body, v); err != nil {
		return fmt.Errorf("read the response of the proxy at %s: %w", c.Path, err)
	}
	return nil
}

// dial connects to the socket. It returns an error if the user that listens there isn't trusted.
func (c *Client) dial(ctx context.Context) (net.Conn, error) {
	conn, err := datadir.DialSocket(ctx, c.Path)
	if err != nil {
		return nil, err
	}
	uid, err := PeerUID(conn)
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

// PeerUID returns the user at the other end of a unix socket.
func PeerUID(conn net.Conn) (int, error) {
	creds, err := peercred.Get(conn)
	if err != nil {
		return 0, err
	}
	id, _ := creds.UserID()
	return strconv.Atoi(id)
}
