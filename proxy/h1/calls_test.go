package h1

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	"etcdops/scripts/testkit/wait"
)

// A request counts as waiting if its response may be late although the member works.
func TestRequestsThatWait(t *testing.T) {
	for target, want := range map[string]int64{
		"/v2/keys/a?wait=true":       1,
		"/v2/keys/watch":             0,
		"/v3/watch":                  1,
		"/v3beta/watch":              1,
		"/v3alpha/lock/lock":         1,
		"/v3/election/campaign":      1,
		"/v3/election/observe":       1,
		"/v3/kv/range?wait=true":     0,
		"/v3/lease/keepalive":        0,
		"/v3/maintenance/snapshot":   0,
		"/v3/maintenance/defragment": 0,
		"/v3/unknown/watch":          0,
	} {
		t.Run(target, func(t *testing.T) {
			p := newPeer(t, func(net.Conn, *http.Request) bool {
				<-t.Context().Done()
				return false
			})
			g := newRig(t, nil, p.url)
			g.dial(t).send(emptyPost(target))
			wait.Until(t, "the request has arrived", func() bool { return p.hits.Load() == 1 })
			if got := g.relay.Stats.Waits.Load(); got != want {
				t.Errorf("%d requests wait, want %d", got, want)
			}
		})
	}
}

// A keep-alive is the only write that a client is told to repeat although it was sent.
func TestUnansweredKeepAliveMayBeRepeated(t *testing.T) {
	for target, want := range map[string]bool{"/v3/lease/keepalive": true, "/v3beta/lease/keepalive": true, "/v3/lease/grant": false} {
		p := newPeer(t, func(_ net.Conn, req *http.Request) bool {
			_, _ = io.Copy(io.Discard, req.Body)
			return false
		})
		c := newRig(t, nil, p.url).dial(t)
		c.send(emptyPost(target))
		if _, body := c.whole("POST"); strings.Contains(body, "outcome unknown") == want || strings.Contains(body, `"code":14`) != want {
			t.Errorf("%s: %s", target, body)
		}
	}
}

// An error of the v2 API has the code for "try again" only if that is safe, and may help.
func TestV2ErrorCode(t *testing.T) {
	const read = "GET /v2/keys/a HTTP/1.1\r\nHost: a\r\n\r\n"
	put := func(form string) string {
		return fmt.Sprintf("PUT /v2/keys/a?ttl=30 HTTP/1.1\r\nHost: a\r\nContent-Type: application/x-www-form-urlencoded\r\nContent-Length: %d\r\n\r\n%s", len(form), form)
	}
	mute := []string{newPeer(t, func(net.Conn, *http.Request) bool { return false }).url}
	for name, tc := range map[string]struct {
		request           string
		members           []string
		status            int
		readOnly, hasCode bool
	}{
		"unsent write":       {request: emptyPost("/v2/keys/a"), status: 503, hasCode: true},
		"unanswered read":    {request: read, members: mute, status: 502, hasCode: true},
		"unanswered write":   {request: emptyPost("/v2/keys/a"), members: mute, status: 502},
		"unanswered swap":    {request: put("prevValue=a&value=b"), members: mute, status: 502},
		"unanswered set":     {request: put(""), members: mute, status: 502},
		"unanswered renewal": {request: put("prevValue=a&value=a"), members: mute, status: 502, hasCode: true},
		"unanswered refresh": {request: put("refresh=true"), members: mute, status: 502, hasCode: true},
		"refused write":      {request: emptyPost("/v2/keys/a"), members: mute, readOnly: true, status: 501},
		"JSON gateway":       {request: emptyPost("/v3/kv/put"), status: 503},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newRig(t, func(r *Relay) { r.ReadOnly = tc.readOnly }, tc.members...).dial(t)
			c.send(tc.request)
			if res, body := c.whole("POST"); res.StatusCode != tc.status || strings.Contains(body, `"errorCode":300`) != tc.hasCode {
				t.Errorf("got %d %s", res.StatusCode, body)
			}
		})
	}
}

func emptyPost(target string) string {
	return fmt.Sprintf("POST %s HTTP/1.1\r\nHost: a\r\nContent-Length: 0\r\n\r\n", target)
}
