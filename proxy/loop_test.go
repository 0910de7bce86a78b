package proxy

import (
	"context"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"etcdops/discover/member"
	"etcdops/scripts/testkit/wait"
)

// follows gives the proxy a member list with a cluster ID, which the proxy then checks.
func follows(url *atomic.Value) func(s *Server) {
	return func(s *Server) {
		s.Members.Source = refreshFunc(func(context.Context) (member.List, error) {
			return member.List{ClusterID: 7, At: time.Now(), Members: one(url.Load().(string))()}, nil
		})
	}
}

// getLoop makes a request that loops. It retries if the cluster ID check timed out on a busy
// machine.
func (p *running) getLoop(t testing.TB) string {
	t.Helper()
	for {
		status, body := get(t, "http://"+p.addr+"/version")
		if status == http.StatusLoopDetected {
			return body
		}
		if !strings.Contains(body, "no answer") {
			t.Fatalf("got %d %s", status, body)
		}
	}
}

// Two proxies that are each other's endpoint answer the cluster ID check, and then requests loop.
func TestLoopOfTwoProxies(t *testing.T) {
	var ofP, ofQ atomic.Value
	ofP.Store("http://127.0.0.1:1")
	ofQ.Store("http://127.0.0.1:1")
	p, q := startServer(t, follows(&ofP)), startServer(t, follows(&ofQ))
	ofP.Store("http://" + q.addr)
	ofQ.Store("http://" + p.addr)
	wait.Until(t, "each proxy uses the other one", func() bool { return uses(p, q.addr) && uses(q, p.addr) })
	for range 5 {
		if body := p.getLoop(t); !strings.Contains(body, "m http://"+q.addr+": requests come back to this proxy") {
			t.Fatalf("got %s", body)
		}
	}
	warning := `level=WARN msg="loop detected, endpoint not used" member=m url=http://` + q.addr
	wait.Until(t, "the proxy logs a warning", func() bool { return p.log.count(warning) > 0 })
	if n := p.log.count(warning); n != 1 {
		t.Errorf("%d warnings", n)
	}
	if e := p.Members.Status().Endpoints[0]; e.Used || e.Why != "requests come back to this proxy" {
		t.Errorf("%+v", e)
	}
}

func uses(p *running, addr string) bool {
	e := p.Members.Status().Endpoints
	return len(e) == 1 && e[0].URL == "http://"+addr
}

// If another kind of proxy forwards our requests back to us, the cluster ID check itself loops.
func TestForwardedToItself(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	var url atomic.Value
	url.Store("http://" + l.Addr().String())
	p := startServer(t, follows(&url))
	go func() {
		for {
			in, err := l.Accept()
			if err != nil {
				return
			}
			go func() {
				defer in.Close()
				out, err := net.Dial("tcp", p.addr)
				if err != nil {
					return
				}
				defer out.Close()
				go func() { _, _ = io.Copy(out, in); _ = out.Close() }()
				_, _ = io.Copy(in, out)
			}()
		}
	}()
	wait.Until(t, "the proxy has a member list", func() bool { return uses(p, l.Addr().String()) })
	for range 5 {
		p.getLoop(t)
	}
	warning := `level=WARN msg="loop detected, endpoint not used" member=m url=` + url.Load().(string)
	wait.Until(t, "the proxy logs a warning", func() bool { return p.log.count(warning) > 0 })
	if n := p.log.count(warning); n != 1 {
		t.Errorf("%d warnings", n)
	}
}

// The other proxy finds its cluster while the request waits. The client gets the loop, not the earlier error.
func TestLoopAfterWaiting(t *testing.T) {
	simulate(t, func(t testing.TB) {
		var ofP, ofQ atomic.Value
		found := make(chan struct{})
		q := startServer(t, func(s *Server) {
			follows(&ofQ)(s)
			source := s.Members.Source
			s.Members.Source = refreshFunc(func(ctx context.Context) (member.List, error) {
				<-found
				return source.Refresh(ctx)
			})
		})
		ofP.Store("http://" + q.addr)
		p := startServer(t, follows(&ofP))
		ofQ.Store("http://" + p.addr)
		time.AfterFunc(time.Second, func() { close(found) })
		p.getLoop(t)
	})
}
