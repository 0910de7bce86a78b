package director

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"etcdops/discover/member"
	"etcdops/proxy/socket"
	"etcdops/proxy/stats"
)

// Endpoint is one client URL of one member.
type Endpoint struct {
	URL        string // as the member advertises it
	MemberID   member.MemberID
	MemberName string
	ClusterID  member.ClusterID // the cluster that the member must belong to; 0 means any
	Network    string           // "tcp" or "unix"
	Address    string           // host:port or path
	Host       string           // the name that a TLS certificate must be valid for
	TLS        bool
	Fallback   bool // only in the list while no other endpoint can be reached; MemberID may be 0

	// All endpoints of a member share these counters.
	Answers *stats.Answers // of the member's responses
	Latency *stats.Latency // of the member's responses
	Bytes   *socket.Bytes  // on the connections to the member

	d             *Director
	member        member.Member   // for hints
	hostHeader    string          // see host.go
	ctx           context.Context // the context of follow; nil if the director doesn't run
	stop          context.CancelFunc
	left          atomic.Bool  // no longer on the member list
	load          atomic.Int64 // sessions that use the endpoint
	health        atomic.Int32
	link          atomic.Pointer[link] // open while the member serves
	request       chan struct{}        // receives requests for a check
	served        atomic.Bool          // the endpoint has served at least once
	otherAnswered atomic.Bool          // another member answered during the check
	storedSince   atomic.Bool          // this member has stored a write since another one answered
	refusesNoUser atomic.Bool          // the member refuses policy.NoUser although auth is off

	writeSent      atomic.Int64              // the time since epoch of the first write after the last answered one, or 0
	writesOpen     int                       // the writes since then that weren't abandoned
	writesMu       sync.Mutex                // guards writesOpen
	repeatedInVain atomic.Pointer[time.Time] // when a proof last went to a client because the error has lasted

	history     stats.History // whether the endpoint serves
	certificate atomic.Pointer[Certificate]

	// These are for the choice among members. The times count from epoch.
	isNamed     bool         // by Director.Prefer
	steadyAt    atomic.Int64 // see steadyTime
	servedUntil atomic.Int64 // when it last stopped serving, or 0
	revision    atomic.Int64 // at the last check
	progress    progress

	path

	// These are guarded by d.mu.
	reason     error     // why the endpoint is not serving
	checked    time.Time // when the latest check began
	failed     time.Time // when the endpoint stopped serving
	requested  time.Time // start of the latest check scheduled by RequestCheck; may be in the future
	loopUntil  time.Time // the endpoint isn't used before this time, because a loop was detected
	loggedDown bool
	isEnding   bool // endCalls has been called
}

func (e *Endpoint) sameMember(m member.Member) bool {
	return e.ClusterID == m.ClusterID && e.MemberID == m.ID && e.MemberName == m.Name
}

func parseEndpoint(raw string) (*Endpoint, error) {
	u, err := member.ParseURL(raw)
	if err != nil {
		return nil, fmt.Errorf("client URL %q: %w", raw, err)
	}
	e := &Endpoint{URL: raw, Host: u.Hostname(), TLS: member.IsSecure(u)}
	e.Network, e.Address = member.Address(u)
	e.hostHeader = hostHeader(e.Network, e.Address)
	return e, nil
}

// NeedsNoUser reports whether requests without a token need policy.NoUser on a connection to the
// endpoint. Before 3.5.10, etcd refuses NoUser in the v3 API even if auth is off; each check finds
// out whether the member does this. If auth is enabled later, the next check detects this, within
// checkInterval. The v2 API has its own users, and ignores NoUser while its auth is off.
func (e *Endpoint) NeedsNoUser(c *socket.Conn, isV3 bool) bool {
	return c.CertUser && (!isV3 || !e.refusesNoUser.Load())
}

// Reason returns why the endpoint is not serving, or nil.
func (e *Endpoint) Reason() error {
	e.d.mu.RLock()
	defer e.d.mu.RUnlock()
	return e.reason
}

// Left reports whether the member no longer advertises this URL or has left the cluster.
func (e *Endpoint) Left() bool { return e.left.Load() }

// Name returns the member's name or, if it has none, its ID.
func (e *Endpoint) Name() string {
	if e.MemberName == "" {
		return e.MemberID.String()
	}
	return e.MemberName
}

// String returns the member's name and the URL, for logs.
func (e *Endpoint) String() string {
	return strings.TrimSpace(e.MemberName + " " + e.URL)
}
