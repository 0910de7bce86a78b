package promote_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"etcdops/discover/member"
	"etcdops/promote"
	"etcdops/scripts/testkit/wait"
)

// The events of a promotion, step by step, and those of its undo.
const (
	adding      = "plan, add begin, add m3, add done, "
	starting    = "start begin, Hold, start done, catch-up begin, "
	catchingUp  = "promote m3, catch-up done, "
	handingOver = "hand-over begin, HandOver, hand-over done, "
	finishing   = "finish begin, StopProxy, finish done"
	undoing     = "undo begin, remove m3, undo removed, Release"
)

func TestPromotionAndDemotion(t *testing.T) {
	m := newMachine(t)
	m.expect(nil, outcome{"", "", isProxy})
	m.expect(m.run(start), outcome{"", adding + starting + catchingUp + handingOver + finishing, isMember})
	if s := m.State(); s.MemberID != m3 || fmt.Sprint(s.Done, s.Left) != "[add start catch-up hand-over finish] []" || s.OfDemotion {
		t.Errorf("state after the promotion: %+v", s)
	}
	m.expect(m.run(demote), outcome{"", "StartProxy, undo begin, Hold, Pause, Unpause, remove m3, undo removed, Release", isDemoted})
	if s := m.State(); s.Plan != nil || !s.OfDemotion {
		t.Errorf("state after the demotion: %+v", s)
	}
	if got, want := fmt.Sprint(m.phases), "[planned learner maybe-voter voter finishing member leaving left]"; got != want {
		t.Errorf("got phases %s, want %s", got, want)
	}
	_, err := os.Stat(filepath.Join(m.DataDir, "member.0000000000000003/wal/0.wal"))
	must(t, err)
}

// A follower that can't connect to the new member is enough to undo the promotion.
func TestUnreached(t *testing.T) {
	m := newMachine(t)
	m.cluster.blocked = m2
	err := m.run(func(m *machine) error { return m.Start(m.plan, promote.Options{StallTimeout: time.Second}) })
	m.expect(err, outcome{"undone", adding + starting + undoing, isProxy})
	if !strings.Contains(err.Error(), "can't be reached at its peer URL") {
		t.Errorf("got %v", err)
	}
}

func TestPromotion(t *testing.T) {
	t.Parallel()
	lose := func(m *machine) { m.replace(member.Unreachable); m.cluster.stop[m2]() }
	for name, test := range map[string]struct {
		prepare func(*machine)
		refuse  string
		want    outcome
	}{
		"add only": {
			prepare: func(m *machine) { m.plan.AddOnly = true },
			want:    outcome{"", "add m3", state{"proxy", "proxy", "proxy", "m1 m2 m3(learner)"}},
		},
		"add refused": {
			refuse: "add m3",
			want:   outcome{"refused", "plan, add begin, add m3 refused, Release", isProxy},
		},
		"outcome of add is unknown": {
			prepare: func(m *machine) {
				m.changeClusterAfter("add begin", func(c *fakeCluster) { c.lists = []error{nil}; c.denyLists(1) })
			},
			want: outcome{"halfway in add", "plan, add begin, add m3", state{"planned", "proxy", "proxy", "m1 m2 m3(learner)"}},
		},
		"journal can't be written": {
			prepare: func(m *machine) { m.hooks["plan"] = m.CloseJournal },
			want:    outcome{"halfway in add", "plan, Release", state{"planned", "proxy", "proxy", "m1 m2"}},
		},
		"ports can't be held": {
			refuse: "Hold",
			want:   outcome{"undone", adding + "start begin, Hold refused, " + undoing, isProxy},
		},
		"etcd is missing": {
			prepare: func(m *machine) { m.plan.Binary.Path = filepath.Join(m.DataDir, "missing") },
			want:    outcome{"undone", adding + "start begin, Hold, " + undoing, isProxy},
		},
		"etcd fails": {
			prepare: failEtcd,
			want:    outcome{"undone", adding + starting + undoing, isProxy},
		},
		"etcd fails and so does the undo": {
			prepare: failEtcd, refuse: "remove m3",
			want: outcome{
				"halfway in catch-up", adding + starting + "undo begin, remove m3 refused",
				state{"undoing", "proxy", "member proxy.old", "m1 m2 m3(learner)"},
			},
		},
		"hand-over fails": {
			refuse: "HandOver",
			want: outcome{
				"halfway in hand-over", adding + starting + catchingUp + "hand-over begin, HandOver refused",
				state{"voter", "proxy etcd", "member proxy.old", "m1 m2 m3"},
			},
		},
		"leftover directory is set aside": {
			prepare: leaveDir,
			want:    outcome{"", adding + starting + catchingUp + handingOver + finishing, state{"member", "etcd", "member member.old", "m1 m2 m3"}},
		},
		"lost member is removed first": {
			prepare: lose,
			want:    outcome{"", "plan, add begin, remove m2, add m3, add done, " + starting + catchingUp + handingOver + finishing, replaced},
		},
		"lost member is removed but add refused": {
			prepare: lose, refuse: "add m3",
			want: outcome{"undone", "plan, add begin, remove m2, add m3 refused, Release", state{"proxy", "proxy", "proxy", "m1"}},
		},
		"lost member has recovered": {
			prepare: func(m *machine) { m.replace(member.Unreachable) },
			want:    outcome{"undone", "plan, add begin, Release", isProxy},
		},
		"lost member can't be checked": {
			prepare: func(m *machine) {
				m.replace(member.Unreachable)
				m.changeClusterAfter("add begin", func(c *fakeCluster) { c.denyLists(1) })
			},
			want: outcome{"undone", "plan, add begin, Release", isProxy},
		},
		"healthy member stays the leader": {
			prepare: func(m *machine) { m.plan.Old = &promote.Old{ID: m1, Name: "m1", Status: member.Healthy} },
			refuse:  "leader m2",
			want: outcome{
				"halfway in hand-over", adding + starting + catchingUp + "hand-over begin, Pause, leader m2 refused, Unpause",
				state{"voter", "proxy etcd", "member proxy.old", "m1 m2 m3"},
			},
		},
		"healthy member becomes the leader late, and stays it": {
			prepare: func(m *machine) {
				m.replaceHealthy()
				m.changeClusterAfter("finish begin", func(c *fakeCluster) { c.leader = m2 })
			},
			refuse: "leader m1",
			want: outcome{
				"halfway in finish", adding + starting + catchingUp +
					"hand-over begin, Pause, Unpause, HandOver, hand-over done, finish begin, StopProxy, leader m1 refused",
				state{"finishing", "etcd", "member", "m1 m2 m3"},
			},
		},
		"healthy member is removed last": {
			prepare: (*machine).replaceHealthy,
			want: outcome{"", adding + starting + catchingUp +
				"hand-over begin, Pause, Unpause, HandOver, hand-over done, finish begin, StopProxy, remove m2, finish done", replaced},
		},
		"healthy member is the leader": {
			prepare: func(m *machine) { m.replaceHealthy(); m.cluster.locked(func() { m.cluster.leader = m2 }) },
			want: outcome{"", adding + starting + catchingUp +
				"hand-over begin, Pause, leader m1, Unpause, HandOver, hand-over done, finish begin, StopProxy, remove m2, finish done", replaced},
		},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMachine(t)
			if test.prepare != nil {
				test.prepare(m)
			}
			m.events.refuse(test.refuse)
			m.expect(m.run(start), test.want)
		})
	}
}

func failEtcd(m *machine) { m.cluster.locked(func() { m.cluster.failure = diskFull }) }

func leaveDir(m *machine) {
	m.plan.Leftover = true
	must(m.t, writeFile(filepath.Join(m.DataDir, leftoverFile), nil))
}

func TestUndoRestoresLeftoverDir(t *testing.T) {
	t.Parallel()
	restored := state{"proxy", "proxy", "member proxy", "m1 m2"}
	for name, undo := range map[string]func(*machine){
		"after etcd has failed": func(m *machine) {
			failEtcd(m)
			err := m.run(start)
			m.expect(err, outcome{"undone", adding + starting + undoing, restored})
			if !strings.Contains(err.Error(), diskFull) {
				m.t.Errorf("the error doesn't name etcd's cause: %v", err)
			}
		},
		"before it was renamed": func(m *machine) {
			m.events.refuse("Hold")
			m.expect(m.run(start), outcome{"undone", adding + "start begin, Hold refused, " + undoing, restored})
		},
		"twice": func(m *machine) {
			failEtcd(m)
			m.events.refuse("Release")
			m.run(start)
			m.events.take()
			m.events.refuse("")
			m.expect(m.run(resume), outcome{"", "Release", restored})
		},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMachine(t)
			leaveDir(m)
			undo(m)
			if files, _ := filepath.Glob(filepath.Join(m.DataDir, "member/*")); len(files) != 1 || !strings.HasSuffix(files[0], leftoverFile) {
				t.Errorf("the directory contains %q", files)
			}
		})
	}
}

func TestDemotion(t *testing.T) {
	t.Parallel()
	const leaving, refusal = "StartProxy, undo begin, Hold, ", "Pause, Unpause, remove m3 refused, "
	for name, test := range map[string]struct {
		leader uint64
		refuse string
		want   outcome
	}{
		"of the leader":     {m3, "", outcome{"", leaving + "Pause, leader m1, Unpause, remove m3, undo removed, Release", isDemoted}},
		"proxy can't start": {m1, "StartProxy", outcome{"undone", "StartProxy refused", isMember}},
		"removal refused":   {m1, "remove m3", outcome{"undone", leaving + strings.Repeat(refusal, 3) + "HandOver, undo revoked, StopProxy", isMember}},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMachine(t)
			m.becomeMember()
			m.cluster.locked(func() { m.cluster.leader = test.leader })
			m.events.refuse(test.refuse)
			m.expect(m.run(demote), test.want)
		})
	}
}

// The proxy keeps its clients until etcd serves.
func TestNoHandOverWithoutEtcd(t *testing.T) {
	m := newMachine(t)
	m.crash(start, "catch-up done")

	m.events.refuse("Hold")
	err := m.run((*machine).boot)

	m.expect(err, outcome{"halfway in hand-over", "Hold refused, hand-over begin, Hold refused", state{"voter", "proxy", "member proxy.old", "m1 m2 m3"}})
}

// If etcd exits just after the hand-over, the promotion deletes and removes nothing.
func TestEtcdExitsBeforeFinish(t *testing.T) {
	m := newMachine(t)
	m.replaceHealthy()
	m.hooks["finish begin"] = func() {
		m.cluster.locked(func() { m.cluster.exit <- diskFull })
		<-m.ctx.Done()
	}

	err := m.run(start)

	_, missing := os.Stat(filepath.Join(m.DataDir, "proxy.old"))
	if describe(err) != "halfway in finish" || missing != nil || len(m.cluster.list()) != 3 {
		t.Errorf("got %v; the proxy's directory: %v; members: %v", err, missing, m.cluster.list())
	}
}

// WithoutEtcd does its work while etcd is down, and nothing else may change the member meanwhile.
func TestWithoutEtcd(t *testing.T) {
	m := newMachine(t)
	m.becomeMember()
	pid := m.etcdPID()

	err := m.WithoutEtcd(func(context.Context) error {
		if syscall.Kill(pid, 0) == nil {
			t.Error("etcd is still running")
		}
		for i, o := range []operation{demote, update, withoutEtcd} {
			if err := o(m); !errors.Is(err, promote.ErrRunning) {
				t.Errorf("command %d: got %v, want ErrRunning", i, err)
			}
		}
		return nil
	})

	m.expect(err, outcome{"", "", isMember})
}

// TestDuringCatchUp disturbs a promotion that is waiting for its learner.
func TestDuringCatchUp(t *testing.T) {
	t.Parallel()
	const all = adding + starting + catchingUp + handingOver + finishing
	catchUp := func(m *machine) { m.cluster.locked(func() { m.cluster.isBehind = false }) }
	for name, test := range map[string]struct {
		disturb func(*machine)
		want    outcome
	}{
		"other commands": {func(m *machine) {
			for i, o := range []operation{start, demote, resume} {
				if err := o(m); !errors.Is(err, promote.ErrRunning) {
					m.t.Errorf("command %d: got %v, want ErrRunning", i, err)
				}
			}
			catchUp(m)
		}, outcome{"", all, isMember}},
		"etcd is killed": {func(m *machine) {
			wait.Until(m.t, "etcd has restarted", m.endEtcd(killed))
			catchUp(m)
		}, outcome{"", all, isMember}},
		"etcd fails": {func(m *machine) { m.endEtcd(diskFull) }, outcome{"undone", adding + starting + undoing, isProxy}},
		"abort":      {func(m *machine) { must(m.t, abort(m)) }, outcome{"", adding + starting + undoing, isProxy}},
		"learner is removed": {func(m *machine) {
			m.cluster.locked(func() { delete(m.cluster.members, m3) })
		}, outcome{"undone", adding + starting + "undo begin, undo removed, Release", isProxy}},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMachine(t)
			m.cluster.locked(func() { m.cluster.isBehind = true })
			must(t, start(m))
			wait.Until(t, "the learner is catching up", func() bool { return m.State().Progress != nil })
			test.disturb(m)
			m.expect(m.result(), test.want)
		})
	}
}

func TestCommandsNeedARunningProcess(t *testing.T) {
	m := newMachine(t)
	m.end()
	for i, o := range []operation{start, demote, resume, abort} {
		for when, m := range map[string]*machine{"before Resume": {Promoter: &promote.Promoter{}}, "while stopping": m} {
			if err := o(m); !errors.Is(err, promote.ErrNotOpen) {
				t.Errorf("command %d %s: got %v, want ErrNotOpen", i, when, err)
			}
		}
	}
}

// etcd's private socket is in a list of URLs, but the data directory may have any name.
func TestCommaInDataDir(t *testing.T) {
	t.Run("a,b", func(t *testing.T) { // the name is part of the directory's path
		m := newMachine(t)
		if m.run(start); !strings.Contains(m.DataDir, ",") || m.Phase() != promote.PhaseMember {
			t.Errorf("%s is in the phase %s", m.DataDir, m.Phase())
		}
	})
}

// After a second signal, Close kills etcd without waiting for the operation, which may be waiting for etcd.
func TestCloseKillsEtcdFirst(t *testing.T) {
	m := newMachine(t)
	m.becomeMember()
	pid := m.etcdPID()
	paused, resume, closed := make(chan bool), make(chan bool), make(chan error, 1)
	m.agent.paused = func() { close(paused); <-resume }
	must(t, demote(m))
	wait.Receive(t, "etcd is stopping", paused)
	m.end()
	p := m.Promoter
	m.Promoter = nil
	go func() { closed <- p.Close(m.ctx) }()
	wait.Until(t, "etcd has been killed", func() bool { return syscall.Kill(pid, 0) != nil })
	close(resume)
	must(t, wait.Receive(t, "Close has returned", closed))
}
