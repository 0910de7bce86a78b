package proxy

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"etcdops/discover/access"
	"etcdops/discover/clock"
	"etcdops/proxy/h2"
	"etcdops/proxy/ports"
	"etcdops/proxy/socket"
	"etcdops/proxy/stats"
)

// acceptPause is the delay after a failed accept, for example because too many files are open.
const acceptPause = 50 * time.Millisecond

func (s *Server) accept(ctx context.Context, l *ports.Listener) {
	var forbidden error
	if slices.Contains(s.forbidden, l.URL) {
		forbidden = fmt.Errorf("etcdops: %s; %s", access.Problem(l.URL), access.Hint(l.URL))
	}

	for {
		nc, err := l.Accept()
		if err != nil {
			if errors.Is(err, net.ErrClosed) || ctx.Err() != nil {
				return
			}
			s.Logger.Warn("accept failed", "url", l.URL, "error", err)
			_ = clock.Sleep(ctx, acceptPause)
			continue
		}

		c := socket.New(nc, s.watcher)
		c.Count, c.IsTLS, c.Forbidden = &s.clientBytes, l.Secure, forbidden
		if !s.conns.add(c, l.URL) {
			s.conns.remove(c)
			_ = nc.Close()
			continue
		}

		go func() {
			defer s.conns.remove(c)
			defer nc.Close()
			if err := s.serve(ctx, l, c); err != nil {
				s.Logger.Debug("connection refused", "client", nc.RemoteAddr().String(), "error", err)
			}
		}()
	}
}

// serve passes a connection to the relay for its protocol.
func (s *Server) serve(ctx context.Context, l *ports.Listener, c *socket.Conn) error {
	var conn net.Conn = c
	s.tap.Connected(c)
	stop := context.AfterFunc(ctx, func() { _ = c.Close() })

	if l.Secure {
		secure, err := s.handshake(ctx, c)
		if err != nil {
			stop()
			return fmt.Errorf("TLS handshake: %w", err)
		}
		conn = secure
		if certs := conn.(*tls.Conn).ConnectionState().PeerCertificates; len(certs) > 0 {
			c.CertName = certs[0].Subject.CommonName
		}
		s.conns.makeNewest(c)
	}

	first, isHTTP2, err := s.receiveFirst(conn)
	stop()
	s.conns.makeNewest(c)

	switch {
	case errors.Is(err, io.EOF):
		return nil
	case err != nil && len(first) > 0 && errors.Is(err, os.ErrDeadlineExceeded):
		s.counters.Refusals.Refuse(stats.HeaderTimeout, "preface", c.RemoteAddr().String())
		return err
	case err != nil:
		return err
	case first[0] == recordHandshake && !l.Secure:
		s.counters.Refusals.Refuse(stats.TLSHandshake, "TLS on an http URL", c.RemoteAddr().String())
		refuseInClear(conn, "Client sent a TLS handshake to an HTTP server.")
	case isHTTP2:
		s.h2.Serve(ctx, conn, first)
	case l.Secure && conn.(*tls.Conn).ConnectionState().NegotiatedProtocol == "h2" && !isHTTP(first):
		// The preface is missing (RFC 9113 section 3.4). Clients that offer h2 but can only use HTTP/1.1 are served.
		s.counters.Refusals.Refuse(stats.Malformed, "preface", c.RemoteAddr().String())
		_ = conn.Close() // sends TLS's close_notify
	case s.conns.addHTTP1(c):
		s.h1.Serve(ctx, conn, first)
	}
	return nil
}

// ServeBridge implements h2.BridgeServer. It frees the request's place before the response ends, so that the
// client's next request can have it.
func (o relayOwner) ServeBridge(ctx context.Context, b *h2.Bridge, client net.Conn) {
	if !o.s.conns.addBridge(b, socket.Of(client)) {
		o.s.conns.remove(b)
		b.Refuse()
		return
	}
	trailer, complete := o.s.h1.ServeStream(ctx, b)
	o.s.conns.remove(b)
	b.End(trailer, complete)
}

// receiveFirst calls sniff with a time limit for the first byte, which is shorter during a drain.
func (s *Server) receiveFirst(c net.Conn) (first []byte, isHTTP2 bool, err error) {
	_ = c.SetReadDeadline(time.Now().Add(s.IdleTimeout)) // if c is closed, the read fails
	shortened := make(chan struct{})
	stop := context.AfterFunc(s.draining, func() {
		_ = c.SetReadDeadline(time.Now().Add(drainFirstByte))
		close(shortened)
	})
	defer func() {
		if !stop() {
			<-shortened
		}
		_ = c.SetReadDeadline(time.Time{})
	}()
	return sniff(c, s.HeaderTimeout)
}

// sniff reads until it is clear whether the connection begins with the HTTP/2 preface.
func sniff(c net.Conn, limit time.Duration) (first []byte, isHTTP2 bool, err error) {
	first = make([]byte, 0, len(h2.Preface))
	for {
		n, err := c.Read(first[len(first):cap(first)])
		if n > 0 && len(first) == 0 {
			_ = c.SetReadDeadline(time.Now().Add(limit))
		}
		first = first[:len(first)+n]
		if !strings.HasPrefix(h2.Preface, string(first)) {
			return first, false, nil
		}
		if len(first) == len(h2.Preface) {
			return first, true, nil
		}
		if err != nil {
			return first, false, err
		}
	}
}
