// Package recovery makes a member a cluster of one, with the same IDs. Call [Recovery.Check] for the plan, and then
// [Recovery.Run].
//
// A temporary etcd does the work on a copy, and the result replaces the member's data with one rename. So there is
// no journal: after a crash, the member is either as it was, or recovered. Package storage handles the files.
//
// With a [Snapshot], the recovery is a restore: the member gets the snapshot's keys and new IDs, whatever is left of its
// data. Call [Recovery.Receive] before Run. After a crash, etcd may also refuse to start, until the restore is repeated.
package recovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"etcdops/discover/datadir"
	"etcdops/discover/health/collect"
	"etcdops/promote/etcd"
	"etcdops/promote/recovery/storage"
)

// Recovery is the recovery of one member. The process must run as the owner of its data.
type Recovery struct {
	storage.Paths        // absolute paths
	Shown         string // DataDir for people: see datadir.BecomeOwner
	Etcd          string // see etcd.Find
	IsOwnEtcd     bool   // the member is known to run with that program
	Inspector     *collect.Inspector
	Environ       []string

	Snapshot *Snapshot // nil unless this is a restore
	Settings Settings  // without a Snapshot, only Members is used
	received *os.File  // see Receive

	checked fs.FileInfo // the last database that has passed checkPages, as it was then; may be nil

	Progress  Progress
	Journaled io.Writer // receives a line "recover STEP" after each step
}

// Progress is told about each step that takes time.
type Progress interface {
	Sayf(format string, args ...any)
}

// ErrMayBeDone is wrapped by the only error of Run after which the member may have changed, apart from ErrHalfRestored.
var ErrMayBeDone = errors.New("the last step may not have reached the disk")

// tempBackup is the name of the backup until it is complete.
const tempBackup = "backup.tmp"

// Run recovers the member unless it is alone. It makes the plan again, because time has passed. But it only asks the other
// members just before it replaces the data, so call a check first.
func (r *Recovery) Run(ctx context.Context) (*Plan, error) {
	if r.Snapshot != nil {
		return r.restore(ctx)
	}
	unlock, err := r.lock(ctx)
	if err != nil {
		return nil, err
	}
	defer unlock()
	data, plan, err := r.readPlan(ctx)
	if err != nil || plan.IsAlone() {
		return plan, err
	}
	if err := r.complete(ctx, plan); err != nil {
		return plan, err
	}
	r.clean()
	defer r.clean()

	if err := r.copyData(ctx, plan, data); err != nil {
		return plan, err
	}

	r.Progress.Sayf("removing the other members from a second copy, with etcd %s", plan.Etcd.Version)
	draft, err := data.NewDraft(ctx)
	if err != nil {
		return plan, fmt.Errorf("prepare the second copy: %w", err)
	}
	r.reached("drafted")
	if err := r.runEtcd(ctx, plan, draft, data.MaxLearners); err != nil {
		return plan, err
	}
	r.reached("applied")
	defer draft.Unstage()
	if err := draft.Stage(ctx); err != nil {
		return plan, fmt.Errorf("store the result: %w", err)
	}
	plan.Alarms = draft.Alarms
	r.reached("staged")
	return plan, r.commit(ctx, plan, data, draft)
}

// commit asks the other voters a last time, because copying may have taken minutes.
func (r *Recovery) commit(ctx context.Context, plan *Plan, data *storage.Data, draft *storage.Draft) error {
	if err := r.checkOthers(ctx, data); err != nil {
		return err
	}
	if err := r.keepCopy(plan); err != nil {
		return err
	}
	if err := draft.Commit(); err != nil {
		return fmt.Errorf("%w: %w", ErrMayBeDone, err)
	}
	r.reached("committed")
	return nil
}

// copier is a member's data, intact or not.
type copier interface {
	CopyTo(ctx context.Context, dataDir string) error
}

func (r *Recovery) copyData(ctx context.Context, plan *Plan, data copier) error {
	r.Progress.Sayf("copying the data to %s", plan.Backup)
	if err := data.CopyTo(ctx, filepath.Join(r.DataDir, tempBackup)); err != nil {
		return fmt.Errorf("copy the data: %w", err)
	}
	r.reached("copied")
	return nil
}

// keepCopy gives the copy its name, after which nothing deletes it.
func (r *Recovery) keepCopy(plan *Plan) error {
	if err := storage.Move(filepath.Join(r.DataDir, tempBackup), filepath.Join(r.DataDir, filepath.Base(plan.Backup))); err != nil {
		return fmt.Errorf("keep the copy: %w", err)
	}
	r.reached("kept")
	return nil
}

func (r *Recovery) reached(step string) { fmt.Fprintln(r.Journaled, "recover", step) }

// clean deletes temporary files. If a file can't be deleted, the step that needs its name reports the error.
func (r *Recovery) clean() { _, _ = r.Clean(), os.RemoveAll(filepath.Join(r.DataDir, tempBackup)) }

// etcdTimeout is how long etcd may take to load the database, and to apply the log.
const etcdTimeout = 30 * time.Minute

// runEtcd lets etcd apply the draft's log. That etcd only listens on unix sockets in the draft's directory, so it needs
// no certificates, and no client reaches it. It is killed as soon as its snapshot is on disk, before leases expire.
func (r *Recovery) runEtcd(ctx context.Context, plan *Plan, draft *storage.Draft, learners int) error {
	dataDir := draft.DataDir
	if r.DataDir == datadir.WorkingDir {
		dataDir = datadir.WorkingDir // etcd's working directory is the draft: see cmd.Dir
	}
	cmd := plan.Etcd.Command(
		"--data-dir="+dataDir, "--name="+cmp.Or(plan.Member.Name, "default"), fmt.Sprint("--snapshot-count=", draft.SnapshotCount), "--quota-backend-bytes=-1",
		"--listen-client-urls=unix://client:0", "--listen-peer-urls=unix://peer:0", "--initial-election-tick-advance=false", "--logger=zap",
		"--advertise-client-urls="+cmp.Or(strings.Join(plan.Member.ClientURLs, ","), "http://localhost:2379"))
	cmd.Dir = draft.DataDir
	cmd.Env = append(etcd.Environment(r.Environ), fmt.Sprint("ETCD_MAX_LEARNERS=", max(learners, 1))) // 3.4 and 3.5 would refuse a flag
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}                                              // the terminal may be root's

	process, err := etcd.Start(cmd, io.Discard)
	if err != nil {
		return err
	}
	r.reached("started")

	ctx, cancel := context.WithTimeout(ctx, etcdTimeout)
	defer cancel()
	err = process.Poll(ctx, func(context.Context) (bool, error) {
		if draft.HasSnapshot() {
			return true, nil
		}
		return false, errors.New("etcd hasn't applied the log")
	})
	return errors.Join(err, process.Kill())
}
