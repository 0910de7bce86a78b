package collect

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"etcdops/discover/health"
	"etcdops/discover/member"
	"etcdops/scripts/testkit/fake"
)

// linkedCluster has the leader m1, which is connected to m2 but not to m3. One fake serves the metrics of
// m1 and the status of m3.
type linkedCluster struct {
	fake.Member
	links    leaderLinks
	requests atomic.Int32 // for /metrics
	page     string       // "" = an error
}

func newLinkedCluster(t *testing.T) *linkedCluster {
	t.Helper()
	c := &linkedCluster{page: `etcd_server_id{server_id="1"} 1
etcd_network_active_peers{Local="1",Remote="2"} 1
etcd_network_active_peers{Local="1",Remote="3"} 0
`}
	c.Answer = &pb.StatusResponse{Header: &pb.ResponseHeader{ClusterId: clusterB, MemberId: 3}, Leader: 1}
	c.Metrics = func(w http.ResponseWriter, _ *http.Request) {
		if c.requests.Add(1); c.page == "" {
			w.WriteHeader(http.StatusNotFound)
		}
		fmt.Fprint(w, c.page)
	}
	c.Serve(t, "m1:2379")
	return c
}

// rowsChange changes the rows of three healthy members.
type rowsChange func(rows health.Rows) health.Rows

// mark returns the links of all members, and the reason for the last one.
func (c *linkedCluster) mark(ctx context.Context, change rowsChange) (links, reason string) {
	var rows health.Rows
	for id := range member.MemberID(3) {
		name := fmt.Sprintf("m%d", id+1)
		rows = append(rows, health.Row{ID: id + 1, Name: name, Status: member.Healthy, Serves: true, Leader: id == 0, PeerURLs: []string{"http://" + name + ":2380"}, AnsweredAt: "http://m1:2379"})
	}
	if change != nil {
		rows = change(rows)
	}
	c.links.mark(ctx, &Inspector{}, rows)
	var states []string
	for _, row := range rows {
		states = append(states, row.PeerLink)
	}
	return strings.Join(states, ","), rows[len(rows)-1].PeerLinkReason.String()
}

func TestLinks(t *testing.T) {
	edit := func(f func(rows health.Rows)) rowsChange {
		return func(rows health.Rows) health.Rows { f(rows); return rows }
	}
	first := func(n int) rowsChange { return func(rows health.Rows) health.Rows { return rows[:n] } }
	m3Down := edit(func(r health.Rows) { r[2].Serves = false })
	noUser := edit(func(r health.Rows) { r[0].Leader, r[0].NeedsUser = false, true })
	type step struct {
		after         time.Duration
		change        rowsChange
		links, reason string // reason is a part of the last member's
	}
	accused := step{0, nil, ",up,down", "has lost its link to http://m3:2380"}
	for _, test := range []struct {
		name     string
		requests int32
		steps    []step
	}{
		{"once a minute", 2, []step{accused, {59 * time.Second, nil, ",up,down", "(asked 59s ago"}, {time.Second, nil, ",up,down", "2380\n"}}},
		{"one member", 0, []step{{0, first(1), "", ""}}},
		{"joined later", 2, []step{{0, first(2), ",up", ""}, {time.Second, nil, ",up,unconfirmed", "it is new (asked 1s ago"}, {time.Minute, nil, ",up,down", ""}}},
		{"down at the reading", 2, []step{{0, m3Down, ",up,", ""}, {50 * time.Second, nil, ",up,unconfirmed", "it was down or starting (asked 50s ago"}, {10 * time.Second, nil, ",up,down", ""}}},
		{"started just before the reading", 2, []step{accused, {59 * time.Second, m3Down, ",up,", ""}, {time.Second, nil, ",up,unconfirmed", "it was down or starting"}}},
		{"restarted after the reading", 1, []step{accused, {time.Second, m3Down, ",up,", ""}, {time.Second, nil, ",up,unconfirmed", "it was down or starting"}}},
		{"new peer URL", 1, []step{accused, {0, edit(func(r health.Rows) { r[2].PeerURLs[0] = "http://m3:1" }), ",up,unconfirmed", "its peer URL has changed"}}},
		{"new leader", 1, []step{accused, {0, edit(func(r health.Rows) { r[1].Leader, r[1].RaftTerm = true, 2 }), "unconfirmed,,unconfirmed", "the leader has changed"}}},
		{"leader unreachable", 0, []step{{0, edit(func(r health.Rows) { r[0].Leader, r[0].Serves = false, false }), ",unconfirmed,unconfirmed", "can't be reached from here"}}},
		{"only gRPC", 0, []step{{0, edit(func(r health.Rows) { r[0].GRPCOnly = true }), ",unconfirmed,unconfirmed", "serves no /metrics"}}},
		{"auth", 1, []step{accused, {time.Second, noUser, ",up,down", ""}, {time.Minute, noUser, "unconfirmed,unconfirmed,unconfirmed", "without a user"}}},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newLinkedCluster(t)
				for n, step := range test.steps {
					time.Sleep(step.after)
					if links, reason := c.mark(t.Context(), step.change); links != step.links || !strings.Contains(reason+"\n", step.reason) {
						t.Errorf("step %d: got %s: %s\nwant %s: %s", n, links, reason, step.links, step.reason)
					}
				}
				if got := c.requests.Load(); got != test.requests {
					t.Errorf("%d requests for /metrics, want %d", got, test.requests)
				}
			})
		})
	}
}

// Concurrent commands share one request a minute, also if it proves nothing.
func TestLinksNotConfirmed(t *testing.T) {
	for want, change := range map[string]func(*linkedCluster){
		"can't read the metrics of m1: it serves no /metrics: it has status 404": func(c *linkedCluster) { c.page = "" },
		"another server answered": func(c *linkedCluster) { c.page = `etcd_server_id{server_id="2"} 1` },
		"it was down or starting": func(c *linkedCluster) { // m3 stops between its inspection and the reading
			c.Read = func(context.Context) error { return rpctypes.ErrGRPCStopped }
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := newLinkedCluster(t)
			change(c)
			for range 3 * 6 {
				var all sync.WaitGroup
				for range 5 {
					all.Go(func() {
						if links, reason := c.mark(t.Context(), nil); !strings.HasSuffix(links, health.LinkUnconfirmed) || !strings.Contains(reason, want) {
							t.Errorf("got %s: %s, want %s", links, reason, want)
						}
					})
				}
				all.Wait()
				time.Sleep(10 * time.Second)
			}
			if got := c.requests.Load(); got != 3 {
				t.Errorf("%s: %d requests for /metrics in 3 minutes", want, got)
			}
		})
	}
}
