package ports

import (
	"bufio"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"etcdops/discover/datadir"
	"etcdops/scripts/testkit/loopback"
	"etcdops/scripts/testkit/wait"
)

// reach makes many new connections, and checks that want is the response on each of them.
func (p *running) reach(t *testing.T, want string) {
	t.Helper()
	p.reachAt(t, p.addr, want)
}

func (p *running) reachAt(t *testing.T, addr, want string) {
	t.Helper()
	for n, seen := 0, p.warnings.Load(); n < 30; n++ {
		body := get(t, "http://"+addr+"/version")
		if body == want {
			continue
		}
		// On a busy machine, the guard may wrongly believe that it has lost the port. It then tries other
		// indexes, and may lose the port for a moment.
		p.mu.Lock()
		now := p.warnings.Load()
		p.mu.Unlock()
		if now == seen {
			t.Fatalf("%s answered, want %s", body, want)
		}
		n, seen = 0, now
	}
}

// Other processes that share the port get no clients, even if they stop listening and start again.
func TestPortStaysOurs(t *testing.T) {
	t.Parallel()
	p := start(t, false, "http://"+reserve(t))
	stop := startShared(t, p.addr, nil)
	p.reach(t, "proxied") // even before a hold
	p.hold(t)
	p.hold(t)
	p.reach(t, "proxied")
	stop()
	p.reach(t, "proxied")
	stop = startShared(t, p.addr, nil)
	p.reach(t, "proxied")

	// A restarted proxy's socket is second on the port, and the BPF program still selects etcd's.
	if err := attach(p.Listeners[0].Listener, 1); err != nil {
		t.Fatal(err)
	}
	p.Close()
	p.reach(t, "etcd")
	p = start(t, true, "http://"+p.addr)
	p.hold(t)
	p.reach(t, "proxied")

	// When etcd exits and comes back, the proxy still gets all connections. Without a hold, the guard
	// must first notice that etcd has exited.
	stop()
	p.hold(t)
	stop = startShared(t, p.addr, nil)
	p.reach(t, "proxied")
	stop()
	p.mu.Lock() // the guard must not check the port now
	if err := attach(p.Listeners[0].Listener, 1); err != nil {
		t.Fatal(err)
	}
	p.Listeners[0].ownIndex = 1
	p.mu.Unlock()
	wait.Until(t, "the guard has noticed that the proxy is alone on its port", func() bool {
		p.mu.Lock()
		defer p.mu.Unlock()
		return p.Listeners[0].ownIndex == 0
	})
	stop = startShared(t, p.addr, nil)
	p.reach(t, "proxied")

	// If the BPF program sends everything to etcd, the guard takes the port back.
	p.mu.Lock()
	if err := attach(p.Listeners[0].Listener, 1); err != nil {
		t.Fatal(err)
	}
	p.mu.Unlock()
	wait.Until(t, "the guard has taken the port back", func() bool {
		body := get(t, "http://"+p.addr+"/version")
		return body == "proxied"
	})
	p.reach(t, "proxied")
	stop()
	p.reach(t, "proxied")
}

// A proxy that is alone on its port takes the first index, even if it can't accept a probe in time.
func TestTakePortAlone(t *testing.T) {
	socket, err := ListenTCP(t.Context(), "127.0.0.1:0", false)
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close()
	l := &Listener{Listener: socket, ownIndex: 1}
	if err := l.takePort(t.Context()); err != nil || l.ownIndex != 0 {
		t.Errorf("index %d, %v", l.ownIndex, err)
	}
}

func TestHandOver(t *testing.T) {
	ts := httptest.NewTLSServer(nil)
	defer ts.Close()
	for name, secure := range map[string]*tls.Config{"http": nil, "https": {Certificates: ts.TLS.Certificates, ClientAuth: tls.RequireAnyClientCert}} {
		t.Run(name, func(t *testing.T) {
			p := start(t, false, name+"://"+reserve(t))
			p.checkRefusal(t, p.handOverAll, "not held")
			if err := p.CanHandOver(); err != nil {
				t.Fatal(err)
			}
			p.hold(t)
			p.checkRefusal(t, p.handOverAll, "no other process listens")
			startShared(t, p.addr, secure)
			for range 2 {
				p.handOver(t)
				if p.HandedOver().IsZero() {
					t.Fatal("the ports weren't handed over")
				}
			}
			if secure == nil {
				p.reach(t, "etcd")
			} else if c, err := tls.Dial("tcp", p.addr, &tls.Config{InsecureSkipVerify: true}); err == nil {
				_ = c.SetDeadline(time.Now().Add(testTimeout))
				if _, err := c.Read(make([]byte, 1)); err == nil || !strings.Contains(err.Error(), "certificate required") {
					t.Errorf("got %v, want an error because etcd requires a certificate", err)
				}
				c.Close()
			}
			p.release(t)
			p.release(t)
			if p.Shared() || !p.HandedOver().IsZero() {
				t.Fatal("the ports weren't released")
			}
			if secure == nil {
				p.reach(t, "proxied")
			}
		})
	}
}

// A member that accepts connections but doesn't serve requests gets clients only during the check.
func TestHandOverToASilentPeer(t *testing.T) {
	t.Parallel()
	p := start(t, false, "http://"+reserve(t))
	loopback.ListenShared(t, p.addr)
	p.hold(t)
	p.checkRefusal(t, p.handOverAll, "hand "+p.Listeners[0].URL+" over: the other process is not serving")
	if !p.Shared() || !p.HandedOver().IsZero() {
		t.Fatal("the ports aren't held")
	}
	served := func() {
		c := http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: 50 * time.Millisecond}
		wait.Until(t, "the proxy serves the port", func() bool {
			res, err := c.Get("http://" + p.addr + "/version")
			if err == nil {
				res.Body.Close()
			}
			c.Timeout *= 2 // a busy machine may need more
			return err == nil
		})
	}
	served()
	// The guard is still running.
	if err := attach(p.Listeners[0].Listener, 1); err != nil {
		t.Fatal(err)
	}
	served()
}

func TestHandOverIsAllOrNothing(t *testing.T) {
	second := reserve(t)
	p := start(t, false, "http://"+reserve(t), "http://"+second)
	p.hold(t)
	startShared(t, p.addr, nil)
	p.checkRefusal(t, p.handOverAll, second)
	p.reach(t, "proxied")
	p.reachAt(t, second, "proxied")
}

func overUnix(t *testing.T, path string) string {
	t.Helper()
	c, err := datadir.DialSocket(t.Context(), path)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(testTimeout))
	if _, err := io.WriteString(c, "GET /version HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n"); err != nil {
		t.Fatal(err)
	}
	res, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(body)
}

func unixEtcd(t *testing.T, path string) {
	t.Helper()
	l, err := net.Listen("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	srv := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "etcd") })}
	go func() { _ = srv.Serve(l) }()
	t.Cleanup(func() { srv.Close() })
}

func TestUnixHandOver(t *testing.T) {
	dir := t.TempDir()
	path, side := filepath.Join(dir, "client.sock"), filepath.Join(dir, "client.sock.etcd")
	p := start(t, false, "unix://"+path)
	is := func(want string) {
		t.Helper()
		if got := overUnix(t, path); got != want {
			t.Fatalf("%s answered, want %s", got, want)
		}
	}
	is("proxied")
	p.hold(t)
	p.checkRefusal(t, p.handOverAll, "etcd doesn't answer at")
	is("proxied")
	unixEtcd(t, side)
	for range 2 { // a hand-over must also work after it has been undone
		for range 2 {
			p.handOver(t)
			is("etcd")
		}
		p.hold(t)
		is("proxied")
	}
	p.handOver(t)

	// A restarted proxy takes over the path until the next hand-over.
	p.Close()
	is("etcd")
	p = start(t, true, "unix://"+path)
	is("proxied")
	p.handOver(t)
	is("etcd")
	p.Close()
	is("etcd")
	entries, err := os.ReadDir(dir)
	if err != nil || len(entries) != 2 {
		t.Errorf("left behind: %v %v", entries, err)
	}
}
