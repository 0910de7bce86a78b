package h1

import (
	"io"
	"net"
	"net/http"
	"testing"

	"etcdops/proxy/director"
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
		asked := 0
		if _, err := e.BeginDefrag(func() bool { asked++; return asked > 3 }); err == nil || len(began) > 0 {
			t.Fatal("another defragmentation may begin")
		}
		_, _ = io.WriteString(member, ok("{}"))
		member = wait.Receive(t, "the second defragmentation", began)
		g.relay.EndCalls(e, director.Waits)
		_, _ = io.WriteString(member, ok("{}"))
		if res, body := second.whole("POST"); res.StatusCode != 200 {
			t.Errorf("got %d %s", res.StatusCode, body)
		}
	})
}
