package requests

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
)

// fakeMember counts writes. It responds to each request with the count, which is also its state.
type fakeMember struct{ writes atomic.Int64 }

func (m *fakeMember) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	if req.Method == http.MethodPut {
		m.writes.Add(1)
	}
	fmt.Fprintf(w, "%d writes", m.writes.Load())
}

// The check must find faults, otherwise it would be useless.
func TestReadonlyFindsFaults(t *testing.T) {
	refuse := func(w http.ResponseWriter, text string) {
		w.WriteHeader(http.StatusNotImplemented)
		fmt.Fprint(w, text)
	}
	const ownText = "PUT is refused: this endpoint is read-only"
	for _, test := range []struct {
		name, fault string
		proxy       func(w http.ResponseWriter, req *http.Request, member http.Handler)
	}{
		{"a read-only proxy", "", func(w http.ResponseWriter, req *http.Request, member http.Handler) {
			if req.Method == http.MethodPut {
				refuse(w, ownText)
			} else {
				member.ServeHTTP(w, req)
			}
		}},
		{"forwards all", "isn't refused", func(w http.ResponseWriter, req *http.Request, member http.Handler) {
			member.ServeHTTP(w, req)
		}},
		{"refuses what it has forwarded", "has changed the cluster", func(w http.ResponseWriter, req *http.Request, member http.Handler) {
			member.ServeHTTP(httptest.NewRecorder(), req)
			refuse(w, ownText)
		}},
		{"refuses all", "want \"status HTTP/1.1 200 OK", func(w http.ResponseWriter, _ *http.Request, _ http.Handler) {
			refuse(w, ownText)
		}},
		{"refuses without its own text", "isn't refused", func(w http.ResponseWriter, _ *http.Request, _ http.Handler) {
			refuse(w, "not implemented")
		}},
	} {
		t.Run(test.name, func(t *testing.T) {
			serve := func(h http.Handler) *endpoint {
				server := httptest.NewServer(h)
				t.Cleanup(server.Close)
				return newEndpoint(server.URL, nil)
			}
			member := &fakeMember{}
			c := check{readonly: true, member: serve(member)}
			c.proxy = serve(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) { test.proxy(w, req, member) }))
			read, _ := parse("GET /", "", "reads")
			write, _ := parse("PUT /", "")
			writes, err := c.readonlyAnswers(t.Context(), serve(&fakeMember{}), []row{{read}, {write}})
			if test.fault == "" && err != nil || test.fault != "" && (err == nil || !strings.Contains(err.Error(), test.fault)) {
				t.Errorf("got fault %v, want %q", err, test.fault)
			}
			if writes != 1 {
				t.Errorf("%d writes are counted", writes)
			}
		})
	}
}

func TestDifference(t *testing.T) {
	const first = `{"ID":"7", "name":"m", "peerURLs":["http://m:1","http://m:2"], "clientURLs":["http://m:3"]}`
	const learner, same = `{"ID":"9", "peerURLs":["http://l:1"], "isLearner":true}`, `{"ID":"3", "peerURLs":["http://l:1"], "isLearner":true}`
	members := func(list ...string) answer {
		return answer{"status HTTP/1.1 200 OK", "body " + `{"members":[` + strings.Join(list, ", ") + `]}`}
	}
	for _, test := range []struct {
		name, detail string
		a, b         answer
		same         bool
	}{
		{"same", "", answer{"field a: b", "body x"}, answer{"field a: b", "body x"}, true},
		{"another body", "", answer{"body x"}, answer{"body y"}, false},
		{"more at the end", "", answer{"body x"}, answer{"body x", "trailer a: b"}, false},
		{"ignored body", "ignore=body", answer{"field content-length: 1", "body x"}, answer{"field content-length: 2", "body yy"}, true},
		{"ignored body, another field", "ignore=body", answer{"field a: b", "body x"}, answer{"field a: c", "body x"}, false},
		{"storage version of a new member", "", answer{`body {"storage":"3.6.0"}`}, answer{`body {"storage":"3.7.0"}`}, true},
		{"other IDs, so another order", "ignore=ids", members(first, learner), members(same, first), true},
		{"other IDs, another URL", "ignore=ids", members(first, learner), members(strings.Replace(same, "l:1", "l:2", 1), first), false},
		{"other IDs, no learner", "ignore=ids", members(first, learner), members(strings.Replace(same, "true", "false", 1), first), false},
		{"other IDs", "", members(learner), members(same), false},
	} {
		t.Run(test.name, func(t *testing.T) {
			r, err := parse("GET /", "", test.detail)
			if err != nil {
				t.Fatal(err)
			}
			if difference := r.difference(test.a, test.b); (difference == "") != test.same {
				t.Errorf("difference %q", difference)
			}
		})
	}
}
