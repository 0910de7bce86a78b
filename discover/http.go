package discover

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"net/http"
	"net/url"
	"time"

	"etcdops/discover/dial"
	"etcdops/discover/member"
)

const (
	headerLimit = 64 << 10 // maximum size of an HTTP response's header, in bytes
	bodyLimit   = 4 << 20  // maximum size of its body, in bytes

	stepTimeout = 2 * time.Second // for a TLS handshake or a simple response of a nearby member
)

// dialContext is a variable so that tests can replace the network with pipes. Timeouts then use
// the clock of testing/synctest.
var dialContext = dial.Dial

// dialer connects to members. It ignores HTTP_PROXY: members are reached directly.
type dialer struct {
	tls        *tls.Config
	timeout    time.Duration // for connecting to one address; 0 = none
	impatient  bool          // the response must arrive within stepLimit
	serverName string        // the name that certificates must have; "" = the host
}

// reply is an HTTP response. After an error, it contains the part that was received.
type reply struct {
	connected   bool
	certificate *x509.Certificate // the member's certificate, even if it was refused; nil without TLS
	status      int
	header      http.Header
	body        []byte
	version     string        // etcd's version; only set by connect
	noHTTP      bool          // the connection ended without an HTTP response; only set by connect
	took        time.Duration // for connecting and the response
}

// get sends one HTTP/1.1 request on a new connection. It doesn't follow redirects.
func (d dialer) get(ctx context.Context, to *url.URL, path string) (answer reply, err error) {
	request := http.Request{Method: http.MethodGet, URL: &url.URL{Host: to.Host, Path: path}, Close: true}
	if network, _ := member.Address(to); network == "unix" {
		request.URL.Host = "localhost"
	}
	d.serverName = cmp.Or(d.serverName, request.URL.Hostname())
	start := time.Now()
	defer func() { answer.took = time.Since(start) }()
	conn, err := d.dial(ctx, to, &answer)
	if err != nil {
		return answer, err
	}
	defer conn.Close()
	if d.impatient {
		_ = conn.SetDeadline(time.Now().Add(stepLimit(start)))
	}
	defer context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })()
	_ = request.Write(conn) // if this fails, reading the response returns the cause, such as a TLS alert
	response, err := http.ReadResponse(bufio.NewReader(io.LimitReader(conn, headerLimit+bodyLimit)), &request)
	switch {
	case errors.Is(err, io.ErrUnexpectedEOF) && !member.IsSecure(to):
		// This is how etcd's TLS ports respond to a request without TLS.
		return answer, errors.New("connection closed without a response: is its URL https?")
	case err != nil:
		return answer, explainTimeout(ctx, err, "response")
	}
	defer response.Body.Close()
	answer.status, answer.header = response.StatusCode, response.Header
	answer.body, err = io.ReadAll(io.LimitReader(response.Body, bodyLimit))
	if errors.Is(err, io.ErrUnexpectedEOF) {
		return answer, errors.New("response is incomplete")
	}
	return answer, explainTimeout(ctx, err, "response")
}

// dial connects to a member, and sets answer.connected and answer.certificate.
func (d dialer) dial(ctx context.Context, to *url.URL, answer *reply) (net.Conn, error) {
	start := time.Now()
	network, address := member.Address(to)
	conn, err := dialContext(ctx, network, address, d.timeout)
	if err != nil || !member.IsSecure(to) {
		answer.connected = err == nil
		return conn, explainTimeout(ctx, err, "connection")
	}
	if d.timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, max(d.timeout, stepLimit(start)))
		defer cancel()
	}
	config := cmp.Or(d.tls, &tls.Config{}).Clone()
	config.ServerName = cmp.Or(config.ServerName, d.serverName)
	secured := tls.Client(conn, config)
	err = secured.HandshakeContext(ctx)
	chain := secured.ConnectionState().PeerCertificates
	if unverified, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		chain = unverified.UnverifiedCertificates
	}
	if len(chain) > 0 {
		answer.certificate = chain[0]
	}
	if err == nil {
		answer.connected = true
		return secured, nil
	}
	_ = conn.Close()
	if errors.Is(err, io.EOF) {
		err = errors.New("connection closed in the TLS handshake: is its URL http?")
	}
	return nil, explainTimeout(ctx, err, "TLS handshake")
}

// stepLimit returns the time limit for the next step on a connection. It grows with the time that
// the earlier steps took, so a distant member gets more time than a nearby one that hangs.
func stepLimit(start time.Time) time.Duration { return stepTimeout + 2*time.Since(start) }

// timeoutError reports a timeout and what was expected. Its text doesn't contain the duration,
// because the log only leaves out repeated errors if their text is the same.
type timeoutError struct{ awaited string }

func (e *timeoutError) Error() string { return "no " + e.awaited + " in time" }

func explainTimeout(ctx context.Context, err error, awaited string) error {
	var timeout interface{ Timeout() bool }
	switch {
	case err == nil, errors.As(err, new(*net.DNSError)):
		return err
	case errors.Is(ctx.Err(), context.Canceled):
		return ctx.Err()
	case errors.Is(err, context.DeadlineExceeded), errors.As(err, &timeout) && timeout.Timeout():
		return &timeoutError{awaited}
	}
	return err
}
