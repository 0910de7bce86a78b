package promote_test

import (
	"testing"

	"etcdops/scripts/testkit/wait"
)

// A leader that stops with its agent hands over to a voter. On a slow machine, the agent leaves the
// hand-over to etcd, which the fake doesn't make, so the test waits for a stop that has had enough time.
func TestStoppingLeaderHandsOver(t *testing.T) {
	t.Parallel()
	wait.Until(t, "the agent has moved the leadership", func() bool {
		m := anotherMachine(t)
		m.becomeMember()
		m.cluster.locked(func() {
			first := m.cluster.members[m1]
			first.IsLearner = true
			m.cluster.members[m1], m.cluster.leader = first, m3
		})
		m.agent.refresh()

		must(t, m.shutDown())

		var leader uint64
		m.cluster.locked(func() { leader = m.cluster.leader })
		if leader == m1 {
			t.Fatal("the new leader is a learner")
		}
		return leader == m2
	})
}
