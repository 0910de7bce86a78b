package proxy

import (
	"testing"
	"time"

	"etcdops/proxy/admin"
	"etcdops/proxy/stats"
)

func TestLatencyOfMembersWithOneName(t *testing.T) {
	var one, other stats.Latency
	one.Add(stats.Read, 250*time.Millisecond)
	one.Add(stats.Write, time.Second)
	other.Add(stats.Read, 0)
	other.Add(stats.Read, time.Minute)
	l := sumLatency("m", stats.Read, []*stats.Latency{&one, &other})
	if l.Count != 3 || l.Sum != 60.25 || l.Buckets[0] != (admin.Bucket{UpTo: 0.0005, Count: 1}) || l.Buckets[len(l.Buckets)-1] != (admin.Bucket{UpTo: 8.192, Count: 2}) {
		t.Errorf("got %+v", l)
	}
}
