package discover

import (
	"encoding/json"
	"strings"
	"testing"

	"etcdops/discover/member"
)

func TestHealth(t *testing.T) {
	voter := MemberStatus{Name: "m1", Role: RoleVoter, Status: member.Healthy}
	with := func(change func(m *MemberStatus)) MemberStatus {
		m := voter
		change(&m)
		return m
	}
	learner := with(func(m *MemberStatus) { m.Role = RoleLearner })
	down := with(func(m *MemberStatus) { m.Status = member.Unreachable })
	unstarted := with(func(m *MemberStatus) { m.Status = member.Unstarted })
	leaderless := with(func(m *MemberStatus) { m.Status = member.Unhealthy })
	full := with(func(m *MemberStatus) {
		m.Status, m.Alarms = member.Unhealthy, Array[string]{"NOSPACE 8e9e05c52164694d"}
	})
	corrupt := with(func(m *MemberStatus) {
		m.Status, m.Alarms = member.Unhealthy, Array[string]{"CORRUPT 8e9e05c52164694d"}
	})
	nearlyFull := with(func(m *MemberStatus) { m.DBSize, m.DBQuota = 19, 20 })
	secret := with(func(m *MemberStatus) { m.NeedsUser = true })
	cutOff := with(func(m *MemberStatus) { m.PeerLink = LinkDown })
	unconfirmed := with(func(m *MemberStatus) { m.PeerLink = LinkUnconfirmed })
	for _, test := range []struct {
		members          []MemberStatus
		isGood, writable bool
		want             string
	}{
		{nil, false, false, "No members."},
		{[]MemberStatus{voter}, true, true, "1 member, healthy."},
		{[]MemberStatus{down}, false, false, "Writes fail: no member can be reached from here. Reads fail too."},
		{[]MemberStatus{voter, learner}, true, true, "1 member, healthy."},
		{[]MemberStatus{voter, voter}, true, true, "2 members, all healthy. Losing one stops writes."},
		{[]MemberStatus{voter, voter, voter, learner}, true, true, "3 members, all healthy. Writes survive the loss of 1."},
		{[]MemberStatus{voter, voter, down}, false, true, "2 of 3 members healthy. Writes work; losing one more stops them."},
		{[]MemberStatus{voter, voter, voter, unstarted}, false, true, "3 of 4 members healthy. Writes work; losing one more stops them."},
		{[]MemberStatus{voter, voter, voter, voter, down}, false, true, "4 of 5 members healthy. Writes survive the loss of 1."},
		{[]MemberStatus{voter, voter, cutOff}, false, true, "2 of 3 members healthy, 1 cut off. Writes work; losing one more stops them."},
		{[]MemberStatus{voter, cutOff, cutOff}, false, true, "1 of 3 members healthy, 2 cut off. Writes work; losing one more stops them."},
		{[]MemberStatus{voter, voter, voter, voter, cutOff}, false, true, "4 of 5 members healthy, 1 cut off. Writes survive the loss of 1."},
		{[]MemberStatus{voter, unconfirmed, unconfirmed}, true, true, "3 members, all healthy. Writes survive the loss of 1."},
		{[]MemberStatus{voter, down, down}, false, true, "1 of 3 members healthy. Writes work, but most members can't be reached from here."},
		{[]MemberStatus{leaderless, down, down}, false, false, "Writes fail: 1 of 3 members answers, and 2 are needed."},
		{[]MemberStatus{leaderless, leaderless, down}, false, false, "Writes fail: there is no working leader, although 2 of 3 members answer."},
		{[]MemberStatus{full, corrupt, full}, false, false, "Writes fail: members have different data (alarm CORRUPT). Reads fail too."},
		{[]MemberStatus{full, full, full}, false, false, "Writes fail: the database is full (alarm NOSPACE)."},
		{[]MemberStatus{full, down, down}, false, false, "Writes fail: 1 of 3 members answers, and 2 are needed."},
		{[]MemberStatus{nearlyFull}, true, true, "1 member, healthy. The database of m1 is 95% full; writes stop at 100%."},
		{[]MemberStatus{secret, secret}, true, true, "2 members, all healthy. Losing one stops writes. Alarms are unknown, because auth is enabled."},
	} {
		if h := Health(test.members); h.String() != test.want || h.IsGood() != test.isGood || h.Writable() != test.writable {
			t.Errorf("got %v %v %q, want %v %v %q", h.IsGood(), h.Writable(), h, test.isGood, test.writable, test.want)
		}
	}
}

func TestMemberStatusAsJSON(t *testing.T) {
	encoded, err := json.Marshal(newMemberStatus(member.Member{ID: 0x8e9e05c52164694d}))
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		`"id":"8e9e05c52164694d"`, `"name":"unstarted"`, `"status":"unstarted"`, `"db_size":-1`,
		`"role":"voter"`, `"client_urls":[]`, `"used":false`, `"why":"unstarted"`, `"alarms":[]`,
	} {
		if !strings.Contains(string(encoded), want) {
			t.Errorf("no %s in %s", want, encoded)
		}
	}
}

func TestExplainNoLeader(t *testing.T) {
	for _, test := range []struct{ second, third, want string }{
		{member.Healthy, member.Healthy, "it has no leader, but others have one: "},
		{member.Unreachable, member.Unreachable, noLeader},
	} {
		rows := []MemberStatus{
			{Role: RoleVoter, Status: member.Unhealthy, Problem: NoLeader, Reason: noLeader},
			{Role: RoleVoter, Status: test.second},
			{Role: RoleVoter, Status: test.third, Reason: "other"},
			{Role: RoleLearner, Status: member.Healthy},
		}
		if explainNoLeader(rows); !strings.HasPrefix(rows[0].Reason, test.want) || rows[2].Reason != "other" {
			t.Errorf("got %q and %q, want %q", rows[0].Reason, rows[2].Reason, test.want)
		}
	}
}
