package promote

import (
	"errors"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"testing/synctest"

	"etcdops/discover"
	"etcdops/promote/etcd"
	"etcdops/scripts/testkit/fake"
)

// TestStopOutside checks when the agent stops the etcd that 0.1.0 started. Unless a test changes it, that etcd is a
// learner, and the operator has asked to continue.
func TestStopOutside(t *testing.T) {
	for name, test := range map[string]struct {
		change    func(*Promoter)
		isStopped bool
	}{
		"nothing":                 {func(*Promoter) {}, true},
		"nobody has asked":        {func(p *Promoter) { p.last.Running = false }, false},
		"a unit runs it":          {func(p *Promoter) { enableUnit(t, p) }, false},
		"it couldn't start again": {func(p *Promoter) { p.journal.Plan.Binary.Path = "/bin/false" }, false},
		"the quorum needs it": {func(p *Promoter) {
			p.journal.entries = append(p.journal.entries, entry{Step: StepCatchUp, Event: eventBegin})
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			p := outsideLearner(t)
			test.change(p)
			wasSignalled := holdDatabase(t, p.journal)

			var err error
			synctest.Test(t, func(t *testing.T) {
				p.Follower = serveVoter(t, fake.Leader(0xc1))
				err = p.stopOutside(t.Context())
			})

			if got := wasSignalled(); got != test.isStopped || (err == nil) != test.isStopped {
				t.Errorf("stopped: %t, want %t; the error is %v", got, test.isStopped, err)
			}
		})
	}
}

// An etcd that is exiting may hold the lock without an open file. LockHolder then returns 0, which kill(2) takes
// for the caller's own process group.
func TestStopOutsideNeedsAProcess(t *testing.T) {
	p := outsideLearner(t)
	p.journal.Plan.Binary.Path = "/bin/false" // without the guard, the test gets an error instead of the signal

	put(t, p.journal.data.Path(etcd.Database), "data")
	lock, err := p.journal.data.Lock(etcd.Database)
	if err != nil {
		t.Fatal(err)
	}
	mapped, err := syscall.Mmap(int(lock.Fd()), 0, 1, syscall.PROT_READ, syscall.MAP_SHARED) // keeps the lock
	if err := errors.Join(err, lock.Close()); err != nil {
		t.Fatal(err)
	}
	defer syscall.Munmap(mapped)

	if p.Outside() == nil {
		t.Fatal("the database isn't locked")
	}
	if err := p.stopOutside(t.Context()); err != nil {
		t.Errorf("tried to stop an unknown process: %v", err)
	}
}

// While a unit runs the member's etcd, no command begins to change the member.
func TestCommandsWaitForTheUnit(t *testing.T) {
	p := outsideLearner(t)
	p.ctx, p.last, p.Follower = t.Context(), State{}, discover.NewFollower(discover.Config{InitialCluster: "m1=" + fake.RefusingURL(t)})
	enableUnit(t, p)

	if err := p.Abort(Options{}); !errors.As(err, new(*OutsideError)) {
		t.Errorf("got %v, want an OutsideError", err)
	}
}

// enableUnit makes a systemd unit start the member's etcd.
func enableUnit(t *testing.T, p *Promoter) {
	t.Helper()
	was := unitDir
	t.Cleanup(func() { unitDir = was })
	unitDir = t.TempDir()

	p.journal.Plan.Outside.Unit = "etcd-m2.service"
	put(t, p.journal.Plan.Outside.file(), "")
}

// outsideLearner returns the Promoter of a promotion that 0.1.0 began, during an operation.
func outsideLearner(t *testing.T) *Promoter {
	t.Helper()
	j := newJournal(t)
	j.MemberID, j.entries = 1, []entry{{Step: StepStart, Event: eventBegin}}
	j.Plan.Outside, j.Plan.Binary.Path = &Outside{}, "/bin/true"
	return &Promoter{DataDir: j.Plan.DataDir, journal: j, last: State{Running: true}}
}

// holdDatabase starts a process that has the database's lock, as etcd does. The function that it returns ends
// the process, and reports whether it has got a signal before that.
func holdDatabase(t *testing.T, j *journal) (wasSignalled func() bool) {
	t.Helper()
	put(t, j.data.Path(etcd.Database), "")
	lock, err := j.data.Lock(etcd.Database)
	if err != nil {
		t.Fatal(err)
	}
	defer lock.Close()

	cmd := exec.CommandContext(t.Context(), "cat")
	cmd.ExtraFiles = []*os.File{lock}
	stdin, err := cmd.StdinPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	return func() bool {
		stdin.Close()
		return cmd.Wait() != nil
	}
}
