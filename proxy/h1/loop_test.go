package h1

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	cluster "etcdops/discover/member"
	"etcdops/scripts/testkit/testnet"
)

func TestLoopIsRefused(t *testing.T) {
	p := newPeer(t, respond(ok("x")))
	g := newRig(t, nil, p.url)
	c := g.dial(t)
	res := c.expect("GET / HTTP/1.1\r\nHost: a\r\nVia: 1.1 other\r\nVia: 1.1 x, 1.1 "+string(g.relay.Instance)+"\r\n\r\n", 508, "--advertise-client-urls")
	if !g.relay.Instance.Refused(res.Header.Get("Proxy-Status")) {
		t.Errorf("Proxy-Status is %q", res.Header.Get("Proxy-Status"))
	}
	c.expect("GET / HTTP/1.1\r\nHost: a\r\nVia: 1.1 other\r\n\r\n", 200, "x")
	if p.hits.Load() != 1 || total(g.relay.Refusals.Counts[:]) != 1 {
		t.Errorf("%d hits, %d refused", p.hits.Load(), total(g.relay.Refusals.Counts[:]))
	}
}

// Each request in a loop is refused after one round, even through another proxy.
func TestLoopEnds(t *testing.T) {
	for name, between := range map[string]bool{"itself": false, "through another proxy": true} {
		t.Run(name, func(t *testing.T) {
			g := newRig(t, nil)
			to, hops := g, int64(2)
			if between {
				to, hops = newRig(t, nil), 3
				to.relay.Director.Update([]cluster.Member{{ID: 2, Name: "first", ClientURLs: []string{"http://" + g.addr}}})
			}
			g.relay.Director.Update([]cluster.Member{{ID: 1, Name: "self", ClientURLs: []string{"http://" + to.addr}}})
			c := g.dial(t)
			for n := int64(1); n <= 3; n++ {
				c.expect("PUT /v2/keys/a HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\n\r\nx", 508, "self http://"+to.addr+": requests come back to this proxy: ")
				got := g.relay.Stats.Requests.Load()
				if between {
					got += to.relay.Stats.Requests.Load()
				}
				if got != n*hops {
					t.Fatalf("%d requests caused %d", n, got)
				}
			}
			if got := g.relay.Stats.Connections.Load(); got != 2 {
				t.Errorf("%d connections", got)
			}
		})
	}
}

// refuseForUs is a member that sends our own refusal, as if there were a loop.
func refuseForUs(c net.Conn, req *http.Request) bool {
	if req.ContentLength >= 0 { // like the proxy, refuse a chunked request without waiting for its end
		if _, err := io.Copy(io.Discard, req.Body); err != nil {
			return false
		}
	}
	via := strings.Fields(req.Header.Get("Via"))
	_, err := fmt.Fprintf(c, "HTTP/1.1 508 Loop Detected\r\nProxy-Status: %s; error=proxy_loop_detected\r\nContent-Length: 5\r\n\r\nloop!", via[len(via)-1])
	return err == nil && req.ContentLength >= 0
}

// TestLoopTriesNextMember tests the rows about loops in the comment on exchange.forward.
func TestLoopTriesNextMember(t *testing.T) {
	for name, c := range map[string]struct{ request, body string }{
		"a read":           {"GET /v2/keys/a HTTP/1.1\r\nHost: a\r\n\r\n", "good"},
		"a HEAD":           {"HEAD /v2/keys/a HTTP/1.1\r\nHost: a\r\n\r\n", ""},
		"a write":          {"PUT /v2/keys/a HTTP/1.1\r\nHost: a\r\nContent-Length: 5\r\n\r\nvalue", "good"},
		"a write, no body": {"DELETE /v2/keys/a HTTP/1.1\r\nHost: a\r\n\r\n", "good"},
	} {
		t.Run(name, func(t *testing.T) {
			bad, good := newPeer(t, refuseForUs), newPeer(t, respond(ok("good")))
			g := startAt(t, bad, good)
			for range 4 {
				g.dial(t).expect(c.request, 200, c.body)
			}
			if bad.hits.Load() != 1 || good.hits.Load() != 4 {
				t.Errorf("members saw %d and %d requests", bad.hits.Load(), good.hits.Load())
			}
			if r := g.relay; total(r.Retries[:]) != 1 || r.Stats.Failed.Load() != 0 || total(r.Refusals.Counts[:]) != 0 {
				t.Errorf("%d retried, %d failed, %d refused", total(r.Retries[:]), r.Stats.Failed.Load(), total(r.Refusals.Counts[:]))
			}
		})
	}
	t.Run("a streamed body", func(t *testing.T) {
		bad, good := newPeer(t, refuseForUs), newPeer(t, respond(ok("good")))
		g := newRig(t, nil, bad.url)
		c := g.dial(t)
		c.expect("PUT /v2/keys/a HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nx\r\n0\r\n\r\n", 508, "requests come back")
		g.relay.Director.Update([]cluster.Member{
			{ID: 1, Name: "m1", ClientURLs: []string{bad.url}}, {ID: 2, Name: "m2", ClientURLs: []string{good.url}},
		})
		for range 4 {
			g.dial(t).expect("PUT /v2/keys/a HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nx\r\n0\r\n\r\n", 200, "good")
		}
	})
	testnet.SimulateCase(t, "the other member is dead", func(t *testing.T) {
		g := newRig(t, nil, newPeer(t, refuseForUs).url, unreachable(t))
		for range 4 {
			g.dial(t).expect("PUT /v2/keys/a HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\n\r\nx", 502, "connection refused")
		}
	})
	t.Run("another proxy's refusal is relayed", func(t *testing.T) {
		p := newPeer(t, respond("HTTP/1.1 508 Loop Detected\r\nProxy-Status: nginx; error=proxy_loop_detected\r\nContent-Length: 6\r\n\r\ntheirs"))
		g := newRig(t, nil, p.url)
		res := g.dial(t).expect("GET / HTTP/1.1\r\nHost: a\r\n\r\n", 508, "theirs")
		if res.Header.Get("Proxy-Status") == "" || !g.relay.Director.Snapshot().AnyUsable {
			t.Errorf("%v", res.Header)
		}
	})
}
