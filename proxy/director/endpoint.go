package director

import (
	"context"
	"crypto/x509"
	"errors"
	"net"
	"strings"
	"sync/atomic"
	"time"

	"etcdops/discover/member"
	"etcdops/proxy/director/probe"
	"etcdops/proxy/director/state"
	"etcdops/proxy/director/timers"
	"etcdops/proxy/socket"
	"etcdops/proxy/stats"
)

// Endpoint is one client URL of one member. Only its counters change; its state is in the snapshot.
type Endpoint struct {
	probe.Location
	MemberID   member.MemberID
	MemberName string
	Fallback   bool // only in the list while no other endpoint can be reached; MemberID may be 0

	// All endpoints of a member share these counters, so that none decreases while the member is in the cluster.
	Answers *stats.Answers // the counts of the member's responses
	Latency *stats.Latency // the histograms of the member's response times
	Bytes   *socket.Bytes  // the traffic on the connections to the member

	d        *Director
	id       state.ID
	target   *probe.Target
	lastDial atomic.Pointer[failedDial] // nil unless the last attempt to connect has failed
	counters
}

// The caller of newEndpoint must hold loop.mu.
func (d *Director) newEndpoint(a state.AddEndpoint) *Endpoint {
	m := a.Member
	location, _ := probe.Locate(a.URL, m.ServerName) // the state machine has parsed it
	e := &Endpoint{
		Location: location, MemberID: m.ID, MemberName: m.Name, Fallback: a.IsFallback,
		Answers: &stats.Answers{}, Latency: &stats.Latency{}, Bytes: &socket.Bytes{}, d: d, id: a.Endpoint,
	}
	for _, other := range d.loop.endpoints {
		if other.target.ClusterID == m.ClusterID && other.MemberID == m.ID && other.MemberName == m.Name {
			e.Answers, e.Latency, e.Bytes = other.Answers, other.Latency, other.Bytes
		}
	}
	e.target = &probe.Target{Location: location, Options: &d.Options, ID: e.id, ClusterID: m.ClusterID, Bytes: e.Bytes, Events: d}
	if !e.Fallback {
		e.target.Advertiser = m
	}
	return e
}

// Status returns the endpoint's part of the current snapshot.
func (e *Endpoint) Status() *state.Status { return e.d.current().status(e) }

// IsRemoved reports whether the member no longer advertises this URL, or has left the cluster.
func (e *Endpoint) IsRemoved() bool { return e.Status().State == state.Removed }

func (e *Endpoint) hasMemberOf(other *Endpoint) bool {
	return e == other || (e.MemberID == other.MemberID && e.MemberID != 0)
}

// Name returns the member's name or, if it has none, its ID.
func (e *Endpoint) Name() string {
	if e.MemberName == "" {
		return e.MemberID.String()
	}
	return e.MemberName
}

// String returns the member's name and the URL, for logs.
func (e *Endpoint) String() string { return strings.TrimSpace(e.MemberName + " " + e.URL) }

// NeedsNoUser reports whether requests without a token need policy.NoUser on a connection to the endpoint. The v2 API
// has its own users, and ignores NoUser while its auth is off.
func (e *Endpoint) NeedsNoUser(c *socket.Conn, isV3 bool) bool {
	return c.CertUser && (!isV3 || !e.Status().RefusesNoUser)
}

// RequestUserLookup is called for a gRPC request without a token: see state/cert_user.go.
func (e *Endpoint) RequestUserLookup(now time.Time) {
	if e.Status().AwaitsUserLookup(now) {
		e.d.Report(state.UserLookupRequested{Endpoint: e.id})
	}
}

// RequestCheck asks for a check, because a connection or a call contradicts the endpoint's state.
func (e *Endpoint) RequestCheck() { e.d.request(e.d.current(), state.CheckRequested{Endpoint: e.id}) }

// RequestPing asks whether the member still answers, for calls that may rightly wait for hours.
func (e *Endpoint) RequestPing() {
	if v := e.d.current(); v.status(e).AwaitsPingRequest(time.Now()) {
		e.d.request(v, state.PingRequested{Endpoint: e.id})
	}
}

// Dial is DialAt for the address in the endpoint's URL.
func (e *Endpoint) Dial(ctx context.Context, proto string) (net.Conn, error) {
	return e.DialAt(ctx, e.Address, proto)
}

// DialAt is like probe.Target.Connect. The kernel accepts connections even if the member's process is frozen, so the relay
// must review the calls that wait for it. While the member is down, most calls get the error of another call's attempt.
func (e *Endpoint) DialAt(ctx context.Context, address, proto string) (net.Conn, error) {
	began := time.Now()
	if failed := e.lastDial.Load(); failed != nil && !e.Status().IsUsable && !e.takeDialTurn(failed) {
		return nil, failed.err
	}

	c, err := e.target.Connect(ctx, address, proto, e.ping())
	switch {
	case ctx.Err() != nil, errors.Is(err, probe.ErrOnlyGRPC):
		// Neither a cancelled call nor a member that only serves gRPC is a sign of bad health.
	case err != nil:
		e.lastDial.Store(&failedDial{err, began})
		e.RequestCheck()
	case e.lastDial.Swap(nil) != nil: // the result wakes the other calls
		e.d.Report(state.CheckNow{Endpoint: e.id})
	case !e.Status().IsUsable:
		e.RequestCheck()
	}
	return c, err
}

// failedDial is the result that calls share while a member is down.
type failedDial struct {
	err   error
	began time.Time // the start of the latest attempt, which may still be running
}

// takeDialTurn reports true for one call per timers.RedialBackoff.
func (e *Endpoint) takeDialTurn(last *failedDial) bool {
	return time.Since(last.began) >= timers.RedialBackoff && e.lastDial.CompareAndSwap(last, &failedDial{last.err, time.Now()})
}

// ProbeExit reports whether the process that served the endpoint has exited. It returns false if it can't find out quickly.
func (e *Endpoint) ProbeExit(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, timers.CloseReason)
	defer cancel()
	return e.target.Verify(ctx, e.Address, e.ping()) != nil && ctx.Err() == nil
}

func (e *Endpoint) ping() state.Probe {
	s := e.Status()
	return state.Probe{Question: state.Ping, Link: s.Link, RTT: s.RTT, Timeout: e.d.CheckTimeoutAt(s.RTT)}
}

// Chain returns the member's certificate from the latest handshake, followed by its issuers, or nil.
func (e *Endpoint) Chain() []*x509.Certificate { return e.target.Chain() }
