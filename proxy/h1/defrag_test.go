package h1

import (
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	"etcdops/proxy/director/state"
	"etcdops/scripts/testkit/testnet"
	"etcdops/scripts/testkit/wait"
)

// A defragmentation outlasts its member's failed check and its client. The next one waits for it.
func TestDefragment(t *testing.T) {
	testnet.Simulate(t, func(t *testing.T) {
		const request = "POST /v3/maintenance/defragment HTTP/1.1\r\nHost: x\r\n\r\n"
		began := make(chan net.Conn, 10)
		g := startAt(t, newPeer(t, func(c net.Conn, _ *http.Request) bool { began <- c; return true }))
		e := g.relay.Director.Endpoints()[0]
		first, second := g.dial(t), g.dial(t)
		first.send(request)
		member := wait.Receive(t, "the first defragmentation", began)
		first.Close()
		wait.Until(t, "its client has left", func() (left bool) {
			for cc := range g.relay.clientConns.Range {
				left = left || cc.(*clientConn).closed.Load()
			}
			return left
		})
		second.send(request)
		hurried := strings.Replace(request, "Host", "Grpc-Timeout: 1S\r\nHost", 1)
		g.dial(t).expect(hurried, 503, "has not finished the defragmentation")
		if len(began) > 0 {
			t.Fatal("another defragmentation has begun")
		}
		_, _ = io.WriteString(member, ok("{}"))
		member = wait.Receive(t, "the second defragmentation", began)
		g.relay.DrainCalls(e, state.Pinned, state.ErrTimeout)
		_, _ = io.WriteString(member, ok("{}"))
		if res, body := second.whole("POST"); res.StatusCode != 200 {
			t.Errorf("got %d %s", res.StatusCode, body)
		}
	})
}
