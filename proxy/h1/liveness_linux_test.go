package h1

import (
	"net"
	"testing"

	"golang.org/x/sys/unix"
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
