package remote

import (
	"cmp"
	"crypto/tls"
	"strings"
	"time"

	"etcdops/discover/prose"
)

// callsTimeout is the time limit for all gRPC calls to a nearby member; see Response.CallsLimit.
const callsTimeout = 3 * time.Second

// pingTimeout is the time between the PINGs of a pinned client, and the time limit for each answer.
const pingTimeout = 30 * time.Second

// Access has the settings for asking members at their client URLs. The zero value doesn't log in.
type Access struct {
	// TLS is the configuration for https client URLs; nil = the system's CAs, and no client certificate.
	TLS         *tls.Config
	Explain     func(err error) error // see Explain; may be nil
	Settings    TLSSettings           // the settings from which TLS was loaded
	Login       Credentials           // the user for members that require authentication
	DialTimeout time.Duration         // the time limit for connecting to one address
	Pool        *Pool                 // may be nil
	// OnlyTLS means that the operator has only named URLs with TLS. A member that has no such URL is still asked about its
	// health, but never with a login.
	OnlyTLS bool
}

// Dialer returns a Dialer that requires certificates for serverName; "" = the host. It doesn't log in.
func (a *Access) Dialer(serverName string) Dialer {
	d := Dialer{TLS: ForName(a.TLS, serverName), DialTimeout: a.DialTimeout, WaitForReady: true, OnlyTLS: a.OnlyTLS && a.Login.Name != "", Pool: a.Pool}
	if a.Pool != nil { // the last step may be a long call
		return d.Pinned()
	}
	return d
}

// Pinned returns a Dialer whose clients never reconnect, because they might reach another member. Their calls fail as
// soon as the connection has ended, or its PINGs aren't answered.
func (d Dialer) Pinned() Dialer {
	d.ConnectsOnce, d.WaitForReady = true, false
	d.DialKeepAliveTime, d.DialKeepAliveTimeout = pingTimeout, pingTimeout
	return d
}

// InteractiveDialer is like Dialer, with the short time limits for an operator who is waiting.
func (a *Access) InteractiveDialer(serverName string) Dialer {
	d := a.Dialer(serverName)
	d.DialTimeout, d.Interactive = min(cmp.Or(a.DialTimeout, callsTimeout), callsTimeout), true
	return d
}

// CallsLimit returns the time limit for the gRPC calls to a member that has given this response to Probe.
// With the handshakes and a login, they take up to four times as many round trips.
func (r Response) CallsLimit() time.Duration { return callsTimeout + 4*r.Took }

// Credentials are the login of an etcd user. They are only needed if the cluster has auth enabled, and are
// never stored or logged.
type Credentials struct {
	Name     string `json:"name"`
	Password string `json:"password"`
	Source   string `json:"source,omitempty"` // where the password is from, such as "ETCDCTL_USER"; "" if it was typed
}

// ShownName returns the name for a message. It ends at a colon, because the rest is probably a password.
func (c Credentials) ShownName() string {
	name, _, _ := strings.Cut(c.Name, ":")
	return name
}

// Hint says what to check if the members refuse the login.
func (c Credentials) Hint() prose.Text {
	if c.ShownName() != c.Name {
		return prose.F("with a password from %s, all of ETCDCTL_USER is the name: set it to %s, or give the password only there", c.Source, c.ShownName())
	}
	return prose.F("check the name %s, and the password from %s", c.Name, cmp.Or(c.Source, "the prompt"))
}
