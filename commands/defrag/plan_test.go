package defrag

import (
	"fmt"
	"strings"
	"testing"

	"etcdops/commands/console"
	"etcdops/discover/health"
	"etcdops/discover/member"
	"etcdops/discover/remote"
	"etcdops/scripts/testkit/screentest"
)

const mb = 1_000_000

// traits change a healthy member, most of whose file is free.
var traits = map[string]func(*health.Row){
	"fine":    func(*health.Row) {},
	"dense":   func(m *health.Row) { m.DBInUse = m.DBSize * 95 / 100 },
	"tiny":    func(m *health.Row) { m.DBSize, m.DBInUse = mb/2, mb/50 },
	"large":   func(m *health.Row) { m.DBSize = m.DBQuota },
	"noquota": func(m *health.Row) { m.DBQuota = 0 },
	"learner": func(m *health.Row) { m.Role = health.RoleLearner },
	"behind":  func(m *health.Row) { m.RaftAppliedIndex = 1 },
	"differs": func(m *health.Row) { m.Problem = health.DataDiffers },
	"alarm": func(m *health.Row) {
		m.Status, m.Problem, m.Alarms = member.Unhealthy, health.Full, []remote.Alarm{{Kind: remote.AlarmNoSpace, Member: 1}}
	},
	"down": func(m *health.Row) {
		*m = health.Row{ID: m.ID, Name: m.Name, Role: m.Role, Status: member.Unreachable, Problem: health.Stopped, Reason: "connection refused", DBSize: health.DBSizeUnknown}
	},
	"3.4.34":    func(m *health.Row) { m.Version = "3.4.34" },
	"3.4.35":    func(m *health.Row) { m.Version = "3.4.35" },
	"3.5.16":    func(m *health.Row) { m.Version = "3.5.16" },
	"3.5.17":    func(m *health.Row) { m.Version = "3.5.17" },
	"hangs":     func(m *health.Row) { m.Problem = health.Hangs },
	"localhost": func(m *health.Row) { m.LocalURL, m.Problem = true, "" },
	"auth":      func(m *health.Row) { m.Auth = true },
	"leads":     func(m *health.Row) { m.Leader = true },
	"follows":   func(m *health.Row) { m.Leader = false },
	"slow":      func(m *health.Row) { m.Problem = health.Slow },
	"blocked":   func(m *health.Row) { m.Problem = health.Defragmenting },
	"nostatus":  func(m *health.Row) { m.DBSize = health.DBSizeUnknown },
	"corrupt":   func(m *health.Row) { m.Alarms = []remote.Alarm{{Kind: remote.AlarmCorrupt, Member: 9}} },
	"heard":     func(m *health.Row) { m.Heard = true },
}

// rowsOf returns the evidence about members such as "fine dense+learner". m1 leads.
func rowsOf(members string) (rows health.Rows) {
	all := strings.Fields(members)
	for n, names := range all {
		m := health.Row{
			ID: member.MemberID(n + 1), Name: fmt.Sprint("m", n+1), Status: member.Healthy, Serves: true, Role: health.RoleVoter, Leader: n == 0,
			RaftIndex: 90000, RaftAppliedIndex: 90000, Revision: 81234, DBSize: 1000 * mb, DBInUse: 310 * mb, DBQuota: 2100 * mb,
		}
		for other := range all {
			m.Links = append(m.Links, health.Link{To: member.MemberID(other + 1), State: health.LinkUp})
		}
		for name := range strings.SplitSeq(names, "+") {
			traits[name](&m)
		}
		rows = append(rows, m)
	}
	return rows
}

// planned returns a run for these members: see rowsOf.
func planned(members string, opts Options) *run {
	e := health.Evidence{Depth: health.DepthHeartbeats, Members: rowsOf(members)}
	c := &cluster{Verdict: health.Judge(e), id: 0x6f0216a79109344e, through: "the proxy at localhost:2379"}
	return &run{Options: opts, cluster: c, result: newResult(c.id, c.Verdict, opts)}
}

func TestCompactSkipsNoNearlyFullMember(t *testing.T) {
	v := planned("large+dense dense", Options{}).cluster.Verdict
	if full, other := skip(v, &v.Members[0], Options{Compact: true}), skip(v, &v.Members[1], Options{Compact: true}); full != "" || other != LittleGain {
		t.Errorf("got %q and %q", full, other)
	}
}

func TestAllSkipsOnlyWhatCannotBeDefragmented(t *testing.T) {
	r := planned("dense tiny fine dense+learner down", Options{All: true})
	if got := r.result.names(Pending); fmt.Sprint(got) != "[m2 m3 m1]" {
		t.Errorf("got %q", got)
	}
}

func TestPlan(t *testing.T) {
	for members, want := range map[string]string{
		"fine fine fine":                    "[m2 m3 m1] [hand_over]",
		"dense tiny fine":                   "[m3] []",
		"dense dense dense fine+learner":    "[] []",
		"dense":                             "[] []",
		"fine":                              "[m1] [downtime] with the flag",
		"fine fine":                         "[m2 m1] [hand_over downtime] with the flag",
		"fine fine down":                    "[m2 m1] [hand_over downtime] with the flag",
		"dense fine dense+behind":           "[m2] [downtime] with the flag",
		"dense fine dense dense down":       "[m2] []",
		"dense fine dense dense down+heard": "refused",
		"fine down+heard+localhost down+heard+localhost": "[m1] [downtime no_lock] with the flag",
		"dense large dense":                           "[m2] [no_lock]",
		"alarm":                                       "[m1] [downtime]",
		"alarm alarm down":                            "[m2 m1] [hand_over downtime no_lock]",
		"alarm+dense alarm+large+dense dense":         "[m2] [no_lock]",
		"alarm+dense alarm+noquota+dense dense":       "[m2] [no_lock]",
		"fine fine fine fine down+hangs":              "refused",
		"alarm alarm down+hangs":                      "refused",
		"fine fine differs":                           "refused",
		"alarm+3.4.34 alarm+3.4.35 down":              "[m2 m1] [hand_over downtime no_lock] with the flag",
		"alarm+3.5.17 alarm+3.5.16 down":              "[m2 m1] [hand_over downtime no_lock] with the flag",
		"alarm+3.5.17 alarm+3.4.35 down":              "[m2 m1] [hand_over downtime no_lock]",
		"alarm+3.4.34 down+learner":                   "[m1] [downtime]",
		"alarm+auth":                                  "refused",
		"fine fine fine fine down+slow":               "refused",
		"fine fine fine fine down+blocked":            "refused",
		"fine fine corrupt":                           "refused",
		"fine fine nostatus":                          "refused",
		"fine dense dense dense down+heard+localhost": "[m1] [hand_over downtime no_lock] with the flag",
		"down down down":                              "refused",
	} {
		r := planned(members, Options{})
		got := fmt.Sprint(r.result.names(Pending), r.result.Risks)
		if r.cluster.usable() != nil || planned(members, Options{AllowDowntime: true}).mayBlock(r.pending()) != nil {
			got = "refused"
		} else if r.mayBlock(r.pending()) != nil {
			got += " with the flag"
		}
		if got != want {
			t.Errorf("%s: got %s, want %s", members, got, want)
		}
	}
}

// Some objections aren't about one member's state. No flag overrides them either.
func TestUnusableReadings(t *testing.T) {
	for name, change := range map[string]func(*health.Evidence){
		"the member list is unconfirmed": func(e *health.Evidence) { e.ListUnconfirmed = true },
		"a member refuses the user":      func(e *health.Evidence) { e.Members[1].NeedsUser = true },
	} {
		e := health.Evidence{Depth: health.DepthHeartbeats, Members: rowsOf("fine fine fine")}
		change(&e)

		c := &cluster{Verdict: health.Judge(e), user: remote.Credentials{Name: "root"}}
		if c.usable() == nil {
			t.Errorf("%s: a member may be defragmented", name)
		}
	}
}

func TestWaitsForPreviousMember(t *testing.T) {
	for previous, want := range map[string]bool{"dense": false, "behind": true, "down": true} {
		r := planned("fine "+previous+" fine fine fine", Options{AllowDowntime: true})
		r.result.member(2).Outcome = Defragmented
		if err := r.caughtUp(); isRetryable(err) != want {
			t.Errorf("%s: got %v", previous, err)
		}
	}
}

func TestScreens(t *testing.T) {
	const path = "../../testdata/screens/defrag.txt"
	var got strings.Builder
	for _, test := range []struct {
		name, members string
		compact       bool
	}{
		{"nothing to do", "dense dense dense", false},
		{"no free space", "large+dense", false},
		{"free space", "fine fine dense learner", false},
		{"one member", "fine", false},
		{"only the alarm is left", "alarm+dense", false},
		{"all risks", "alarm+large+dense alarm+large+dense down", true},
	} {
		r := planned(test.members, Options{Compact: test.compact})
		r.env = &console.Console{Stderr: &got, StderrWidth: 80}
		r.env.SetColor(console.ColorNever)
		fmt.Fprintf(&got, "== %s\n", test.name)
		r.showPlan()
	}
	screentest.Compare(t, path, got.String())
}
