package plan

import (
	"testing"

	"etcdops/discover/health"
	"etcdops/discover/member"
)

// cannotReach makes a member's links to these members fail.
func cannotReach(ids ...member.MemberID) change {
	return func(m *health.Row) {
		for _, id := range ids {
			m.Links = append(m.Links, health.Link{To: id, State: health.LinkDown})
		}
	}
}

func TestSuccessor(t *testing.T) {
	for name, test := range map[string]struct {
		members []change
		want    string
	}{
		"the first follower":           {[]change{full, full, full}, "m2"},
		"not one that is cut off":      {[]change{full, both(full, cutOff), full}, "m3"},
		"not one that is down":         {[]change{full, stopped, full}, "m3"},
		"not one with wrong data":      {[]change{fine, differs(60), fine}, "m3"},
		"the one with most links":      {[]change{fine, fine, fine, cannotReach(3, 5), fine}, "m2"},
		"none that reaches the leader": {[]change{fine, cannotReach(1), cannotReach(1)}, ""},
		"none that reaches a quorum":   {[]change{fine, cannotReach(3), fine, stopped, stopped}, ""},
		"a learner can't be a leader":  {[]change{fine, learner}, ""},
	} {
		got := ""
		if m := Successor(judge(test.members...)); m != nil {
			got = m.Name
		}
		if got != test.want {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}

// The others would have a quorum, but a blocked leader renews no leases.
func TestLeaderWithoutSuccessorMeansDowntime(t *testing.T) {
	v := judge(fine, cannotReach(1), cannotReach(1))
	leader := v.Members.Leader()

	if !v.MayStop(*leader).MayStop || Downtime(v, leader) == "" {
		t.Errorf("got %+v, and the downtime %q", v.MayStop(*leader), Downtime(v, leader))
	}
}
