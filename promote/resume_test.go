package promote_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"etcdops/promote"
	"etcdops/promote/etcd"
	"etcdops/scripts/testkit/wait"
)

// What a machine does if etcd exits while no operation is running.
const (
	staysDown = "stays down"
	restarts  = "restarts"
	ends      = "ends the process"
)

// phaseCase describes a machine that has crashed in a phase.
type phaseCase struct {
	reach func(*machine) // ends with the crash
	// alone is the outcome of a restart if the phase continues by itself. To keep the machine in
	// such a phase, the other tests refuse the event obstacle during the restart.
	alone    *outcome
	obstacle string

	restart             outcome
	onContinue, onAbort outcome
	onExit              string // "" if etcd doesn't run
}

func phaseCases() map[string]phaseCase {
	const withLearner, withVoter, both, renamed = "m1 m2 m3(learner)", "m1 m2 m3", "proxy etcd", "member proxy.old"
	var (
		planned    = state{"planned", "proxy", "proxy", withLearner}
		maybeVoter = state{"maybe-voter", both, renamed, withVoter}
		voter      = state{"voter", both, renamed, withVoter}
		isFinish   = state{"finishing", "etcd", "member", withVoter}
		undone     = outcome{"", undoing, isProxy}
		cancelled  = outcome{"", "remove m3, undo removed, Release", isProxy}
	)
	promoted := func(events string) outcome { return outcome{"", events + handingOver + finishing, isMember} }
	return map[string]phaseCase{
		"proxy": {
			reach:      func(m *machine) { must(m.t, m.shutDown()) },
			restart:    outcome{"", "", isProxy},
			onContinue: outcome{"wrong phase", "", isProxy},
			onAbort:    outcome{"wrong phase", "", isProxy},
		},
		"planned: not added": {
			reach:      promoteUntil("plan"),
			restart:    outcome{"", "", state{"planned", "proxy", "proxy", "m1 m2"}},
			onContinue: promoted("add begin, add m3, add done, " + starting + catchingUp),
			onAbort:    outcome{"", "undo begin, undo removed, Release", isProxy},
		},
		"planned: response lost": {
			reach: func(m *machine) {
				m.crash(start, "add begin")
				m.cluster.locked(func() { m.cluster.members[m3] = fakeMember{ID: m3, PeerURLs: m.plan.PeerURLs, IsLearner: true} })
			},
			restart:    outcome{"", "", planned},
			onContinue: promoted("add done, " + starting + catchingUp),
			onAbort:    undone,
		},
		"planned": {
			reach:      promoteUntil("add done"),
			restart:    outcome{"", "", planned},
			onContinue: promoted(starting + catchingUp),
			onAbort:    undone,
		},
		"learner": {
			reach:      promoteUntil("start begin"),
			restart:    outcome{"", "Hold", state{"learner", both, renamed, withLearner}},
			onContinue: promoted("start done, catch-up begin, " + catchingUp),
			onAbort:    undone,
			onExit:     staysDown,
		},
		"maybe-voter: still a learner": {
			reach:      promoteUntil("catch-up begin"),
			restart:    outcome{"", "Hold", state{"maybe-voter", both, renamed, withLearner}},
			onContinue: promoted(catchingUp),
			onAbort:    undone,
			onExit:     restarts,
		},
		"maybe-voter: already a voter": {
			reach:      func(m *machine) { m.crash(start, "catch-up begin"); m.cluster.locked(m.cluster.makeVoter) },
			restart:    outcome{"", "Hold", maybeVoter},
			onContinue: promoted("catch-up done, "),
			onAbort:    outcome{"is a voter", "", maybeVoter},
			onExit:     restarts,
		},
		"voter": {
			reach: promoteUntil("catch-up done"),
			alone: new(promoted("Hold, ")), obstacle: "HandOver",
			restart:    outcome{"halfway in hand-over", "Hold, hand-over begin, HandOver refused", voter},
			onContinue: outcome{"", "HandOver, hand-over done, " + finishing, isMember},
			onAbort:    outcome{"is a voter", "", voter},
			onExit:     restarts,
		},
		"finishing": {
			reach: func(m *machine) { m.replaceHealthy(); m.crash(start, "hand-over done") },
			alone: &outcome{"", "finish begin, remove m2, finish done", replaced}, obstacle: "remove m2",
			restart:    outcome{"halfway in finish", "finish begin, remove m2 refused", isFinish},
			onContinue: outcome{"", "remove m2, finish done", replaced},
			onAbort:    outcome{"wrong phase", "", isFinish},
			onExit:     ends,
		},
		"member": {
			reach:      promoteUntil("finish done"),
			restart:    outcome{"", "", isMember},
			onContinue: outcome{"wrong phase", "", isMember},
			onAbort:    outcome{"", "", isMember},
			onExit:     ends,
		},
		"cancelling": {
			reach:      abortUntil("add done", "undo begin"),
			restart:    outcome{"", "", state{"cancelling", "proxy", "proxy", withLearner}},
			onContinue: cancelled,
			onAbort:    cancelled,
		},
		"undoing": {
			reach:      abortUntil("catch-up begin", "undo begin"),
			restart:    outcome{"", "Hold", state{"undoing", both, renamed, withLearner}},
			onContinue: cancelled,
			onAbort:    cancelled,
			onExit:     restarts,
		},
		"undoing: but somebody made it a voter": {
			reach:      func(m *machine) { abortUntil("catch-up begin", "undo begin")(m); m.cluster.locked(m.cluster.makeVoter) },
			restart:    outcome{"", "Hold", state{"undoing", both, renamed, withVoter}},
			onContinue: outcome{"is a voter", "undo revoked", maybeVoter},
			onAbort:    outcome{"is a voter", "undo revoked", maybeVoter},
			onExit:     restarts,
		},
		"undone": {
			reach: abortUntil("catch-up begin", "undo removed"),
			alone: &outcome{"", "Release", isProxy}, obstacle: "Release",
			restart:    outcome{"halfway in undo", "Release refused", state{"undone", "proxy", "proxy", "m1 m2"}},
			onContinue: outcome{"", "Release", isProxy},
			onAbort:    outcome{"", "Release", isProxy},
		},
		"leaving": {
			reach:      demoteUntil("undo begin"),
			restart:    outcome{"", "Hold", state{"leaving", both, "member", withVoter}},
			onContinue: outcome{"", "Pause, Unpause, remove m3, undo removed, Release", isDemoted},
			onAbort:    outcome{"", "HandOver, undo revoked, StopProxy", isMember},
			onExit:     restarts,
		},
		"left": {
			reach: demoteUntil("undo removed"),
			alone: &outcome{"", "Release", isDemoted}, obstacle: "Release",
			restart:    outcome{"halfway in left", "Release refused", state{"left", "proxy", "member.0000000000000003", "m1 m2"}},
			onContinue: outcome{"", "Release", isDemoted},
			onAbort:    outcome{"", "Release", isDemoted},
		},
	}
}

func promoteUntil(entry string) func(*machine) {
	return func(m *machine) { m.crash(start, entry) }
}

// abortUntil crashes in a promotion, and then again in its undo.
func abortUntil(first, second string) func(*machine) {
	return func(m *machine) {
		m.crash(start, first)
		must(m.t, m.boot())
		m.crash(abort, second)
	}
}

func demoteUntil(entry string) func(*machine) {
	return func(m *machine) {
		m.becomeMember()
		m.crash(demote, entry)
	}
}

// enter brings a new machine into the phase, restarts it, and checks the restart.
func (c phaseCase) enter(m *machine) *machine {
	m.t.Helper()
	c.reach(m)
	m.events.refuse(c.obstacle)
	m.expect(m.run((*machine).boot), c.restart)
	m.events.refuse("")
	return m
}

func TestRestartContinuesByItself(t *testing.T) {
	t.Parallel()
	for name, c := range phaseCases() {
		if c.alone == nil {
			continue // enter checks that the phase waits
		}
		t.Run(name, func(t *testing.T) {
			m := newMachine(t)
			c.reach(m)
			m.expect(m.run((*machine).boot), *c.alone)
		})
	}
}

func TestContinue(t *testing.T) {
	t.Parallel()
	for name, c := range phaseCases() {
		t.Run(name, func(t *testing.T) {
			m := c.enter(newMachine(t))
			refused := outcome{"wrong phase", "", c.restart.state}
			if name != "proxy" {
				m.expect(m.run(start), refused)
			}
			if name != "member" {
				m.expect(m.run(demote), refused)
				m.expect(withoutEtcd(m), refused)
			}
			if !m.Phase().IsMember() {
				m.expect(update(m), refused)
			}
			m.expect(m.run(resume), c.onContinue)
		})
	}
}

func TestAbort(t *testing.T) {
	t.Parallel()
	for name, c := range phaseCases() {
		t.Run(name, func(t *testing.T) {
			m := c.enter(newMachine(t))
			m.expect(m.run(abort), c.onAbort)
		})
	}
}

func TestEtcdExits(t *testing.T) {
	t.Parallel()
	for name, c := range phaseCases() {
		if c.onExit == "" {
			continue
		}
		t.Run(name, func(t *testing.T) {
			m := c.enter(newMachine(t))
			hasRestarted := m.endEtcd(diskFull)
			switch c.onExit {
			case restarts:
				wait.Until(t, "etcd has restarted", hasRestarted)
				m.expect(nil, outcome{"", "", c.restart.state})
			case staysDown:
				m.expectNoRestart(hasRestarted)
			case ends:
				wait.Receive(t, "the end of the process", m.ctx.Done())
				if exit, ok := errors.AsType[*etcd.ExitError](m.shutDown()); !ok || exit.Code != 1 {
					t.Errorf("Close returned %v, want etcd's exit code", exit)
				}
			}
		})
	}
}

func TestRemovedMemberIsNotRestarted(t *testing.T) {
	m := phaseCases()["voter"].enter(newMachine(t))
	m.expectNoRestart(m.endEtcd(etcd.RemovedText))
}

// expectNoRestart checks that etcd stays down while another machine restarts its etcd twice.
func (m *machine) expectNoRestart(hasRestarted func() bool) {
	m.t.Helper()
	other := phaseCases()["maybe-voter: still a learner"].enter(anotherMachine(m.t))
	for range 2 {
		wait.Until(m.t, "the other etcd has restarted", other.endEtcd(killed))
	}
	if hasRestarted() || m.ctx.Err() != nil {
		m.t.Errorf("etcd has restarted: %t; the process has ended: %t", hasRestarted(), m.ctx.Err() != nil)
	}
}

func TestAddRefusedAfterRestart(t *testing.T) {
	t.Parallel()
	for entry, want := range map[string]outcome{
		"plan": {"refused", "add begin, add m3 refused, Release", isProxy},
		// The request from before the crash may still add the member, so the journal must stay.
		"add begin": {"halfway in add", "add m3 refused", state{"planned", "proxy", "proxy", "m1 m2"}},
	} {
		t.Run(entry, func(t *testing.T) {
			m := newMachine(t)
			m.crash(start, entry)
			must(t, m.boot())
			m.events.refuse("add m3")
			m.expect(m.run(resume), want)
		})
	}
}

// A restart never takes the learner's own directory for the one that an earlier join has left.
func TestRestartKeepsTheLearnersDir(t *testing.T) {
	t.Parallel()
	for name, crash := range map[string]func(*machine){
		"there was none": promoteUntil("start begin"),
		"the operator has deleted it": func(m *machine) {
			leaveDir(m)
			m.crash(start, "start done")
			must(m.t, os.RemoveAll(filepath.Join(m.plan.DataDir, "member.old")))
		},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMachine(t)
			crash(m)
			must(t, writeFile(filepath.Join(m.plan.DataDir, "member/wal/0.wal"), nil))

			must(t, m.boot())

			if _, err := os.Stat(filepath.Join(m.DataDir, "member.old")); err == nil {
				t.Error("the learner's directory was renamed")
			}
		})
	}
}

func TestMemberWithoutDataDoesNotStart(t *testing.T) {
	m := newMachine(t)
	m.crash(start, "finish done")
	must(t, os.RemoveAll(filepath.Join(m.plan.DataDir, "member")))
	if err := m.boot(); !errors.Is(err, promote.ErrLostData) {
		t.Errorf("got %v, want ErrLostData", err)
	}
}
