package promote

import (
	"errors"
	"os"
	"os/exec"
	"testing"

	"etcdops/discover"
	"etcdops/promote/etcd"
	"etcdops/scripts/testkit/fake"
)

// The agent leaves it to the operator to stop the etcd that 0.1.0 started.
func TestOutsideEtcdKeepsRunning(t *testing.T) {
	p := outsideLearner(t)
	wasSignalled := holdDatabase(t, p.journal)

	for _, err := range []error{p.waitForLock(t.Context()), p.Continue(Options{}), p.Abort(Options{})} {
		if !errors.As(err, new(*OutsideError)) {
			t.Errorf("got %v, want an OutsideError", err)
		}
	}
	if wasSignalled() {
		t.Error("that etcd has got a signal")
	}
}

// While a unit runs the member's etcd, no command begins to change the member.
func TestCommandsWaitForTheUnit(t *testing.T) {
	p := outsideLearner(t)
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

// outsideLearner returns the Promoter of a promotion that 0.1.0 began.
func outsideLearner(t *testing.T) *Promoter {
	t.Helper()
	j := newJournal(t)
	j.MemberID, j.entries = 1, []entry{{Step: StepStart, Event: eventBegin}}
	j.Plan.Outside, j.Plan.Binary.Path = &Outside{}, "/bin/true"
	follower := discover.NewFollower(discover.Config{InitialCluster: "m1=" + fake.RefusingURL(t)})
	return &Promoter{DataDir: j.Plan.DataDir, Follower: follower, journal: j, ctx: t.Context()}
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
