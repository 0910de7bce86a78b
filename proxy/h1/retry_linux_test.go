package h1

import (
	"net"
	"testing"
	"time"

	"etcdops/scripts/testkit/loopback"
	"etcdops/scripts/testkit/wait"
)

func fullListener(t *testing.T) net.Listener {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	if err := loopback.Fill(t.Context(), l); err != nil {
		t.Fatal(err)
	}
	return l
}

func TestMemberWhoseQueueIsFull(t *testing.T) {
	t.Parallel()
	l := fullListener(t)
	g := newRig(t, func(r *Relay) {
		r.Director.DialTimeout = 500 * time.Millisecond // ends before the kernel retransmits the SYN, after 1 s
		r.Director.NoMemberWait = time.Minute
	}, "http://"+l.Addr().String())
	conn := g.dial(t)
	conn.send("PUT / HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\n\r\nx")
	wait.Until(t, "the member is dialled", func() bool { return !g.noMemberConnections() })
	p := servePeer(t, l, respond(ok("a")))
	if res, body := conn.whole("PUT"); res.StatusCode != 200 || body != "a" {
		t.Errorf("got %d %q", res.StatusCode, body)
	}
	if n := p.hits.Load(); n != 1 {
		t.Errorf("%d requests have reached the member", n)
	}
}

// If a client disconnects while the proxy dials a member, its request isn't sent.
func TestClientDisconnectsDuringADial(t *testing.T) {
	t.Parallel()
	l := fullListener(t)
	g := newRig(t, nil, "http://"+l.Addr().String())
	conn := g.dial(t)
	conn.send("PUT / HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\n\r\nx")
	wait.Until(t, "the member is dialled", func() bool { return !g.noMemberConnections() })
	if err := conn.Close(); err != nil {
		t.Fatal(err)
	}
	wait.Until(t, "the dial ends", g.noMemberConnections)
	g.left(t, servePeer(t, l, respond(ok("a"))), 0)
}
