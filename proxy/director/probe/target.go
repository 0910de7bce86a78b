package probe

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"etcdops/discover/dial"
	"etcdops/discover/member"
	"etcdops/discover/remote"
	"etcdops/proxy/director/state"
	"etcdops/proxy/director/timers"
	"etcdops/proxy/policy"
	"etcdops/proxy/socket"
)

// Network replaces the real network in a simulation.
type Network interface {
	// Dial is like dial.Dial, but returns a socket.Simulated.
	Dial(ctx context.Context, network, address string, timeout time.Duration) (net.Conn, error)
}

// Options say how to connect to members.
type Options struct {
	// TLS is for new connections to https members. It may change. While it is empty, the system's CAs are trusted.
	TLS *atomic.Pointer[tls.Config]
	// Explain describes a TLS error to an operator, and returns nil for other errors. It may be nil.
	Explain func(err error) error
	// IsRemoved reports whether a member must get no requests: see member.Removed. It may be nil.
	IsRemoved func(member.MemberID) bool
	// Marks checks the answer to each ping. It may be nil.
	Marks remote.Marks
	// AllowClientCertCN lets requests without a token run as the user named in our certificate.
	AllowClientCertCN bool
	DialTimeout       time.Duration   // 0 means no limit
	Network           Network         // nil means the real one
	Instance          policy.Instance // marks the probes, to detect loops
}

// hidesUser reports whether members must ignore the user in our certificate.
func (o *Options) hidesUser(conf *tls.Config) bool {
	return !o.AllowClientCertCN && conf != nil && len(conf.Certificates) > 0
}

// Location is a parsed client URL.
type Location struct {
	URL     string // the URL as the member advertises it
	Network string // "tcp" or "unix"
	Address string // host:port or path
	Host    string // the name that a TLS certificate must be valid for
	// Authority is the endpoint's own name for Host and :authority, even if certificates are checked for another name.
	Authority string
	TLS       bool
}

// Locate parses a client URL. serverName replaces its host for certificates, unless it is "".
func Locate(url, serverName string) (Location, error) {
	u, err := member.ParseURL(url)
	if err != nil {
		return Location{}, err
	}
	l := Location{URL: url, Host: cmp.Or(serverName, u.Hostname()), TLS: member.IsSecure(u)}
	l.Network, l.Address = member.Address(u)
	l.Authority = l.Address
	if l.Network == "unix" {
		l.Authority = "localhost"
	} else if zoned, err := netip.ParseAddrPort(l.Address); err == nil && zoned.Addr().Zone() != "" {
		// The zone of an IPv6 address only has a meaning on this machine (RFC 6874 section 4).
		l.Authority = netip.AddrPortFrom(zoned.Addr().WithZone(""), zoned.Port()).String()
	}
	return l, nil
}

// Scheme returns the :scheme of HTTP/2 requests.
func (l *Location) Scheme() string {
	if l.TLS {
		return "https"
	}
	return "http"
}

// Target is an endpoint that can be probed. Set its exported fields first. Concurrent use is safe.
type Target struct {
	Location
	Options    *Options
	ID         state.ID
	ClusterID  member.ClusterID // the cluster that must answer; 0 means any
	Advertiser member.Member    // the member that advertises the URL, for hints; the zero value if none does
	Bytes      *socket.Bytes
	Events     Reporter

	links      sync.Map     // the open links, as a map from state.ProbeID to *conn
	chain      atomic.Value // see Chain
	hasServed  atomic.Bool  // a link has been opened, so the URL has the right scheme
	servesHTTP atomic.Bool  // the process behind the link has answered in HTTP/1.1
}

// link returns the connection of an open link, or nil.
func (t *Target) link(id state.ProbeID) *conn {
	stored, _ := t.links.Load(id)
	c, _ := stored.(*conn)
	return c
}

// Connect opens a connection for an application protocol, "h2" or "http/1.1", and verifies with the ping that a member of
// the cluster answers there. The error is a *state.DialError, which may wrap a *member.WrongClusterError or ErrOnlyGRPC.
// address is t.Address, or an address that its host name has just resolved to, which is then tried first.
func (t *Target) Connect(ctx context.Context, address, proto string, ping state.Probe) (net.Conn, error) {
	c, err := t.dial(ctx, address, proto)
	if err != nil && address != t.Address && ctx.Err() == nil {
		return t.Connect(ctx, t.Address, proto, ping)
	}
	if err != nil {
		return nil, t.addURLHint(err)
	}

	// While the link is open, the same process is listening, unless the name has another address now.
	if l := t.link(ping.Link); l != nil && l.socket.RemoteAddr().String() != c.RemoteAddr().String() {
		ping.Link = 0
	}
	err = t.Verify(ctx, address, ping)
	if err == nil && proto != "h2" && t.refusesHTTP(ctx, ping.Timeout) {
		if err = t.Verify(ctx, address, ping); err == nil { // otherwise, the member has just exited
			_ = c.Close()
			return nil, t.dialError("HTTP", ErrOnlyGRPC)
		}
	}
	if err == nil {
		return c, nil
	}

	_ = c.Close()
	err = t.addURLHint(err)
	if failed, ok := errors.AsType[*state.DialError](err); ok {
		return nil, failed
	}
	return nil, t.dialError("verify", err)
}

// Verify returns nil if a member of the cluster answers the ping, on the link or on a new connection to the address.
func (t *Target) Verify(ctx context.Context, address string, ping state.Probe) error {
	if t.ClusterID == 0 {
		return nil
	}
	ctx, cancel := withTimeout(ctx, ping.Timeout)
	defer cancel()
	if link := t.link(ping.Link); link != nil {
		err := link.verifying.await(ctx, func() error {
			_, err := link.pingLink(ctx, ping)
			return err
		})
		if err == nil || ctx.Err() != nil {
			return err
		}
	}
	c, _, err := t.open(ctx, address)
	if err == nil {
		c.close()
	}
	return err
}

// addURLHint adds a hint to an error if the member advertises a URL that can't work here. The new error isn't a
// *member.WrongClusterError, because accepting the other cluster would be a mistake.
func (t *Target) addURLHint(err error) error {
	hint := t.Advertiser.URLHint(t.URL, err)
	if hint == "" || errors.Is(err, state.ErrLoop) {
		return err
	}
	if failed, ok := errors.AsType[*state.DialError](err); ok {
		return t.dialError(failed.Step, fmt.Errorf("%w: %s", failed.Err, hint))
	}
	if errors.As(err, new(*member.WrongClusterError)) {
		err = errors.New(err.Error())
	}
	return fmt.Errorf("%w: %s", err, hint)
}

func (t *Target) dialError(step string, err error) error {
	return &state.DialError{URL: t.URL, Step: step, Err: err}
}

// dial connects to the endpoint, without verifying who answers.
func (t *Target) dial(ctx context.Context, address, proto string) (net.Conn, error) {
	connect := dial.Dial
	if t.Options.Network != nil {
		connect = t.Options.Network.Dial
	}
	nc, err := connect(ctx, t.Network, address, t.Options.DialTimeout)
	if err != nil {
		if op, ok := errors.AsType[*net.OpError](err); ok {
			err = op.Err // DialError already has the address
		}
		cause := context.Cause(ctx)
		if errors.Is(cause, state.ErrTimeout) && errors.As(err, new(*net.DNSError)) {
			cause = fmt.Errorf("%w from DNS", cause)
		}
		return nil, t.dialError("dial", cmp.Or(cause, err))
	}

	c := socket.New(nc, nil)
	c.Count = t.Bytes
	if !t.TLS {
		return c, nil
	}

	conf := t.Options.TLS.Load()
	c.CertUser = t.Options.hidesUser(conf)
	ctx, cancel := withTimeout(ctx, timers.Handshake)
	defer cancel()
	var isAsked bool
	secure, err := remote.Handshake(ctx, c, remote.NoteRequest(remote.ForName(conf, ""), &isAsked), t.Host, proto)
	t.reportCertificate(secure, err)
	if err == nil || isAsked { // before any request can use the connection; before TLS 1.3, a refusal ends the handshake
		t.Events.Report(state.Handshaken{Endpoint: t.ID, ShowsCertificate: isAsked && conf != nil && len(conf.Certificates) > 0})
	}
	switch {
	case err != nil && ctx.Err() != nil:
		err = context.Cause(ctx)
	case err == nil && proto == "h2" && secure.ConnectionState().NegotiatedProtocol != proto:
		err = errors.New("the member did not negotiate HTTP/2")
	}
	if err != nil {
		_ = nc.Close()
		return nil, t.dialError("TLS handshake", remote.Explain(t.Options.Explain, err))
	}
	return secure, nil
}

func (t *Target) handshake(ctx context.Context) error {
	c, err := t.dial(ctx, t.Address, "http/1.1")
	if err != nil {
		return err
	}
	return c.Close()
}

// reportCertificate reports the member's certificate, if the handshake has got that far. err is the handshake's result.
func (t *Target) reportCertificate(c *tls.Conn, err error) {
	chain := c.ConnectionState().PeerCertificates
	if refused, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		chain = refused.UnverifiedCertificates
	} else if verified := c.ConnectionState().VerifiedChains; len(verified) > 0 {
		chain = verified[0] // with the root
	}
	if len(chain) > 0 {
		subject := remote.Excerpt(chain[0].Subject.String())
		first := slices.MinFunc(chain, func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) })
		t.chain.Store(chain)
		t.Events.Report(state.CertificateSeen{Endpoint: t.ID, Subject: subject, NotAfter: chain[0].NotAfter, ChainEnds: first.NotAfter})
	}
}

// Chain returns the member's certificate from the latest handshake, followed by its issuers, or nil.
func (t *Target) Chain() []*x509.Certificate {
	chain, _ := t.chain.Load().([]*x509.Certificate)
	return chain
}
