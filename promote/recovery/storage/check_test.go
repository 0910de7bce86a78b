package storage

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	bolt "go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/authpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/etcdutl/v3/snapshot"
	"go.etcd.io/etcd/server/v3/lease/leasepb"
	"go.etcd.io/etcd/server/v3/storage/backend"
	"go.etcd.io/etcd/server/v3/storage/mvcc"
	"go.etcd.io/etcd/server/v3/storage/schema"
	"go.uber.org/zap"
	"google.golang.org/protobuf/proto"
)

const pageSize = 4096

// fullDatabase returns a database with each kind of page and of record, and its pages by their kind. edit may change
// the records first.
func fullDatabase(t *testing.T, edit func(put func(bucket backend.Bucket, key, value []byte))) ([]byte, map[string][]int) {
	t.Helper()
	db, err := bolt.Open(filepath.Join(t.TempDir(), "db"), 0o600, &bolt.Options{PageSize: pageSize, NoSync: true, NoGrowSync: true, NoFreelistSync: true})
	check(t, err)
	defer db.Close()

	encode := func(m proto.Message) []byte {
		encoded, err := proto.Marshal(m)
		check(t, err)
		return encoded
	}
	number := func(n uint64) []byte { return binary.BigEndian.AppendUint64(nil, n) }
	check(t, db.Update(func(tx *bolt.Tx) error {
		for _, bucket := range schema.AllBuckets {
			_, err := tx.CreateBucket(bucket.Name())
			check(t, err)
		}
		put := func(bucket backend.Bucket, key, value []byte) { check(t, tx.Bucket(bucket.Name()).Put(key, value)) }
		for revision := int64(2); revision < 200; revision++ {
			size := 300 + 9000*int(revision%50/49) // some values need several pages
			put(schema.Key, mvcc.RevToBytes(mvcc.Revision{Main: revision}, mvcc.NewRevBytes()),
				encode(&mvccpb.KeyValue{Key: fmt.Append(nil, "k", revision), ModRevision: revision, Version: 1, Value: make([]byte, size)}))
		}
		put(schema.Lease, number(7), encode(&leasepb.Lease{ID: 7, TTL: 60}))
		put(schema.AuthUsers, []byte("root"), encode(&authpb.User{Name: []byte("root"), Roles: []string{"root"}, Options: new(authpb.UserAddOptions)}))
		put(schema.AuthRoles, []byte("app"), encode(&authpb.Role{Name: []byte("app"), KeyPermission: []*authpb.Permission{{Key: []byte("k")}}}))
		put(schema.Auth, schema.AuthRevisionKeyName, number(3))
		put(schema.Meta, schema.MetaConsistentIndexKeyName, number(200))
		put(schema.Meta, schema.MetaTermKeyName, number(2))
		put(schema.Meta, schema.MetaConfStateName, []byte(`{"voters":[1],"auto_leave":false}`))
		put(schema.Cluster, schema.ClusterClusterVersionKeyName, []byte("3.5.0"))
		edit(put)
		return nil
	}))

	var content bytes.Buffer
	pages := map[string][]int{}
	check(t, db.View(func(tx *bolt.Tx) error {
		for id := 0; int64(id*pageSize) < tx.Size(); id++ {
			page, err := tx.Page(id)
			check(t, err)
			switch {
			case id == int(tx.Cursor().Bucket().Root()):
				page.Type = "buckets"
			case page.Type == "leaf" && page.OverflowCount > 0:
				page.Type = "long leaf"
				pages["overflow"] = append(pages["overflow"], id+1)
			}
			pages[page.Type] = append(pages[page.Type], id)
			id += page.OverflowCount
		}
		_, err := tx.WriteTo(&content)
		return err
	}))
	return content.Bytes(), pages
}

// The damage comes before the checksum, as on a member's disk. A file that passes must pass etcd's own tools too. They
// run in this process, so a file at which they crash also fails the test.
func TestIntactMeansRestorable(t *testing.T) {
	t.Parallel()
	database, pages := fullDatabase(t, func(func(backend.Bucket, []byte, []byte)) {})
	kinds := slices.Sorted(maps.Keys(pages))
	if want := []string{"branch", "buckets", "free", "leaf", "long leaf", "meta", "overflow"}; !slices.Equal(kinds, want) {
		t.Fatalf("got pages of the kinds %q, want %q", kinds, want)
	}

	refused := map[string]int{}
	for seed := range uint64(12 * len(kinds)) {
		random, kind := rand.New(rand.NewPCG(seed, 0)), kinds[int(seed)%len(kinds)]
		damaged := slices.Clone(database)
		page := damaged[pages[kind][random.IntN(len(pages[kind]))]*pageSize:][:pageSize]
		switch used := max(len(bytes.TrimRight(page, "\x00")), 1); random.IntN(6) {
		case 0:
			clear(page)
		case 1: // a write at the wrong place
			copy(page, database[random.IntN(len(database)/pageSize)*pageSize:])
		case 2, 3: // the page's header, or the first entries of its table
			page[random.IntN(64)] ^= 1 << random.IntN(8)
		default:
			page[random.IntN(used)] ^= 1 << random.IntN(8)
		}

		if _, err := verify(t, withChecksum(damaged)); errors.Is(err, ErrBadSource) {
			refused[kind]++
			continue
		} else if err != nil {
			t.Fatalf("seed %d, %s: %v", seed, kind, err)
		}
		path := filepath.Join(t.TempDir(), "db")
		check(t, os.WriteFile(path, damaged, 0o600))
		if _, err := snapshot.NewV3(zap.NewNop()).Status(path); err != nil {
			t.Errorf("seed %d, %s: the file passes, but etcdutl says: %v", seed, kind, err)
		}
		db, err := bolt.Open(path, 0, &bolt.Options{NoFreelistSync: true}) // as in a restore, and at etcd's start
		check(t, err)
		check(t, db.Close())
	}
	if refused["free"] > 0 || min(refused["branch"], refused["buckets"], refused["leaf"], refused["long leaf"]) == 0 {
		t.Errorf("refused: %v", refused)
	}
}

// bbolt would use all memory, or never end, with these.
func TestEndlessTrees(t *testing.T) {
	t.Parallel()
	const flagsAt, overflowAt, firstChildAt = 8, 12, 24
	database, pages := fullDatabase(t, func(func(backend.Bucket, []byte, []byte)) {})

	huge, loop, branch := slices.Clone(database), slices.Clone(database), pages["branch"][0]
	binary.NativeEndian.PutUint32(huge[pages["buckets"][0]*pageSize+overflowAt:], 1<<31)
	binary.NativeEndian.PutUint64(loop[branch*pageSize+firstChildAt:], uint64(branch))

	// The page of a small bucket follows its name, and a header of 16 bytes.
	inline, buckets := slices.Clone(database), pages["buckets"][0]*pageSize
	inline[buckets+bytes.Index(inline[buckets:], []byte("alarm"))+len("alarm")+16+flagsAt] ^= 3

	for name, damaged := range map[string][]byte{"huge": huge, "loop": loop, "inline": inline} {
		if _, err := verify(t, withChecksum(damaged)); !errors.Is(err, ErrBadSource) {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestRecordsThatEtcdCannotDecode(t *testing.T) {
	t.Parallel()
	const lease, revision = "\x00\x00\x00\x00\x00\x00\x00\x07", "\x00\x00\x00\x00\x00\x00\x00\x02_\x00\x00\x00\x00\x00\x00\x00\x00"
	for name, test := range map[string]struct {
		bucket     backend.Bucket
		key, value string
		isValid    bool
	}{
		"a field of a later version":  {schema.Lease, lease, "\x08\x07\x78\x01", true},
		"a lease that is cut short":   {schema.Lease, lease, "\x08\x87", false},
		"a lease with a short ID":     {schema.Lease, "\x07", "\x08\x07", false},
		"a number instead of a key":   {schema.Key, revision, "\x08\x01", false},
		"a role's name isn't UTF-8":   {schema.AuthUsers, "root", "\x1a\x04\xf2oot", true},
		"but from 3.7 on, it must be": {schema.Meta, "storageVersion", "3.7.0", false},
		"a permission is cut short":   {schema.AuthRoles, "app", "\x12\x02\x12\x05", false},
		"a short revision of auth":    {schema.Auth, "authRevision", "\x03", false},
		"a short index":               {schema.Meta, "consistent_index", "\x03", false},
		"a short term":                {schema.Meta, "term", "\x03", false},
		"a compaction's revision":     {schema.Meta, "finishedCompactRev", lease + "^" + lease, false},
		"the voters":                  {schema.Meta, "confState", `{"voters":[1}}`, false},
		"the cluster's version":       {schema.Cluster, "clusterVersion", "3/5.0", false},
		"the version of the storage":  {schema.Meta, "storageVersion", "3.6/0", false},
		"a downgrade":                 {schema.Cluster, "downgrade", `{"enabled":tsue}`, false},
		"a downgrade that has ended":  {schema.Cluster, "downgrade", `{"target-version":"","enabled":false}`, true},
		"a version before v3":         {schema.Cluster, "clusterVersion", "2.5.0", false},
		"a member's ID":               {schema.Members, "8e9e0\x15c", `{"id":1}`, false},
		"a member":                    {schema.Members, "1", `{"id":1]`, false},
		"the record of a new history": {schema.Key, revision, "", true},
	} {
		database, _ := fullDatabase(t, func(put func(backend.Bucket, []byte, []byte)) {
			put(schema.AuthUsers, []byte("latin-1"), []byte("\x1a\x04b\xfcro"))
			put(test.bucket, []byte(test.key), []byte(test.value))
		})
		if _, err := verify(t, withChecksum(database)); (err == nil) != test.isValid || (err != nil && !errors.Is(err, ErrBadSource)) {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestLackOfResourcesIsNoDamage(t *testing.T) {
	for _, crash := range []string{
		"runtime: failed to create new OS thread (have 2 already; errno=11)\nfatal error: newosproc\n",
		"runtime/cgo: pthread_create failed: Resource temporarily unavailable\nSIGABRT: abort\n",
		"runtime: out of memory: cannot allocate 4194304-byte block (0 in use)\nfatal error: out of memory\n",
	} {
		if crashOfDamage.MatchString(crash) {
			t.Errorf("this counts as damage: %s", crash)
		}
	}
}
