package measure

import (
	"errors"
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"etcdops/discover/member"
	"etcdops/discover/remote"
)

const (
	logWrites = "etcd_disk_wal_fsync_duration_seconds"
	dbCommits = "etcd_disk_backend_commit_duration_seconds"
)

// observe adds operations that took ms each to a histogram with etcd's buckets.
func observe(m remote.Metrics, histogram string, count int, ms float64) {
	for upTo := 1.0; upTo <= 8192; upTo *= 2 {
		name := fmt.Sprintf(`%s_bucket{le="%v"}`, histogram, upTo/1000)
		if m[name] += 0; ms <= upTo {
			m[name] += float64(count)
		}
	}
	m[histogram+`_bucket{le="+Inf"}`] += float64(count)
	m[histogram+"_sum"] += float64(count) * ms / 1000
}

func TestLatency(t *testing.T) {
	for name, tc := range map[string]struct {
		counts   map[float64]int // by milliseconds
		isEnough bool
		want     string
	}{
		"fast":                          {map[float64]int{0.5: 500}, true, "ok 0s-1ms 500/500"},
		"exactly 1 in 100 is slow":      {map[float64]int{3: 990, 200: 10}, true, "ok 2ms-4ms 1000/1000"},
		"more than 1 in 100 is slow":    {map[float64]int{3: 989, 200: 11}, true, "slow 128ms-256ms 11/1000"},
		"the range contains the limit":  {map[float64]int{15: 500}, true, "near 8ms-16ms 500/500"},
		"the first range over it":       {map[float64]int{17: 500}, true, "slow 16ms-32ms 500/500"},
		"one outlier":                   {map[float64]int{3: 60, 200: 1}, true, "unknown 128ms-256ms 1/61"},
		"few, because it is slow":       {map[float64]int{900: 11}, true, "slow 512ms-1.024s 11/11"},
		"few writes":                    {map[float64]int{40: 20}, false, "unknown 32ms-64ms 20/20"},
		"few writes, and always busy":   {map[float64]int{900: 11}, false, "slow 512ms-1.024s 11/11"},
		"few writes, and one long wait": {map[float64]int{3: 20, 6000: 1}, false, "unknown 4.096s-8.192s 1/21"},
		"beyond the last range":         {map[float64]int{9000: 1}, false, "slow 8.192s-0s 1/1"},
	} {
		grown := remote.Metrics{}
		for ms, count := range tc.counts {
			observe(grown, logWrites, count, ms)
		}
		l := latency(grown, logWrites, LogWriteLimit, 10*time.Second, tc.isEnough)
		if got := fmt.Sprintf("%s %v-%v %d/%d", l.State, time.Duration(l.Over), time.Duration(l.UpTo), l.Slow, l.Count); got != tc.want {
			t.Errorf("%s: got %s, want %s", name, got, tc.want)
		}
	}
}

// measuredCluster has the readings of members m1, m2 and so on.
type measuredCluster []readings

// newMeasuredCluster returns members that had slow disks and a slow network earlier, and are idle now.
func newMeasuredCluster(size int) measuredCluster {
	c := make(measuredCluster, size)
	for n := range c {
		r := &c[n]
		r.Member = member.Member{ID: member.MemberID(n + 1), Name: fmt.Sprint("m", n+1)}
		r.first, r.second = remote.Metrics{}, remote.Metrics{}
		for _, m := range []remote.Metrics{r.first, r.second} {
			m[committed], m["etcd_server_has_leader"], m["etcd_server_slow_apply_total"] = 5000, 1, 700
			observe(m, logWrites, 1000, 300)
			observe(m, dbCommits, 1000, 300)
		}
	}
	return c
}

// write makes these members store entries on fast disks.
func (c measuredCluster) write(count int) {
	for _, r := range c {
		r.second[committed] += float64(count)
		observe(r.second, logWrites, count, 2)
		observe(r.second, dbCommits, count/10, 5)
	}
}

// connect records a round trip between all members. Pairs such as "13" take 120 ms, the others 1 ms.
func (c measuredCluster) connect(slowPairs string) {
	for _, from := range c {
		for _, to := range c {
			a, b, seconds := uint64(from.ID), uint64(to.ID), 0.001
			if strings.Contains(slowPairs, fmt.Sprintf("%d%d", min(a, b), max(a, b))) {
				seconds = 0.12
			}
			if a != b {
				from.second[fmt.Sprintf(`etcd_network_active_peers{Local="%x",Remote="%x"}`, a, b)] = 1
				from.second[fmt.Sprintf(`etcd_network_peer_round_trip_time_seconds_sum{To="%x"}`, b)] += seconds
				from.second[fmt.Sprintf(`etcd_network_peer_round_trip_time_seconds_count{To="%x"}`, b)]++
			}
		}
	}
}

func TestFindings(t *testing.T) {
	down := readings{Member: member.Member{ID: 3, Name: "m3"}, err: errors.New("connection refused")}
	for name, tc := range map[string]struct {
		size   int
		change func(c measuredCluster)
		want   string // the writes and the findings
	}{
		"idle": {3, func(measuredCluster) {}, "0"},
		"fine": {3, func(c measuredCluster) { c.write(500); c.connect("") }, "500"},
		"slow log": {3, func(c measuredCluster) {
			c[:2].write(500)
			observe(c[2].second, logWrites, 12, 400)
		}, "500, slow disk [m3]"},
		"slow commits": {3, func(c measuredCluster) {
			c.write(500)
			observe(c[1].second, dbCommits, 5, 40)
		}, "500, slow disk [m2]"},
		"the slowest disk comes first": {3, func(c measuredCluster) {
			c.write(500)
			observe(c[0].second, logWrites, 50, 20)
			observe(c[2].second, logWrites, 50, 200)
		}, "500, slow disk [m3], slow disk [m1]"},
		"99 writes": {3, func(c measuredCluster) {
			c.write(99)
			observe(c[0].second, logWrites, 20, 40)
		}, "99"},
		"100 writes": {3, func(c measuredCluster) {
			c.write(100)
			observe(c[0].second, logWrites, 20, 40)
		}, "100, slow disk [m1]"},
		"a hanging disk": {3, func(c measuredCluster) { c[:2].write(500) }, "500, stalled [m3]"},
		"no fsync":       {1, func(c measuredCluster) { c[0].second[committed] += 500 }, "500"},
		"catching up":    {3, func(c measuredCluster) { c[2].first[committed] = 10 }, "0"},
		"one is down":    {3, func(c measuredCluster) { c.write(500); c[2] = down }, "500"},

		"a far member":            {3, func(c measuredCluster) { c.connect("13 23") }, "0, slow network [m3]"},
		"a far member isn't read": {3, func(c measuredCluster) { c.connect("13 23"); c[2] = down }, "0, slow network [m3]"},
		"two far members of five": {5, func(c measuredCluster) { c.connect("14 24 34 45 15 25 35") }, "0, slow network [m4], slow network [m5]"},
		"one slow link":           {3, func(c measuredCluster) { c.connect("13") }, "0, slow links [m1 m3]"},
		"all links are slow":      {3, func(c measuredCluster) { c.connect("12 13 23") }, "0, slow links [m1 m2 m3]"},
		"two members":             {2, func(c measuredCluster) { c.connect("12") }, "0, slow links [m1 m2]"},
		"two sites":               {4, func(c measuredCluster) { c.connect("13 14 23 24") }, "0, slow links [m1 m2 m3 m4]"},
		"the last time of a lost one": {2, func(c measuredCluster) {
			c.connect("12")
			c[0].second[`etcd_network_active_peers{Local="1",Remote="2"}`] = 0
			c[1].second[`etcd_network_active_peers{Local="2",Remote="1"}`] = 0
		}, "0"},

		"a few slow applies": {3, func(c measuredCluster) { c.write(500); c[1].second["etcd_server_slow_apply_total"] += 5 }, "500"},
		"many slow applies":  {3, func(c measuredCluster) { c.write(500); c[1].second["etcd_server_slow_apply_total"] += 6 }, "500, overloaded [m2]"},
		"late heartbeats, counted by receiver": {3, func(c measuredCluster) {
			c.write(500)
			c[0].second[`etcd_server_heartbeat_send_failures_total{To="3"}`] = 4
		}, "500, overloaded [m1]"},
		"a slow disk explains slow applies": {3, func(c measuredCluster) {
			c.write(500)
			observe(c[0].second, logWrites, 50, 200)
			c[1].second["etcd_server_slow_apply_total"] += 60
		}, "500, slow disk [m1]"},
	} {
		c := newMeasuredCluster(tc.size)
		tc.change(c)
		m := compare(c, 10*time.Second)
		got := fmt.Sprint(m.Writes)
		for _, f := range m.Findings {
			got += fmt.Sprintf(", %s %v", f.Problem, f.Members)
		}
		if got != tc.want {
			t.Errorf("%s: got %q, want %q", name, got, tc.want)
		}
	}
}

// The probes take 120 ms, or 1 ms. Without TLS, that is one and a half round trips.
func TestTripPrefersTheMeasuredTime(t *testing.T) {
	c := newMeasuredCluster(2)
	c.connect("12")
	for _, r := range c {
		maps.Copy(r.first, r.second)
	}
	if got, want := compare(c, time.Second).Members[0].ToPeers[0], (Trip{"m2", member.Milliseconds(80 * time.Millisecond), true}); got != want {
		t.Errorf("without a new time: got %v, want %v", got, want)
	}
	c.connect("")
	if got, want := compare(c, time.Second).Members[0].ToPeers[0], (Trip{"m2", member.Milliseconds(667 * time.Microsecond), false}); got != want {
		t.Errorf("with a new time: got %v, want %v", got, want)
	}
	c[1].PeerURLs = []string{"https://m2:2380"}
	if got, want := compare(c, time.Second).Members[0].ToPeers[0].Time, member.Milliseconds(500*time.Microsecond); got != want {
		t.Errorf("with TLS: got %v, want %v", got, want)
	}
}
