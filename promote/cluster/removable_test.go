package cluster

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"etcdops/discover/member"
	"etcdops/discover/remote"
)

// TestAwaitRemovable checks which answers to the trial request allow a member to stop.
func TestAwaitRemovable(t *testing.T) {
	for answer, isRemovable := range map[error]bool{
		rpctypes.ErrGRPCPeerURLExist:           true,
		rpctypes.ErrGRPCMemberNotEnoughStarted: false,
		rpctypes.ErrGRPCUnhealthy:              false, // the voter has no metrics that would show why
	} {
		f := newFakeVoter(t)
		f.answers = slices.Repeat([]step{{err: answer}}, 99)

		synctest.Test(t, func(t *testing.T) {
			c := newCluster(f)
			defer c.Close()
			if err := c.AwaitRemovable(t.Context(), fakeLearner); (err == nil) != isRemovable {
				t.Errorf("%v: got %v", answer, err)
			}
		})
	}
}

// If a voter is disconnected only from the leaving member, the link may have just failed. So the voter's refusal
// counts for healthInterval.
func TestAwaitRemovableWaitsBeforeItOverrides(t *testing.T) {
	const leaving = 0xa2
	f := newFakeVoter(t)
	f.members = append(f.members, &pb.Member{ID: leaving, Name: "m2", PeerURLs: []string{"http://192.0.2.2:2380"}})
	f.answers = slices.Repeat([]step{{err: rpctypes.ErrGRPCUnhealthy}}, 99)
	f.serveMetrics(t, fmt.Sprintf(`etcd_server_id{server_id="%x"} 1`, fakeMember))

	synctest.Test(t, func(t *testing.T) {
		c, began := newCluster(f), time.Now()
		defer c.Close()
		if err := c.AwaitRemovable(t.Context(), leaving); err != nil || time.Since(began) < healthInterval {
			t.Errorf("got %v after %s, want success after at least %s", err, time.Since(began), healthInterval)
		}
	})
}

func TestMissesOnly(t *testing.T) {
	const leaving = 3
	members := []member.Member{{ID: 1}, {ID: 2}, {ID: leaving}, {ID: 4, IsLearner: true}}
	metricsOf := func(id int, connected ...int) remote.Metrics {
		metrics := remote.Metrics{fmt.Sprintf(`etcd_server_id{server_id="%x"}`, id): 1}
		for _, to := range connected {
			metrics[fmt.Sprintf(`etcd_network_active_peers{Local="%x",Remote="%x"}`, id, to)] = 1
		}
		return metrics
	}
	for name, test := range map[string]struct {
		metrics remote.Metrics
		want    bool
	}{
		"the leaving voter":           {metricsOf(1, 2, 4), true},
		"that voter and a learner":    {metricsOf(1, 2), true},
		"that voter and another":      {metricsOf(1, 4), false},
		"another voter":               {metricsOf(1, leaving, 4), false},
		"nobody":                      {metricsOf(1, 2, leaving, 4), false},
		"the leaving voter's metrics": {metricsOf(leaving, 1, 2, 4), false},
		"no metrics":                  {nil, false},
	} {
		if got := missesOnly(test.metrics, members, leaving); got != test.want {
			t.Errorf("%s: missesOnly = %t, want %t", name, got, test.want)
		}
	}
}
