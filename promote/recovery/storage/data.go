// Package storage reads and changes the files of a stopped member, with etcd's own libraries. Their formats are the
// same from etcd 3.4 on. Call [Paths.Lock], and then [Read]. For a snapshot file, call [VerifySnapshot], and
// [OpenKeyspace] for its keys.
//
// The package follows links as etcd does, so the process must run as the owner of the data.
package storage

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime/debug"

	"go.etcd.io/etcd/client/pkg/v3/fileutil"
	"golang.org/x/sys/unix"

	"etcdops/discover/datadir"
	"etcdops/discover/member"
)

// Paths are a member's --data-dir and --wal-dir.
type Paths struct {
	DataDir string
	WALDir  string // "" if the log is in DataDir
}

// Snap returns the directory with the database and the snapshots.
func (p Paths) Snap() string { return filepath.Join(p.DataDir, datadir.MemberDir, "snap") }

// WAL returns the directory with the log.
func (p Paths) WAL() string {
	return cmp.Or(p.WALDir, filepath.Join(p.DataDir, datadir.MemberDir, "wal"))
}

// Database returns the file with the keys.
func (p Paths) Database() string { return filepath.Join(p.Snap(), "db") }

// The errors of Lock.
var (
	ErrEtcdRuns = errors.New("etcd is running")
	ErrLocked   = errors.New("another recovery is running")
	ErrNoLog    = errors.New("there is no log")
)

// Lock keeps etcd and other callers away from the data. An etcd that starts meanwhile waits for the database, which
// it opens before it reads any other file.
func (p Paths) Lock() (unlock func(), err error) { return p.lock(true) }

func (p Paths) lock(needsLog bool) (unlock func(), err error) {
	dir, err := flock(p.Snap(), unix.LOCK_EX, ErrLocked)
	if err != nil {
		return nil, err
	}
	database, err := flock(p.Database(), unix.LOCK_SH, ErrEtcdRuns) // shared, so that Read can open it
	unlock = func() { _, _ = database.Close(), dir.Close() }
	if err == nil {
		err = p.checkLogIsFree()
	}
	if err != nil && (needsLog || !errors.Is(err, ErrNoLog)) {
		unlock()
		return nil, err
	}
	return unlock, nil
}

func flock(path string, how int, ifLocked error) (*os.File, error) {
	file, err := os.OpenFile(path, os.O_RDONLY|unix.O_NONBLOCK, 0) // doesn't block on a named pipe
	if err != nil {
		return nil, err
	}
	if err = unix.Flock(int(file.Fd()), how|unix.LOCK_NB); err == nil {
		return file, nil
	}
	_ = file.Close()
	if errors.Is(err, unix.EWOULDBLOCK) {
		return nil, ifLocked
	}
	return nil, &fs.PathError{Op: "lock", Path: path, Err: err}
}

// checkLogIsFree also finds an etcd that has closed its database for a defragmentation.
func (p Paths) checkLogIsFree() error {
	last, err := lastSegment(p.WAL())
	if err != nil {
		return err
	}
	file, err := fileutil.TryLockFile(last, os.O_RDWR, 0)
	if errors.Is(err, fileutil.ErrLocked) {
		return ErrEtcdRuns
	} else if err != nil {
		return err
	}
	return file.Close()
}

// Data is what a member's files contain.
type Data struct {
	Paths
	ID        member.MemberID
	ClusterID member.ClusterID
	// Members is the member list at the end of the log. It lacks ID if the member was removed.
	Members     []member.Member
	MaxLearners int // the largest number of learners that the cluster has had at once since the last snapshot

	Version  string   // the cluster's version, such as "3.5"; "" if it is only known to be at least 3.5
	Revision int64    // the revision of the database
	Alarms   []string // the kinds of the active alarms, such as NOSPACE

	log *raftLog
	db  *database
}

// Read returns what a member's files contain. It changes no file. It only reads a few pages of the database, so it misses
// most damage there: see CheckDatabase.
func Read(p Paths) (d *Data, err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() { // etcd's libraries report most damage with a panic
		if cause := recover(); cause != nil {
			d, err = nil, fmt.Errorf("a file is damaged: %v", cause)
		}
	}()

	d = &Data{Paths: p}
	if d.log, err = readLog(p); err != nil {
		return nil, fmt.Errorf("read the log: %w", err)
	}
	d.db, err = readDatabase(p.Database())
	if err == nil && d.db.applied < d.log.start.GetIndex() { // etcd's next start replaces the database with the snapshot's
		d.db, err = readDatabase(snapshotDatabase(p, d.log.start))
	}
	if err != nil {
		return nil, fmt.Errorf("read the database: %w", err)
	}
	if d.db.applied > d.log.lastIndex()+maxUnlogged {
		return nil, errors.New("the database doesn't belong to the log")
	}

	d.ID, d.ClusterID = member.MemberID(d.log.ids.GetNodeID()), member.ClusterID(d.log.ids.GetClusterID())
	d.Version, d.Revision, d.Alarms = d.db.version, d.db.revision, d.db.alarms
	if err := d.readMembers(); err != nil {
		return nil, err
	}

	// Damage in the middle of a log looks like its end. No other member can send the rest, so etcd would skip that many writes.
	if isAlone := len(d.Members) == 1; isAlone && d.db.applied > d.log.lastIndex() {
		return nil, fmt.Errorf("the log is damaged: it ends at entry %d, but the database has %d", d.log.lastIndex(), d.db.applied)
	}
	return d, nil
}

// NextDatabase returns the database with which etcd will serve. That is Database, unless a newer one from the leader waits
// to replace it.
func (d *Data) NextDatabase() string { return d.db.path }

// maxUnlogged is far more entries than a follower applies before they are in its log.
const maxUnlogged = 100_000

// Committed returns the index of the last entry that the member knows to be committed. The log's own record may be
// older than the database's, because etcd doesn't write it to disk at once.
func (d *Data) Committed() uint64 { return max(d.log.state.GetCommit(), d.db.applied) }

// Last returns the term and the index of the last entry. Of two members, the one with the higher term has the newer
// data, and with the same term, the one with the higher index.
func (d *Data) Last() (term, index uint64) {
	term = d.log.start.GetTerm()
	if n := len(d.log.entries); n > 0 {
		term = d.log.entries[n-1].GetTerm()
	}
	return term, max(d.log.lastIndex(), d.db.applied)
}
