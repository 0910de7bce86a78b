package promote_test

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"etcdops/discover"
	"etcdops/promote"
)

// TestUndoTouchesOnlyItsOwn interrupts a promotion before etcd has started, lets another operator change something,
// and then aborts. Only the promotion's own learner and its alarms may be removed.
func TestUndoTouchesOnlyItsOwn(t *testing.T) {
	t.Parallel()
	const m4, nothingRemoved = 4, "undo begin, undo removed, Release"
	var (
		otherURLs = []string{"http://192.0.2.4:2380"}
		withOther = state{"proxy", "proxy", "proxy", "m1 m2 m4(learner)"}
		stopped   = outcome{"halfway in undo", "", state{"planned", "proxy", "proxy", "m1 m2 m4(learner)"}}
		unchanged = outcome{"halfway in undo", "", state{"planned", "proxy", "proxy", "m1 m2 m3(learner)"}}

		full    = &pb.AlarmMember{MemberID: m3, Alarm: pb.AlarmType_NOSPACE}
		unnamed = &pb.AlarmMember{Alarm: pb.AlarmType_CORRUPT}
	)
	// addOther puts the learner m4 in the place of m3. Without URLs, it gets those of m3.
	addOther := func(name string, peerURLs ...string) func(*machine) {
		return func(m *machine) {
			other := fakeMember{ID: m4, Name: name, PeerURLs: peerURLs, IsLearner: true}
			if len(peerURLs) == 0 {
				other.PeerURLs = m.plan.PeerURLs
			}
			m.cluster.locked(func() { delete(m.cluster.members, m3); m.cluster.members[m4] = other })
		}
	}
	raise := func(alarms ...*pb.AlarmMember) func(*machine) {
		return func(m *machine) { m.cluster.locked(func() { m.cluster.alarms = alarms }) }
	}

	for name, test := range map[string]struct {
		crashAt string
		change  func(*machine)
		want    outcome
	}{
		"made a voter just before the request": {
			"add done", func(m *machine) { m.changeClusterAfter("undo begin", (*fakeCluster).makeVoter) },
			outcome{"is a voter", "undo begin, undo revoked", state{"planned", "proxy", "proxy", "m1 m2 m3"}},
		},
		"no member list":           {"add done", func(m *machine) { m.cluster.locked(func() { m.cluster.denyLists(1) }) }, unchanged},
		"journal can't be written": {"add done", (*machine).CloseJournal, unchanged},

		"our URLs, but we never asked":     {"plan", addOther(""), outcome{"", nothingRemoved, withOther}},
		"our URLs, but it has started":     {"add begin", addOther("m4"), stopped},
		"our URLs, but another ID":         {"add done", addOther(""), stopped},
		"our name, but another ID":         {"add done", addOther("m3", otherURLs...), stopped},
		"unstarted, but it has other URLs": {"add begin", addOther("", otherURLs...), outcome{"", nothingRemoved, withOther}},

		"data of an etcd that we didn't start": {
			"add done", func(m *machine) { must(m.t, writeFile(filepath.Join(m.DataDir, "member/wal/0.wal"), nil)) },
			outcome{"", undoing, state{"proxy", "proxy", "member proxy", "m1 m2"}},
		},

		"our alarm":                   {"add done", raise(full), outcome{"", "undo begin, remove m3, disarm NOSPACE of m3, undo removed, Release", isProxy}},
		"our alarm, and another one":  {"add done", raise(full, unnamed), outcome{"", undoing, isProxy}},
		"an alarm, and we have no ID": {"plan", raise(unnamed), outcome{"", nothingRemoved, isProxy}},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMachine(t)
			m.crash(start, test.crashAt)
			must(t, m.boot())

			test.change(m)

			m.expect(m.run(abort), test.want)
		})
	}
}

// If the proxy follows another cluster by now, an undo removes no member there, even one with the same ID.
func TestUndoStaysInItsCluster(t *testing.T) {
	m := newMachine(t)
	m.crash(start, "add done")

	path := filepath.Join(m.plan.DataDir, "etcdops/promotion.journal")
	journal, err := os.ReadFile(path)
	must(t, err)
	must(t, writeFile(path, bytes.ReplaceAll(journal, []byte("00000000000000c1"), []byte("00000000000000c2"))))
	must(t, m.boot())
	m.SetFollower(discover.NewFollower(discover.Config{InitialCluster: "m1=" + m.cluster.urls[m1]}))

	m.expect(m.run(abort), outcome{"halfway in undo", "", state{"planned", "proxy", "proxy", "m1 m2 m3(learner)"}})
}

// After --stage env, --abort doesn't remove a member that the operator has made a voter, and doesn't forget it.
func TestAbortKeepsAStagedVoter(t *testing.T) {
	m := newMachine(t)
	m.plan.AddOnly = true
	must(t, m.run(start))
	must(t, m.run(start)) // this replaces the record of the first one

	m.cluster.locked(m.cluster.makeVoter)
	m.expect(m.run(abort), outcome{"is a voter", "add m3", state{"proxy", "proxy", "proxy", "m1 m2 m3"}})

	if onDisk, _, err := promote.ReadState(m.DataDir); onDisk.Staged == nil {
		t.Errorf("the staged member was forgotten: %v", err)
	}
}

// Discard only deletes the data that a demotion has kept.
func TestDiscard(t *testing.T) {
	dir := t.TempDir()
	isKept := map[string]bool{
		"member.0000000000000003": false,
		"member":                  true, "member.20270104T010203Z": true, "member.0000000000000003.copy": true, "proxy": true,
	}
	for name := range isKept {
		must(t, writeFile(filepath.Join(dir, name, "file"), nil))
	}

	_, err := promote.Discard(dir)
	must(t, err)

	for name, want := range isKept {
		if _, err := os.Stat(filepath.Join(dir, name, "file")); (err == nil) != want {
			t.Errorf("%s: got %v, want kept: %t", name, err, want)
		}
	}
}
