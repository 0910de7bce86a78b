package preflight

import (
	"fmt"
	"strings"
	"testing"

	"etcdops/discover"
	"etcdops/discover/health"
	"etcdops/discover/member"
	"etcdops/discover/remote"
	"etcdops/promote"
	"etcdops/promote/etcd"
)

// TestReplace starts with a cluster of five in which the lost m5 may be replaced, and changes one thing at a time.
// The leader is m1.
func TestReplace(t *testing.T) {
	type members = map[string]*health.Row
	lose := func(m *health.Row) { m.Status, m.Serves, m.Problem = member.Unreachable, false, health.Stopped }
	link := func(state string) func(members) {
		return func(m members) { m["m2"].Links = []health.Link{{To: 3, State: state}} }
	}
	for name, test := range map[string]struct {
		change    func(members)
		isRefused bool
	}{
		"nothing":                       {func(members) {}, false},
		"no member has the name":        {func(m members) { m["m5"].Name, m["m5"].Status, m["m5"].Serves = "m9", member.Healthy, true }, true},
		"two members have the name":     {func(m members) { m["m4"].Name = "m5" }, true},
		"its state is unknown":          {func(m members) { m["m5"].Status = member.Unknown }, true},
		"it is joining":                 {func(m members) { m["m5"].Status, m["m5"].Heard = member.Unstarted, true }, true},
		"another voter is down":         {func(m members) { lose(m["m2"]) }, true},
		"another voter has other data":  {func(m members) { m["m2"].Problem = health.DataDiffers }, true},
		"another voter doesn't vote":    {func(m members) { m["m2"].NotVoting = true }, true},
		"a link is down":                {link(health.LinkDown), true},
		"a link is unconfirmed":         {link(health.LinkUnconfirmed), true},
		"an alarm":                      {func(m members) { m["m1"].Alarms = []remote.Alarm{{Kind: remote.AlarmNoSpace, Member: 1}} }, true},
		"two halves that have a leader": {func(m members) { m["m3"].Leader, m["m3"].LeaderID, m["m4"].LeaderID = true, 3, 3 }, true},
	} {
		t.Run(name, func(t *testing.T) {
			rows, byName := make(health.Rows, 5), members{}
			for i := range rows {
				rows[i] = health.Row{
					ID: member.MemberID(i + 1), Name: fmt.Sprint("m", i+1), PeerURLs: []string{fmt.Sprintf("http://192.0.2.%d:2380", i+1)},
					Role: health.RoleVoter, Status: member.Healthy, Serves: true, Leader: i == 0, LeaderID: 1,
				}
				byName[rows[i].Name] = &rows[i]
			}
			lose(byName["m5"])
			test.change(byName)

			c := &check{
				promoter: &promote.Promoter{DataDir: t.TempDir(), Follower: discover.NewFollower(discover.Config{})},
				request:  promote.Request{Name: "m6", PeerURLs: []string{"http://192.0.2.6:2380"}, Replace: "m5"},
				verdict:  health.Judge(health.Evidence{Depth: health.DepthHeartbeats, Members: rows}),
			}
			c.members = c.verdict.Members
			c.setPlan(c.promoter.Plan(c.request, etcd.Binary{}, c.members))
			c.cluster()

			if got := len(c.Refusals) > 0; got != test.isRefused {
				t.Errorf("got the refusals %+v; want some: %t", c.Refusals, test.isRefused)
			}
		})
	}
}

// If each voter counts another one as disconnected, the refusal names a follower to restart.
func TestAllVotersMiscount(t *testing.T) {
	var rows health.Rows
	for id := member.MemberID(1); id <= 2; id++ {
		other := 3 - id
		rows = append(rows, health.Row{
			ID: id, Name: fmt.Sprint("m", int(id)), Role: health.RoleVoter, Status: member.Healthy, Serves: true, Leader: id == 1, LeaderID: 1,
			Observation: health.Observation{Links: []health.Link{{To: other, State: health.LinkUp}}, ReportedDown: []member.MemberID{other}},
		})
	}
	c := &check{verdict: health.Judge(health.Evidence{Depth: health.DepthHeartbeats, Members: rows}), members: rows}
	c.refuseProblems(0)
	if len(c.Refusals) != 1 || !strings.Contains(c.Refusals[0].Hint.String(), "--may-stop m2") || c.transient != 0 {
		t.Errorf("got %+v", c.Refusals)
	}
}
