package proxy

import (
	"context"
	"crypto/tls"
	"net"
	"net/url"

	"golang.org/x/net/netutil"

	"etcdops/discover/member"
	"etcdops/proxy/policy"
	"etcdops/proxy/ports"
)

func (s *Server) listen(ctx context.Context) (err error) {
	clientURLs, metricsURLs := s.ListenClientURLs, s.ListenMetricsURLs
	if s.Member() != "" {
		clientURLs = nil
		if !s.ServeMetrics {
			metricsURLs = nil
		}
	}
	options := s.Options.Options
	options.ListenClientURLs = clientURLs
	if s.Group, err = ports.Listen(ctx, options, s.BesideMember, s.Logger); err != nil {
		return err
	}
	s.atEnd(s.stopAccepting)
	s.isOwnURL = IsOwnURL(ctx, clientURLs)
	for _, u := range metricsURLs {
		if err := s.listenMetrics(ctx, u); err != nil {
			return &ports.ListenError{URL: u.String(), Setting: "--listen-metrics-urls", Err: err}
		}
	}
	return nil
}

// metricsConnections limits the connections to a metrics URL. More have to wait, so that they don't
// use the open files that clients need.
const metricsConnections = 32

func (s *Server) listenMetrics(ctx context.Context, u url.URL) error {
	l, err := ports.ListenTCP(ctx, u.Host, s.BesideMember)
	if err != nil {
		return err
	}
	s.atEnd(func() { _ = l.Close() })
	l = netutil.LimitListener(l, metricsConnections) // below TLS, because net/http must see a *tls.Conn
	if u.Scheme == "https" {
		l = tls.NewListener(l, &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
			return s.listenTLS.Load(), nil
		}})
	}
	s.metricsListeners = append(s.metricsListeners, l)
	return nil
}

// IsOwnURL returns a function that reports whether requests to a client URL would reach a proxy
// that listens on the given URLs.
func IsOwnURL(ctx context.Context, listen []url.URL) func(raw string) bool {
	self := policy.Self{}
	for _, u := range listen {
		network, address := member.Address(&u)
		if network == "unix" {
			self.Listeners = append(self.Listeners, &net.UnixAddr{Name: address, Net: network})
		} else if at, err := net.ResolveTCPAddr(network, address); err == nil {
			if at.IP == nil {
				at.IP = net.IPv6unspecified
			}
			self.Listeners = append(self.Listeners, at)
		}
	}
	return func(raw string) bool {
		u, err := member.ParseURL(raw)
		return err == nil && self.Is(ctx, u)
	}
}
