package proxy

import (
	"context"
	"errors"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"etcdops/discover/member"
	"etcdops/proxy/admin"
	"etcdops/proxy/director"
	"etcdops/scripts/testkit/wait"
)

func scrape(t *testing.T, s *Server) string {
	t.Helper()
	answer := httptest.NewRecorder()
	admin.NewHandler(reporter{s.Members, s}, reporter{}, s.Logger).ServeHTTP(answer, httptest.NewRequestWithContext(t.Context(), "GET", "/metrics", nil))
	if answer.Code != 200 {
		t.Fatalf("got %d %s", answer.Code, answer.Body)
	}
	return answer.Body.String()
}

// Unusual members neither crash the proxy nor hide the other metrics.
func TestMetricsOfOddMembers(t *testing.T) {
	urls := []string{httpMember(t, "a"), httpMember(t, "b"), httpMember(t, "c"), httpMember(t, "d"), httpMember(t, "e")}
	p := startServer(t, func(s *Server) {
		s.followMembers(func() []member.Member {
			return []member.Member{
				{ID: 1, Name: "twin", ClientURLs: []string{urls[0]}},
				{ID: 2, Name: "twin", ClientURLs: []string{urls[1], urls[1]}},
				{ID: 3, ClientURLs: []string{urls[2]}},
				{ID: 4, Name: "bad\xff", ClientURLs: []string{urls[3]}},
				{ID: 5, Name: "learner", ClientURLs: []string{urls[4]}, IsLearner: true},
				{ID: 6},
			}
		})
	})
	wait.Until(t, "the proxy has a member list", func() bool { return len(p.director.Endpoints()) == 4 })
	get(t, "http://"+p.addr+"/version")
	text := ""
	for _, line := range []string{
		`etcdops_proxy_members 6`, `etcdops_proxy_endpoints 4`,
		`etcdops_proxy_unused_endpoints{reason="learner"} 1`, `etcdops_proxy_unused_endpoints{reason="loop"} 0`,
		`etcdops_proxy_endpoint_up{member="twin",url="` + urls[0] + `"} 1`,
		`etcdops_proxy_endpoint_up{member="twin",url="` + urls[1] + `"} 1`,
		`etcdops_proxy_endpoint_up{member="0000000000000003",url="` + urls[2] + `"} 1`,
		`etcdops_proxy_member_connections{member="twin",protocol="http2"} 0`,
	} {
		wait.Until(t, line, func() bool {
			text = scrape(t, p.Server)
			return strings.Contains(text, "\n"+line+"\n")
		})
	}
	if strings.Contains(text, `"learner",`) || strings.Contains(text, "bad") {
		t.Errorf("unexpected metrics:\n%s", text)
	}
	if !strings.Contains(p.log.String(), "UTF-8") {
		t.Errorf("the log doesn't mention the member that was left out:\n%s", p.log.String())
	}
}

func TestMetricsOfAMemberThatMoves(t *testing.T) {
	urls := []string{httpMember(t, "a"), httpMember(t, "a")}
	lists := make(chan []string, 1)
	now := []string{urls[0]}
	p := startServer(t, func(s *Server) {
		s.followMembers(func() []member.Member {
			select {
			case now = <-lists:
			default:
			}
			return []member.Member{{ID: 1, Name: "m", ClientURLs: now}}
		})
	})
	count := func() int64 {
		n := int64(0)
		for _, r := range p.Stats().Requests {
			if r.Member == "m" {
				n += r.Count
			}
		}
		return n
	}
	for i, list := range [][]string{{urls[0]}, {urls[0], urls[1]}, {urls[1]}} {
		lists <- list
		wait.Until(t, "the proxy has the new member list", func() bool {
			endpoints := p.director.Endpoints()
			return len(endpoints) == len(list) && !slices.ContainsFunc(endpoints, func(e *director.Endpoint) bool { return !slices.Contains(list, e.URL) })
		})
		get(t, "http://"+p.addr+"/version")
		wait.Until(t, "the request is counted", func() bool { return count() == int64(i+1) })
		if bytes := p.Stats().MemberBytes; len(bytes) != 1 || bytes[0].Received == 0 {
			t.Errorf("bytes are %+v", bytes)
		}
	}
}

// A status is about one list, also if it is taken at the moment when the first one arrives.
func TestStatusIsReadyOnlyWithItsList(t *testing.T) {
	p := startFor(t, httpMember(t, "a"), nil)
	wait.Until(t, "the proxy is ready", func() bool { return len(p.Members.Status().NotReady) == 0 })
	lists := []*membership{{err: errors.New("not yet")}, p.Members.now.Load()}
	var done atomic.Bool
	var changing sync.WaitGroup
	changing.Go(func() {
		for i := 0; !done.Load(); i++ {
			p.Members.now.Store(lists[i%2])
		}
	})
	defer changing.Wait()
	defer done.Store(true)
	for range 2000 {
		if st := p.Members.Status(); len(st.NotReady) == 0 && st.ListAt == nil {
			t.Fatalf("ready without a list: %+v", st)
		}
	}
}

// reporter has the status of a list, and the counters of its server.
type reporter struct {
	list   *MemberList
	server *Server
}

func (r reporter) Status() admin.Status { return r.list.Status() }

func (reporter) Health(context.Context, admin.HealthQuery) admin.Health { return admin.Healthy }

func (reporter) WritesFail(*admin.Status, *admin.Stats) bool { return false }

func (r reporter) Stats() admin.Stats {
	st := r.server.Stats()
	st.Refreshes = r.list.Refreshes()
	return st
}

func (reporter) AskMetrics(context.Context) ([]byte, bool) { return nil, false }
