package h1

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"etcdops/proxy/director/timers"
	"etcdops/proxy/stats"
	"etcdops/scripts/testkit/records"
	"etcdops/scripts/testkit/testnet"
	"etcdops/scripts/testkit/wait"
)

func requestWith(line, body string) string {
	return fmt.Sprintf("%s HTTP/1.1\r\nHost: a\r\nContent-Length: %d\r\n\r\n%s", line, len(body), body)
}

// chunked returns a request with these chunks. An empty one ends it.
func chunked(line string, chunks ...string) string {
	request := line + " HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n"
	for _, chunk := range chunks {
		request += fmt.Sprintf("%x\r\n%s\r\n", len(chunk), chunk)
	}
	return request
}

// hangUp closes the only client's connection, and blocks until the relay has noticed that.
func (g *rig) hangUp(c *conversation) {
	c.t.Helper()
	c.Close()
	wait.Until(c.t, "the connection has ended", func() bool { return g.relay.Stats.Connections.Load() == 0 })
}

func TestEachEndHasOneRecord(t *testing.T) {
	write, poll := requestWith("PUT /v2/keys/a?value=x", ""), requestWith("GET /v2/keys/a?wait=true", "")
	watch := requestWith("POST /v3/watch", `{"create_request":{"key":"L2E="}}`)
	txn := requestWith("POST /v3/kv/txn", `{"success":[{"requestPut":{"key":"L2E="}}],"failure":[{"requestDeleteRange":{"key":"L2E="}}]}`)
	const begun = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nx\r\n"
	for name, c := range map[string]struct {
		request, response string
		then              string // what happens after the member has sent the response
		want              string
	}{
		"response":         {write, ok("x"), "", "PUT [/a=put] OK [m1]"},
		"error":            {write, "HTTP/1.1 404 Not Found\r\nContent-Length: 0\r\n\r\n", "", "PUT [/a] 404 [m1]"},
		"then":             {txn, ok(`{"header":{},"succeeded":true}`), "", "Txn [/a=put] OK [m1]"},
		"else":             {txn, ok(`{"header":{}}`), "", "Txn [/a=delete] OK [m1]"},
		"streamed":         {requestWith("POST /v3/kv/put", strings.Repeat(" ", replayLimit+1)), ok("x"), "", "Put [] OK [m1]"},
		"long":             {requestWith("POST /v3/kv/put", `{"key":"L2E=","value":"`+strings.Repeat("A", replayLimit)+`"}`), ok("x"), "", "Put [/a=put] OK [m1]"},
		"chunked":          {chunked("POST /v3/kv/put", `{"value":"AAAA","ke`, `y":"L2E="}`, ""), ok("x"), "", "Put [/a=put] OK [m1]"},
		"one renewal":      {requestWith("POST /v3/lease/keepalive", `{"ID":7}`), ok("x"), "", "LeaseKeepAlive [] OK [m1]"},
		"refusal":          {write, "", "refuse", "PUT [/a] 501 []"},
		"client leaves":    {write, "", "leave", "PUT [/a] Canceled [m1]"},
		"member closes":    {write, "", "close", "PUT [/a] 502 [m1]"},
		"member resets":    {write, "", "reset", "PUT [/a] 502 [m1]"},
		"read is retried":  {requestWith("GET /v2/keys/a", ""), "", "close", "GET [/a] 502 [m1]"},
		"truncated":        {write, begun, "close", "PUT [/a] Unavailable [m1]"},
		"drain":            {write, ok("x"), "drain", "PUT [/a=put] OK [m1]"},
		"poll is answered": {poll, ok("x"), "", "GET [/a] OK [m1]"},
		"poll is left":     {poll, "", "leave", "GET [/a] Canceled [m1]"},
		"watch is left":    {watch, begun, "leave", "Watch [/a] Canceled [m1]"},
		"watch is lost":    {watch, begun, "close", "Watch [/a] Unavailable [m1]"},
	} {
		testnet.SimulateCase(t, name, func(t *testing.T) {
			release := make(chan struct{})
			p := newPeer(t, func(nc net.Conn, req *http.Request) bool {
				select {
				case <-release:
				case <-t.Context().Done():
				}
				if respond(c.response)(nc, req); c.then == "reset" {
					nc.(testnet.Conn).SetLinger(0)
				}
				return c.then != "close" && c.then != "reset"
			})
			g := newRig(t, func(r *Relay) { r.ReadOnly = c.then == "refuse" }, p.url)
			stop, client := records.Listen(t, g.relay.Tap), g.dial(t)
			client.send(c.request)
			wait.Until(t, "the request has arrived", func() bool { return p.hits.Load() > 0 || c.then == "refuse" })
			if n := g.relay.Tap.Watches(); (n == 1) != (c.request == poll || c.request == watch) {
				t.Errorf("%d watches are open", n)
			}
			if c.then == "drain" {
				g.relay.Drain()
			}
			close(release)
			if c.then != "leave" {
				client.head("PUT").Body.Close() // which reads to the end
			}
			g.hangUp(client)
			if got, n := stop(), g.relay.Tap.Watches(); !slices.Equal(got, []string{c.want}) || n != 0 {
				t.Errorf("got %q and %d watches, want %q", got, n, c.want)
			}
		})
	}
}

// The member reads the whole request, and then sends the first 2 kB of its response.
func TestLoadOnOpenStreams(t *testing.T) {
	const renew, create, cancel = `{"ID":7}`, `{"create_request":{"key":"L2E="}}`, `{"cancelRequest":{}}`
	const upgrade = "Connection: Upgrade\r\nUpgrade: websocket\r\n\r\n"
	const frame = "\x81\x88\x00\x00\x00\x00" + renew
	for name, c := range map[string]struct{ request, frames, want string }{
		"one renewal": {requestWith("POST /v3/lease/keepalive", renew), "", ""},
		"renewals":    {requestWith("POST /v3/lease/keepalive", renew+renew), "", "renew []; renew []; LeaseKeepAlive [] has received 2 kB"},
		"chunked":     {chunked("POST /v3/watch", create, cancel[:5], cancel[5:], ""), "", "create [/a]; cancel [/a]; Watch [/a] has received 2 kB"},
		"observe":     {requestWith("POST /v3/election/observe", `{"name":"L2E="}`), "", "Observe [/a/] has received 2 kB"},
		"snapshot":    {requestWith("POST /v3/maintenance/snapshot", "{}"), "", "Snapshot [] has received 2 kB"},
		"WebSocket":   {"GET /v3/lease/keepalive HTTP/1.1\r\nHost: a\r\n" + upgrade, frame + frame, "renew []; renew []; LeaseKeepAlive [] has received 2 kB"},
	} {
		testnet.SimulateCase(t, name, func(t *testing.T) {
			data := strings.Repeat("x", 2000) + "\n"
			p := newPeer(t, func(nc net.Conn, req *http.Request) bool {
				if c.frames == "" {
					respond("HTTP/1.1 200 OK\r\nContent-Length: 9999\r\n\r\n"+data)(nc, req)
				} else {
					io.WriteString(nc, "HTTP/1.1 101 Switching Protocols\r\n"+upgrade)
					io.CopyN(io.Discard, nc, int64(len(c.frames)))
					io.WriteString(nc, data)
				}
				io.Copy(io.Discard, nc)
				return false
			})
			g := newRig(t, nil, p.url)
			stop, client := records.ListenToStreams(t, g.relay.Tap), g.dial(t)
			client.send(c.request + c.frames)
			for lines := bufio.NewScanner(client); !strings.HasPrefix(lines.Text(), "xxx"); {
				if !lines.Scan() {
					t.Fatal("no response:", lines.Err())
				}
			}
			if got := strings.Join(stop(), "; "); got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
			g.hangUp(client)
			if open := records.ListenToStreams(t, g.relay.Tap)(); open != nil {
				t.Errorf("after the end: %q", open)
			}
		})
	}
}

func TestReusedExchangeHasNoOldKey(t *testing.T) {
	g := newRig(t, nil, newPeer(t, respond(ok("x"))).url)
	stop, c := records.Listen(t, g.relay.Tap), g.dial(t)
	var want []string
	for i := range 20 {
		c.expect(requestWith(fmt.Sprintf("GET /v2/keys/%d?wait=%v", i, i%2 == 0), ""), 200, "x")
		c.expect(requestWith("POST /v3/kv/range", ""), 200, "x")
		c.expect(requestWith("GET /version?a=b", ""), 200, "x")
		want = append(want, fmt.Sprintf("GET [/%d] OK [m1]", i), "Range [] OK [m1]", "GET /version [] OK [m1]")
	}
	g.hangUp(c)
	if got := stop(); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestLatencyOfAMemberThatHangs(t *testing.T) {
	testnet.Simulate(t, func(t *testing.T) {
		p := newPeer(t, func(net.Conn, *http.Request) bool {
			time.Sleep(timers.ClientTimeout)
			return false
		})
		g := newRig(t, nil, p.url)
		g.dial(t).expect(requestWith("PUT /v2/keys/a", ""), http.StatusBadGateway, "outcome unknown")
		g.timed(t, stats.Write, timers.ClientTimeout)
	})
}
