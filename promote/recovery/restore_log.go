package recovery

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"etcdops/discover/datadir"
	"etcdops/discover/member"
	"etcdops/discover/prose"
	"etcdops/discover/quote"
	"etcdops/promote/etcd"
	"etcdops/promote/recovery/storage"
)

// This file is about a member whose log is elsewhere, lost or damaged.

// OthersFirst names the ways that lose fewer writes than a restore of a member's own database, the better one first.
const OthersFirst prose.Text = "if the other voters have a quorum, see `etcdops help lost-data`; if another member has a good log, recover that one"

// checkLogPlace refuses a restore if the member's log may be in another directory. etcd would replay that log over the
// snapshot, and serve the old keys.
func (r *Recovery) checkLogPlace() error {
	isMissing := errors.Is(etcd.FindLog(r.DataDir, r.WALDir), fs.ErrNotExist) // the lock reports other errors
	_, isInterrupted := r.OldData()
	usual := storage.Paths{DataDir: r.Shown}.WAL()
	hint := prose.F("give this command etcd's --wal-dir; if etcd has none, and its log is lost, add `%s`", quote.Shell("--wal-dir", usual))

	switch other := r.logNearby(); {
	case !isMissing, r.Settings.KnowsLog:
		return nil
	case isInterrupted && datadir.Exists(r.WAL()): // that restore has deleted the log
		return nil
	case other != "":
		return refuse(NoLog, prose.F("if etcd uses that log, write `%s`; otherwise, move it away", quote.Shell("--wal-dir", other)),
			"there is no log in %s, but there is one in %s", cmp.Or(r.WALDir, r.Shown), other)
	case r.WALDir == usual:
		return nil
	case r.WALDir != "" && r.Size() > 0 && !datadir.Exists(r.WALDir): // probably a typing mistake
		return refuse(NoLog, "correct --wal-dir; if it is right, and the log is lost, create that directory for etcd's user", "there is no directory %s", r.WALDir)
	case r.WALDir != "":
		return nil
	case r.Size() > 0:
		return refuse(NoLog, hint, "%s has a member's data but no log, so its etcd may have a --wal-dir", r.Shown)
	}
	return nil
}

// logNearby returns a directory with a log that may be the member's, or "". That is the usual one, the unit's, or one
// below a --wal-dir that only names the mount point.
func (r *Recovery) logNearby() string {
	if etcd.FindLog(r.DataDir, "") == nil {
		return storage.Paths{DataDir: r.Shown}.WAL()
	}
	if r.Settings.UnitsLog != "" && r.Size() > 0 && etcd.FindLog("", r.Settings.UnitsLog) == nil {
		return r.Settings.UnitsLog
	}
	if below, _ := fs.Glob(os.DirFS(r.WAL()), "*/*.wal"); len(below) > 0 {
		return filepath.Join(r.WAL(), filepath.Dir(below[0]))
	}
	return ""
}

// refuseData returns the refusal of a recovery whose data is missing or damaged. It names the database that can be
// restored instead, if there is one.
func (r *Recovery) refuseData(ctx context.Context, code Code, problem string) *RefusedError {
	database, revision := r.NewestDatabase(ctx)
	if database == "" {
		return refuse(code, otherDataHint, "%s", problem)
	}

	database = strings.Replace(database, r.DataDir, r.Shown, 1)
	flags := []string{"--snapshot", database}
	if code == NoLog && r.WALDir == "" { // see checkLogPlace
		flags = append(flags, "--wal-dir", storage.Paths{DataDir: r.Shown}.WAL())
	}
	hint := prose.F("restore a backup with a higher revision (see `etcdops help restore`), or else that database: add `%s`", quote.Shell(flags...))
	if len(merge(storage.Salvage(r.Paths).Members)) != 1 {
		hint = OthersFirst + "; otherwise, " + hint
	}
	return refuse(code, hint, "%s; the database %s is readable, at revision %d", problem, database, revision)
}

// checkOwnDatabase refuses a file without a checksum, unless it is a database of this member, whose log is of no use.
// old is where the member's old data is.
func (r *Recovery) checkOwnDatabase(ctx context.Context, old storage.Paths) error {
	if r.ownDatabase(old) == "" {
		return refuse(Damaged, "use another backup; without a checksum, only this member's own member/snap/db can be restored",
			"%s %v", r.Snapshot.Path, storage.ErrNoChecksum)
	}
	// After an interruption, the database can't be read.
	data, err := storage.Read(r.Paths)
	if err == nil && member.HasID(data.Members, data.ID) && r.checkPages(ctx, r.Database()) == nil {
		hint := prose.F("start its etcd; if the cluster has lost its quorum for good, run this command without --snapshot; only if neither works, move the files out of %s",
			storage.Paths{DataDir: r.Shown, WALDir: r.WALDir}.WAL())
		return refuse(HasLog, hint, "the log of the member in %s is intact, and may have writes that its database lacks", r.Shown)
	}
	return nil
}

// ownDatabase returns the database in old that is the file to restore, or "".
func (r *Recovery) ownDatabase(old storage.Paths) string {
	for _, path := range old.OwnDatabases() {
		if info, err := os.Stat(path); err == nil && os.SameFile(info, r.Snapshot.File) {
			return path
		}
	}
	return ""
}
