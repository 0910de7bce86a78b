package remote

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"math"
	"net"
	"net/http"
	"net/url"
	"time"

	"etcdops/discover/dial"
	"etcdops/discover/member"
)

// StepTimeout is the time limit for a TLS handshake or a simple response of a nearby member.
const StepTimeout = 2 * time.Second

// Dial is a variable so that tests can replace the network with pipes. Timeouts then use the clock
// of testing/synctest.
var Dial = dial.Dial

// Response is an HTTP response. After an error, it contains the part that was received.
type Response struct {
	Certificate    *x509.Certificate // the member's certificate, even if it was refused; nil without TLS
	Status         int               // 0 if there was no response
	Header         http.Header
	Body           []byte
	Version        string        // etcd's version; only set by Probe
	ClusterVersion string        // the cluster's version; only set by Probe
	Took           time.Duration // the time for connecting and getting the response

	WantsCertificate bool // the member has asked for a client certificate, which etcd only does if it requires one
	IsConnected      bool // the connection was opened, with its TLS handshake if it has one
}

// Get sends one HTTP/1.1 request to a client or peer URL, on a new connection. It doesn't follow redirects.
func (d Dialer) Get(ctx context.Context, rawURL, path string) (answer Response, err error) {
	to, err := member.ParseURL(rawURL)
	if err != nil {
		return answer, err
	}
	request := http.Request{Method: http.MethodGet, URL: &url.URL{Host: to.Host, Path: path, RawQuery: d.Query}, Host: d.Host, Close: true}
	if network, _ := member.Address(to); network == "unix" {
		request.URL.Host = "localhost"
	}

	start := time.Now()
	defer func() { answer.Took = time.Since(start) }()
	conn, err := d.dial(ctx, to, request.URL.Hostname(), &answer)
	if err != nil {
		return answer, err
	}
	defer conn.Close()
	answer.IsConnected = true

	if d.Interactive {
		_ = conn.SetDeadline(time.Now().Add(stepLimit(start)))
	}
	defer context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })()

	_ = request.Write(conn) // if this fails, reading the response returns the cause, such as a TLS alert
	in := &io.LimitedReader{R: conn, N: HeaderLimit}
	response, err := http.ReadResponse(bufio.NewReader(in), &request) //nolint:bodyclose // that would read an endless body to its end
	switch {
	case err != nil && in.N == 0:
		return answer, &TooLargeError{"response header", HeaderLimit}
	case errors.Is(err, io.ErrUnexpectedEOF) && !member.IsSecure(to):
		return answer, ErrClosedWithoutTLS
	case err != nil:
		return answer, explainTimeout(ctx, err, ErrNoResponse)
	}

	in.N = math.MaxInt64 // net/http limits the chunks' framing and the trailer
	answer.Status, answer.Header = response.StatusCode, response.Header
	answer.Body, err = ReadAll(response.Body, "response", BodyLimit)
	switch {
	case errors.Is(err, io.ErrUnexpectedEOF):
		return answer, errors.New("response is incomplete")
	case answer.Status == http.StatusBadRequest && bytes.Contains(answer.Body, []byte("HTTPS server")): // from net/http
		return answer, errors.New("it speaks TLS: is its URL https?")
	}
	return answer, explainTimeout(ctx, err, ErrNoResponse)
}

// dial connects to a member, and sets answer.Certificate.
func (d Dialer) dial(ctx context.Context, to *url.URL, host string, answer *Response) (net.Conn, error) {
	start := time.Now()
	network, address := member.Address(to)
	conn, err := Dial(ctx, network, address, d.DialTimeout)
	if err != nil || !member.IsSecure(to) {
		return conn, explainTimeout(ctx, err, ErrNoConnection)
	}

	if d.DialTimeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, max(d.DialTimeout, stepLimit(start)))
		defer cancel()
	}
	secured, err := Handshake(ctx, conn, NoteRequest(ForName(d.TLS, host), &answer.WantsCertificate), host)
	chain := secured.ConnectionState().PeerCertificates
	if unverified, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		chain = unverified.UnverifiedCertificates
	}
	if len(chain) > 0 {
		answer.Certificate = chain[0]
	}
	if err != nil {
		_ = conn.Close()
	}
	return secured, explainTimeout(ctx, err, ErrNoHandshake)
}

// WantsCertificate reports whether the member that has given this response at a URL asks for a client certificate. A
// handshake ends before that question if we don't trust the member's certificate. It is then repeated unverified, and
// without any secret.
func (d Dialer) WantsCertificate(ctx context.Context, rawURL string, answer Response) bool {
	if answer.Certificate != nil && !answer.IsConnected && !answer.WantsCertificate {
		d.TLS = &tls.Config{InsecureSkipVerify: true}
		answer, _ = d.Get(ctx, rawURL, "/version")
	}
	return answer.WantsCertificate
}

// NoteRequest makes a configuration set isAsked if the server asks for a certificate. It chooses one as crypto/tls does.
func NoteRequest(config *tls.Config, isAsked *bool) *tls.Config {
	choose := config.GetClientCertificate // etcd's library sets it
	config.GetClientCertificate = func(request *tls.CertificateRequestInfo) (*tls.Certificate, error) {
		*isAsked = true
		if choose != nil {
			return choose(request)
		}
		for _, own := range config.Certificates {
			if request.SupportsCertificate(&own) == nil {
				return &own, nil
			}
		}
		return new(tls.Certificate), nil
	}
	return config
}

// Handshake starts TLS on a connection to a member and offers these application protocols. The
// certificate must be valid for serverName, unless config has its own name. After an error, the
// caller must close conn, and the result only shows how far the handshake got.
func Handshake(ctx context.Context, conn net.Conn, config *tls.Config, serverName string, protocols ...string) (*tls.Conn, error) {
	config = ForName(config, serverName)
	config.NextProtos = protocols
	secured := tls.Client(conn, config)
	err := secured.HandshakeContext(ctx)
	if errors.Is(err, io.EOF) {
		err = errors.New("connection closed in the TLS handshake: is its URL http?")
	}
	return secured, err
}

// ForName returns a copy of config, which may be nil, that requires certificates for this name
// instead of the URL's host. If config already has a name, the copy keeps it.
func ForName(config *tls.Config, name string) *tls.Config {
	config = cmp.Or(config, &tls.Config{}).Clone()
	config.ServerName = cmp.Or(config.ServerName, name)
	return config
}

// stepLimit returns the time limit for the next step on a connection. It grows with the time that
// the earlier steps took, so a distant member gets more time than a nearby one that hangs.
func stepLimit(start time.Time) time.Duration { return StepTimeout + 2*time.Since(start) }
