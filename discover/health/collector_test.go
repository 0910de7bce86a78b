package health

import (
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"testing/synctest"

	"etcdops/scripts/testkit/fake"
)

// The advice for a member without TLS at its https peer URL must not change when a command is repeated.
func TestSecondLookHasTheSameEvidence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &beatingCluster{versions: []string{"3.5", "3.5", "3.5"}}
		first := c.start(t, rand.New(rand.NewPCG(1, 0)))
		first[2].PeerURLs = []string{"https://m3:2380"}
		new(fake.Member).Serve(t, "m3:2380")
		second := slices.Clone(first)
		var collector Collector
		collector.readCached(t.Context(), &Inspector{}, first)
		collector.readCached(t.Context(), &Inspector{}, second)
		if !first[2].PeerNoTLS || c.pages.Load() != 3 || !reflect.DeepEqual(first, second) {
			t.Errorf("%d requests for metrics\nfirst:  %+v\nsecond: %+v", c.pages.Load(), first, second)
		}
	})
}
