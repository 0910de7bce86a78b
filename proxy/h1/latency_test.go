package h1

import (
	"net"
	"net/http"
	"testing"
	"time"

	"etcdops/proxy/director/timers"
	"etcdops/proxy/stats"
	"etcdops/scripts/testkit/testnet"
	"etcdops/scripts/testkit/wait"
)

func TestLatencyOfV2(t *testing.T) {
	const delay = 20 * time.Millisecond
	for request, want := range map[string]stats.Timed{
		"GET /v2/keys/a":            stats.Read,
		"GET /v2/keys/a?wait=false": stats.Read,
		"PUT /v2/keys/a?value=b":    stats.Write,
		"POST /v2/keys/a?value=b":   stats.Write,
		"DELETE /v2/keys/a":         stats.Write,
		"GET /v2/keys/a?wait=true":  stats.Untimed,
		"GET /v2/members":           stats.Untimed,
		"GET /version":              stats.Untimed,
	} {
		testnet.SimulateCase(t, request, func(t *testing.T) {
			p := newPeer(t, func(c net.Conn, req *http.Request) bool {
				time.Sleep(delay)
				return respond(ok("done"))(c, req)
			})
			g := newRig(t, nil, p.url)
			g.dial(t).expect(request+" HTTP/1.1\r\nHost: a\r\nContent-Length: 0\r\n\r\n", http.StatusOK, "done")
			g.timed(t, want, delay)
		})
	}
}

// If the client gives up, a read counts with the time that it waited. A long poll doesn't.
func TestLatencyIfClientLeaves(t *testing.T) {
	for target, want := range map[string]stats.Timed{"/v2/keys/a": stats.Read, "/v2/keys/a?wait=true": stats.Untimed} {
		testnet.SimulateCase(t, target, func(t *testing.T) {
			p := newPeer(t, func(net.Conn, *http.Request) bool {
				<-t.Context().Done()
				return false
			})
			g := newRig(t, nil, p.url)
			c := g.dial(t)
			c.send("GET " + target + " HTTP/1.1\r\nHost: a\r\n\r\n")
			time.Sleep(timers.ClientTimeout)
			if p.hits.Load() != 1 {
				t.Fatal("the request hasn't arrived")
			}
			_ = c.Close()
			wait.Until(t, "the request has ended", func() bool { return g.relay.Stats.Inflight.Load() == 0 })
			g.timed(t, want, timers.ClientTimeout)
		})
	}
}

// timed checks that the only request was counted as want.
func (g *rig) timed(t *testing.T, want stats.Timed, took time.Duration) {
	t.Helper()
	latency := g.relay.Director.Endpoints()[0].Latency
	for _, kind := range []stats.Timed{stats.Read, stats.Write} {
		n, sum := total(latency[kind].Buckets[:]), time.Duration(latency[kind].Sum.Load())
		if kind == want && (n != 1 || sum != took) || kind != want && n != 0 {
			t.Errorf("%d %ss took %v; want only one of the kind %q, with %v", n, kind, sum, want, took)
		}
	}
}
