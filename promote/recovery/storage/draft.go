package storage

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/types"
	"go.etcd.io/etcd/server/v3/etcdserver/api/membership"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/etcd/server/v3/storage/wal/walpb"
	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"
	"google.golang.org/protobuf/proto"
)

// Temporary names, which etcd ignores. Each is in the directory to which its files move, as that may be a disk of its own.
const (
	tempDir     = "recovery.tmp"
	tempSegment = "segment.tmp"
)

// Draft is a copy of a member's data that becomes a cluster of one. Run etcd on it until HasSnapshot, and then call
// Stage and Commit. Until Commit, the member would start as before.
type Draft struct {
	Paths
	// SnapshotCount makes etcd take its first snapshot after the last entry. Each snapshot costs a copy of the v2 store.
	SnapshotCount uint64
	// Alarms are the active alarms, set by Stage. Unlike Data.Alarms, they include the changes that were only in the log.
	Alarms []string

	original    *Data
	term, index uint64   // the position of the last entry that the snapshot must include
	staged      []string // the files that Stage has put among the member's; they only count after Commit
}

// NewDraft copies the data, and appends entries to the copy's log that remove all other members.
//
// etcd's --force-new-cluster would first drop the entries that the log doesn't record as committed. Clients may have
// been told that those were written, and the database may have them. So they are kept, as a new leader would.
// After that flag, the next member may also lack keys, with etcd 3.4, and before 3.5.22 and 3.6.1.
// Afterwards, d no longer has the entries, so don't call Last.
func (d *Data) NewDraft(ctx context.Context) (*Draft, error) {
	parent := filepath.Join(d.Snap(), tempDir)
	if err := os.MkdirAll(parent, 0o700); err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp(parent, "") // the etcd of a killed recovery may still use its path
	if err != nil {
		return nil, err
	}
	if err := d.CopyTo(ctx, dir); err != nil {
		return nil, err
	}

	lastTerm, _ := d.Last()
	draft := &Draft{Paths: Paths{DataDir: dir}, original: d, term: max(lastTerm, d.log.state.GetTerm()) + 1, index: d.log.lastIndex()}
	// The uncommitted entries are written again, because Read has emptied those that remove a member.
	entries := slices.DeleteFunc(slices.Clone(d.log.entries), func(e *raftpb.Entry) bool { return e.GetIndex() <= d.Committed() })
	for draft.index < d.db.applied { // etcd would skip a change at these indexes
		draft.index++
		entries = append(entries, emptyEntry(draft.term, draft.index))
	}
	for _, change := range d.changes() {
		draft.index++
		entry := emptyEntry(draft.term, draft.index)
		entry.Type = raftpb.EntryConfChange.Enum()
		entry.Data, _ = proto.Marshal(change) // can't fail for this type
		entries = append(entries, entry)
	}

	draft.SnapshotCount = draft.index - d.log.start.GetIndex()
	if d.log.start.GetIndex() > 0 && d.log.v2 == nil { // without that snapshot's file, etcd may count from an earlier one
		draft.SnapshotCount = 1
	}

	d.log.entries = nil
	defer debug.FreeOSMemory() // etcd is about to read the same log
	// etcd takes a snapshot when it has applied more entries than its count.
	return draft, appendTo(draft.WAL(), nil, append(entries, emptyEntry(draft.term, draft.index+1)))
}

// changes returns the configuration changes that leave this member as the only one. If it is a learner, it is promoted
// first, because raft needs a voter.
func (d *Data) changes() (changes []*raftpb.ConfChange) {
	for _, m := range d.Members {
		change := &raftpb.ConfChange{Type: raftpb.ConfChangeRemoveNode.Enum(), NodeId: new(uint64(m.ID))}
		if m.ID != d.ID {
			changes = append(changes, change)
		} else if m.IsLearner {
			change.Type = raftpb.ConfChangeAddNode.Enum()
			change.Context, _ = json.Marshal(membership.ConfigChangeContext{Member: membership.Member{ID: types.ID(m.ID)}, IsPromote: true})
			changes = slices.Insert(changes, 0, change)
		}
	}
	return changes
}

func emptyEntry(term, index uint64) *raftpb.Entry {
	return &raftpb.Entry{Type: raftpb.EntryNormal.Enum(), Term: &term, Index: &index}
}

// HasSnapshot reports whether etcd, with SnapshotCount, has applied the changes and taken a snapshot.
func (d *Draft) HasSnapshot() bool {
	return slices.ContainsFunc([]uint64{d.index, d.index + 1}, func(index uint64) bool {
		snapshot := &walpb.Snapshot{Term: &d.term, Index: &index}
		_, err := os.Stat(snapshotFile(d.Paths, snapshot))
		if err == nil { // reading the log is expensive
			_, err = wal.Verify(zap.NewNop(), d.WAL(), snapshot)
		}
		return err == nil
	})
}

// Stage raises the draft's revision, moves its snapshot to where a follower stores one from its leader, and prepares the
// log's record of it. Because the log begins there, members that join get this database, instead of replaying entries.
func (d *Draft) Stage(ctx context.Context) error {
	result, err := Read(d.Paths)
	if err != nil {
		return err
	}
	to, start := d.original.Paths, result.log.start
	if start.GetIndex() < d.index || len(result.Members) != 1 || !slices.Equal(start.GetConfState().GetVoters(), []uint64{uint64(result.ID)}) {
		return errors.New("etcd hasn't made the member a cluster of one")
	}
	if err := raiseRevision(d.Database(), unseenRevision(result.Revision, time.Now())); err != nil {
		return err
	}

	d.Alarms, d.staged = result.Alarms, []string{snapshotDatabase(to, start), snapshotFile(to, start)}
	if err := errors.Join(Move(d.Database(), d.staged[0]), Move(snapshotFile(d.Paths, start), d.staged[1])); err != nil {
		return err
	}
	if err := to.Clean(); err != nil {
		return err
	}

	// One more entry overrules any old ones that the member's log has after the snapshot.
	entries := result.log.entries
	term, last := result.Last()
	for index := result.log.lastIndex(); index <= last; index++ {
		entries = append(entries, emptyEntry(term, index+1))
	}
	return stageSegment(ctx, to.WAL(), start, entries)
}

// maxLostWrites is far more writes than a member lacks.
const maxLostWrites = 1_000_000_000

// unseenRevision returns a revision above those that clients have seen, for data that ends at last. The data may be from
// before an earlier recovery, as when that one's member is lost too. Only the time shows then which recovery is the later one.
func unseenRevision(last int64, now time.Time) int64 {
	return max(last+maxLostWrites, now.UnixMilli())
}

// stageSegment writes tempSegment: the log's last file, with more records.
func stageSegment(ctx context.Context, log string, snapshot *walpb.Snapshot, entries []*raftpb.Entry) error {
	last, err := lastSegment(log)
	if err != nil {
		return err
	}
	dir := filepath.Join(log, tempDir)
	if err := copyFiles(ctx, dir, last); err != nil {
		return err
	}
	if err := appendTo(dir, snapshot, entries); err != nil {
		return err
	}
	return errors.Join(Move(filepath.Join(dir, filepath.Base(last)), filepath.Join(log, tempSegment)), os.RemoveAll(dir))
}

// Commit makes the member a cluster of one, by renaming one file.
func (d *Draft) Commit() error {
	last, err := lastSegment(d.original.WAL())
	if err != nil {
		return err
	}
	d.staged = nil // even after an error, the log may refer to the staged files
	return Move(filepath.Join(d.original.WAL(), tempSegment), last)
}

// Unstage deletes the snapshot, unless Commit was called.
func (d *Draft) Unstage() {
	for _, path := range d.staged {
		_ = os.Remove(path) // it only takes space
	}
}

// TempPaths returns what an interrupted draft may have left.
func (p Paths) TempPaths() []string {
	return []string{filepath.Join(p.Snap(), tempDir), filepath.Join(p.WAL(), tempDir), filepath.Join(p.WAL(), tempSegment)}
}

// Clean deletes TempPaths. The caller must hold the lock.
func (p Paths) Clean() (err error) {
	for _, path := range p.TempPaths() {
		err = errors.Join(err, os.RemoveAll(path))
	}
	return err
}
