package collect

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"etcdops/discover/health"
	"etcdops/discover/member"
	"etcdops/scripts/testkit/fake"
)

// beatingCluster has members whose metrics count heartbeats as etcd's do. m1 is the leader.
type beatingCluster struct {
	versions []string
	silent   []string      // such as "23": m2 gets nothing on its link to m3, but reports it as up
	down     []string      // these links are reported as down
	stuck    []string      // these links work, but are reported as lost
	oneWay   []string      // these links are reported as lost, and only raft messages arrive
	upAfter  time.Duration // if not 0, m2 has just started, and the links that are down come up after this time
	reborn   int           // the number of a member that has restarted behind a firewall: the links to it are stale, and it sends on its own
	locked   int           // the number of a member that only answers at its peer port, and has lost all links
	hidden   int           // the number of a member that runs, but that this machine can't reach
	unlisted int           // the number of a member that the member list lacks; it must be the last
	frozen   int           // the number of a member
	interval time.Duration // between heartbeats; 0 = etcd's default
	pages    atomic.Int64

	began  time.Time
	phases []time.Duration
}

// start serves the metrics, and returns the rows of an inspection.
func (c *beatingCluster) start(t *testing.T, r *rand.Rand) (rows health.Rows) {
	t.Helper()
	c.began = time.Now()
	delay := time.Duration(r.IntN(150)) * time.Millisecond
	for n, version := range c.versions {
		address := fmt.Sprintf("m%d:2379", n+1)
		row := health.Row{ID: member.MemberID(n + 1), Name: address[:2], Role: health.RoleVoter, Status: member.Healthy, Serves: true, Leader: n == 0, Version: version, AnsweredAt: "http://" + address}
		if n+1 == c.frozen {
			row.Status, row.Serves, row.Problem = member.Unreachable, false, health.Hangs
		}
		if n+1 == c.locked {
			row.Status, row.Serves, row.Problem, row.PeerAnswers, row.PeerCertificate = member.Unreachable, false, health.Hangs, true, &health.Certificate{}
		}
		if n+1 == c.hidden {
			row.Status, row.Serves, row.Problem, row.Version = member.Unreachable, false, health.NoAddress, ""
		}
		row.ClusterVersion = slices.Min(c.versions)
		rows, c.phases = append(rows, row), append(c.phases, time.Duration(r.Int64N(int64(beat))))
		(&fake.Member{Metrics: func(w http.ResponseWriter, _ *http.Request) {
			time.Sleep(delay)
			fmt.Fprint(w, c.page(n+1))
			time.Sleep(delay)
		}}).Serve(t, address)
	}
	if c.unlisted > 0 {
		return rows[:c.unlisted-1]
	}
	return rows
}

// sizes has the bytes that were measured for one heartbeat on both streams, by receiver and sender.
var sizes = map[string]int{"3.4 3.4": 60, "3.5 3.5": 60, "3.4 3.5": 60, "3.5 3.4": 60, "3.6 3.6": 40, "3.7 3.7": 4, "3.5 3.6": 60, "3.6 3.5": 52, "3.6 3.7": 40, "3.7 3.6": 22}

func (c *beatingCluster) page(n int) string {
	c.pages.Add(1)
	age, beats := time.Since(c.began), 0
	page := fmt.Sprintf("etcd_server_id{server_id=\"%d\"} 1\netcd_server_quota_backend_bytes 1000\n", n)
	if n == 1 {
		page += "etcd_server_is_leader 1\n"
	}
	if n == 2 && c.upAfter > 0 {
		page += fmt.Sprintln("process_start_time_seconds", c.began.Unix())
	}
	for to := 1; to <= len(c.versions); to++ {
		link, since := fmt.Sprint(n*10+to), time.Duration(0)
		if slices.Contains(c.down, link) {
			since = c.upAfter
		}
		interval, phase := max(c.interval, beat), c.phases[to-1]
		sent := int64((age+c.phases[n-1])/interval) * int64(sizes[c.versions[n-1]+" "+c.versions[n-1]])
		if n == 1 || to == 1 {
			sent = age.Milliseconds()
		} else if n == c.reborn {
			sent = 0
		}
		page += fmt.Sprintf("etcd_network_peer_sent_bytes_total{To=\"%d\"} %d\n", to, sent)
		if to == n || slices.Contains(c.down, link) && (c.upAfter == 0 || age < c.upAfter) {
			continue
		}
		gauge := "etcd_network_active_peers"
		if slices.Contains(c.stuck, link) || slices.Contains(c.oneWay, link) || to == c.locked {
			gauge = "etcd_network_disconnected_peers_total"
		}
		page += fmt.Sprintf("%s{Local=\"%d\",Remote=\"%d\"} 1\n", gauge, n, to)
		if slices.Contains(c.silent, link) || to == c.frozen || to == c.locked {
			continue
		}
		if to != c.reborn && !slices.Contains(c.oneWay, link) {
			beats += int((age+phase)/interval-(since+phase)/interval) * sizes[c.versions[n-1]+" "+c.versions[to-1]]
		}
		if n == 1 || to == 1 {
			page += fmt.Sprintf("etcd_network_peer_received_bytes_total{From=\"%d\"} %d\n", to, age.Milliseconds())
		}
	}
	return page + fmt.Sprintf("etcd_network_peer_received_bytes_total{From=\"0\"} %d\n", beats)
}

// Whatever the phases of the heartbeats and the round trip are, live links are up, and dead ones aren't.
func TestHeartbeats(t *testing.T) {
	all := func(count int, version string) []string { return slices.Repeat([]string{version}, count) }
	for name, test := range map[string]struct {
		cluster func() *beatingCluster
		want    string // the links that aren't up
	}{
		"three":           {func() *beatingCluster { return &beatingCluster{versions: all(3, "3.7")} }, ""},
		"seven":           {func() *beatingCluster { return &beatingCluster{versions: all(7, "3.4")} }, ""},
		"an upgrade":      {func() *beatingCluster { return &beatingCluster{versions: []string{"3.6", "3.7", "3.7"}} }, ""},
		"followers apart": {func() *beatingCluster { return &beatingCluster{versions: all(3, "3.6"), silent: []string{"23", "32"}} }, "23 down, 32 down"},
		"apart in an upgrade": {func() *beatingCluster {
			return &beatingCluster{versions: []string{"3.6", "3.7", "3.7"}, silent: []string{"23"}}
		}, "23 down"},
		"apart in an earlier upgrade": {func() *beatingCluster {
			return &beatingCluster{versions: []string{"3.5", "3.6", "3.6"}, silent: []string{"23"}}
		}, "23 down"},
		"one of several":              {func() *beatingCluster { return &beatingCluster{versions: all(4, "3.5"), silent: []string{"23"}} }, "23 silent, 24 silent"},
		"frozen":                      {func() *beatingCluster { return &beatingCluster{versions: all(4, "3.7"), frozen: 4} }, "14 down, 24 down, 34 down"},
		"restarted behind a firewall": {func() *beatingCluster { return &beatingCluster{versions: all(5, "3.7"), reborn: 2} }, "12 down, 32 down, 42 down, 52 down"},
		"very slow heartbeats":        {func() *beatingCluster { return &beatingCluster{versions: all(3, "3.7"), interval: time.Hour} }, "m1 uncounted, m2 uncounted, m3 uncounted"},
		"reported":                    {func() *beatingCluster { return &beatingCluster{versions: all(3, "3.7"), down: []string{"32"}} }, "32 down"},
		"restarted": {func() *beatingCluster {
			return &beatingCluster{versions: all(3, "3.7"), down: []string{"32"}, upAfter: 8 * time.Second}
		}, ""},
		"restarted with a wrong address": {func() *beatingCluster {
			return &beatingCluster{versions: all(3, "3.7"), down: []string{"12", "32"}, upAfter: time.Hour}
		}, "12 down, 32 down"},
		"stuck at the leader": {func() *beatingCluster { return &beatingCluster{versions: all(3, "3.7"), stuck: []string{"13"}} }, ""},
		"stuck everywhere": {func() *beatingCluster {
			return &beatingCluster{versions: all(5, "3.5"), stuck: []string{"13", "15", "23", "31", "45", "54"}}
		}, ""},
		"stuck at the leader, beside a frozen member": {func() *beatingCluster {
			return &beatingCluster{versions: all(3, "3.6"), stuck: []string{"12"}, frozen: 3}
		}, "13 down, 23 down"},
		"a stuck link's heartbeats don't count for another": {func() *beatingCluster {
			return &beatingCluster{versions: all(3, "3.6"), stuck: []string{"21"}, oneWay: []string{"23"}}
		}, "21 down, 23 down"},
		"stuck beside a firewall": {func() *beatingCluster {
			return &beatingCluster{versions: all(3, "3.7"), stuck: []string{"21"}, oneWay: []string{"13"}}
		}, "13 down"},
		"a hidden member's heartbeats don't count for another": {func() *beatingCluster {
			return &beatingCluster{versions: all(3, "3.7"), stuck: []string{"13"}, oneWay: []string{"12"}, hidden: 3}
		}, "12 down, 13 down"},
		"an older hidden member's larger heartbeats don't count for another": {func() *beatingCluster {
			return &beatingCluster{versions: []string{"3.7", "3.6", "3.7"}, oneWay: []string{"13"}, hidden: 2}
		}, "13 down"},
		"an unlisted member's heartbeats don't count for another": {func() *beatingCluster {
			return &beatingCluster{versions: all(4, "3.7"), oneWay: []string{"13"}, unlisted: 4}
		}, "13 down"},
		"an unlisted member's heartbeats don't count for a follower": {func() *beatingCluster {
			return &beatingCluster{versions: all(4, "3.6"), oneWay: []string{"23", "32"}, unlisted: 4}
		}, "23 down, 32 down"},
		"an older hidden member's larger heartbeats don't count for a follower": {func() *beatingCluster {
			return &beatingCluster{versions: []string{"3.7", "3.7", "3.7", "3.6"}, oneWay: []string{"23", "32"}, hidden: 4}
		}, "23 down, 32 down"},
		"stuck beside a hidden member whose version has the same heartbeats": {func() *beatingCluster {
			return &beatingCluster{versions: []string{"3.5", "3.5", "3.5", "3.4"}, stuck: []string{"23"}, hidden: 4}
		}, ""},
		"stuck beside a hidden member": {func() *beatingCluster {
			return &beatingCluster{versions: all(3, "3.7"), stuck: []string{"13"}, hidden: 2}
		}, ""},
		"locked out": {func() *beatingCluster { return &beatingCluster{versions: all(3, "3.7"), locked: 3} }, "13 down, 23 down"},
		"locked out, and another behind a firewall": {func() *beatingCluster {
			return &beatingCluster{versions: all(3, "3.7"), locked: 3, reborn: 2}
		}, "12 down, 13 down, 23 down"},
		"stuck with slow heartbeats": {func() *beatingCluster {
			return &beatingCluster{versions: all(3, "3.7"), stuck: []string{"13"}, interval: 3 * beat}
		}, "m1 uncounted, 13 down, m2 uncounted, m3 uncounted"},
		"one way at the leader": {func() *beatingCluster { return &beatingCluster{versions: all(5, "3.7"), oneWay: []string{"13"}} }, "13 down"},
		"one way at a follower": {func() *beatingCluster { return &beatingCluster{versions: all(5, "3.4"), oneWay: []string{"31"}} }, "31 down"},
		"slow heartbeats":       {func() *beatingCluster { return &beatingCluster{versions: all(3, "3.7"), interval: 3 * beat} }, "m1 uncounted, m2 uncounted, m3 uncounted"},
		"unknown version":       {func() *beatingCluster { return &beatingCluster{versions: all(2, "4.0")} }, "m1 uncounted, m2 uncounted"},
	} {
		for seed := range uint64(10) {
			t.Run(fmt.Sprint(name, seed), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c := test.cluster()
					rows := c.start(t, rand.New(rand.NewPCG(seed, 0)))
					new(Inspector).readLinks(t.Context(), rows, true, false)
					if got, took := notUp(rows), time.Since(c.began); got != test.want || took > settleTime+beat+time.Second {
						t.Errorf("got %q after %v, want %q", got, took, test.want)
					}
				})
			})
		}
	}
}

// A heartbeat that just misses the first two beats mostly costs half a beat more, not one or two. The clock is fake.
func TestLiveLinksAreProvedSoon(t *testing.T) {
	for size, limit := range map[int]time.Duration{3: 3800 * time.Millisecond, 7: 5200 * time.Millisecond} {
		const seeds = 40
		var total time.Duration
		for seed := range uint64(seeds) {
			synctest.Test(t, func(t *testing.T) {
				c := &beatingCluster{versions: slices.Repeat([]string{"3.6"}, size)}
				new(Inspector).readLinks(t.Context(), c.start(t, rand.New(rand.NewPCG(seed, 0))), true, false)
				total += time.Since(c.began)
			})
		}
		if mean := total / seeds; mean > limit {
			t.Errorf("%d members: a count takes %v on average, want at most %v", size, mean, limit)
		}
	}
}

// Four beats show a dead link, whether etcd reports it or not, so it costs no more time than the proof of the other
// links. A link that etcd wrongly reports as lost still gets all the time that its proof needs. The clock is fake.
func TestDeadLinkIsFoundInFourBeats(t *testing.T) {
	for size, wantQuick := range map[int]int{3: 20, 5: 10, 7: 5} { // at up to 300 ms for a reading, more links take longer to prove
		for want, fault := range map[string][3][]string{"13 down": {{"13"}, nil, nil}, "12 down": {nil, {"12"}, nil}, "": {nil, nil, {"13"}}} {
			quick := 0
			for seed := range uint64(20) {
				synctest.Test(t, func(t *testing.T) {
					c := &beatingCluster{versions: slices.Repeat([]string{"3.6"}, size), oneWay: fault[0], silent: fault[1], stuck: fault[2]}
					rows := c.start(t, rand.New(rand.NewPCG(seed, 0)))
					new(Inspector).readLinks(t.Context(), rows, true, c.silent != nil)
					if got := notUp(rows); got != want {
						t.Errorf("%d members, seed %d: got %q, want %q", size, seed, got, want)
					}
					if time.Since(c.began) < 8*time.Second {
						quick++
					}
				})
			}
			if quick < wantQuick {
				t.Errorf("%d members, %q: %d of 20 counts have ended within 8 s, want %d", size, want, quick, wantQuick)
			}
		}
	}
}

func notUp(rows health.Rows) string {
	var texts []string
	for _, m := range rows {
		if m.Uncounted {
			texts = append(texts, m.Name+" uncounted")
		}
		for _, link := range m.Links {
			isLeftOpen := link.State == health.LinkUnconfirmed && !rows.ByID(link.To).Serves // nobody waits for such a link
			if link.State != health.LinkUp && !isLeftOpen {
				texts = append(texts, fmt.Sprintf("%d%d %s", m.ID, link.To, link.State))
			}
		}
	}
	return strings.Join(texts, ", ")
}

// DepthLinks reuses a reading for five seconds, unless a member has changed.
func TestLinksAreReused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &beatingCluster{versions: []string{"3.5", "3.5", "3.5"}, down: []string{"13"}}
		inspected := c.start(t, rand.New(rand.NewPCG(1, 0)))
		var collector Collector
		collect := func(ctx context.Context, after time.Duration, pages int64) {
			time.Sleep(after)
			rows := slices.Clone(inspected)
			collector.readCached(ctx, &Inspector{}, rows)
			if rows[2].PeerLink != health.LinkDown || rows[2].DBQuota != 1000 || c.pages.Load() != pages {
				t.Errorf("after %v: %d requests, %+v", time.Since(c.began), c.pages.Load(), rows[2])
			}
		}
		collect(t.Context(), 0, 3)
		collect(t.Context(), 4*time.Second, 3)
		collect(t.Context(), time.Second, 6)
		inspected[1].LeaderID = 3
		collect(t.Context(), 0, 9)
	})
}

// The leader may not stop if another link's heartbeats hide that the followers' link is dead.
func TestLeaderBesideBorrowedHeartbeats(t *testing.T) {
	three, apart := []string{"3.7", "3.7", "3.7"}, []string{"23", "32"}
	for name, cluster := range map[string]func() *beatingCluster{
		"an unlisted member's": func() *beatingCluster {
			return &beatingCluster{versions: append(three, "3.7"), silent: apart, unlisted: 4}
		},
		"those of a link that etcd reports as lost": func() *beatingCluster {
			return &beatingCluster{versions: three, silent: apart, stuck: []string{"21", "31"}}
		},
	} {
		for seed := range uint64(5) {
			t.Run(fmt.Sprint(name, seed), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					rows := cluster().start(t, rand.New(rand.NewPCG(seed, 0)))
					new(Inspector).readLinks(t.Context(), rows, true, false)
					v := health.Judge(health.Evidence{Depth: health.DepthHeartbeats, Members: rows})
					if stop := v.MayRestart(rows[0]); stop.Code != health.LinksUnknown {
						t.Errorf("%+v; not up: %s", stop, notUp(rows))
					}
				})
			})
		}
	}
}
