package plan

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"etcdops/discover/health"
	"etcdops/discover/member"
	"etcdops/discover/remote"
)

type change = func(*health.Row)

var now = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// judge returns the verdict about m1, which is the leader unless it has a problem, m2 and so on.
func judge(changes ...change) *health.Verdict {
	var all health.Rows
	for i, change := range changes {
		m := health.Row{
			ID: member.MemberID(i + 1), Name: fmt.Sprint("m", i+1), Status: member.Healthy, Serves: true, Role: health.RoleVoter, Leader: i == 0,
			PeerURLs: []string{fmt.Sprintf("http://10.0.0.%d:2380", i+1)}, ClientURLs: []string{fmt.Sprintf("http://10.0.0.%d:2379", i+1)},
			RaftIndex: 500, RaftAppliedIndex: 500, Revision: 70, DBSize: 100, DBInUse: 10, DBQuota: 1000,
		}
		m.AnsweredAt = m.ClientURLs[0]
		change(&m)
		all = append(all, m)
	}
	return health.Judge(health.Evidence{At: now, Depth: health.DepthLinks, Members: all})
}

func both(changes ...change) change {
	return func(m *health.Row) {
		for _, change := range changes {
			change(m)
		}
	}
}

func unreachable(problem health.Code) change {
	return func(m *health.Row) {
		*m = health.Row{
			ID: m.ID, Name: m.Name, Role: m.Role, PeerURLs: m.PeerURLs, ClientURLs: m.ClientURLs,
			Status: member.Unreachable, Problem: problem, DBSize: health.DBSizeUnknown,
		}
	}
}

var (
	stopped   = unreachable(health.Stopped)
	off       = unreachable(health.NoConnection)
	foreign   = both(unreachable(""), func(m *health.Row) { m.OtherClusterID = 7 })
	hidden    = both(stopped, atPeerPort)
	k0s       = both(unreachable(""), atPeerPort, localURL)
	silent    = unreachable(health.Hangs)
	unstarted = both(unreachable(""), func(m *health.Row) { m.Status, m.Name = member.Unstarted, "unstarted" })
)

func atPeerPort(m *health.Row) { m.PeerAnswers = true }
func localURL(m *health.Row)   { m.LocalURL = true }
func noTLS(m *health.Row)      { m.PeerNoTLS, m.PeerLink = true, health.LinkDown }
func fine(*health.Row)         {}
func learner(m *health.Row)    { m.Role = health.RoleLearner }
func promoting(m *health.Row)  { m.Promoting = true }
func corrupt(m *health.Row)    { m.Alarms = []remote.Alarm{{Kind: remote.AlarmCorrupt, Member: 1}} }
func notVoting(m *health.Row)  { m.NotVoting = true }
func heard(m *health.Row)      { m.Heard = true }
func snapshot(m *health.Row)   { m.Heard, m.GetsSnapshot = true, true }
func cutOff(m *health.Row)     { m.PeerLink = health.LinkDown }
func namedM3(m *health.Row)    { m.Name = "m3" }
func localhost(m *health.Row)  { m.PeerURLs = []string{"http://localhost:2380"} }
func expired(m *health.Row)    { m.PeerCertificate = &health.Certificate{NotAfter: now.Add(-time.Hour)} }

func runs(version string) change { return func(m *health.Row) { m.Version = version } }

func linkedTo(id member.MemberID) change {
	return func(m *health.Row) { m.Links = []health.Link{{To: id, State: health.LinkUp}} }
}

func differs(revision int64) change {
	return func(m *health.Row) { m.Problem, m.Revision = health.DataDiffers, revision }
}

func sized(file, inUse int64) change {
	return func(m *health.Row) { m.DBSize, m.DBInUse = file, inUse }
}

func slow(m *health.Row) { m.Status, m.Serves, m.Problem = member.Unhealthy, false, health.Slow }

func noLeader(m *health.Row) {
	m.Status, m.Serves, m.Problem, m.Leader = member.Unhealthy, false, health.NoLeader, false
}

func full(m *health.Row) {
	m.Status, m.Problem, m.Alarms, m.DBSize = member.Unhealthy, health.Full, []remote.Alarm{{Kind: remote.AlarmNoSpace, Member: 1}}, m.DBQuota
}

func describe(steps []Step) string {
	var texts []string
	for _, s := range steps {
		text := string(s.Action)
		for _, m := range s.Members {
			text += " " + m.Name
		}
		if len(s.Others) > 0 {
			text += " with " + s.Others.Names("and")
		}
		if r := s.Restart; r != nil {
			text += ", " + r.Member.Name + []string{Agreed: " restarts", AtRisk: " restarts at a risk", Refused: " must stay", Deferred: " waits"}[r.Consent]
		}
		if len(s.IfLost) > 0 {
			text += " (" + describe(s.IfLost) + ")"
		}
		texts = append(texts, text)
	}
	return strings.Join(texts, "; ")
}

func TestFor(t *testing.T) {
	for _, test := range []struct {
		name    string
		members []change
		want    string
	}{
		{"healthy", []change{fine, fine, fine}, ""},
		{"one lost", []change{fine, fine, stopped}, "start m3 (replace m3; rejoin m3)"},
		{"lost, with etcd 3.4", []change{runs("3.4.23"), runs("3.4.23"), stopped}, "start m3 (replace m3; rejoin m3)"},
		{"lost, on the way to 3.5", []change{runs("3.4.23"), runs("3.5.35"), stopped}, "start m3 (replace m3; rejoin m3)"},
		{"lost during a downgrade", []change{runs("3.5.35"), func(m *health.Row) { m.Downgrading = true }, stopped}, "start m3 (remove m3; rejoin m3)"},
		{"two lost", []change{fine, fine, fine, stopped, off}, "start m4 (remove m4; rejoin m4); reach m5 (remove m5)"},
		{"lost, and a learner in the way", []change{fine, fine, stopped, learner}, "start m3 (remove m3; rejoin m3)"},
		{"lost, with a successor of the same name", []change{fine, fine, off, namedM3}, "reach m3 (remove m3)"},
		{"lost, and its name has left DNS", []change{fine, fine, unreachable(health.NoAddress)}, "reach m3 (replace m3)"},
		{"only hidden from this machine", []change{fine, fine, both(stopped, heard)}, "reach m3"},
		{"a voter that is still a learner", []change{fine, fine, notVoting}, "remove m3"},
		{"it is no help for a quorum", []change{noLeader, stopped, both(noLeader, notVoting)}, "start m2 (recover m1; discard_data m3; grow)"},
		{"two of one name", []change{fine, fine, fine, namedM3}, "rename m3, m3 restarts"},
		{"a learner that nobody promotes", []change{fine, fine, learner}, "promote_learner m3"},
		{"a learner that this machine promotes", []change{fine, both(learner, promoting)}, ""},
		{"a dead learner", []change{fine, fine, both(learner, stopped)}, "start m3 (remove m3; rejoin m3)"},
		{"a founding member", []change{fine, fine, both(unstarted, namedM3)}, "start m3 (replace m3)"},
		{"a wrong URL in member add", []change{fine, fine, fine, unstarted}, "start unstarted (remove unstarted)"},
		{"the same in a cluster of one", []change{noLeader, unstarted}, "start unstarted (recover m1; grow)"},
		{"localhost in member add", []change{fine, fine, fine, both(unstarted, localhost)}, "remove unstarted"},
		{"localhost in a cluster of one", []change{localhost}, "set_peer_url m1, m1 restarts at a risk"},
		{"slow", []change{fine, fine, slow}, "examine m3"},
		{"slow behind a closed peer port", []change{func(m *health.Row) { m.Links = []health.Link{{To: 3, State: health.LinkDown}} }, fine, slow}, "open_peer_ports m3 m1 m2, m3 restarts"},
		{"localhost is no firewall", []change{fine, fine, both(localhost, cutOff)}, "set_peer_url m3, m3 restarts"},
		{"all on one machine", []change{localhost, localhost, both(localhost, cutOff)}, "open_peer_ports m3 m1 m2, m3 restarts"},
		{"a snapshot", []change{fine, fine, both(silent, snapshot)}, "wait m3"},
		{"a snapshot for a new learner", []change{fine, both(learner, unstarted, snapshot)}, "wait unstarted"},
		{"silent, without evidence", []change{fine, fine, silent}, "examine m3 (replace m3)"},
		{"silent, with an expired certificate", []change{fine, fine, both(silent, expired)}, "renew_peer_certificate m3"},
		{"a promotion needs the certificate", []change{fine, expired, stopped}, "renew_peer_certificate m2; start m3 (remove m3; rejoin m3)"},
		{"the leader is last", []change{full, full, full}, "make_room m2 m3 m1"},
		{"also with a member that it can't reach", []change{full, both(full, cutOff), full}, "make_room m2 m3 m1; open_peer_ports m2 m1 m3, m2 restarts"},
		{"the alarm before the members", []change{full, stopped, full}, "make_room m3 m1; start m2 (remove m2; rejoin m2)"},
		{"a file that wasn't defragmented", []change{fine, fine, sized(990, 10)}, "make_room m3"},
		{"the same at the leader", []change{sized(990, 10), fine, fine}, "make_room m1"},
		{"nearly full of keys", []change{fine, fine, sized(990, 900)}, "examine m3"},
		{"a member that may be blocked comes first", []change{full, full, unreachable(health.Defragmenting)}, "wait m3"},
		{"a full learner", []change{full, both(full, learner)}, "remove m2; make_room m1"},
		{"the quorum before the alarm", []change{both(full, noLeader), stopped, off}, "start m2 m3 (recover m1; grow); ask"},
		{"a silent member would make a quorum", []change{noLeader, silent, stopped}, "examine m2; start m3 (recover with m1 and m2)"},
		{"the survivor was restarted", []change{silent, stopped, off}, "start m2 m3 (recover m1; grow)"},
		{"a voter that can't be asked may be ahead", []change{noLeader, unreachable(health.ItsCertificate), stopped}, "renew_certificate m2; start m3 (recover with m1 and m2)"},
		{"the newest data may be wrong", []change{both(noLeader, corrupt), both(noLeader, corrupt), stopped, stopped, off}, "start m3 m4 m5 (recover with m1 and m2); ask"},
		{"a defragmentation ends by itself", []change{noLeader, unreachable(health.Defragmenting)}, "wait m2"},
		{"one was wiped, and one has stopped", []change{noLeader, foreign, stopped}, "examine m2; start m3 (recover m1; grow)"},
		{"restored without this member", []change{noLeader, foreign, foreign}, "examine m2 m3 (accept_cluster)"},
		{"restored, and only one has started", []change{stopped, foreign, off}, "examine m1 m2 m3 (accept_cluster)"},
		{"an etcd that may crash waits for the voters", []change{both(full, runs("3.5.16")), stopped, full}, "start m2 (remove m2; rejoin m2); examine m3 m1 with m1"},
		{"a learner has the newest data", []change{noLeader, stopped, off, both(learner, func(m *health.Row) { m.RaftIndex, m.Revision = 1e9, 1e9 })}, "start m2 m3 (recover m4 with m1; discard_data m1; grow)"},
		{"an interrupted promotion", []change{fine, both(learner, unstarted, promoting)}, "wait unstarted"},
		{"localhost, and no other address is known", []change{fine, fine, both(localhost, cutOff, func(m *health.Row) { m.AnsweredAt = "http://127.0.0.1:2379" })}, "examine m3, m3 restarts"},
		{"the list may lack the member that it waits for", []change{silent}, "examine m1 (recover m1; grow)"},
		{"a closed client port", []change{fine, fine, hidden}, "reach m3"},
		{"all client ports are closed", []change{hidden, hidden, hidden}, "reach m1 m2 m3"},
		{"the same, and one is down", []change{hidden, hidden, stopped}, "reach m1 m2; start m3"},
		{"no recovery while a quorum runs", []change{noLeader, hidden, stopped}, "reach m2; examine m1; start m3"},
		{"the same with a silent member", []change{noLeader, both(silent, atPeerPort), stopped}, "examine m2; start m3"},
		{"no running member is left out", []change{hidden, both(silent, atPeerPort), both(silent, atPeerPort)}, "reach m1; examine m2 m3 (recover with m1, m2 and m3)"},
		{"it couldn't come back", []change{fine, both(localhost, cutOff, expired)}, "renew_peer_certificate m2; set_peer_url m2, m2 must stay"},
		{"older data", []change{fine, fine, differs(3)}, "stop m3"},
		{"the majority may have been wiped", []change{fine, fine, differs(9000)}, "choose_data m3"},
		{"silent, but it runs", []change{fine, fine, both(silent, atPeerPort)}, "examine m3"},
		{"only a follower can be asked", []change{both(stopped, heard), linkedTo(3), stopped}, "reach m1 m3"},
		{"the leader knows better", []change{fine, linkedTo(3), off}, "reach m3 (replace m3)"},
		{"all advertise localhost", []change{fine, both(k0s, heard), both(k0s, heard)}, "reach m2 m3, m2 restarts"},
		{"the same, at a follower", []change{both(k0s, heard), fine, k0s}, "reach m1 m3, m3 restarts"},
		{"the same, and one is down", []change{fine, both(k0s, heard), both(stopped, localURL)}, "start m3 (remove m3; rejoin m3); reach m2, m2 must stay"},
		{"started as a new cluster", []change{fine, fine, both(unstarted, func(m *health.Row) { m.OtherClusterID = 7 })}, "rejoin unstarted (remove unstarted)"},
		{"started, but not heard", []change{fine, fine, both(unstarted, atPeerPort)}, "examine unstarted"},
		{"a stale learner flag", []change{fine, fine, both(notVoting, runs("3.5.35"))}, "restart m3, m3 restarts (remove m3)"},
		{"one restart at a time", []change{fine, fine, fine, noTLS, noTLS}, "open_peer_ports m4 m1 m2 m3 m5, m4 restarts; open_peer_ports m5 m1 m2 m3 m4, m5 waits"},
		{"the quorum needs it", []change{fine, noTLS, off}, "reach m3 (remove m3); open_peer_ports m2 m1, m2 must stay"},
		{"no leader", []change{noLeader, noLeader, stopped}, "examine m1 m2; start m3"},
		{"no leader, for a reason", []change{noLeader, both(noLeader, expired), stopped}, "renew_peer_certificate m2; start m3"},
	} {
		if got := describe(For(judge(test.members...))); got != test.want {
			t.Errorf("%s: got %q, want %q", test.name, got, test.want)
		}
	}
}

// Whatever the faults are, a cluster that isn't healthy has a step, and no step needs what the cluster lacks.
func TestEachProblemHasAPossibleStep(t *testing.T) {
	faults := []change{
		fine, fine, fine, stopped, off, silent, unstarted, noLeader, cutOff, expired, full, namedM3, learner, unreachable(""),
		both(learner, stopped), both(silent, snapshot), both(silent, heard), both(off, heard), both(localhost, cutOff), both(unstarted, heard),
		both(learner, silent, promoting), unreachable(health.Defragmenting), unreachable(health.ItsCertificate), unreachable(health.NoAddress),
		hidden, k0s, both(k0s, heard), both(silent, atPeerPort), both(unstarted, atPeerPort), noTLS,
	}
	random := rand.New(rand.NewPCG(1, 2))
	for range 3000 {
		changes := []change{[]change{fine, noLeader}[random.IntN(2)]}
		for range 1 + random.IntN(4) {
			changes = append(changes, faults[random.IntN(len(faults))])
		}
		v := judge(changes...)
		if !v.HasQuorum() && slices.ContainsFunc(v.Members, func(m health.Row) bool { return m.Heard }) { // only a leader hears
			continue
		}
		steps := For(v)
		if hasStep := slices.ContainsFunc(steps, func(s Step) bool { return !s.Warning }); hasStep == (v.State == health.Good) {
			t.Fatalf("%s: the plan is %q", v, describe(steps))
		}
		checkRestarts(t, v, steps)
		for _, s := range steps {
			steps = append(steps, s.IfLost...)
			for _, instead := range s.IfLost {
				if (instead.Action == health.Remove || instead.Action == health.Replace) && instead.Members[0].Runs() {
					t.Fatalf("%s: %s gives up a member that runs", v, describe([]Step{s}))
				}
			}
		}
		for _, s := range steps {
			needsQuorum := slices.Contains([]health.Action{health.Remove, health.Replace, health.PromoteLearner, health.SetPeerURL, health.MakeRoom, health.Disarm}, s.Action)
			if needsQuorum && !v.HasQuorum() || s.Action == health.Recover && v.HasQuorum() || s.Action == health.Replace && len(v.AgainstChange(s.Members[0].ID)) > 0 {
				t.Fatalf("%s: %s isn't possible", v, describe([]Step{s}))
			}
		}
	}
}

func checkRestarts(t *testing.T, v *health.Verdict, steps []Step) {
	t.Helper()
	restarts := slices.DeleteFunc(slices.Clone(steps), func(s Step) bool { return s.Restart == nil || s.Restart.Consent > AtRisk })
	if len(restarts) > 1 || len(restarts) == 1 && (restarts[0].Restart.Consent == Agreed) != v.MayStop(restarts[0].Restart.Member).MayStop {
		t.Fatalf("%s: the judge doesn't agree with %s", v, describe(restarts))
	}
}
