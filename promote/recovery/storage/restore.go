package storage

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/etcdutl/v3/snapshot"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"golang.org/x/sys/unix"

	"etcdops/discover/member"
	"etcdops/promote/etcd"
)

// LockForRestore is like Lock, but first creates what is missing. To etcd, an empty database is the same as none.
func (p Paths) LockForRestore() (unlock func(), err error) {
	if err := errors.Join(os.MkdirAll(p.Snap(), 0o700), os.MkdirAll(p.WAL(), 0o700)); err != nil {
		return nil, err
	}
	database, err := os.OpenFile(p.Database(), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	_ = database.Close()
	return p.lock(false)
}

// Salvage is like Read for data that may be damaged, missing or in use. What can't be read stays zero.
func Salvage(p Paths) *Data {
	if d, err := Read(p); err == nil {
		return d
	}

	// The log and the database each have a member list, and one may be intact without the other.
	d := &Data{Paths: p, db: new(database)}
	ignoreDamage(func() {
		d.ID, d.ClusterID, _ = etcd.ReadIDs(p.DataDir, p.WALDir) // they come first, and damage is usually at the end
		if log, err := readLog(p); err == nil {
			d.log, d.ID, d.ClusterID = log, member.MemberID(log.ids.GetNodeID()), member.ClusterID(log.ids.GetClusterID())
			_ = d.readMembers()
		}
	})
	ignoreDamage(func() {
		if db, err := readDatabase(p.Database()); err == nil {
			d.Version, d.Revision = db.version, db.revision
			for id, m := range db.members {
				d.Members = append(d.Members, memberOf(d.ClusterID, id, m))
			}
		}
	})
	return d
}

// databaseName matches etcd's own names: the database, and one from the leader that waits to replace it.
var databaseName = regexp.MustCompile(`/([0-9a-f]{16}\.snap\.)?db$`)

// OwnDatabases is like Databases, without files that somebody else has put there.
func (p Paths) OwnDatabases() []string {
	return slices.DeleteFunc(p.Databases(), func(path string) bool { return !databaseName.MatchString(path) })
}

// NewestDatabase returns the one of OwnDatabases with the highest revision, or "" if none passes CheckDatabase.
func (p Paths) NewestDatabase(ctx context.Context) (newest string, revision int64) {
	for _, path := range p.OwnDatabases() {
		if db, err := CheckDatabase(ctx, path); err == nil && db.Revision > revision {
			newest, revision = path, db.Revision
		}
	}
	return newest, revision
}

// ignoreDamage calls read, and ends the panic with which etcd's libraries report a damaged file.
func ignoreDamage(read func()) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() { _ = recover() }()
	read()
}

// Restored is a new cluster of one, in temporary directories beside a member's files. Call Invalidate, ReplaceLog and
// ReplaceDatabase in this order. Between the first and the last, etcd refuses to start.
type Restored struct {
	Paths
	target Paths
}

// Restore makes a cluster with new IDs from a snapshot file. Its revision is far above last. The caller must hold the lock.
func (p Paths) Restore(file string, hasChecksum bool, m member.Member, last int64) (*Restored, error) {
	r := &Restored{Paths{DataDir: filepath.Join(p.Snap(), tempDir), WALDir: filepath.Join(p.WAL(), tempDir, "wal")}, p}
	err := runEtcdutl(snapshot.RestoreConfig{
		SnapshotPath: file, OutputDataDir: r.DataDir, OutputWALDir: r.WALDir, Name: m.Name, PeerURLs: m.PeerURLs,
		InitialCluster: m.Name + "=" + strings.Join(m.PeerURLs, ","+m.Name+"="), InitialClusterToken: rand.Text(), SkipHashCheck: !hasChecksum,
	})
	if err != nil {
		return nil, err
	}

	// The alarms are about members of the old cluster, and would keep this one from serving.
	return r, errors.Join(deleteAlarms(r.Database()), raiseRevision(r.Database(), unseenRevision(last, time.Now())))
}

// runEtcdutl returns an error where etcd's libraries would end the process, as on a full disk.
func runEtcdutl(conf snapshot.RestoreConfig) error {
	result := make(fatalErrors, 1)
	go func() {
		defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
		defer func() {
			if cause := recover(); cause != nil {
				result.report(fmt.Errorf("%v", cause))
			}
		}()
		logger := zap.NewNop().WithOptions(zap.WithFatalHook(result), zap.WithPanicHook(result))
		result.report(snapshot.NewV3(logger).Restore(conf))
	}()
	return <-result
}

// fatalErrors keeps the first result of several goroutines.
type fatalErrors chan error

func (f fatalErrors) report(err error) {
	select {
	case f <- err:
	default:
	}
}

// OnWrite implements zapcore.CheckWriteHook. It ends only the goroutine, which may be one of the library's own.
func (f fatalErrors) OnWrite(entry *zapcore.CheckedEntry, fields []zapcore.Field) {
	err := errors.New(entry.Message)
	for _, field := range fields {
		if cause, isError := field.Interface.(error); isError {
			err = fmt.Errorf("%s: %w", entry.Message, cause)
		}
	}
	f.report(err)
	runtime.Goexit()
}

// invalidText is the content of the database while a restore replaces the files. The name of the backup follows.
const invalidText = "etcdops was interrupted during a restore: run it again. The old data is in: "

// Invalidate destroys the member's database, whose copy is in the data directory under the name backup. It changes the
// file itself, because an etcd that waits for the lock has already opened that, and would use it with the new log.
func (r *Restored) Invalidate(backup string) error {
	file, err := os.OpenFile(r.target.Database(), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	size, err := file.WriteString(invalidText + backup + "\n")
	if err == nil {
		err = errors.Join(file.Truncate(int64(size)), file.Sync())
	}
	return errors.Join(err, file.Close())
}

// OldData returns where the data from before a restore is. That is p, unless a restore has ended between Invalidate and
// ReplaceDatabase: then only the copy is left.
func (p Paths) OldData() (old Paths, isInterrupted bool) {
	file, err := os.OpenFile(p.Database(), os.O_RDONLY|unix.O_NONBLOCK, 0) // doesn't block on a named pipe
	if err != nil {
		return p, false
	}
	defer file.Close()
	head, _ := io.ReadAll(io.LimitReader(file, 512))
	line, _, _ := strings.Cut(string(head), "\n")
	if backup, found := strings.CutPrefix(line, invalidText); found {
		return Paths{DataDir: filepath.Join(p.DataDir, filepath.Base(backup))}, true
	}
	return p, false
}

// ReplaceLog replaces the member's log and raft snapshots. It keeps the directories, which may be mount points.
func (r *Restored) ReplaceLog() error {
	return errors.Join(replaceFiles(r.WAL(), r.target.WAL(), ".wal"), replaceFiles(r.Snap(), r.target.Snap(), ".snap", ".snap.db"))
}

// replaceFiles deletes the files with one of the suffixes in the directory to, and moves those of from there.
func replaceFiles(from, to string, suffixes ...string) (err error) {
	for _, suffix := range suffixes {
		old, oldErr := filesIn(to, suffix)
		fresh, freshErr := filesIn(from, suffix)
		err = errors.Join(err, oldErr, freshErr)
		for _, path := range old {
			err = errors.Join(err, os.Remove(path))
		}
		for _, path := range fresh {
			err = errors.Join(err, Move(path, filepath.Join(to, filepath.Base(path))))
		}
	}
	return errors.Join(err, syncFile(to))
}

// ReplaceDatabase completes the restore.
func (r *Restored) ReplaceDatabase() error {
	err := Move(r.Database(), r.target.Database())
	return errors.Join(err, syncFile(filepath.Dir(r.target.Snap())), syncFile(r.target.DataDir)) // these directories may be new
}
