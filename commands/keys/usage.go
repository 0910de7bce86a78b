package keys

import (
	"cmp"
	"hash/maphash"
	"slices"

	"etcdops/commands/console"
	"etcdops/discover/member"
	"etcdops/promote/recovery/storage"
)

const (
	maxLargestKeys = 10       // the length of Usage.LargestKeys
	sharedBytes    = 2 * 4096 // the part of a run of history that may be in the pages of the records around it
)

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
	// historyPages is a lower bound of the bytes in pages that only have history. A compaction makes them free pages.
	historyPages int64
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

	largest []LargeKey // of the selected keys, the largest first

	historyRun   int64 // the bytes of history since the last current record
	historyPages int64 // see Usage
}

func newTally(prefix Name) *tally {
	return &tally{selected: newTree(prefix), seed: maphash.MakeSeed(), sizes: map[uint64]KeySize{}}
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
		t.historyRun = 0
	}
	t.historyRun += amount.History
	t.historyPages += min(amount.History, max(0, t.historyRun-sharedBytes))
	t.packed.Add(r.Size)
	t.all.add(amount)

	if t.selected.prefix.begins(r.Key) {
		t.selected.add(r.Key, amount)
		t.rank(r.Key, key)
	}
}

// rank updates the largest keys for one that has grown.
func (t *tally) rank(name []byte, size KeySize) {
	if len(t.largest) == maxLargestKeys && size.Size <= t.largest[maxLargestKeys-1].Size {
		return
	}
	t.largest = slices.DeleteFunc(t.largest, func(k LargeKey) bool { return k.Key == Name(name) })
	t.largest = append(t.largest, LargeKey{Name(name), size})
	slices.SortStableFunc(t.largest, func(a, b LargeKey) int { return cmp.Compare(b.Size, a.Size) })
	t.largest = t.largest[:min(len(t.largest), maxLargestKeys)]
}

// usage returns the result, once all records of a database have been added.
func (t *tally) usage(k *storage.Keyspace) *Usage {
	return &Usage{
		Revision: k.Revision, Size: k.Size, Amount: t.all, Rest: k.Size - t.all.bytes(), Free: k.FreePages,
		Selected: t.selected.total, Prefixes: t.selected.groups(), LargestKeys: t.largest,
		defragGain:   k.FreePages + max(0, k.KeyPages-t.packed.Size()),
		compactGain:  k.FreePages + max(0, k.KeyPages-t.packedLatest.Size()),
		historyPages: t.historyPages,
	}
}
