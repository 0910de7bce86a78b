package collect

import (
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"testing/synctest"

	"etcdops/discover/health"
	"etcdops/discover/member"
	"etcdops/scripts/testkit/fake"
)

// The advice for a member without TLS at its https peer URL must not change when a command is repeated.
func TestCachedLinksGiveTheSameEvidence(t *testing.T) {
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

// The quick depths only wait for heartbeats where they would otherwise report a problem.
func TestReportedLoss(t *testing.T) {
	for name, test := range map[string]struct {
		reporter                   int    // the number of the member that reports its link to m3 as down; m1 leads
		link                       string // what is known about that link
		isStopped, isLearner, want bool   // the first two describe m3
	}{
		"no report":                    {},
		"between followers":            {reporter: 2, link: health.LinkDown, want: true},
		"heartbeats have disproved it": {reporter: 2, link: health.LinkUp},
		"to a stopped member":          {reporter: 1, link: health.LinkDown, isStopped: true},
		"from the leader to a learner": {reporter: 1, link: health.LinkDown, isLearner: true, want: true},
		"from a follower to a learner": {reporter: 2, link: health.LinkDown, isLearner: true},
	} {
		var rows health.Rows
		for id := range member.MemberID(3) {
			rows = append(rows, health.Row{ID: id + 1, Role: health.RoleVoter, Serves: true})
		}
		m3 := &rows[2]
		m3.Serves, m3.PeerLink = !test.isStopped, health.LinkUp
		if test.isLearner {
			m3.Role = health.RoleLearner
		}
		if from := rows.ByID(member.MemberID(test.reporter)); from != nil {
			from.ReportedDown, from.Links = []member.MemberID{m3.ID}, []health.Link{{To: m3.ID, State: test.link}}
		}
		if test.reporter == 1 {
			m3.PeerLink = test.link
		}
		if got := hasReportedLoss(rows); got != test.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}
