package storage

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"path/filepath"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/snap"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/etcd/server/v3/storage/wal/walpb"
	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"
	"google.golang.org/protobuf/proto"
)

// raftLog is a member's log from its last snapshot on.
type raftLog struct {
	ids     pb.Metadata
	start   *walpb.Snapshot // its index is 0 if there has been no snapshot
	v2      []byte          // the v2 store at start; may be nil
	entries []*raftpb.Entry
	state   *raftpb.HardState
}

func (l *raftLog) lastIndex() uint64 { return l.start.GetIndex() + uint64(len(l.entries)) }

func readLog(p Paths) (*raftLog, error) {
	l := new(raftLog)
	if err := l.readSnapshot(p); err != nil {
		return nil, err
	}
	w, err := wal.OpenForRead(zap.NewNop(), p.WAL(), l.start)
	if err != nil {
		return nil, err
	}
	defer w.Close()
	var ids []byte
	if ids, l.state, l.entries, err = w.ReadAll(); err != nil {
		return nil, err
	}
	if len(l.entries) > 0 && l.entries[0].GetTerm() < l.start.GetTerm() { // entries before the snapshot have overruled them
		l.entries = nil
	}
	return l, proto.Unmarshal(ids, &l.ids)
}

// readSnapshot finds the newest snapshot whose members are known. etcd 3.4 only has them in the snapshot's file.
func (l *raftLog) readSnapshot(p Paths) error {
	records, err := wal.ValidSnapshotEntries(zap.NewNop(), p.WAL())
	if err != nil {
		return err
	}
	slices.SortFunc(records, func(a, b *walpb.Snapshot) int { return cmp.Compare(b.GetIndex(), a.GetIndex()) })
	for _, l.start = range records {
		if file, err := snap.Read(zap.NewNop(), snapshotFile(p, l.start)); err == nil {
			l.start.ConfState, l.v2 = file.GetMetadata().GetConfState(), file.GetData()
		}
		if l.start.GetConfState() != nil || l.start.GetIndex() == 0 {
			return nil
		}
	}
	return snap.ErrNoSnapshot
}

func snapshotFile(p Paths, s *walpb.Snapshot) string {
	return filepath.Join(p.Snap(), fmt.Sprintf("%016x-%016x.snap", s.GetTerm(), s.GetIndex()))
}

// snapshotDatabase returns where etcd looks for a database if its own is older than the snapshot
// (RecoverSnapshotBackend in server/storage/backend.go).
func snapshotDatabase(p Paths, s *walpb.Snapshot) string {
	return filepath.Join(p.Snap(), fmt.Sprintf("%016x.snap.db", s.GetIndex()))
}

// lastSegment returns the file of a log to which etcd appends.
func lastSegment(dir string) (string, error) {
	segments, err := filesIn(dir, ".wal")
	if len(segments) > 0 {
		return segments[len(segments)-1], nil
	}
	if err == nil || errors.Is(err, fs.ErrNotExist) {
		err = ErrNoLog
	}
	return "", err
}

// appendTo appends a snapshot's record, which may be nil, and entries to the last segment in a directory. All entries
// of the log count as committed afterwards.
func appendTo(dir string, snapshot *walpb.Snapshot, entries []*raftpb.Entry) error {
	w, err := openAtEnd(dir)
	if errors.Is(err, io.ErrUnexpectedEOF) && wal.Repair(zap.NewNop(), dir) { // a crash has torn the last record
		w, err = openAtEnd(dir)
	}
	if err != nil {
		return err
	}
	if snapshot != nil {
		err = w.SaveSnapshot(snapshot)
	}
	last := entries[len(entries)-1]
	return errors.Join(err, w.Save(&raftpb.HardState{Term: last.Term, Commit: last.Index}, entries), w.Close())
}

func openAtEnd(dir string) (*wal.WAL, error) {
	w, err := wal.Open(zap.NewNop(), dir, &walpb.Snapshot{Index: new(uint64(math.MaxUint64))})
	if err != nil {
		return nil, err
	}
	if _, _, _, err := w.ReadAll(); err != nil && !errors.Is(err, wal.ErrSnapshotNotFound) {
		_ = w.Close()
		return nil, err
	}
	return w, nil
}
