package storage

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	bolt "go.etcd.io/bbolt"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/client/pkg/v3/fileutil"
	"go.etcd.io/etcd/server/v3/storage/schema"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"
	"google.golang.org/protobuf/proto"
)

func init() { wal.SegmentSizeBytes = 4 << 10 }

func check(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func change(kind raftpb.ConfChangeType, id uint64, url string) *raftpb.Entry {
	data, _ := proto.Marshal(&raftpb.ConfChange{Type: &kind, NodeId: &id, Context: fmt.Appendf(nil, `{"id":%d,"peerURLs":[%q]}`, id, url)})
	return &raftpb.Entry{Type: raftpb.EntryConfChange.Enum(), Data: data}
}

// write makes the data of member 1. Its log adds the members 1 and 2, at the URLs a and b, and then has one more entry.
func write(t *testing.T, commit uint64, last *raftpb.Entry) Paths {
	t.Helper()
	p := Paths{DataDir: t.TempDir()}
	check(t, os.MkdirAll(p.Snap(), 0o700))
	db, err := bolt.Open(p.Database(), 0o600, nil)
	check(t, err)
	check(t, db.Update(func(tx *bolt.Tx) error { _, err := tx.CreateBucket(schema.Key.Name()); return err }), db.Close())

	entries := []*raftpb.Entry{change(raftpb.ConfChangeAddNode, 1, "a"), change(raftpb.ConfChangeAddNode, 2, "b"), last}
	for n, entry := range entries {
		entry.Term, entry.Index = new(uint64(1)), new(uint64(n+1))
	}
	ids, _ := proto.Marshal(&pb.Metadata{NodeID: new(uint64(1)), ClusterID: new(uint64(7))})
	w, err := wal.Create(zap.NewNop(), p.WAL(), ids)
	check(t, err)
	check(t, w.Save(&raftpb.HardState{Term: last.Term, Commit: &commit}, entries), w.Close())
	return p
}

func read(t *testing.T, p Paths) (_ *Data, urls string) {
	t.Helper()
	d, err := Read(p)
	check(t, err)
	for _, m := range d.Members {
		urls += strings.Join(m.PeerURLs, "")
	}
	return d, urls
}

func checkDraftIsAlone(t *testing.T, d *Data) {
	t.Helper()
	draft, err := d.NewDraft(t.Context())
	check(t, err)
	if result, urls := read(t, draft.Paths); urls != "a" || result.Committed() != result.log.lastIndex() {
		t.Errorf("the draft has %q, and %d of %d entries are committed", urls, result.Committed(), result.log.lastIndex())
	}
}

func TestMembersAtTheEndOfTheLog(t *testing.T) {
	for name, test := range map[string]struct {
		commit uint64
		last   *raftpb.Entry
		want   string
	}{
		"being added":      {2, change(raftpb.ConfChangeAddNode, 3, "c"), "abc"},
		"will be rejected": {2, change(raftpb.ConfChangeAddNode, 3, "a"), "ab"},
		"moving":           {2, change(raftpb.ConfChangeUpdateNode, 2, "c"), "ac"},
		"leaving":          {2, change(raftpb.ConfChangeRemoveNode, 1, ""), "ab"},
		"has left":         {3, change(raftpb.ConfChangeRemoveNode, 1, ""), "b"},
		"another leaving":  {2, change(raftpb.ConfChangeRemoveNode, 2, ""), "ab"},
		"another has left": {3, change(raftpb.ConfChangeRemoveNode, 2, ""), "a"},
		"two segments":     {2, &raftpb.Entry{Data: bytes.Repeat([]byte("x"), 9<<10)}, "ab"},
	} {
		t.Run(name, func(t *testing.T) {
			d, urls := read(t, write(t, test.commit, test.last))
			if urls != test.want {
				t.Errorf("got %q, want %q", urls, test.want)
			}
			if urls != "b" {
				checkDraftIsAlone(t, d)
			}
		})
	}
}

func TestTornRecord(t *testing.T) {
	p := write(t, 2, &raftpb.Entry{Data: bytes.Repeat([]byte("x"), 2<<10)})
	last, err := lastSegment(p.WAL())
	check(t, err, os.Truncate(last, 1<<10), os.Truncate(last, SegmentSize()))
	d, _ := read(t, p)
	checkDraftIsAlone(t, d)
}

// The data is only locked while neither etcd nor another recovery uses it.
func TestLock(t *testing.T) {
	p := write(t, 3, new(raftpb.Entry))
	checkRefusal := func(want error) {
		t.Helper()
		if _, err := p.Lock(); !errors.Is(err, want) {
			t.Fatalf("got %v, want %v", err, want)
		}
	}

	db, err := bolt.Open(p.Database(), 0o600, nil)
	check(t, err)
	checkRefusal(ErrEtcdRuns)
	check(t, db.Close())

	// During a defragmentation, etcd may only have its log open.
	last, err := lastSegment(p.WAL())
	check(t, err)
	segment, err := fileutil.LockFile(last, os.O_RDWR, 0)
	check(t, err)
	checkRefusal(ErrEtcdRuns)
	check(t, segment.Close())

	unlock, err := p.Lock()
	check(t, err)
	defer unlock()
	checkRefusal(ErrLocked)
}

// A database that is far ahead of the log belongs to another one, as with a wrong --wal-dir.
func TestDatabaseOfAnotherLog(t *testing.T) {
	p := write(t, 3, new(raftpb.Entry))
	db, err := bolt.Open(p.Database(), 0o600, nil)
	check(t, err)
	check(t, db.Update(func(tx *bolt.Tx) error {
		meta, err := tx.CreateBucket(schema.Meta.Name())
		check(t, err)
		return meta.Put(schema.MetaConsistentIndexKeyName, binary.BigEndian.AppendUint64(nil, 2*maxUnlogged))
	}), db.Close())

	if _, err := Read(p); err == nil {
		t.Error("the data was accepted")
	}
}

// A copy has the log too, and replaces no earlier one.
func TestCopy(t *testing.T) {
	d, _ := read(t, write(t, 3, new(raftpb.Entry)))
	backup := Paths{DataDir: t.TempDir()}

	check(t, d.CopyTo(t.Context(), backup.DataDir))
	if _, urls := read(t, backup); urls != "ab" {
		t.Errorf("the copy has the members %q", urls)
	}

	if err := d.CopyTo(t.Context(), backup.DataDir); !errors.Is(err, os.ErrExist) {
		t.Errorf("a second copy: got %v", err)
	}
}
