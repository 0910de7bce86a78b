package promote

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"etcdops/discover"
	"etcdops/discover/datadir"
	"etcdops/promote/etcd"
)

// While another etcd has the database's lock, its files are neither deleted nor renamed, and no etcd is started on them.
func TestStepsWaitForTheLock(t *testing.T) {
	for name, step := range map[string]work{"undo": (*Promoter).undo, "demotion": (*Promoter).keepData, "start": (*Promoter).startEtcd} {
		t.Run(name, func(t *testing.T) {
			j := newJournal(t)
			j.entries = []entry{{Step: StepStart, Event: eventBegin}, {Step: stepUndo, Event: eventRemoved}}
			p := &Promoter{DataDir: j.Plan.DataDir, journal: j, Agent: stuckAgent{}, Follower: discover.NewFollower(discover.Config{})}
			database := filepath.Join(p.DataDir, etcd.Database)
			put(t, database, "")
			lock, err := j.data.Lock(etcd.Database)
			if err != nil {
				t.Fatal(err)
			}
			defer lock.Close()

			ctx, cancel := context.WithCancel(t.Context())
			cancel() // ends the wait
			err = step(p, ctx)

			if !errors.Is(err, context.Canceled) || !datadir.Exists(database) {
				t.Errorf("got %v; the database exists: %t", err, datadir.Exists(database))
			}
		})
	}
}

// stuckAgent has a proxy that doesn't release its ports, which ends an undo or a demotion before its last step.
type stuckAgent struct{ Agent }

func (stuckAgent) Proxy() Proxy { return stuckProxy{} }

type stuckProxy struct{ Proxy }

func (stuckProxy) Release(context.Context) error { return errors.New("stuck") }

// If the member's directory can't be renamed, its log stays too.
func TestFailedSetAsideKeepsTheLog(t *testing.T) {
	j, walDir := newJournal(t), t.TempDir()
	put(t, j.data.Path("member/file"), "")
	put(t, j.data.Path("member.0000000000000003/file"), "")
	put(t, walDir+"/0.wal", "")

	if _, err := setAside(j.data, walDir, 3); err == nil || !datadir.Exists(walDir+"/0.wal") {
		t.Errorf("got %v; the log exists: %t", err, datadir.Exists(walDir+"/0.wal"))
	}
}

// Wherever a crash has left the log, the next attempt keeps all of it.
func TestKeepLogAfterCrash(t *testing.T) {
	const kept = "member.0000000000000003"
	for name, test := range map[string]struct {
		walDir string
		files  []string // each contains its own name, without the directory
	}{
		"before the copy":    {"log", []string{"member/snap/db", "log/0.wal", "log/1.wal", "log/0.tmp"}},
		"during the copy":    {"log", []string{kept + "/snap/db", kept + "/wal/0.wal", kept + "/wal/1.wal.new", "log/0.wal", "log/1.wal"}},
		"during the removal": {"log", []string{kept + "/snap/db", kept + "/wal/0.wal", kept + "/wal/1.wal", "log/1.wal"}},
		"in its usual place": {"member/wal", []string{"member/snap/db", "member/wal/0.wal", "member/wal/1.wal"}},
	} {
		t.Run(name, func(t *testing.T) {
			dir := newJournal(t).data
			for _, file := range test.files {
				put(t, dir.Path(file), filepath.Base(file))
			}

			if err := keepLog(dir, dir.Path(test.walDir), 3); err != nil {
				t.Fatal(err)
			}
			if _, err := setAside(dir, dir.Path(test.walDir), 3); err != nil {
				t.Fatal(err)
			}

			for _, file := range []string{"snap/db", "wal/0.wal", "wal/1.wal"} {
				if text, err := os.ReadFile(dir.Path(kept + "/" + file)); string(text) != filepath.Base(file) {
					t.Errorf("%s: got %q, %v", file, text, err)
				}
			}
			if left, _ := os.ReadDir(dir.Path(test.walDir)); len(left) > 0 || datadir.Exists(dir.Path("member")) {
				t.Errorf("the member's directory is left, or %v in --wal-dir", left)
			}
		})
	}
}

// An empty --wal-dir doesn't stand for the working directory.
func TestDeleteLogWithoutWALDir(t *testing.T) {
	t.Chdir(t.TempDir())
	put(t, "0.wal", "")

	if err := deleteLog(""); err != nil || !datadir.Exists("0.wal") {
		t.Errorf("got %v; the file exists: %t", err, datadir.Exists("0.wal"))
	}
}
