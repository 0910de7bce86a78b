package director

import (
	"errors"
	"log/slog"
	"net"
	"time"

	"etcdops/discover/member"
	"etcdops/proxy/director/probe"
	"etcdops/proxy/director/state"
	"etcdops/proxy/policy"
	"etcdops/proxy/stats"
	"etcdops/proxy/traffic"
)

// These mark another proxy's probe: see probe.ClusterIDField.
const (
	ClusterIDField = probe.ClusterIDField
	ClusterIDCall  = probe.ClusterIDCall
)

// Relay performs the state machine's actions of the same names. Its methods must not block.
type Relay interface {
	// DrainCalls ends the calls of this class and of lower ones, because the endpoint can't serve, and another endpoint
	// can.
	DrainCalls(e *Endpoint, class state.DrainClass, cause error)
	// RemoveEndpoint is called when the endpoint has left the member list.
	RemoveEndpoint(*Endpoint)
	// ReleaseMember is called when the member has begun to stop, and waits for its clients. The relay must end the
	// streams there that clients resume, and send no more requests on its connections.
	ReleaseMember(*Endpoint)
	// EndExposedWatches is called when the user in our certificate may have got permissions: see state/cert_user.go.
	EndExposedWatches(*Endpoint)
	// ProbeConnections is called when connections that have been silent since that time may be lost.
	ProbeConnections(since time.Time)
}

// RelayOptions are the exported fields that the relays for HTTP/1.1 and HTTP/2 have in common.
type RelayOptions struct {
	Director *Director
	Owner    Owner
	// Instance marks our requests in the Via header, to detect loops.
	Instance policy.Instance
	Limits
	*stats.Counters
	Memory *policy.Memory // must be set
	Tap    *traffic.Tap   // must be set
	Logger *slog.Logger   // must be set
}

// Limits are what the operator can configure for both relays.
type Limits struct {
	ReadOnly bool // refuse everything that isn't a read

	// A member connection is closed if a write makes no progress for WriteTimeout, or if nothing is
	// received for ReadTimeout while a request is open.
	DialTimeout  time.Duration // the time limit to connect to a member and get its HTTP/2 SETTINGS; 0 means none
	WriteTimeout time.Duration // the time limit for one write to a member; 0 means none
	ReadTimeout  time.Duration // the time limit for one read from a member; 0 means none

	// A body may have any length and take any amount of time. HeaderTimeout also limits HTTP/2 frames other than DATA.
	MaxStreams     int           // the limit on open streams on a client's HTTP/2 connection
	MaxHeaderBytes int           // the size limit for a request's header
	HeaderTimeout  time.Duration // the time limit for a request's header, from its first byte, and for a TLS handshake
	IdleTimeout    time.Duration // the time after which a client connection without a request is closed
}

// ErrWrongURLs is a cause for Owner.Unavailable that only an operator can fix.
var ErrWrongURLs = errors.New("the members advertise no usable client URL")

// Owner is the proxy that a relay belongs to.
type Owner interface {
	// Unavailable returns the reason why no request for the cluster can be served now, or nil. See WakeCalls.
	Unavailable() error
	// ClusterID returns the ID of the cluster, or 0. Other proxies ask for it when they check this proxy.
	ClusterID() member.ClusterID
	// FirstRequest is called after the first valid request on a connection.
	FirstRequest(c net.Conn, cc ClientConn)
}

// ClientConn is a client connection that a relay serves.
type ClientConn interface {
	// IdleSince returns when the last request has ended, and whether none is open.
	IdleSince() (last time.Time, idle bool)
	// Evict closes the connection unless a request has begun, and reports whether it did. It doesn't block.
	Evict() bool
}
