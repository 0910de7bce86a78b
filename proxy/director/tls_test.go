package director

import (
	"crypto/tls"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"etcdops/scripts/testkit/wait"
)

// The reason for a failed check describes the mistake, with the text from Explain if there is one.
func TestTLSMistakes(t *testing.T) {
	secure := func(conf *tls.Config) string {
		s := httptest.NewUnstartedServer(http.NotFoundHandler())
		s.TLS, s.Config.ErrorLog = conf, log.New(io.Discard, "", 0)
		s.StartTLS()
		t.Cleanup(s.Close)
		return s.URL
	}
	clear := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(clear.Close)
	closing, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = closing.Close() })
	go func() {
		for {
			c, err := closing.Accept()
			if err != nil {
				return
			}
			go func() {
				defer c.Close()
				_, _ = io.ReadFull(c, make([]byte, 16))
				_ = c.(*net.TCPConn).CloseWrite()
				_, _ = io.Copy(io.Discard, c)
			}()
		}
	}()
	url := secure(&tls.Config{NextProtos: []string{"h2"}})
	for _, test := range []struct {
		name, url string
		verify    bool
		want      string // the expected prefix of the reason
	}{
		{"unknown authority", url, true, "TLS handshake URL: explained: tls: failed to verify certificate"},
		{"client certificate required", secure(&tls.Config{ClientAuth: tls.RequireAnyClientCert, NextProtos: []string{"h2"}}), false, "explained: remote error: tls: certificate required"},
		{"only old versions", secure(&tls.Config{MinVersion: tls.VersionTLS10, MaxVersion: tls.VersionTLS11}), false, "TLS handshake URL: explained: remote error: tls: protocol version not supported"},
		{"http server at an https URL", strings.Replace(clear.URL, "http:", "https:", 1), false, "TLS handshake URL: explained: tls: first record does not look like a TLS handshake"},
		{"closing server at an https URL", "https://" + closing.Addr().String(), false, "TLS handshake URL: connection closed in the TLS handshake: is its URL http?"},
		{"https server at an http URL", strings.Replace(url, "https:", "http:", 1), false, "connection closed without a response: is its URL https?"},
		{"closing server at an http URL", "http://" + closing.Addr().String(), false, "connection closed without a response: is its URL https?"},
		{"only HTTP/1.1", clear.URL, false, `connection error: desc = "error reading server preface: http2: failed reading the frame payload: http2: frame too large, note that the frame header looked like an HTTP/1.1 header`},
	} {
		t.Run(test.name, func(t *testing.T) {
			d := newDirector(t, func(d *Director) {
				d.TLS = new(atomic.Pointer[tls.Config])
				d.TLS.Store(&tls.Config{MinVersion: tls.VersionTLS12, InsecureSkipVerify: !test.verify}) //nolint:gosec // the other mistakes show up after verification
				d.Explain = func(err error) error {
					if strings.Contains(err.Error(), "tls: ") {
						return errors.New("explained: " + err.Error())
					}
					return nil
				}
			})
			d.Update(members(test.url))
			e := d.Endpoints()[0]
			want := strings.Replace(test.want, "URL:", test.url+":", 1)
			wait.Until(t, "the reason is "+want, func() bool { // at first, the reason may be that the member was slow
				e.RequestCheck()
				reason := e.Status().Reason
				return reason != nil && strings.HasPrefix(reason.Error(), want)
			})
			if _, err := e.Dial(t.Context(), "http/1.1"); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("Dial returned %v, want %s", err, want)
			}
		})
	}
}
