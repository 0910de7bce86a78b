package commands

import (
	"bytes"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/olekukonko/tablewriter/pkg/twwidth"

	"etcdops/commands/console"
	"etcdops/commands/control"
	"etcdops/commands/lookup/ask"
	"etcdops/commands/lookup/local"
	"etcdops/commands/report"
	"etcdops/discover"
	"etcdops/discover/health"
	"etcdops/discover/member"
	"etcdops/discover/prose"
	"etcdops/discover/remote"
	"etcdops/proxy/admin"
	"etcdops/scripts/testkit/screentest"
)

const firstID = 0x8e9e05c52164694d

const through = "the proxy at localhost:2379"

// TestScreens compares the pages of members and status with testdata/screens, in terminals of three widths. To update the
// files, run `go test ./commands -run TestScreens -update`, and read the diff.
func TestScreens(t *testing.T) {
	for name, print := range map[string]func(*console.Console, screenCluster) error{
		"members": func(c *console.Console, in screenCluster) error {
			r := report.NewMembers(in.cluster(health.DepthLinks), "", nil)
			return c.Print("", r, r.Page(c, ""))
		},
		"status": func(c *console.Console, in screenCluster) error {
			r := report.NewStatus(in.status(), nil)
			return c.Print("", r, r.Page(c, ""))
		},
	} {
		t.Run(name, func(t *testing.T) {
			var screens strings.Builder
			for _, in := range clusters {
				for _, width := range []int{80, 100, 160} {
					env, stdout, _ := testEnv()
					env.StdoutWidth = width
					var coloured bytes.Buffer
					inColour := env.Console
					inColour.Stdout = &coloured
					inColour.SetColor(console.ColorAlways)
					if err := errors.Join(print(&env.Console, in), print(&inColour, in)); err != nil {
						t.Fatal(err)
					}
					for line := range strings.Lines(coloured.String()) {
						if twwidth.Width(strings.TrimSuffix(line, "\n")) > width {
							t.Errorf("%s: wider than %d columns: %s", in.name, width, line)
						}
					}
					fmt.Fprintf(&screens, "==== %s, %d columns\n%s\n", in.name, width, stdout)
				}
			}
			screentest.Compare(t, "../testdata/screens/"+name+".txt", screens.String())
		})
	}
}

// TestStopScreens compares the refusals of --may-stop that have a step of their own with testdata/screens.
func TestStopScreens(t *testing.T) {
	noMetrics := func(m *health.Row) { healthy(m); m.Links, m.LeaderID = nil, firstID }
	withAuth := func(m *health.Row) { needsUser(m); m.Links = nil }
	forced := func(m *health.Row) {
		healthy(m)
		m.ForcedBy = "--force-new-cluster in /etc/kubernetes/manifests/etcd.yaml"
	}
	var screens strings.Builder
	for _, in := range []screenCluster{
		{"no metrics", newMembers(noMetrics, noMetrics, noMetrics)},
		{"no metrics, and no login", newMembers(withAuth, withAuth, withAuth)},
		{"no metrics, and a leader that can't be asked", newMembers(onlyHeard, noMetrics, noMetrics)},
		{"two voters and a learner", newMembers(healthy, healthy, learner)},
		{"force-new-cluster", newMembers(forced, healthy, healthy)},
		{"force-new-cluster, and a member down", newMembers(forced, healthy, down)},
	} {
		env, stdout, _ := testEnv()
		env.StdoutWidth = 80
		if report.NewMembers(in.cluster(health.DepthHeartbeats), "", nil).PrintMayStop(&env.Console, "m1", "") == nil {
			t.Errorf("%s: m1 may stop", in.name)
		}
		fmt.Fprintf(&screens, "==== %s\n%s\n", in.name, stdout)
	}
	screentest.Compare(t, "../testdata/screens/may-stop.txt", screens.String())
}

// TestAdviceScreens compares advice that only members gives with testdata/screens. A healthy cluster gets no command that
// could harm it, unless the step begins with its condition.
func TestAdviceScreens(t *testing.T) {
	const beforeAdding = "Before you add a member"
	localPeer := func(m *health.Row) {
		healthy(m)
		m.PeerURLs, m.AnsweredAt = []string{"http://localhost:2380"}, m.ClientURLs[0]
	}
	cutOffLearner := func(m *health.Row) { cutOff(m); m.Role = health.RoleLearner }
	namesake := func(m *health.Row) { healthy(m); m.Name = "default" }
	var screens strings.Builder
	for _, test := range []struct {
		screenCluster
		steps int
		first string // a regular expression for the first step's text and commands
	}{
		{screenCluster{"a single etcd with the default peer URL", newMembers(localPeer)}, 1, "^" + beforeAdding},
		{screenCluster{"a single member has moved", newMembers(moved(healthy))}, 1, "^" + beforeAdding},
		{screenCluster{"members have the same name", newMembers(namesake, namesake, healthy)}, 1, "^" + beforeAdding},
		{screenCluster{"a stopped member has moved", newMembers(healthy, healthy, moved(unconnected))}, 2, ""},
		{screenCluster{"a learner has moved", newMembers(healthy, healthy, moved(cutOffLearner))}, 2, ""},
		{screenCluster{"a member has moved, and is cut off", newMembers(cannotReach(3), cannotReach(3), moved(cutOff))}, 1, "member update .*10.0.0.5:2380"},
		{screenCluster{"a member has moved, and there is no quorum", newMembers(down, down, moved(noLeader))}, 2, "help new-address"},
		{screenCluster{"a member behind NAT", newMembers(healthy, healthy, moved(healthy))}, 0, ""},
		{screenCluster{"behind a load balancer", newMembers(balanced(healthy), hidden, unconnected)}, 1, ""},
		{screenCluster{"nearly full", newMembers(nearlyFull(19e8), nearlyFull(19e8), nearlyFull(19e8))}, 1, "\netcdops du$"},
		{screenCluster{"nearly full, with free space", newMembers(nearlyFull(2e8), nearlyFull(2e8), nearlyFull(2e8))}, 1, "\netcdops defrag --yes$"},
	} {
		env, stdout, _ := testEnv()
		env.StdoutWidth = 80
		r := report.NewMembers(test.cluster(health.DepthLinks), "", nil)
		if err := env.Print("", r, r.Page(&env.Console, "")); err != nil {
			t.Fatal(err)
		}
		var first string
		if len(r.Advice) > 0 {
			step := r.Advice[len(r.Advice)-1] // the list ends with the most urgent step
			first = strings.Join(append([]string{step.Text.String()}, step.Commands...), "\n")
		}
		if len(r.Advice) != test.steps || !regexp.MustCompile(test.first).MatchString(first) {
			t.Errorf("%s: want %d steps, the first with %q\n%s", test.name, test.steps, test.first, stdout)
		}
		fmt.Fprintf(&screens, "==== %s\n%s\n", test.name, stdout)
	}
	screentest.Compare(t, "../testdata/screens/advice.txt", screens.String())
}

type screenCluster struct {
	name    string
	members []health.Row
}

// onPromoted is the cluster whose m3 runs on this machine, in the package's service.
const onPromoted = "no quorum, on a promoted member"

// neverResolved is a cluster whose members the proxy hasn't seen fail.
const neverResolved = "the names have never resolved"

// These clusters have a special member list.
const (
	hiddenList  = "auth hides the member list"
	hiddenDown  = "auth hides the member list, and the only endpoint is down"
	hiddenLost  = "auth hides the member list, and there is no quorum"
	hiddenFork  = "auth hides the member list, and the member behind a load balancer has gone back"
	onlyRemoved = "only removed members answer"
	pinnedStray = "the proxy follows a stray member"
	notChosen   = "the proxy waits for the choice of a cluster"
	besideEmpty = "an empty cluster lists the only member"
	restored    = "the cluster was restored"
	wiped       = "the first member runs without its data"
	wentBack    = "the whole cluster has gone back"
	retired     = "only a retired machine answers"
	recovering  = "a recovery is running"
	withoutLog  = "a database but no log, which only members --check notices"
)

var clusters = []screenCluster{
	{"healthy", newMembers(healthy, healthy, healthy)},
	{"one member down", newMembers(healthy, healthy, down)},
	{"two members down", newMembers(healthy, healthy, healthy, down, down)},
	{"a snapshot", newMembers(healthy, healthy, getsSnapshot)},
	{"a member that doesn't answer", newMembers(healthy, healthy, silent)},
	{"a learner down", newMembers(healthy, healthy, func(m *health.Row) { learner(m); down(m) })},
	{"no quorum", newMembers(down, down, down, noLeader, noLeader)},
	{onPromoted, newMembers(down, down, noLeader)},
	{"database full", newMembers(full(2e8), full(2e8), full(2e8))},
	{"database full, nothing free", newMembers(full(2e9), full(2e9), full(2e9))},
	{"database full, never compacted", newMembers(compactedAt(-1, full(2e9)), full(2e9), full(2e9))},
	{"database full, no history", newMembers(compactedAt(7340211, full(2e9)), full(2e9), full(2e9))},
	{"database full, behind a load balancer", newMembers(balanced(full(2e9)), hidden, hidden)},
	{"database full, behind a load balancer that hides who runs", newMembers(balanced(full(2e9)), unconnected, unconnected)},
	{"a file at its quota, and auth hides the alarms", newMembers(filledBehindAuth(1<<31), filledBehindAuth(2e8), filledBehindAuth(2e8))},
	{"a learner", newMembers(healthy, learner)},
	{"a link that etcd counts as lost", newMembers(healthy, misses(3), healthy)},
	{"one member cut off", newMembers(cannotReach(3), healthy, cutOff)},
	{"client ports closed", newMembers(hidden, hidden, hidden)},
	{"all advertise localhost", newMembers(healthy, atLocalhost, atLocalhost)},
	{"one advertises the proxy", newMembers(healthy, healthy, atProxy)},
	{"added, but never started", newMembers(healthy, healthy, onlyAdded)},
	{"followers apart", newMembers(healthy, cannotReach(3), cannotReach(2))},
	{"peer certificates expired", newMembers(expired, expired, expired)},
	{"calls fail at two members", newMembers(healthy, failing("json", "etcdserverpb.KV/Put", member.NoAPI), failing("grpc", "etcdserverpb.Lease/LeaseKeepAlive", member.NoAnswer))},
	{"a defragmentation", newMembers(healthy, healthy, defragmenting)},
	{"split", newMembers(ledBy(1), ledBy(2), ledBy(2))},
	{"alarm CORRUPT", newMembers(corrupt, corrupt, corrupt)},
	{"IPv6", newMembers(healthy, on("m2", "https://[2001:db8:85a3:1234:5678:8a2e:370:7334]:2379", healthy), on("m3", "https://[2001:db8:85a3:1234:5678:8a2e:370:7335]:2379", down))},
	{"long names", newMembers(healthy, healthy, on("etcd-2.etcd-headless.production.svc.cluster.local", "https://etcd-2.etcd-headless.production.svc.cluster.local:2379", down))},
	{hiddenList, newMembers(needsUser, needsUser, needsUser)},
	{hiddenDown, newMembers(down)},
	{hiddenLost, newMembers(down, down, noLeader)},
	{onlyRemoved, newMembers(down)},
	{"a stray member", newMembers(healthy, healthy, stray)},
	{pinnedStray, newMembers(healthy)},
	{notChosen, newMembers(func(m *health.Row) { healthy(m); m.Used, m.Why = false, member.WhyNotChosen })},
	{besideEmpty, newMembers(func(m *health.Row) { healthy(m); m.Revision = 20 })},
	{"an empty cluster beside a member with keys", newMembers(healthy, healthy, func(m *health.Row) { stray(m); m.OtherClusterRevision = 20 })},
	{retired, newMembers(down, down, noLeader)},
	{recovering, newMembers(down, down, down)},
	{"a quorum that can't be seen", newMembers(healthy, down, down)},
	{"a DNS outage", newMembers(stillConnected, stillConnected, stillConnected)},
	{neverResolved, newMembers(unresolved, unresolved, unresolved)},
	{"all containers have stopped", newMembers(unresolved, unresolved, unresolved)},
	{"one name doesn't resolve", newMembers(healthy, healthy, onlyHeard)},
	{"one forwarded port", newMembers(forwarded(healthy), onlyHeard, onlyHeard)},
	{"a stopped container, behind forwarded ports", newMembers(forwarded(cannotReach(3)), forwarded(cannotReach(3)), unresolved)},
	{withoutLog, newMembers(ledBy(1), ledBy(1), ledBy(1))},
	{wiped, newMembers(fork, down, down)},
	{hiddenFork, newMembers(on("10.0.0.9:2379", "http://10.0.0.9:2379", func(m *health.Row) { fork(m); m.ID = 0 }))},
	{"the others serve beside a wiped member", newMembers(healthy, healthy, fork)},
	{"a wiped member has been stopped", newMembers(func(m *health.Row) { down(m); m.WasFork = true }, healthy, healthy)},
	{wentBack, newMembers(healthy, healthy, healthy)},
	{restored, newMembers(replaced, replaced, replaced)},
	{"all members down", newMembers(down, down, down)},
	{"nothing found", nil},
}

func newMembers(changes ...func(*health.Row)) (members []health.Row) {
	for i, change := range changes {
		m := health.Row{
			ID: firstID + member.MemberID(i), Name: fmt.Sprintf("m%d", i+1), Role: health.RoleVoter, Version: "3.7.3", DBSize: 36864,
			ClientURLs: []string{fmt.Sprintf("http://10.0.0.%d:2379", i+1)}, Used: true, Serves: true, Leader: i == 0,
			PeerURLs: []string{fmt.Sprintf("http://10.0.0.%d:2380", i+1)},
		}
		for to := range changes {
			if to != i {
				m.Links = append(m.Links, health.Link{To: firstID + member.MemberID(to), State: health.LinkUp})
			}
		}
		change(&m)
		members = append(members, m)
	}
	return members
}

func healthy(m *health.Row) { m.Status = member.Healthy }

func needsUser(m *health.Row) {
	m.Status, m.Reason, m.DBSize = member.Healthy, remote.ErrNeedsUser.Error(), health.DBSizeUnknown
	m.Auth, m.NeedsUser, m.Leader = true, true, false
}

func learner(m *health.Row) {
	m.Status, m.Role, m.Used, m.Why = member.Healthy, health.RoleLearner, false, "learner: it serves no linearizable reads"
}

func down(m *health.Row) {
	m.Status, m.Reason, m.Version, m.DBSize = member.Unreachable, "connection refused", "", health.DBSizeUnknown
	m.Leader, m.Used, m.Serves, m.Links, m.Problem = false, false, false, nil, health.Stopped
}

func unresolved(m *health.Row) {
	down(m)
	m.Problem, m.Reason = health.NoAddress, "no such host "+m.Name
	m.ClientURLs, m.PeerURLs = []string{"http://" + m.Name + ":2379"}, []string{"http://" + m.Name + ":2380"}
}

func stillConnected(m *health.Row) {
	unresolved(m)
	m.Used = true
}

func onlyHeard(m *health.Row) {
	unresolved(m)
	m.Heard = true
}

func forwarded(change func(*health.Row)) func(*health.Row) {
	return func(m *health.Row) {
		change(m)
		m.Fallback = "http://localhost:" + m.Name[1:] + "2379"
	}
}

func stray(m *health.Row) {
	down(m)
	m.Problem, m.OtherClusterID, m.Stray = "", member.StockClusterID, true
	m.Reason = (&member.WrongClusterError{Pinned: 0x6f0216a79109344e, Seen: m.OtherClusterID}).Error()
}

var errRestored = &member.WrongClusterError{Pinned: 0x6f0216a79109344e, Seen: 0x24b2bf54af9ba8b0}

func replaced(m *health.Row) {
	down(m)
	m.Problem, m.Reason, m.OtherClusterID, m.Why = "", "", errRestored.Seen, prose.OfError(errRestored)
}

var errFork = &member.WrongClusterError{Pinned: 0x6f0216a79109344e, Seen: 0x6f0216a79109344e, Fork: "m1"}

func fork(m *health.Row) {
	down(m)
	m.Problem, m.OtherClusterID, m.Stray, m.IsFork = "", errFork.Seen, true, true
	m.Reason = member.WhyFork
}

func failing(api, call string, failure member.Failure) func(*health.Row) {
	return func(m *health.Row) {
		m.Status, m.Failing = member.Healthy, []member.FailingCall{{API: api, Call: call, Failure: failure}}
	}
}

func hidden(m *health.Row) {
	down(m)
	m.PeerAnswers = true
}

func atLocalhost(m *health.Row) {
	hidden(m)
	m.Problem, m.LocalURL, m.Heard, m.ClientURLs = "", true, true, []string{"http://localhost:2379"}
}

func atProxy(m *health.Row) {
	atLocalhost(m)
	m.AdvertisesProxy, m.Why = true, member.WhyOwnAddress
}

func onlyAdded(m *health.Row) {
	down(m)
	m.Name, m.Status, m.ClientURLs = member.Unstarted, member.Unstarted, nil
	m.Problem, m.Reason = "", ""
}

func silent(m *health.Row) {
	down(m)
	m.Problem, m.Reason = health.Hangs, "it accepts connections, but gave no response in time"
}

func getsSnapshot(m *health.Row) {
	silent(m)
	m.Heard, m.GetsSnapshot = true, true
}

func defragmenting(m *health.Row) {
	down(m)
	m.Problem, m.Reason = health.Defragmenting, "the member is being defragmented"
}

func cutOff(m *health.Row) {
	m.Status, m.PeerLink = member.Healthy, health.LinkDown
	m.PeerLinkReason = "the leader can't reach it at http://10.0.0.3:2380"
}

func misses(number member.MemberID) func(*health.Row) {
	return func(m *health.Row) {
		healthy(m)
		m.ReportedDown = []member.MemberID{firstID + number - 1}
	}
}

func cannotReach(number member.MemberID) func(*health.Row) {
	return func(m *health.Row) {
		healthy(m)
		m.Links[slices.IndexFunc(m.Links, func(l health.Link) bool { return l.To == firstID+number-1 })].State = health.LinkDown
	}
}

func expired(m *health.Row) {
	m.Status, m.PeerCertificate = member.Healthy, &health.Certificate{NotAfter: time.Now().Add(-time.Hour)}
}

func ledBy(number member.MemberID) func(*health.Row) {
	return func(m *health.Row) {
		m.Status, m.LeaderID = member.Healthy, firstID+number-1
		m.Leader = m.ID == m.LeaderID
	}
}

func corrupt(m *health.Row) {
	m.Status, m.Problem, m.Reason = member.Unhealthy, health.Corrupt, "alarm CORRUPT: members have different data"
	m.Alarms = []remote.Alarm{{Kind: remote.AlarmCorrupt, Member: 0x8e9e05c52164694f}}
}

func noLeader(m *health.Row) {
	m.Status, m.Problem, m.Reason, m.Leader = member.Unhealthy, health.NoLeader, "it has no leader", false
	m.Serves = false
	m.RaftIndex = 3112 * (10 - uint64(m.Name[1]-'0'))
}

func full(inUse int64) func(*health.Row) {
	return func(m *health.Row) {
		m.Status, m.Problem, m.Reason = member.Unhealthy, health.Full, "alarm NOSPACE: the database has reached its space quota"
		m.Alarms, m.DBSize, m.DBInUse, m.DBQuota, m.Revision = []remote.Alarm{{Kind: remote.AlarmNoSpace, Member: 0x8e9e05c52164694e}}, 1<<31, inUse, 1<<31, 7340211
		m.ClientURLs[0] = strings.Replace(m.ClientURLs[0], "http", "https", 1)
	}
}

func filledBehindAuth(size int64) func(*health.Row) {
	return func(m *health.Row) {
		needsUser(m)
		m.Version, m.DBSize, m.DBInUse, m.DBQuota = "3.5.21", size, 2e8, 1<<31
	}
}

func nearlyFull(inUse int64) func(*health.Row) {
	return func(m *health.Row) {
		healthy(m)
		m.DBSize, m.DBInUse, m.DBQuota, m.Revision = 2e9, inUse, 1<<31, 7340211
	}
}

func moved(change func(*health.Row)) func(*health.Row) {
	return func(m *health.Row) {
		change(m)
		m.NewPeerURLs = []string{"http://10.0.0.5:2380"}
	}
}

func compactedAt(revision int64, change func(*health.Row)) func(*health.Row) {
	return func(m *health.Row) {
		change(m)
		m.CompactRevision = revision
	}
}

func unconnected(m *health.Row) {
	down(m)
	m.Problem, m.Reason = health.NoConnection, "no connection in time"
}

func balanced(change func(*health.Row)) func(*health.Row) {
	return func(m *health.Row) {
		change(m)
		m.Fallback = "https://lb.example.org:2379"
	}
}

func on(name, clientURL string, change func(*health.Row)) func(*health.Row) {
	return func(m *health.Row) {
		change(m)
		m.PeerURLs = []string{strings.NewReplacer("https", "http", "2379", "2380").Replace(clientURL)}
		m.Name, m.ClientURLs = name, []string{clientURL}
	}
}

func (in screenCluster) cluster(depth health.Depth) *ask.Members {
	since := time.Now().Add(-12 * time.Minute)
	members := slices.Clone(in.members)
	for i := range members {
		if depth == health.DepthStatus {
			members[i].Links, members[i].ReportedDown, members[i].PeerCertificate = nil, nil, nil
			members[i].CompactRevision = 0
			if members[i].PeerLink == health.LinkDown {
				members[i].PeerLinkUntested = true
				members[i].PeerLinkReason = "etcd reports that the leader has lost its link to http://10.0.0.3:2380 (asked 12s ago, and at most once a minute)"
			}
		}
		if members[i].Status != member.Healthy && in.name != neverResolved {
			members[i].Since = &since
		}
		for n := range members[i].Failing {
			members[i].Failing[n].Since = since
		}
	}
	var own *health.Own
	if in.name == onPromoted {
		m := members[2]
		own = &health.Own{
			ID: m.ID, Name: m.Name, PeerURLs: m.PeerURLs, ClientURLs: m.ClientURLs, Version: m.Version,
			DataDir: "/var/lib/etcdops", Etcd: []string{"/usr/bin/etcd"}, Backup: "backup",
		}
	}
	var removed *member.OnlyRemovedError
	if in.name == onlyRemoved {
		removed = &member.OnlyRemovedError{ClusterID: 0x6f0216a79109344e, Survivors: []member.Member{{Name: "m1"}}, Removed: []member.Member{{Name: "m2"}, {Name: "m3"}}}
	}
	source := discover.SourceInitialCluster
	isHidden := strings.HasPrefix(in.name, hiddenList)
	if isHidden {
		source = discover.SourceEndpoints
	}
	answer := &ask.Members{Through: through, HasProxy: true, Members: control.Members{
		Source: source, ClusterID: 0x6f0216a79109344e,
		Evidence: health.Evidence{At: time.Now(), Depth: depth, Members: members, WritesFailSince: &since, Own: own, OnlyRemoved: removed, ListUnconfirmed: isHidden},
		TLSFiles: &remote.TLSFiles{CA: "/etc/etcdops/ca.crt", Cert: "/etc/etcdops/client.crt", Key: "/etc/etcdops/client.key"},
	}}
	switch in.name {
	case withoutLog:
		if depth != health.DepthStatus {
			answer.Probe = &health.WriteProbe{Done: true, Failure: "request timed out"}
		}
	case pinnedStray:
		answer.Foreign = []member.Foreign{{ClusterID: 0x24b2bf54af9ba8b0, URL: "http://10.0.0.2:2380", ListsMember: true}}
	case notChosen:
		answer.Foreign, answer.StrayOf = []member.Foreign{{ClusterID: 0x24b2bf54af9ba8b0, URL: "http://10.0.0.2:2380", ListsMember: true}}, 0x24b2bf54af9ba8b0
	case besideEmpty:
		answer.Foreign = []member.Foreign{{ClusterID: 0x24b2bf54af9ba8b0, URL: "http://10.0.0.2:2380", ListsMember: true, Revision: member.EmptyRevision}}
	case retired:
		answer.Earlier = []member.Member{{ID: firstID}, {ID: firstID + 1}, {ID: 4, Name: "m4", ClientURLs: []string{"http://10.0.0.4:2379"}}}
	case restored:
		answer.WrongCluster, answer.RefreshError = errRestored, prose.F("%s; %s", errRestored, errRestored.Hint(""))
	case wiped, hiddenFork:
		answer.WrongCluster, answer.RefreshError = errFork, prose.F("%s; %s", errFork, errFork.Hint(""))
	case recovering:
		answer.Recovering = "m3"
	}
	return answer
}

func (in screenCluster) status() *ask.Status {
	r := &ask.Status{Agent: &local.Agent{Registration: &control.Registration{Unit: "etcdops.service", DataDir: "/var/lib/etcdops"}}}
	r.Status = admin.Status{PID: 812, Mode: "on", ListenClientURLs: []string{"http://127.0.0.1:2379"}, Started: time.Now().Add(-12 * 24 * time.Hour)}
	if len(in.members) == 0 {
		r.Status.NotReady = []prose.Text{"no member reached: http://127.0.0.1:2380: connection refused"}
		return r
	}
	r.Status.ClusterID, r.Cluster = 0x6f0216a79109344e, in.cluster(health.DepthStatus)
	if in.name == notChosen {
		r.Status.NotReady = []prose.Text{"wrong cluster: " + member.List{ClusterID: r.Status.ClusterID, StrayOf: r.Cluster.StrayOf}.WhyStray()}
	}
	if why := r.Cluster.RefreshError; in.name == restored {
		r.Status.NotReady = []prose.Text{"wrong cluster: " + why, "stale list: the member list is 12m0s old, and the last refresh failed: " + why}
	}
	if in.name == wiped || in.name == hiddenFork {
		r.Status.NotReady = []prose.Text{"wrong cluster: " + r.Cluster.RefreshError}
	}
	if in.name == wentBack {
		r.Status.Rollback = &member.Rollback{At: time.Now().Add(-3 * time.Hour), From: 48211, To: 31007}
	}
	if in.name == onlyRemoved {
		r.Status.NotReady = []prose.Text{prose.F("%s; %s", r.Cluster.OnlyRemoved, r.Cluster.OnlyRemoved.Hint(""))}
	}
	if in.name == "all members down" {
		r.Status.NotReady = []prose.Text{"no member answers"}
	}
	for _, m := range in.members {
		r.Stats.Requests = append(r.Stats.Requests, admin.RequestCount{API: "grpc", Method: "etcdserverpb.KV/Range", Result: "OK", Member: m.Name, Count: 128422})
		r.Stats.MemberConnections = append(r.Stats.MemberConnections, admin.ConnectionCount{Member: m.Name, Protocol: "http2", Count: 2})
	}
	if in.members[0].Serves {
		r.Status.Route = &member.Route{Members: []string{"m1"}, Why: member.Local}
	}
	r.Stats.Connections = []admin.Count{{Reason: "http2", Count: 214}}
	r.Stats.Open = []admin.Count{{Reason: "watch", Count: 1932}, {Reason: "unary", Count: 3}}
	r.Stats.Watches = 1932
	return r
}

// A proxy that isn't ready says why once, and doesn't claim that requests go anywhere.
func TestStatusWithoutService(t *testing.T) {
	for id, reason := range []prose.Text{"first search for the cluster hasn't ended", "clients without a certificate are refused"} {
		env, stdout, _ := testEnv()
		status := screenCluster{}.status()
		status.Stats.Refreshes = []admin.Count{{Reason: "ok"}}
		status.Status.ClusterID, status.Status.NotReady = member.ClusterID(id), []prose.Text{reason}
		status.Status.Route = &member.Route{Members: []string{"m1"}, Why: member.Equal}
		r := report.NewStatus(status, nil)
		err := env.Print("", r, r.Page(&env.Console, ""))
		if err != nil || strings.Count(stdout.String(), reason.String()) != 1 || strings.Contains(stdout.String(), "Requests go") {
			t.Errorf("%s: %v\n%s", reason, err, stdout)
		}
	}
}

// Right after its start, a proxy has no cluster, but requests only wait for one.
func TestStatusDuringTheFirstSearch(t *testing.T) {
	for failed, want := range []string{"Starting: ", "Writes fail: "} {
		env, stdout, _ := testEnv()
		status := screenCluster{}.status()
		status.Stats.Refreshes = []admin.Count{{Reason: "ok"}, {Reason: "failed", Count: int64(failed)}}
		r := report.NewStatus(status, nil)
		if err := env.Print("", r, r.Page(&env.Console, "")); err != nil || !strings.HasPrefix(stdout.String(), want) {
			t.Errorf("after %d failed searches: %v\n%s", failed, err, stdout)
		}
	}
}
