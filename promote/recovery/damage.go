package recovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"github.com/dustin/go-humanize"
	"golang.org/x/sys/unix"

	"etcdops/discover/datadir"
	"etcdops/discover/prose"
	"etcdops/promote/recovery/storage"
)

// This file checks that etcd can start with a stopped member's data.

// RevertHint ends the hint for a member's damaged database. A power cut may only have torn the last commit, whose
// writes etcd then takes from its log.
const RevertHint prose.Text = "without either, the previous commit may be intact, as after a power cut: the end of `etcdops help lost-data` shows " +
	"how to get bbolt, run `bbolt surgery revert-meta-page` on a copy, and check the result"

// readData returns a stopped member's data, unless any part of it is damaged.
func (r *Recovery) readData(ctx context.Context) (*storage.Data, error) {
	// This comes first, because Read trusts the pages.
	if err := r.checkPages(ctx, r.Database()); err != nil {
		return nil, r.explainPages(ctx, r.Database(), err)
	}

	data, err := storage.Read(r.Paths)
	if err != nil {
		refusal := r.refuseData(ctx, Damaged, fmt.Sprintf("the data in %s can't be used: %v", r.Shown, err))
		if !errors.Is(err, fs.ErrNotExist) { // a missing file is damage, but other errors of the system may have a cure
			refusal.Hint = cmp.Or(datadir.Hint(err, r.DataDir), refusal.Hint)
		}
		return nil, cmp.Or[error](ctx.Err(), refusal)
	}

	// A database from the leader may be waiting to replace the first one.
	if err := r.checkPages(ctx, data.NextDatabase()); err != nil {
		return nil, r.explainPages(ctx, data.NextDatabase(), err)
	}
	return data, nil
}

// checkPages checks all pages and records of a database, as "backup --check" does. That can take minutes, so it skips a
// file that has just passed, and hasn't changed since.
func (r *Recovery) checkPages(ctx context.Context, path string) error {
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	if os.SameFile(info, r.checked) && info.ModTime().Equal(r.checked.ModTime()) {
		return nil
	}

	r.Progress.Sayf("checking the whole database (%s)", humanize.Bytes(uint64(info.Size())))
	if _, err := storage.CheckDatabase(ctx, path); err != nil {
		return err
	}
	r.checked = info
	return nil
}

// explainPages returns the refusal for an error of checkPages, unless the check itself has failed.
func (r *Recovery) explainPages(ctx context.Context, path string, err error) error {
	shown := strings.Replace(path, r.DataDir, r.Shown, 1)
	switch {
	case errors.Is(unix.Access("/proc/self/exe", unix.X_OK), fs.ErrPermission): // the check is a child process, and this one is no longer root's
		return fmt.Errorf("%s can't be checked, because its owner may not run etcdops: allow that with chmod a+x", shown)
	case !errors.As(err, new(storage.DamagedError)):
		return fmt.Errorf("check %s: %w", shown, err)
	}

	refusal := r.refuseData(ctx, Damaged, fmt.Sprint(shown, " ", err))
	if path == r.Database() { // one from the leader has no commits of this member
		refusal.Hint += "; " + RevertHint
	}
	return cmp.Or[error](ctx.Err(), refusal)
}
