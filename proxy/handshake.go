package proxy

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"syscall"
	"time"

	"etcdops/proxy/socket"
	"etcdops/proxy/stats"
)

// After refusing a connection, the proxy reads from it for refusalTime, up to refusalBytes. Closing
// it with unread data would send RST, and the client might not see the reason.
const (
	refusalTime  = 500 * time.Millisecond
	refusalBytes = 64 << 10
)

// recordHandshake is the first byte of a TLS connection (RFC 8446 section 5.1).
const recordHandshake = 22

// These errors are returned by VerifyConnection in the listeners' TLS configuration.
var (
	ErrRevoked     = errors.New("the client certificate is revoked")
	ErrAllowedName = errors.New("the client certificate has none of the allowed names")
)

// WithALPN returns the configuration for a metrics URL, which may be nil, with its protocols (RFC 7301).
// HTTP/1.1 is preferred, because net/http refuses HTTP/2 with some of the suites in --cipher-suites.
func WithALPN(conf *tls.Config) *tls.Config { return withProtocols(conf, "http/1.1", "h2") }

func withProtocols(conf *tls.Config, protocols ...string) *tls.Config {
	if conf = conf.Clone(); conf != nil {
		conf.NextProtos = protocols
	}
	return conf
}

// SetTLS sets the TLS configurations for our https URLs and for connections to members. It may be
// called while the proxy is running; open connections keep the old configurations. If memberConf is
// nil, the system's CAs are trusted.
func (s *Server) SetTLS(listenConf, memberConf *tls.Config) {
	s.listenTLS.Store(withProtocols(listenConf, "h2", "http/1.1")) // in etcd's order
	s.memberTLS.Store(memberConf)
}

// Gateway is the JSON gateway of an etcd that shares the proxy's ports. It connects to those ports, so it reaches the proxy
// while that gets the new connections.
type Gateway interface {
	// GatewayCertificate returns its self-signed client certificate, or nil if there is none.
	GatewayCertificate() *x509.Certificate
}

// listenConfig returns the configuration for a new connection. If the proxy refused the gateway, etcd would fail its JSON
// calls, and go on doing so after the hand-over, until gRPC's backoff has passed.
func (s *Server) listenConfig() *tls.Config {
	conf := s.listenTLS.Load()
	if s.Gateway == nil || conf.ClientCAs == nil {
		return conf
	}
	if cert := s.Gateway.GatewayCertificate(); cert != nil {
		conf = conf.Clone()
		conf.ClientCAs = conf.ClientCAs.Clone()
		conf.ClientCAs.AddCert(cert)
	}
	return conf
}

// handshake counts and logs failures. It logs no data from the client. It ignores clients that just
// disconnect, because they may only have checked whether the port is open.
func (s *Server) handshake(ctx context.Context, c net.Conn) (net.Conn, error) {
	t := tls.Server(c, s.listenConfig())
	ctx, cancel := context.WithTimeout(ctx, s.HeaderTimeout)
	defer cancel()
	err := t.HandshakeContext(ctx)
	switch {
	case err == nil:
		return t, nil
	case errors.Is(err, context.DeadlineExceeded):
		s.counters.Refusals.Refuse(stats.HeaderTimeout, "TLS handshake", c.RemoteAddr().String())
		return nil, err
	case errors.Is(err, context.Canceled), errors.Is(err, io.EOF), errors.Is(err, syscall.ECONNRESET), errors.Is(err, syscall.EPIPE):
		return nil, err
	}
	s.counters.Refusals.Refuse(stats.TLSHandshake, "TLS handshake: "+handshakeFailure(err), c.RemoteAddr().String())
	if record, ok := errors.AsType[tls.RecordHeaderError](err); ok && record.Conn != nil && isHTTP(record.RecordHeader[:]) {
		refuseInClear(record.Conn, "Client sent an HTTP request to an HTTPS server.")
	}
	return nil, err
}

// refuseInClear sends an unencrypted error. Afterwards, the caller must close the connection. For
// HTTP on a TLS port, net/http sends the same text (net/http/server.go, serve).
func refuseInClear(c net.Conn, text string) {
	_, err := fmt.Fprintf(c, "HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain; charset=utf-8\r\nConnection: close\r\n\r\n%s\n", text)
	if err != nil || socket.Of(c).CloseWrite() != nil || c.SetReadDeadline(time.Now().Add(refusalTime)) != nil {
		return
	}
	_, _ = io.CopyN(io.Discard, c, refusalBytes)
}

// isHTTP is like tlsRecordHeaderLooksLikeHTTP in net/http/server.go.
func isHTTP(first []byte) bool {
	switch string(first[:min(len(first), 5)]) {
	case "GET /", "HEAD ", "POST ", "PUT /", "OPTIO", "DELET", "PATCH":
		return true
	}
	return false
}

// handshakeFailures maps parts of error messages, most of them from crypto/tls, to descriptions. The first match counts.
var handshakeFailures = []struct{ part, description string }{
	{"signed by unknown authority", "client certificate is signed by an authority that is not in --trusted-ca-file"},
	{"has expired or is not yet valid", "client certificate has expired or is not valid yet"},
	{"incompatible key usage", "client certificate is not valid for client authentication"},
	{ErrRevoked.Error(), "client certificate is revoked in --client-crl-file"},
	{ErrAllowedName.Error(), "client certificate has none of the names in --client-cert-allowed-hostname"},
	{"failed to verify certificate", "client certificate can't be verified"},
	{"didn't provide a certificate", "client sent no certificate: it has none, or none signed by a CA in --trusted-ca-file"},
	{"unsupported versions", "client supports no TLS version from --tls-min-version to --tls-max-version"},
	{"no cipher suite", "client has no cipher suite in common with us"},
	{"application protocol", "client supports neither h2 nor http/1.1"},
	{"remote error: tls: unknown certificate authority", "client does not trust the CA of our certificate (--cert-file)"},
	{"remote error: tls: expired certificate", "client reports that our certificate (--cert-file) has expired"},
	{"remote error: tls: bad certificate", "client rejected our certificate (--cert-file): check its CA, names and dates"},
	{"remote error: tls: unknown certificate", "client rejected our certificate (--cert-file)"},
	{"remote error: tls: protocol version", "client supports no TLS version up to --tls-max-version"},
	{"remote error: tls: ", "client sent a TLS alert"},
}

func handshakeFailure(err error) string {
	record, noTLS := errors.AsType[tls.RecordHeaderError](err)
	switch {
	case noTLS && isHTTP(record.RecordHeader[:]):
		return "HTTP without TLS on an https URL"
	case noTLS && string(record.RecordHeader[:]) == "PRI *":
		return "HTTP/2 without TLS on an https URL, for example from a gRPC client with an http endpoint"
	case noTLS:
		return "client does not use TLS"
	}
	for _, known := range handshakeFailures {
		if strings.Contains(err.Error(), known.part) {
			return known.description
		}
	}
	return "failed"
}
