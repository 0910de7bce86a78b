package keys

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	bolt "go.etcd.io/bbolt"
	"go.etcd.io/etcd/pkg/v3/traceutil"
	"go.etcd.io/etcd/server/v3/lease"
	"go.etcd.io/etcd/server/v3/storage/backend"
	"go.etcd.io/etcd/server/v3/storage/mvcc"
	"go.etcd.io/etcd/server/v3/storage/schema"
	"go.uber.org/zap"

	"etcdops/promote/recovery/storage"
)

// change is one entry in the model's history of a key.
type change struct {
	revision   int64
	value      string
	isDeletion bool
	hasLease   bool
}

// history writes to etcd's own store, and keeps a model of what has happened.
type history struct {
	t       *testing.T
	backend backend.Backend
	store   mvcc.KV

	revision  int64
	compacted int64
	changes   map[string][]change // all, also the compacted ones
}

func newHistory(t *testing.T) *history {
	t.Helper()
	config := backend.DefaultBackendConfig(zap.NewNop())
	config.Path, config.UnsafeNoFsync, config.MmapSize = filepath.Join(t.TempDir(), "db"), true, 16<<20
	h := &history{t: t, backend: backend.New(config), revision: 1, changes: map[string][]change{}}
	h.store = mvcc.NewStore(zap.NewNop(), h.backend, anyLease{&lease.FakeLessor{}}, mvcc.StoreConfig{})
	t.Cleanup(func() { check(t, h.store.Close(), h.backend.Close()) })
	return h
}

// anyLease lets a key have any lease.
type anyLease struct{ lease.Lessor }

func (anyLease) Attach(lease.LeaseID, []lease.LeaseItem) error { return nil }

func check(t *testing.T, errs ...error) {
	t.Helper()
	for _, err := range errs {
		if err != nil {
			t.Fatal(err)
		}
	}
}

// apply makes the changes in one transaction. It leaves out the deletions of keys that don't exist.
func (h *history) apply(changes map[string]change) {
	txn := h.store.Write(traceutil.TODO())
	for _, key := range slices.Sorted(maps.Keys(changes)) {
		c := changes[key]
		c.revision = h.revision + 1
		switch _, exists := h.current()[key]; {
		case c.isDeletion && !exists:
			continue
		case c.isDeletion:
			txn.DeleteRange([]byte(key), nil)
		case c.hasLease:
			txn.Put([]byte(key), []byte(c.value), 7)
		default:
			txn.Put([]byte(key), []byte(c.value), lease.NoLease)
		}
		h.changes[key] = append(h.changes[key], c)
	}
	txn.End()
	h.revision = h.store.Rev()
}

// put writes count keys in one transaction. format has a place for their numbers.
func (h *history) put(format string, count, size int) {
	changes := map[string]change{}
	for n := range count {
		changes[fmt.Sprintf(format, n)] = change{value: strings.Repeat("v", size)}
	}
	h.apply(changes)
}

func (h *history) deleteWhere(isDeleted func(key string, last change) bool) {
	changes := map[string]change{}
	for key, last := range h.current() {
		if isDeleted(key, last) {
			changes[key] = change{isDeletion: true}
		}
	}
	h.apply(changes)
}

func (h *history) deletePrefix(prefix string) {
	h.deleteWhere(func(key string, _ change) bool { return strings.HasPrefix(key, prefix) })
}

func (h *history) compact(revision int64) {
	done, err := h.store.Compact(traceutil.TODO(), revision)
	check(h.t, err)
	<-done
	h.compacted = revision
}

func (h *history) current() map[string]change {
	current := map[string]change{}
	for key, changes := range h.changes {
		if last := changes[len(changes)-1]; !last.isDeletion {
			current[key] = last
		}
	}
	return current
}

// open returns a snapshot. If crashedAt isn't 0, a compaction at that revision has begun in it, and has deleted nothing yet.
func (h *history) open(crashedAt int64) *storage.Keyspace {
	var content bytes.Buffer
	snapshot := h.backend.Snapshot()
	_, err := snapshot.WriteTo(&content)
	path := filepath.Join(h.t.TempDir(), "snapshot")
	check(h.t, err, snapshot.Close(), os.WriteFile(path, content.Bytes(), 0o600))

	if crashedAt != 0 {
		db, err := bolt.Open(path, 0, &bolt.Options{NoSync: true, NoFreelistSync: true})
		check(h.t, err)
		check(h.t, db.Update(func(tx *bolt.Tx) error {
			return tx.Bucket(schema.Meta.Name()).Put(schema.ScheduledCompactKeyName, mvcc.RevToBytes(mvcc.Revision{Main: crashedAt}, mvcc.NewRevBytes()))
		}), db.Close())
	}

	file, err := os.Open(path)
	check(h.t, err)
	defer file.Close()
	k, err := storage.OpenKeyspace(file)
	check(h.t, err)
	h.t.Cleanup(k.Close)
	return k
}

var modelPrefixes = []string{"/a/", "/a/x/", "/a/x/\xff/", "/ab", "/b/", "c"}

// play makes random puts, deletions, transactions, ends of leases and compactions.
func (h *history) play(random *rand.Rand, steps int) {
	pick := func() string { return modelPrefixes[random.IntN(len(modelPrefixes))] }
	for range steps {
		switch step := random.IntN(40); {
		case step == 0 && h.revision > h.compacted:
			h.compact(h.compacted + 1 + random.Int64N(h.revision-h.compacted))
		case step == 1:
			h.deleteWhere(func(_ string, last change) bool { return last.hasLease })
		case step < 5:
			h.deletePrefix(pick())
		default:
			changes := map[string]change{}
			for range 1 + random.IntN(2)*random.IntN(6) {
				value := strings.Repeat(fmt.Sprint(h.revision, " "), random.IntN(200))
				changes[fmt.Sprint(pick(), random.IntN(6))] = change{value: value, isDeletion: random.IntN(4) == 0, hasLease: random.IntN(8) == 0}
			}
			h.apply(changes)
		}
	}
}

// forSeeds calls test with random histories. compacted may be that of an unfinished compaction.
func forSeeds(t *testing.T, test func(t *testing.T, random *rand.Rand, h *history, k *storage.Keyspace, compacted int64)) {
	for seed := range uint64(60) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			random, h := rand.New(rand.NewPCG(seed, 0)), newHistory(t)
			h.play(random, 100)
			var crashedAt int64
			if seed%3 == 0 {
				crashedAt = h.compacted + random.Int64N(h.revision-h.compacted+1)
			}
			test(t, random, h, h.open(crashedAt), max(h.compacted, crashedAt))
		})
	}
}

// stored returns the changes of a key that the finished compactions have left, without the deletion at their very revision.
func (h *history) stored(key string) []change {
	changes := h.changes[key]
	for len(changes) > 1 && changes[1].revision <= h.compacted {
		changes = changes[1:]
	}
	if changes[0].isDeletion && changes[0].revision <= h.compacted {
		return changes[1:]
	}
	return changes
}

// checkAmount compares an amount with the model's keys under a prefix. Each record has some bytes for its revisions.
func (h *history) checkAmount(prefix string, got Amount) {
	const overhead = 50
	var least, most Amount
	for key, all := range h.changes {
		if !strings.HasPrefix(key, prefix) {
			continue
		}
		changes := h.stored(key)
		for i, c := range changes {
			size := int64(len(key))
			if !c.isDeletion {
				size += int64(len(c.value))
			}
			if i == len(changes)-1 && !c.isDeletion {
				least.add(Amount{Keys: 1, Current: size})
				most.add(Amount{Keys: 1, Current: size + overhead})
			} else {
				least.add(Amount{History: size})
				most.add(Amount{History: size + overhead})
			}
		}
		if slices.ContainsFunc(all, func(c change) bool { return c.isDeletion && c.revision == h.compacted }) { // etcd keeps this one
			most.add(Amount{History: int64(len(key)) + overhead})
		}
	}
	if got.Keys != least.Keys || got.Current < least.Current || got.Current > most.Current || got.History < least.History || got.History > most.History {
		h.t.Errorf("%q: got %+v, want %+v to %+v", prefix, got, least, most)
	}
}

func TestUsageAgreesWithModel(t *testing.T) {
	forSeeds(t, func(t *testing.T, random *rand.Rand, h *history, k *storage.Keyspace, _ int64) {
		prefix := append([]string{"", "/", "/a"}, modelPrefixes...)[random.IntN(5)]
		tally := newTally(Name(prefix))
		check(t, k.Walk(t.Context(), tally.add))
		u := tally.usage(k)

		h.checkAmount("", u.Amount)
		h.checkAmount(prefix, u.Selected)
		for _, g := range u.Prefixes {
			h.checkAmount(string(g.Prefix), g.Amount)
		}
		if u.Current+u.History+u.Rest != u.Size || u.Free < 0 || u.Free > u.Rest {
			t.Errorf("the parts don't add up: %+v", u)
		}

		// No key that is left out is larger than the last one in the list.
		for key := range h.changes {
			values, versions := int64(0), int32(0)
			for _, c := range h.stored(key) {
				if !c.isDeletion {
					values += int64(len(c.value))
					versions++
				}
			}
			_, exists := h.current()[key]
			switch i := slices.IndexFunc(u.LargestKeys, func(l LargeKey) bool { return string(l.Key) == key }); {
			case i >= 0 && (u.LargestKeys[i].Versions != versions || u.LargestKeys[i].IsDeleted == exists || !strings.HasPrefix(key, prefix)):
				t.Errorf("%q: got %+v, want %d versions", key, u.LargestKeys[i], versions)
			case i < 0 && strings.HasPrefix(key, prefix) && versions > 0 && values > u.LargestKeys[maxLargestKeys-1].Size:
				t.Errorf("%q has %d bytes, but isn't in %+v", key, values, u.LargestKeys)
			}
		}
	})
}

// lastDeletion returns the revision in which a key was deleted and its value before that, if the deletion can be undone.
func (h *history) lastDeletion(key string, compacted int64) (revision int64, before change) {
	changes := h.changes[key]
	if last := changes[len(changes)-1]; last.isDeletion && last.revision > compacted {
		return last.revision, changes[len(changes)-2]
	}
	return 0, change{}
}

func TestDeletionsAgreeWithModel(t *testing.T) {
	forSeeds(t, func(t *testing.T, random *rand.Rand, h *history, k *storage.Keyspace, compacted int64) {
		prefix := []string{"/", "/a", "/a/x/", "c1"}[random.IntN(4)]
		keys, err := lastValues(t.Context(), k, Name(prefix), Revisions{})
		check(t, err)

		want, names := map[int64][2]int64{}, map[int64][]string{}
		for key := range h.changes {
			if revision, before := h.lastDeletion(key, compacted); revision != 0 && strings.HasPrefix(key, prefix) {
				counts := want[revision]
				counts[0]++
				if before.hasLease {
					counts[1]++
				}
				want[revision], names[revision] = counts, append(names[revision], key)
			}
		}
		maps.DeleteFunc(want, func(_ int64, counts [2]int64) bool { return counts[0] == counts[1] })

		got := map[int64][2]int64{}
		for _, d := range deletionsOf(keys, Name(prefix)) {
			got[d.Revision] = [2]int64{d.Keys, d.Leased}
			if slices.ContainsFunc(names[d.Revision], func(key string) bool { return !strings.HasPrefix(key, string(d.Prefix)) }) {
				t.Errorf("%s isn't the prefix of %q", d.Prefix, names[d.Revision])
			}
		}
		if !maps.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	})
}

// The cluster goes on after the snapshot, and again after the plan.
func TestUndeleteAgreesWithModel(t *testing.T) {
	forSeeds(t, func(t *testing.T, random *rand.Rand, h *history, k *storage.Keyspace, compacted int64) {
		prefix, selected := []string{"/", "/a", "/a/x/", "c1"}[random.IntN(4)], Revisions{}
		if random.IntN(3) > 0 {
			selected.First = max(1, compacted-2+random.Int64N(h.revision-compacted+1))
			selected.Last = selected.First + random.Int64N(40)
		}
		restorable := map[string]change{}
		for key := range h.changes {
			revision, before := h.lastDeletion(key, compacted)
			if current, exists := h.current()[key]; exists && !selected.isSet() {
				restorable[key] = current
			} else if revision != 0 && selected.has(revision) {
				restorable[key] = before
			}
		}

		keys, err := lastValues(t.Context(), k, Name(prefix), selected)
		check(t, err)
		keys = choose(keys, selected)
		h.play(random, 10)
		cluster := &fakeCluster{keys: map[string]string{}, maxOps: 1 + random.IntN(8)}
		for key, c := range h.current() {
			cluster.keys[key] = c.value
		}
		check(t, markExisting(t.Context(), cluster, keys, Exists))
		for range 5 {
			cluster.keys[fmt.Sprint(modelPrefixes[random.IntN(len(modelPrefixes))], random.IntN(6))] = "written meanwhile"
		}

		want, before := maps.Clone(cluster.keys), len(cluster.keys)
		for key, c := range restorable {
			if _, exists := want[key]; !exists && !c.hasLease && strings.HasPrefix(key, prefix) {
				want[key] = c.value
			}
		}
		check(t, cluster.create(t.Context(), keys))
		if !maps.Equal(cluster.keys, want) || len(with(keys, Created)) != len(want)-before || len(with(keys, Missing)) > 0 {
			t.Errorf("%s, %+v: got %q, want %q", prefix, selected, cluster.keys, want)
		}
	})
}
