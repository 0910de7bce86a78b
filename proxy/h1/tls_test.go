package h1

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"etcdops/proxy/socket"
	"etcdops/scripts/testkit/certs"
	"etcdops/scripts/testkit/wait"
)

func bothSides(t *testing.T) (server, client *tls.Config) {
	t.Helper()
	dir := t.TempDir()
	if err := certs.Make(dir, "localhost"); err != nil {
		t.Fatal(err)
	}
	pair, err := tls.LoadX509KeyPair(filepath.Join(dir, "server.pem"), filepath.Join(dir, "server-key.pem"))
	if err != nil {
		t.Fatal(err)
	}
	if client, err = certs.Client(filepath.Join(dir, "ca.pem"), "", ""); err != nil {
		t.Fatal(err)
	}
	client.ServerName = "127.0.0.1"
	return &tls.Config{Certificates: []tls.Certificate{pair}, MinVersion: tls.VersionTLS12}, client
}

func TestTLSOnBothSides(t *testing.T) {
	t.Parallel()
	server, client := bothSides(t)
	p := newPeer(t, nil)
	_ = p.l.Close()
	l, err := tls.Listen("tcp", "127.0.0.1:0", server)
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan struct{}, 1)
	var members sync.WaitGroup
	members.Go(func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			members.Go(func() {
				defer c.Close()
				p.converse(c, func(c net.Conn, req *http.Request) bool {
					if req.URL.Path == "/silent" {
						return silent(ended)(c, req)
					}
					return respond(ok(strings.Repeat("x", 100000)))(c, req)
				})
			})
		}
	})
	t.Cleanup(func() {
		_ = l.Close()
		members.Wait()
	})
	g := newRig(t, func(r *Relay) {
		r.Director.TLS = new(atomic.Pointer[tls.Config])
		r.Director.TLS.Store(client)
	}, "https://"+l.Addr().String())
	near, far := tcpPair(t)
	watcher, err := socket.NewWatcher()
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	sock := socket.New(far, watcher)
	var all sync.WaitGroup
	all.Go(func() { watcher.Run(ctx) })
	all.Go(func() { g.relay.Serve(ctx, tls.Server(sock, server), nil) })
	t.Cleanup(func() {
		cancel()
		all.Wait()
	})
	tc := tls.Client(near, client)
	c := talk(t, tc)
	for range 3 {
		c.expect("PUT / HTTP/1.1\r\nHost: a\r\nContent-Length: 2\r\n\r\nhi", 200, "xxx")
	}
	for _, n := range g.relay.MemberConnections() {
		if n != 1 {
			t.Errorf("%d member connections for one client", n)
		}
	}
	c.send("GET /silent HTTP/1.1\r\nHost: a\r\n\r\n" + get)
	wait.Until(t, "the request arrives", func() bool { return p.hits.Load() == 4 })
	_ = near.Close()
	wait.Receive(t, "the member connection is closed", ended)
}

func tcpPair(t *testing.T) (near, far net.Conn) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if near, err = net.Dial("tcp", l.Addr().String()); err != nil {
		t.Fatal(err)
	}
	if far, err = l.Accept(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = near.Close()
		_ = far.Close()
	})
	return near, far
}
