package keys

import (
	"bytes"
	"cmp"
	"context"
	"hash/maphash"
	"slices"

	"etcdops/commands/console"
	"etcdops/discover/member"
	"etcdops/promote/recovery/storage"
)

// maxLargestKeys is the length of Usage.LargestKeys.
const maxLargestKeys = 10

// Usage says what fills a database. It is the JSON of "du".
type Usage struct {
	ClusterID member.ClusterID `json:"cluster_id,omitempty"` // these two are unknown for a file
	Member    string           `json:"member,omitempty"`
	Revision  int64            `json:"revision"`

	Size int64 `json:"size"` // the sum of Current, History and Rest
	Amount
	Rest int64 `json:"rest"`
	Free int64 `json:"free"` // the part of Rest that is in free pages

	// Only the keys under the command's prefix count for these.
	Selected    Amount     `json:"selected"`
	Prefixes    []Group    `json:"prefixes"`
	LargestKeys []LargeKey `json:"largest_keys"`

	Advice []console.Advice `json:"advice"`

	// The estimates of what a defragmentation frees, without and after a compaction.
	defragGain, compactGain int64
}

// LargeKey is a key with its history.
type LargeKey struct {
	Key Name `json:"key"`
	KeySize
}

// KeySize is what all records of a key take.
type KeySize struct {
	Size      int64 `json:"size"`
	Versions  int32 `json:"versions"` // the values that the database still has
	IsDeleted bool  `json:"deleted"`
}

// tally adds up the records of a database, the newest first.
type tally struct {
	all          Amount
	packed       storage.Packing // all records
	packedLatest storage.Packing // those that a compaction leaves
	selected     *tree

	// A hash stands for each name, which halves the memory and the time. Among ten million keys, two have the same hash in
	// one of 300,000 runs, and one of them then counts as history.
	seed  maphash.Seed
	sizes map[uint64]KeySize

	// candidates has the names of all selected keys that are larger than floor.
	candidates map[uint64]Name
	floor      int64
}

// usageOf walks a database. The result is still valid once that is closed.
func usageOf(ctx context.Context, k *storage.Keyspace, prefix Name) (*Usage, error) {
	t := &tally{selected: newTree(prefix), seed: maphash.MakeSeed(), sizes: map[uint64]KeySize{}, candidates: map[uint64]Name{}}
	if err := k.Walk(ctx, t.add); err != nil {
		return nil, err
	}

	u := &Usage{
		Revision: k.Revision, Size: k.Size, Amount: t.all, Rest: k.Size - t.all.bytes(), Free: k.FreePages,
		Selected: t.selected.total, Prefixes: t.selected.groups(),
		defragGain:  k.FreePages + max(0, k.KeyPages-t.packed.Size()),
		compactGain: k.FreePages + max(0, k.KeyPages-t.packedLatest.Size()),
	}
	for _, hash := range t.keepLargest() {
		u.LargestKeys = append(u.LargestKeys, LargeKey{bytes.Clone(t.candidates[hash]), t.sizes[hash]})
	}
	return u, nil
}

func (t *tally) add(r *storage.Record) {
	hash := maphash.Bytes(t.seed, r.Key)
	key, hasLaterChange := t.sizes[hash]
	key.Size += r.Size
	if !r.IsDeletion {
		key.Versions++
	} else if !hasLaterChange {
		key.IsDeleted = true
	}
	t.sizes[hash] = key

	amount := Amount{History: r.Size}
	if !hasLaterChange && !r.IsDeletion {
		amount = Amount{Keys: 1, Current: r.Size}
		t.packedLatest.Add(r.Size)
	}
	t.packed.Add(r.Size)
	t.all.add(amount)

	if !bytes.HasPrefix(r.Key, t.selected.prefix) {
		return
	}
	t.selected.add(r.Key, amount)
	if key.Size > t.floor {
		t.candidates[hash] = r.Key
	}
	if len(t.candidates) > 2*maxLargestKeys {
		t.keepLargest()
	}
}

// keepLargest deletes the smaller candidates, and returns the others, the largest first.
func (t *tally) keepLargest() (hashes []uint64) {
	for hash := range t.candidates {
		hashes = append(hashes, hash)
	}
	slices.SortFunc(hashes, func(a, b uint64) int {
		return cmp.Or(cmp.Compare(t.sizes[b].Size, t.sizes[a].Size), bytes.Compare(t.candidates[a], t.candidates[b]))
	})

	kept := min(len(hashes), maxLargestKeys)
	for _, hash := range hashes[kept:] {
		delete(t.candidates, hash)
		t.floor = t.sizes[hashes[kept-1]].Size
	}
	return hashes[:kept]
}
