package h1

import (
	"io"
	"net"
	"net/http"
	"testing"

	"golang.org/x/sys/unix"

	"etcdops/proxy/proxytest/wait"
)

// forget makes the kernel drop all packets that arrive for the peer's open connections.
func (p *peer) forget(t *testing.T) {
	t.Helper()
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range p.conns {
		raw, _ := c.(*net.TCPConn).SyscallConn()
		_ = raw.Control(func(fd uintptr) {
			dropAll := unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K}}
			if err := unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &dropAll); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestLostConnection(t *testing.T) {
	const get, put = "GET /version HTTP/1.1\r\nHost: x\r\n\r\n", "PUT /v2/keys/a HTTP/1.1\r\nHost: x\r\n\r\n"
	for name, test := range map[string]struct {
		request, body string
		status        int
	}{"read": {get, "fine", 200}, "write": {put, errLost.Error(), 502}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := newPeer(t, respond(ok("fine")))
			c := startAt(t, p).dial(t)
			c.expect(get, 200, "fine")
			p.forget(t)
			c.expect(test.request, test.status, test.body)
			c.expect(put, 200, "fine")
		})
	}
}

// A defragmentation outlasts its member's failed check and its client. The next one waits for it.
func TestDefragment(t *testing.T) {
	const request = "POST /v3/maintenance/defragment HTTP/1.1\r\nHost: x\r\n\r\n"
	began := make(chan net.Conn, 10)
	g := startAt(t, newPeer(t, func(c net.Conn, _ *http.Request) bool { began <- c; return true }))
	e := g.relay.Director.Endpoints()[0]
	first, second := g.dial(t), g.dial(t)
	first.send(request)
	member := wait.Receive(t, "the first defragmentation", began)
	first.Close()
	wait.Until(t, "its client has left", func() (left bool) {
		for cl := range g.relay.clients.Range {
			left = left || cl.(*client).closed.Load()
		}
		return left
	})
	second.send(request)
	asked := 0
	if _, err := e.BeginDefrag(func() bool { asked++; return asked > 3 }); err == nil || len(began) > 0 {
		t.Fatal("another defragmentation may begin")
	}
	_, _ = io.WriteString(member, ok("{}"))
	member = wait.Receive(t, "the second defragmentation", began)
	g.relay.EndpointDown(e)
	_, _ = io.WriteString(member, ok("{}"))
	if res, body := second.whole("POST"); res.StatusCode != 200 {
		t.Errorf("got %d %s", res.StatusCode, body)
	}
}
