package report

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"etcdops/commands/console"
	"etcdops/commands/control"
	"etcdops/discover/health"
	"etcdops/discover/health/plan"
	"etcdops/discover/member"
	"etcdops/discover/remote"
)

type change = func(*health.Row)

// cluster returns m1, which is the leader unless it has a problem, m2 and so on.
func cluster(changes ...change) (all health.Rows) {
	for i, change := range changes {
		m := health.Row{
			ID: member.MemberID(i + 1), Name: fmt.Sprint("m", i+1), Status: member.Healthy, Serves: true, Role: health.RoleVoter, Leader: i == 0,
			PeerURLs: []string{fmt.Sprintf("https://10.0.0.%d:2380", i+1)}, ClientURLs: []string{fmt.Sprintf("https://10.0.0.%d:2379", i+1)},
			RaftIndex: 50000, RaftAppliedIndex: 50000, Revision: 700, DBSize: 1000, DBInUse: 100,
		}
		change(&m)
		all = append(all, m)
	}
	return all
}

func fine(*health.Row) {}

func learner(m *health.Row) { m.Role = health.RoleLearner }

func unreachable(problem health.Code) change {
	return func(m *health.Row) {
		*m = health.Row{
			ID: m.ID, Name: m.Name, Role: m.Role, PeerURLs: m.PeerURLs, ClientURLs: m.ClientURLs,
			Status: member.Unreachable, Problem: problem, Reason: "why", DBSize: health.DBSizeUnknown,
		}
	}
}

var stopped = unreachable(health.Stopped)

func unhealthy(problem health.Code, index uint64, revision int64) change {
	return func(m *health.Row) {
		m.Status, m.Serves, m.Problem, m.Reason, m.Leader = member.Unhealthy, false, problem, "why", false
		m.RaftIndex, m.RaftAppliedIndex, m.Revision = index, index, revision
	}
}

func survivor(index uint64, revision int64) change {
	return unhealthy(health.NoLeader, index, revision)
}

func full(more change) change {
	return func(m *health.Row) {
		m.Status, m.Problem, m.Alarms = member.Unhealthy, health.Full, []remote.Alarm{{Kind: remote.AlarmNoSpace, Member: 1}}
		more(m)
	}
}

func TestFor(t *testing.T) {
	const orRejoin = "\nIf only the data is gone or damaged, a start isn't enough. etcd must join again with member remove and member add --learner: see etcdops help lost-data"
	ahead := func(m *health.Row) { m.ClockOffset = 300 }
	for name, test := range map[string]struct {
		members health.Rows
		caller  caller
		want    string // the end of the advice; "" = none
	}{
		"healthy": {members: cluster(fine, fine, fine)},
		"one to start": {
			members: cluster(stopped, stopped, stopped, survivor(100, 9), survivor(3212, 9)),
			want:    "Start etcd on m1, m2 or m3. Don't start a member that has lost its data.\nIf these members are lost for good, recover the cluster from m5, which has the newest data (3,112 entries more than m4)." + recoverOn("m5", "m4"),
		},
		"two to start": {
			members: cluster(stopped, stopped, stopped, stopped, survivor(1, 1)),
			want:    "Start etcd on 2 of m1, m2, m3 and m4. Don't start a member that has lost its data.\nIf these members are lost for good, recover the cluster from m5, which has the newest data that is left." + recoverOn("m5", ""),
		},
		"with auth, only revisions are known": {
			members: cluster(stopped, stopped, stopped, survivor(0, 8), survivor(0, 9)),
			want:    "m5, which has the newest data (1 revision more than m4)." + recoverOn("m5", "m4"),
		},
		"a survivor doesn't answer": {
			members: cluster(stopped, stopped, unreachable(health.Hangs), survivor(5, 5), survivor(5, 5)),
			want:    "Start etcd on m1 or m2.\nIf these members are lost for good, recover the cluster from the member with the newest data, which is unknown while m3 can't be asked: see etcdops help no-quorum",
		},
		"this machine may be in the smaller part of the network": {
			members: cluster(unreachable(health.NoConnection), unreachable(health.NoConnection), survivor(0, 0), survivor(0, 0), stopped),
			want:    "Start etcd on m1, m2 or m5. If etcd already runs there, fix the network. Don't start a member that has lost its data.\nIf these members are lost for good, recover the cluster: see etcdops help no-quorum",
		},
		"equal survivors": {
			members: cluster(stopped, stopped, survivor(5, 5), survivor(5, 5)),
			want:    "Start etcd on m1 or m2.\nIf these members are lost for good, recover the cluster from m3, which has the newest data (the same as m4)." + recoverOn("m3", "m4"),
		},
		"a learner is no survivor": {
			members: cluster(stopped, func(m *health.Row) { survivor(5, 5)(m); learner(m) }),
			want:    "Start etcd on m1. Don't start a member that has lost its data.\nIf that member is lost for good, recover the cluster: see etcdops help no-quorum",
		},
		"this machine may be cut off": {
			members: cluster(unreachable(health.NoConnection), unreachable(health.NoConnection)),
			want:    "Check that m1 (10.0.0.1) and m2 (10.0.0.2) are up, and that no firewall blocks port 2379:\nping -c 3 10.0.0.1",
		},
		"added, but never started": {
			members: cluster(survivor(5, 5), func(m *health.Row) { unreachable("")(m); m.Status, m.Name = member.Unstarted, "unstarted" }),
			want:    "Start etcd for the new member at https://10.0.0.2:2380. If etcd exits there, read its log (journalctl -u 'etcd*' -n 200). A new member needs an empty data directory, unless you have just restored a snapshot there. Give it these flags, instead of any ETCD_INITIAL_CLUSTER and ETCD_INITIAL_CLUSTER_STATE variables, or as keys if it reads a config file (replace NAME2 with the name of the member at that URL, which must be unique): --initial-cluster-state existing --initial-cluster m1=https://10.0.0.1:2380,NAME2=https://10.0.0.2:2380\nIf the new member's URL is wrong, recover the cluster from m1, which has the newest data that is left." + recoverOn("m1", ""),
		},
		"two members that may be lost": {
			members: cluster(stopped, full(fine), stopped, full(fine), full(fine)),
			want:    "If m3 is lost, remove it:\netcdctl member remove 0000000000000003 --endpoints https://10.0.0.2:2379 --cacert '/my ca.crt'" + orRejoin,
		},
		"etcd may not have noticed that a machine is off": {
			members: cluster(fine, fine, unreachable(health.NoConnection), learner),
			want:    "If m3 is lost, remove it (if etcd says \"unhealthy cluster\", try again later):\netcdctl member remove 0000000000000003 --endpoints https://10.0.0.1:2379 --cacert '/my ca.crt'",
		},
		"a learner can't be defragmented": {
			members: cluster(full(fine), full(learner)),
			want:    "etcdops defrag --endpoints https://10.0.0.1:2379 --cacert '/my ca.crt'",
		},
		"the quorum needs the member that differs": {
			members: cluster(fine, fine, func(m *health.Row) { m.Problem = health.DataDiffers }, stopped, stopped),
			want:    "Then see etcdops help data-differs\netcdops proxy members --may-stop 0000000000000003 --wait 30m --endpoints https://10.0.0.1:2379 --cacert '/my ca.crt'",
		},
		"a host stays text": {
			members: cluster(fine, fine, func(m *health.Row) {
				m.ClockOffset, m.PeerURLs, m.ClientURLs = 5, []string{"http://a%C2%9B2J:2380"}, []string{"http://-f:2379"}
			}),
			want: "On m3, the clock is 5s ahead of this machine's. Check there that it is synchronized:\ntimedatectl",
		},
		"nobody has a leader": {
			members: cluster(survivor(1, 1), survivor(1, 1), survivor(1, 1)),
			want:    "nc -vz -w 3 10.0.0.2 2380\nnc -vz -w 3 10.0.0.3 2380\n" + anyPlatform.Log,
		},
		"slow, without a proxy": {
			members: cluster(fine, fine, unhealthy(health.Slow, 1, 1)),
			want:    "etcdops proxy members --measure 10s --endpoints https://10.0.0.1:2379 --cacert '/my ca.crt'",
		},
		"slow, with a proxy": {
			members: cluster(fine, fine, unhealthy(health.Slow, 1, 1)), caller: caller{HasProxy: true, DataDir: "p"},
			want: "etcdops proxy members --measure 10s --data-dir p",
		},
		"our clock": {members: cluster(ahead, ahead, ahead), want: "This machine's clock is 5m behind the members'. Check that it is synchronized:\ntimedatectl"},
		"only the leader's file is too large": {
			members: cluster(func(m *health.Row) { m.DBQuota = 1100 }, fine, fine),
			want:    "the database file of m1:\netcdops defrag --endpoints https://10.0.0.1:2379 --cacert '/my ca.crt'",
		},
		"the free space is beyond the quota": {
			members: cluster(full(func(m *health.Row) { m.DBQuota, m.DBInUse = 800, 690 })),
			want:    "etcdops defrag --compact --endpoints https://10.0.0.1:2379 --cacert '/my ca.crt'",
		},
		"the only member is nearly full": {
			members: cluster(func(m *health.Row) { m.DBQuota, m.Auth = 1100, true }), caller: caller{ServerName: "etcd"},
			want: "etcdops defrag --allow-downtime --user root --endpoints https://10.0.0.1:2379 --cacert '/my ca.crt' --tls-server-name etcd",
		},
		"only the alarm is left": {
			members: cluster(full(func(m *health.Row) { m.DBQuota, m.DBInUse = 8000, 1000 })),
			want:    "disarm it:\netcdops defrag --endpoints https://10.0.0.1:2379 --cacert '/my ca.crt'",
		},
		"variables, auth and another name": {
			members: cluster(full(func(m *health.Row) {
				m.Auth, m.Certificate = true, &health.Certificate{NotAfter: time.Now().AddDate(1, 0, 0), OtherName: true}
			}), full(fine), stopped),
			caller: caller{Environ: []string{"ETCDCTL_ENDPOINTS=", "ETCDCTL_CACERT=/my ca.crt"}},
			want:   "env -u ETCDCTL_ENDPOINTS etcdctl member remove 0000000000000003 --endpoints https://10.0.0.1:2379 --insecure-skip-tls-verify --user root" + orRejoin,
		},
		"a URL stays text": {
			members: cluster(full(func(m *health.Row) { m.AnsweredAt = "unix://$(x):0" })),
			want:    "etcdops defrag --endpoints 'unix://$(x):0'",
		},
	} {
		report := &control.Members{Evidence: health.Evidence{At: time.Now(), Members: test.members}, TLSFiles: &remote.TLSFiles{CA: "/my ca.crt"}}
		var lines []string
		list := adviceFor(health.Judge(report.Evidence), report, test.caller)
		if len(list) > 0 && list[len(list)-1].Number > 1 {
			t.Errorf("%s: the most urgent step isn't the last one in JSON", name)
		}
		slices.SortStableFunc(list, func(a, b console.Advice) int { return a.Number - b.Number })
		for _, a := range list {
			for _, step := range append([]console.Step{a.Step}, a.IfLost...) {
				lines = append(append(lines, step.Text.String()), step.Shown()...)
			}
		}
		if got := strings.Join(lines, "\n"); !strings.HasSuffix(got, test.want) || (got == "") != (test.want == "") {
			t.Errorf("%s: got\n%s\nwant\n%s", name, got, test.want)
		}
	}
}

func TestEarlierListDecidesAboutTheSurvivor(t *testing.T) {
	for name, test := range map[string]struct {
		earlier []member.MemberID
		from    string
	}{
		"none":                          {nil, "m1"},
		"m4 has replaced m1":            {[]member.MemberID{2, 3, 4}, ""},
		"m4 has replaced m3":            {[]member.MemberID{1, 2, 4}, "m1"},
		"m4 has only left":              {[]member.MemberID{1, 2, 3, 4}, "m1"},
		"a recovery has removed m4, m5": {[]member.MemberID{1, 4, 5}, "m1"},
		"an old file has no IDs":        {[]member.MemberID{0, 0}, "m1"},
	} {
		e := health.Evidence{Members: cluster(survivor(9, 9), stopped, stopped)}
		for _, id := range test.earlier {
			e.Earlier = append(e.Earlier, member.Member{ID: id, Name: fmt.Sprintf("m%d", id), ClientURLs: []string{"http://host:2379"}})
		}
		var starts []string
		list := adviceFor(health.Judge(e), &control.Members{Evidence: e}, caller{})
		for _, step := range list {
			starts = append(starts, step.Members...)
		}

		recovery := list[0].IfLost[0]
		namesMissing := strings.Contains(recovery.Text.String(), "m4")
		if strings.Join(starts, " ") != "m2 m3" || strings.Join(recovery.Members, "") != test.from || namesMissing != slices.Contains(test.earlier, 4) {
			t.Errorf("%s: starts %v, and otherwise: %s", name, starts, recovery.Text)
		}
	}
}

func TestRemovalNeedsAnExplainedQuorum(t *testing.T) {
	follower := func(m *health.Row) { m.Leader = false }
	heard := func(m *health.Row) { stopped(m); m.Heard = true }
	atPeerPort := func(m *health.Row) { stopped(m); m.PeerAnswers = true }
	for name, test := range map[string]struct {
		members health.Rows
		want    bool
	}{
		"only the leader answers":      {cluster(fine, stopped, stopped), false},
		"only a follower answers":      {cluster(follower, heard, stopped), false},
		"the second has no leader":     {cluster(fine, survivor(1, 1), stopped), false},
		"the leader hears the second":  {cluster(fine, heard, stopped), true},
		"the second answers its peers": {cluster(fine, atPeerPort, stopped), true},
	} {
		if action := plan.IfLost(health.Judge(health.Evidence{Members: test.members}), &test.members[2]); (action != "") != test.want {
			t.Errorf("%s: the step for m3 is %q", name, action)
		}
	}
}

func TestStrayMemberMayStopButHasDowntime(t *testing.T) {
	v := health.Judge(health.Evidence{Members: cluster(fine), Foreign: []member.Foreign{{ClusterID: 2, ListsMember: true}}})
	if stop, downtime := v.MayStop(v.Members[0]), plan.Downtime(v, &v.Members[0]); !stop.MayStop || downtime == "" {
		t.Errorf("got %+v, and the downtime %q", stop, downtime)
	}
}

func TestStrayMemberMayStopWhateverTheOthersLack(t *testing.T) {
	behind := func(m *health.Row) { m.RaftIndex, m.RaftAppliedIndex = 1, 1 }
	for _, isStray := range []bool{true, false} {
		foreign := func(m *health.Row) { stopped(m); m.OtherClusterID, m.Stray = 2, isStray }
		v := health.Judge(health.Evidence{Members: cluster(fine, behind, foreign)})
		if stop := v.MayStop(v.Members[2]); stop.MayStop != isStray {
			t.Errorf("stray: %v; got %+v", isStray, stop)
		}
	}
}

func TestStrayMemberHidesNoAlarm(t *testing.T) {
	e := health.Evidence{Members: cluster(full(fine)), Foreign: []member.Foreign{{ClusterID: 2, ListsMember: true}}}
	v := health.Judge(e)
	if text := v.String(); v.Alarm == "" || !strings.Contains(text, v.Alarm) || !strings.Contains(text, "stray") {
		t.Errorf("the verdict is: %s", text)
	}
	if steps := plan.For(v); len(steps) != 2 || steps[0].Action != health.ChooseData || steps[1].Action != health.MakeRoom {
		t.Errorf("the steps are %+v", steps)
	}
}

func TestStoppedClusterOfOneMayHaveBeenStray(t *testing.T) {
	for want, members := range map[bool]health.Rows{true: cluster(stopped), false: cluster(stopped, stopped, stopped)} {
		e := health.Evidence{Members: members, WrongCluster: &member.WrongClusterError{Pinned: 1, Seen: 2}}
		start := adviceFor(health.Judge(e), &control.Members{Evidence: e}, caller{})[0]
		for _, step := range []console.Step{start.Step, start.IfLost[0]} {
			if strings.Contains(step.Text.String(), "stray") != want {
				t.Errorf("with %d members: %s", len(members), step.Text)
			}
		}
	}
}

func adviceFor(verdict *health.Verdict, report *control.Members, c caller) []console.Advice {
	return newAdviser(verdict, report, c).adviceOn(plan.For(verdict))
}
