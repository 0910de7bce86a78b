package promote_test

import (
	"os"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

// TestDemotionStops checks that a demotion that meets an obstacle neither removes the member nor sets its data aside.
func TestDemotionStops(t *testing.T) {
	t.Parallel()
	const leaving, revoking = "StartProxy, undo begin, Hold, ", "HandOver, undo revoked, StopProxy"
	stuck := state{"leaving", "proxy etcd", "member", "m1 m2 m3"}

	refuseChanges := func(c *fakeCluster) { c.addErr = rpctypes.ErrGRPCMemberNotEnoughStarted }
	whileLeaving := func(change func(*fakeCluster)) func(*machine) {
		return func(m *machine) { m.changeClusterAfter("undo begin", change) }
	}

	for name, test := range map[string]struct {
		prepare func(*machine)
		refuse  string
		want    outcome
	}{
		"cluster refuses changes": {
			prepare: func(m *machine) { m.cluster.locked(func() { refuseChanges(m.cluster) }) },
			want:    outcome{"refused", "", isMember},
		},
		"journal can't be written": {
			prepare: (*machine).CloseJournal,
			want:    outcome{"undone", "StartProxy, Hold, HandOver, StopProxy", isMember},
		},
		"no other voter is healthy": {
			prepare: whileLeaving(func(c *fakeCluster) { c.leader = 0 }),
			want:    outcome{"undone", leaving + revoking, isMember},
		},
		"it stays the leader": {
			prepare: whileLeaving(func(c *fakeCluster) { c.leader = m3 }), refuse: "leader m1",
			want: outcome{"undone", leaving + strings.Repeat("Pause, leader m1 refused, Unpause, ", 3) + revoking, isMember},
		},
		"ports can't be held": {
			refuse: "Hold",
			want:   outcome{"halfway in leaving", "StartProxy, undo begin, Hold refused, Hold refused", stuck},
		},
		"cluster refuses changes later, and the hand-over fails": {
			prepare: whileLeaving(refuseChanges), refuse: "HandOver",
			want: outcome{"halfway in leaving", leaving + "HandOver refused", stuck},
		},
		"no member list, and the hand-over fails": {
			prepare: whileLeaving(func(c *fakeCluster) { c.denyLists(99) }), refuse: "HandOver",
			want: outcome{"halfway in leaving", leaving + "HandOver refused", stuck},
		},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMachine(t)
			m.becomeMember()

			if test.prepare != nil {
				test.prepare(m)
			}
			m.events.refuse(test.refuse)

			m.expect(m.run(demote), test.want)
		})
	}
}

// The removal may need the member's vote. So if etcd dies just before it, the demotion starts etcd again first.
func TestRemovalNeedsARunningEtcd(t *testing.T) {
	m := newMachine(t)
	m.becomeMember()
	process, err := os.FindProcess(m.etcdPID())
	must(t, err)
	m.agent.paused = func() { m.cluster.locked(func() { m.cluster.killAtList = process }) }

	const attempt = "Pause, Unpause, "
	m.expect(m.run(demote), outcome{"", "StartProxy, undo begin, Hold, " + attempt + attempt + "remove m3, undo removed, Release", isDemoted})
}
