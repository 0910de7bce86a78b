package report

import (
	"fmt"
	"strings"
	"testing"

	"etcdops/commands/control"
	"etcdops/discover/health"
	"etcdops/discover/member"
)

func TestEmptyStartNeedsCurrentList(t *testing.T) {
	added := func(m *health.Row) { unreachable("")(m); m.Status, m.Name = member.Unstarted, "unstarted" }
	foreign := func(m *health.Row) { added(m); m.OtherClusterID = 9 }
	for _, rows := range []health.Rows{cluster(fine, fine, added), cluster(fine, fine, foreign), cluster(survivor(5, 5), added)} {
		for list, e := range map[string]health.Evidence{"current": {}, "old": {OldList: true}, "unconfirmed": {ListUnconfirmed: true}} {
			e.Members = rows
			got := fmt.Sprint(adviceFor(health.Judge(e), &control.Members{Evidence: e}, caller{}))
			if strings.Contains(got, "existing") != (list == "current") {
				t.Errorf("%s list: got %s", list, got)
			}
		}
	}
}

func TestJoinFlagsKeepMembersApart(t *testing.T) {
	got := new(adviser).joinSettings([]member.Member{{Name: "m", PeerURLs: []string{"a", "b"}}, {Name: "m", PeerURLs: []string{"c"}}, {PeerURLs: []string{"d"}}})
	if !strings.HasSuffix(got.String(), " m=a,m=b,NAME2=c,NAME3=d") {
		t.Errorf("got %s", got)
	}
}

func TestStepsAddLearners(t *testing.T) {
	added := func(m *health.Row) { unreachable("")(m); m.Status, m.Name = member.Unstarted, "unstarted" }
	for name, test := range map[string]struct {
		last change
		want string
	}{
		"lost data":        {stopped, "member add --learner"},
		"local peer URL":   {func(m *health.Row) { added(m); m.PeerURLs = []string{"https://localhost:2380"} }, "as a learner"},
		"refuses to vote":  {func(m *health.Row) { m.NotVoting, m.Version = true, "3.6.0" }, "as a learner"},
		"learner to start": {func(m *health.Row) { added(m); learner(m) }, "how to make it a voter"},
	} {
		e := health.Evidence{Members: cluster(fine, fine, fine, test.last)}
		got := fmt.Sprint(adviceFor(health.Judge(e), &control.Members{Evidence: e}, caller{}))
		if !strings.Contains(got, test.want) {
			t.Errorf("%s: %q is missing in %s", name, test.want, got)
		}
	}
}
