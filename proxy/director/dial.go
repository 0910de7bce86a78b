package director

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"time"

	"etcdops/discover/dial"
	"etcdops/discover/member"
	"etcdops/discover/remote"
	"etcdops/proxy/socket"
)

// handshakeTimeout limits the TLS handshake with a member, as in etcd's proxy.
const handshakeTimeout = 10 * time.Second

// Network replaces the real network in a simulation.
type Network interface {
	// Dial is like dial.Dial, but returns a socket.Simulated.
	Dial(ctx context.Context, network, address string, timeout time.Duration) (net.Conn, error)
}

// DialError reports that connecting to a member failed, so nothing was sent.
type DialError struct {
	URL  string
	Step string // the step that failed: "dial", "TLS handshake", "verify", "HTTP" or "HTTP/2 set-up"
	Err  error
}

func (e *DialError) Error() string { return fmt.Sprintf("%s %s: %v", e.Step, e.URL, e.Err) }

func (e *DialError) Unwrap() error { return e.Err }

// Dial connects to the endpoint for an application protocol, "h2" or "http/1.1", and verifies that
// a member of the cluster answers there. Every error is a *DialError, which wraps a
// *member.WrongClusterError if a member of another cluster answers, or ErrOnlyGRPC.
//
// The kernel accepts connections even if the member's process hangs. So if dialling takes a long
// time, Dial requests a check, and returns an error if the check fails.
func (e *Endpoint) Dial(ctx context.Context, proto string) (net.Conn, error) {
	defer time.AfterFunc(graceTime+e.trips(checkTrips), e.RequestCheck).Stop()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	if l := e.link.Load(); l != nil && l.ctx.Err() == nil {
		defer context.AfterFunc(l.ctx, func() {
			if !l.lost.Load() {
				cancel(errGone)
			}
		})()
	}
	c, err := e.dial(ctx, proto)
	if err == nil {
		err = e.verify(ctx, c.RemoteAddr())
	}
	if err == nil && proto != "h2" && e.refusesHTTP(ctx) {
		if err = e.verify(ctx, c.RemoteAddr()); err == nil { // otherwise, the member has just exited
			_ = c.Close()
			return nil, &DialError{e.URL, "HTTP", ErrOnlyGRPC}
		}
	}
	if ctx.Err() == nil && (err != nil || !e.Usable()) {
		e.RequestCheck()
	}
	if err == nil {
		return c, nil
	}
	if c != nil {
		_ = c.Close()
	}
	err = e.checkURL(err)
	failed, ok := errors.AsType[*DialError](err)
	if !ok {
		failed = &DialError{e.URL, "verify", err}
	}
	return nil, failed
}

// checkURL adds a hint to an error if the member advertises a URL that can't work here. The new
// error isn't a *member.WrongClusterError, because accepting the other cluster would be a mistake.
func (e *Endpoint) checkURL(err error) error {
	hint := e.member.URLHint(e.URL, err)
	if hint == "" || errors.Is(err, ErrLoop) {
		return err
	}
	if failed, ok := errors.AsType[*DialError](err); ok {
		return &DialError{failed.URL, failed.Step, fmt.Errorf("%w: %s", failed.Err, hint)}
	}
	if errors.As(err, new(*member.WrongClusterError)) {
		err = errors.New(err.Error())
	}
	return fmt.Errorf("%w: %s", err, hint)
}

const endedTimeout = 100 * time.Millisecond

// Ended reports whether the process that served the endpoint has exited. It returns false if it
// can't find out within endedTimeout.
func (e *Endpoint) Ended(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, endedTimeout)
	defer cancel()
	return e.verify(ctx, nil) != nil && ctx.Err() == nil
}

// verify returns nil if a member of the cluster answers at address or, if that is nil, at any address of the
// endpoint. While the link is open, the same process is listening, so verify uses the link.
func (e *Endpoint) verify(ctx context.Context, address net.Addr) error {
	if e.ClusterID == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeoutCause(ctx, e.answerTimeout(), errSilent)
	defer cancel()
	l, err := e.ask(ctx, address)
	if err == nil && l != e.link.Load() {
		l.close()
	}
	return err
}

// dial connects to the endpoint, without verifying who answers.
func (e *Endpoint) dial(ctx context.Context, proto string) (net.Conn, error) {
	connect := dial.Dial
	if e.d.Network != nil {
		connect = e.d.Network.Dial
	}
	nc, err := connect(ctx, e.Network, e.Address, e.d.DialTimeout)
	if err != nil {
		if op, ok := errors.AsType[*net.OpError](err); ok {
			err = op.Err // DialError already has the address
		}
		if ctx.Err() != nil {
			err = context.Cause(ctx)
		}
		return nil, &DialError{e.URL, "dial", err}
	}
	c := socket.New(nc, nil)
	c.Count = e.Bytes
	if !e.TLS {
		return c, nil
	}
	conf := e.d.TLS.Load()
	c.CertUser = e.d.hidesUser(conf)
	hctx, cancel := context.WithTimeoutCause(ctx, handshakeTimeout, errSilent)
	defer cancel()
	t, err := remote.Handshake(hctx, c, conf, e.Host, proto)
	e.recordCertificate(t, err)
	switch {
	case err != nil && hctx.Err() != nil:
		err = context.Cause(hctx)
	case err == nil && proto == "h2" && t.ConnectionState().NegotiatedProtocol != proto:
		err = errors.New("the member did not negotiate HTTP/2")
	}
	if err != nil {
		_ = nc.Close()
		return nil, &DialError{e.URL, "TLS handshake", remote.Explain(e.d.Explain, err)}
	}
	return t, nil
}

// hidesUser reports whether members must ignore the user in our certificate.
func (d *Director) hidesUser(conf *tls.Config) bool {
	return !d.AllowClientCertCN && conf != nil && len(conf.Certificates) > 0
}
