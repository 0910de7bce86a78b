package director

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"etcdops/proxy/director/state"
	"etcdops/proxy/director/timers"
	"etcdops/proxy/policy"
	"etcdops/proxy/stats"
)

func TestClassifyHTTP(t *testing.T) {
	for request, want := range map[string]string{
		"POST /v3/kv/range": "json read", "POST /v3/kv/put": "json write", "GET /v3/kv/put": "json read",
		"POST /v3/kv/txn": "json write", "POST /v3/kv/txn read-only": "json read",
		"POST /v3/auth/authenticate": "json read write", "POST /v3/lock/lock": "json waits",
		"POST /v3/watch": "json read waits", "GET /v3/kv/put websocket": "json", "POST /v3/unknown": "json",
		"GET /v2/keys/a": "v2 read", "PUT /v2/keys/a": "v2 write", "GET /v2/keys/a?quorum=true": "v2 read write",
		"GET /v2/keys/a?wait=true": "v2 read waits", "GET /health": stats.Other.String() + " read",
	} {
		words := strings.Fields(request)
		c := ClassifyHTTP(policy.CallAt(words[1]), words[0], words[1], slices.Contains(words, "websocket"), slices.Contains(words, "read-only"))
		got := c.API.String()
		for i, is := range []bool{c.IsRead, c.IsWrite, c.AwaitsEvent()} {
			if is {
				got += []string{" read", " write", " waits"}[i]
			}
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", request, got, want)
		}
	}
}

// Each call has the same class in both relays.
func TestClassesAgree(t *testing.T) {
	for _, path := range []string{"/kv/range", "/kv/put", "/kv/txn", "/watch", "/lease/keepalive", "/lock/lock", "/maintenance/alarm"} {
		call := policy.CallAt("/v3" + path)
		for _, isReadOnly := range []bool{false, true} {
			want := ClassifyGRPC(call, isReadOnly, false)
			want.API = stats.JSON
			if got := ClassifyHTTP(call, "POST", "/v3"+path, false, isReadOnly); got != want {
				t.Errorf("%s: got %+v, want %+v", path, got, want)
			}
		}
	}
}

func classOf(path string) Class { return ClassifyGRPC(policy.CallAt("/v3"+path), false, false) }

func TestDrainClass(t *testing.T) {
	for path, want := range map[string][2]state.DrainClass{ // before and after the response has begun
		"/kv/range": {state.Retryable, state.Pinned}, "/lease/keepalive": {state.Pinned, state.Pinned}, "/watch": {state.Retryable, state.Resumable},
		"/maintenance/snapshot": {state.Retryable, state.Pinned}, "/election/observe": {state.Retryable, state.Pinned},
		"/kv/put": {state.Pinned, state.Pinned}, "/kv/txn": {state.Pinned, state.Pinned}, "/lock/lock": {state.Pinned, state.Pinned}, "/election/campaign": {state.Pinned, state.Pinned},
	} {
		c := classOf(path)
		if got := [2]state.DrainClass{c.DrainClass(c.IsRead, false), c.DrainClass(c.IsRead, true)}; got != want {
			t.Errorf("%s: got %v, want %v", path, got, want)
		}
	}
}

func TestSilence(t *testing.T) {
	for name, test := range map[string]struct {
		answersAt int // on another connection, in seconds; 0 means never
		want      [3]int
	}{"the member hangs": {0, [3]int{3, 5, 13}}, "the connection is lost": {1, [3]int{3, 4, 4}}} {
		synctest.Test(t, func(t *testing.T) {
			e, s, got := &state.Status{}, Silence{Since: time.Now()}, [3]int{}
			e.AnsweredAt = time.Now().Add(-time.Second)
			for second := 1; second < 20; second++ {
				if time.Sleep(time.Second); second == test.answersAt {
					e.AnsweredAt = time.Now()
				}
				over, ends := s.Advance(e, time.Now(), timers.KeepAliveTimeout)
				for class := range got {
					if ends && state.DrainClass(class) <= over && got[class] == 0 {
						got[class] = second
					}
				}
			}
			if got != test.want {
				t.Errorf("%s: the classes end after %v s, want %v", name, got, test.want)
			}
		})
	}
}
