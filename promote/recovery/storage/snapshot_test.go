package storage

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	bolt "go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/server/v3/storage/mvcc"
	"go.etcd.io/etcd/server/v3/storage/schema"
	"google.golang.org/protobuf/proto"
)

// record is an entry in the history of a key. Its version is 0 for a deletion.
type record struct {
	key               string
	revision, version int64
}

// databaseOf returns a database as etcd writes it.
func databaseOf(t *testing.T, records []record, c compaction) []byte {
	t.Helper()
	encode := func(revision int64) []byte { return mvcc.RevToBytes(mvcc.Revision{Main: revision}, mvcc.NewRevBytes()) }
	db, err := bolt.Open(filepath.Join(t.TempDir(), "db"), 0o600, &bolt.Options{NoSync: true, NoGrowSync: true})
	check(t, err)
	defer db.Close()
	check(t, db.Update(func(tx *bolt.Tx) error {
		keys, err := tx.CreateBucket(schema.Key.Name())
		meta, metaErr := tx.CreateBucket(schema.Meta.Name())
		check(t, err, metaErr, meta.Put(schema.ScheduledCompactKeyName, encode(c.scheduled)), meta.Put(schema.FinishedCompactKeyName, encode(c.finished)))
		for _, r := range records {
			key := encode(r.revision)
			if r.version == 0 {
				key = append(key, 't')
			}
			value, err := proto.Marshal(&mvccpb.KeyValue{Key: []byte(r.key), Version: r.version, Value: make([]byte, 100)})
			check(t, err, keys.Put(key, value))
		}
		return nil
	}))

	var content bytes.Buffer
	check(t, db.View(func(tx *bolt.Tx) error { _, err := tx.WriteTo(&content); return err }))
	return content.Bytes()
}

func withChecksum(database []byte) []byte {
	sum := sha256.Sum256(database)
	return slices.Concat(database, sum[:])
}

func verify(t *testing.T, content []byte) (*Snapshot, error) {
	t.Helper()
	return VerifySnapshot(t.Context(), fileWith(t, content))
}

func fileWith(t *testing.T, content []byte) *os.File {
	t.Helper()
	path := filepath.Join(t.TempDir(), "backup.db")
	check(t, os.WriteFile(path, content, 0o600))
	file, err := os.Open(path)
	check(t, err)
	t.Cleanup(func() { file.Close() })
	return file
}

// randomHistory returns 200 puts and deletions from revision 2 on, and the number of keys that remain.
func randomHistory(random *rand.Rand) (records []record, keys int64) {
	versions := map[string]int64{}
	for revision := range int64(200) {
		key := fmt.Sprint("k", random.IntN(20))
		versions[key]++
		if versions[key] > 1 && random.IntN(3) == 0 {
			delete(versions, key)
		}
		records = append(records, record{key, revision + 2, versions[key]})
	}
	return records, int64(len(versions))
}

// compact deletes what a compaction at a revision deletes, as far as it has come. It works from the oldest record on.
func compact(records []record, revision, reached int64) []record {
	last := map[string]int64{}
	for _, r := range records {
		if r.revision <= revision {
			last[r.key] = r.revision
		}
	}
	return slices.DeleteFunc(records, func(r record) bool { return r.revision <= reached && (r.version == 0 || r.revision < last[r.key]) })
}

func TestSnapshotCountsKeysDuringCompactions(t *testing.T) {
	for seed := range uint64(100) {
		random := rand.New(rand.NewPCG(seed, 0))
		records, keys := randomHistory(random)
		finished := random.Int64N(202)
		c := compaction{scheduled: min(finished+random.Int64N(3)*50, 201), finished: finished}
		records = compact(records, c.finished, c.finished)
		records = compact(records, c.scheduled, random.Int64N(c.scheduled+1))

		var s Snapshot
		err := viewSnapshot(fileWith(t, databaseOf(t, records, c)), s.read) // without a process for each seed
		if err != nil || s.Keys != keys || s.Revision != 201 {
			t.Errorf("seed %d, %+v: got %+v, %v; want %d keys at revision 201", seed, c, s, err, keys)
		}
	}
}

func TestSnapshotRevisionAfterCompactedDeletion(t *testing.T) {
	s, err := verify(t, withChecksum(databaseOf(t, []record{{"a", 2, 1}}, compaction{9, 9})))
	if err != nil || s.Revision != 9 {
		t.Errorf("got %+v, %v", s, err)
	}
}

func TestDamagedSnapshots(t *testing.T) {
	records, _ := randomHistory(rand.New(rand.NewPCG(1, 0)))
	database := databaseOf(t, records, compaction{})
	good, page := withChecksum(database), os.Getpagesize()
	changed := func(content []byte, at int, with []byte) []byte {
		content = slices.Clone(content)
		copy(content[at:], with)
		return content
	}
	leaf := bytes.Index(database, []byte("k1")) / page * page

	for name, test := range map[string]struct {
		content []byte
		want    string
	}{
		"empty":                       {nil, "is empty"},
		"text":                        {bytes.Repeat([]byte("text\n"), 5000), string(ErrNoSnapshot)},
		"a few bytes":                 {good[:100], string(ErrNoSnapshot)},
		"cut at a page":               {good[:3*page], "is cut short"},
		"cut anywhere":                {good[:3*page+1], "is cut short"},
		"cut where a checksum fits":   {good[:3*page+sha256.Size], "SHA-256"},
		"cut in the checksum":         {good[:len(good)-1], "its end is missing"},
		"a copy of the database":      {database, string(ErrNoChecksum)},
		"a changed byte":              {changed(good, leaf+page-1, []byte{7}), "SHA-256"},
		"damaged before it was saved": {withChecksum(changed(database, leaf, make([]byte, page))), string(ErrBadSource)},
		"a damaged copy":              {changed(database, leaf+16, bytes.Repeat([]byte{0x7f}, 64)), string(errUnreadable)},
	} {
		_, err := verify(t, test.content)
		if !errors.As(err, new(DamagedError)) || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s: got %v, want %q", name, err, test.want)
		}
	}
}

// Without the read-ahead, the check of a file that isn't cached waits for the disk at each page.
func TestSnapshotIsReadAhead(t *testing.T) {
	path := filepath.Join(t.TempDir(), "db")
	check(t, os.WriteFile(path, databaseOf(t, nil, compaction{}), 0o600))
	file, err := os.Open(path)
	check(t, err)
	defer file.Close()

	check(t, viewSnapshot(file, func(*bolt.Tx, int64) error {
		mappings, err := os.ReadFile("/proc/self/smaps")
		_, ours, _ := strings.Cut(string(mappings), path)
		_, flags, _ := strings.Cut(ours, "VmFlags:")
		flags, _, _ = strings.Cut(flags, "\n")
		if flags == "" || slices.Contains(strings.Fields(flags), "rr") { // "random read": see proc_pid_smaps(5)
			t.Errorf("the file is mapped with the flags %q", flags)
		}
		return err
	}))
}
