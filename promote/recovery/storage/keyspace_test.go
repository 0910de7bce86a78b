package storage

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"testing"

	bolt "go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/server/v3/storage/backend"
	"go.etcd.io/etcd/server/v3/storage/mvcc"
	"google.golang.org/protobuf/proto"
)

// walk reads each byte of each record, and returns their number.
func walk(ctx context.Context, t *testing.T, content []byte) (records int, _ error) {
	t.Helper()
	k, err := OpenKeyspace(fileWith(t, content))
	if err != nil {
		return 0, err
	}
	defer k.Close()
	err = k.Walk(ctx, func(r *Record) {
		records += min(1, len(slices.Concat(r.Key, r.Value)))
	})
	return records, err
}

func TestKeyspaceCountsPagesAsBoltDoes(t *testing.T) {
	t.Parallel()
	database, pages := fullDatabase(t, func(func(backend.Bucket, []byte, []byte)) {})
	k, err := OpenKeyspace(fileWith(t, withChecksum(database)))
	check(t, err)
	defer k.Close()

	s := k.tx.Bucket([]byte("key")).Stats()
	if k.FreePages != int64(len(pages["free"])*pageSize) || k.KeyPages != int64(s.BranchAlloc+s.LeafAlloc) {
		t.Errorf("got %d free bytes and %d for keys; want %d pages and %+v", k.FreePages, k.KeyPages, len(pages["free"]), s)
	}
}

// Nothing has verified the file, and there is no child process, so a crash would end the test.
func TestKeyspaceOfDamagedFile(t *testing.T) {
	t.Parallel()
	database, pages := fullDatabase(t, func(func(backend.Bucket, []byte, []byte)) {})
	kinds, refused := slices.Sorted(maps.Keys(pages)), 0
	for seed := range uint64(1000) {
		random, kind := rand.New(rand.NewPCG(seed, 0)), kinds[int(seed)%len(kinds)]
		damaged := slices.Clone(database)
		page := damaged[pages[kind][random.IntN(len(pages[kind]))]*pageSize:][:pageSize]
		switch random.IntN(4) {
		case 0:
			copy(page, database[random.IntN(len(database)/pageSize)*pageSize:])
		case 1:
			page[random.IntN(64)] ^= 1 << random.IntN(8)
		case 2:
			page[random.IntN(64)] = 0
		default:
			page[random.IntN(max(len(bytes.TrimRight(page, "\x00")), 1))] ^= 1 << random.IntN(8)
		}

		if _, err := walk(t.Context(), t, damaged); errors.As(err, new(DamagedError)) {
			refused++
		} else if err != nil {
			t.Fatalf("seed %d, %s: %v", seed, kind, err)
		}
	}
	if refused < 200 {
		t.Errorf("only %d files were refused", refused)
	}
}

func TestKeyspaceWithEndlessTree(t *testing.T) {
	t.Parallel()
	const firstChildAt, childSize = 24, 16
	database, pages := fullDatabase(t, func(func(backend.Bucket, []byte, []byte)) {})
	branch := pages["branch"][0]
	count := int(binary.NativeEndian.Uint16(database[branch*pageSize+countAt:]))
	for _, child := range []int{0, count - 1} {
		loop := slices.Clone(database)
		binary.NativeEndian.PutUint64(loop[branch*pageSize+firstChildAt+child*childSize:], uint64(branch))
		if _, err := walk(t.Context(), t, loop); !errors.Is(err, errUnreadable) {
			t.Errorf("child %d: got %v", child, err)
		}
	}
}

func TestKeyspaceAfterRecovery(t *testing.T) {
	t.Parallel()
	file := fileWith(t, databaseOf(t, []record{{"a", 2, 1}, {"a", 3, 0}}, compaction{}))
	check(t, raiseRevision(file.Name(), 1000))
	k, err := OpenKeyspace(file)
	check(t, err)
	defer k.Close()

	var revisions []int64
	check(t, k.Walk(t.Context(), func(r *Record) { revisions = append(revisions, r.Revision) }))
	if k.Compacted != 1000 || !slices.Equal(revisions, []int64{3, 2}) {
		t.Errorf("got the revisions %v, compacted up to %d", revisions, k.Compacted)
	}
}

func TestWalkEndsWithItsContext(t *testing.T) {
	t.Parallel()
	database, _ := fullDatabase(t, func(func(backend.Bucket, []byte, []byte)) {})
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if records, err := walk(ctx, t, database); records > 1 || !errors.Is(err, context.Canceled) {
		t.Errorf("got %d records, %v", records, err)
	}
}

func TestDecodeAgreesWithProtobuf(t *testing.T) {
	t.Parallel()
	key := mvcc.RevToBytes(mvcc.Revision{Main: 9}, mvcc.NewRevBytes())
	for seed := range uint64(5000) {
		random := rand.New(rand.NewPCG(seed, 0))
		encoded, err := proto.Marshal(&mvccpb.KeyValue{
			Key: []byte("key"), CreateRevision: 3, ModRevision: 900, Version: random.Int64N(300), Lease: random.Int64N(3) - 1,
			Value: bytes.Repeat([]byte("v"), random.IntN(2)*200),
		})
		check(t, err)
		isChanged := seed%2 == 1
		if isChanged {
			encoded[random.IntN(min(len(encoded), 20))] ^= 1 << random.IntN(8)
		}

		var got Record
		var want mvccpb.KeyValue
		if !got.decode(key, encoded) && isChanged {
			continue
		}
		err = proto.Unmarshal(encoded, &want)
		if err != nil || !bytes.Equal(got.Key, want.Key) || !bytes.Equal(got.Value, want.Value) || got.Version != want.Version || got.HasLease != (want.Lease != 0) {
			t.Fatalf("seed %d: got %+v, want %v, %v", seed, got, &want, err)
		}
	}
}

func TestPackingPredictsADefragmentation(t *testing.T) {
	t.Parallel()
	for _, size := range []int{40, 300, 1300, 2100, 4200, 30_000} {
		db, err := bolt.Open(filepath.Join(t.TempDir(), "db"), 0o600, &bolt.Options{NoSync: true, NoGrowSync: true})
		check(t, err)
		var packing Packing
		check(t, db.Update(func(tx *bolt.Tx) error {
			bucket, err := tx.CreateBucket([]byte("key"))
			check(t, err)
			bucket.FillPercent = 0.9
			for n := range uint64(3_000_000 / size) {
				check(t, bucket.Put(binary.BigEndian.AppendUint64(nil, n), make([]byte, size-8)))
				packing.Add(int64(size))
			}
			return nil
		}))
		check(t, db.View(func(tx *bolt.Tx) error {
			if ratio := float64(packing.Size()) / float64(tx.Size()); ratio < 0.97 || ratio > 1.03 {
				t.Errorf("records of %d bytes: predicted %d, but the file has %d", size, packing.Size(), tx.Size())
			}
			return nil
		}), db.Close())
	}
}
