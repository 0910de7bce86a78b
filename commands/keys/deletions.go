package keys

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"etcdops/promote/recovery/storage"
)

// Key is a key with the last value that a snapshot has for it.
type Key struct {
	Key       Name    `json:"key"`
	Size      int64   `json:"size"`                 // of its name and its value
	DeletedIn int64   `json:"deleted_in,omitempty"` // the revision of its last change, if that is a deletion
	Outcome   Outcome `json:"outcome"`

	value     []byte // a part of the mapped file
	createdIn int64  // the revision in which the cluster has created it, if the cluster has it
	// wasSelected means that one of its deletions is in the selected revisions, whether or not that is its last change.
	wasSelected bool
}

// Outcome says what happens to a key.
type Outcome string

// The outcomes.
const (
	Missing   Outcome = "missing" // it is yet to be created
	Created   Outcome = "created"
	Exists    Outcome = "exists"    // the cluster had it before the plan
	Returned  Outcome = "returned"  // somebody else has created it since the plan
	Rewritten Outcome = "rewritten" // the selected deletion isn't its last change
	Leased    Outcome = "leased"    // it was a lock or a registration, which would never expire again
	TooLarge  Outcome = "too_large" // the member refuses a request of this size
	Unknown   Outcome = "unknown"   // its transaction has failed, but may have been applied
)

// Revisions is a range that includes both ends. The zero value is no range.
type Revisions struct{ First, Last int64 }

// ParseRevisions parses "N" or "N-M".
func ParseRevisions(text string) (Revisions, error) {
	from, to, isRange := strings.Cut(text, "-")
	if !isRange {
		to = from
	}
	first, firstErr := strconv.ParseInt(from, 10, 64)
	last, lastErr := strconv.ParseInt(to, 10, 64)
	if firstErr != nil || lastErr != nil || first < 1 || last < first {
		return Revisions{}, errors.New("isn't a revision, or a range from a lower one to a higher one")
	}
	return Revisions{first, last}, nil
}

func (r Revisions) isSet() bool { return r.First > 0 }

func (r Revisions) has(revision int64) bool { return r.First <= revision && revision <= r.Last }

// String returns the range for a sentence.
func (r Revisions) String() string {
	if r.First == r.Last {
		return fmt.Sprint("revision ", r.First)
	}
	return fmt.Sprintf("revisions %d to %d", r.First, r.Last)
}

// lastValues returns the keys under a prefix that exist in a snapshot, and those whose deletion can be undone, in the order
// in which their values were written. Their outcome is Missing or Leased. Their values are valid until the keyspace is closed.
func lastValues(ctx context.Context, k *storage.Keyspace, prefix Name, selected Revisions) (keys []*Key, _ error) {
	byName := map[Name]*Key{}
	err := k.Walk(ctx, func(r *storage.Record) {
		if !prefix.begins(r.Key) {
			return
		}
		key := byName[Name(r.Key)]
		if key == nil {
			key = &Key{Key: Name(r.Key)}
			byName[key.Key] = key
			if r.IsDeletion {
				key.DeletedIn = r.Revision
			}
		}

		// A compaction deletes the value before a deletion. An unfinished one may have left it, or only an older one.
		isCompacted := key.DeletedIn != 0 && key.DeletedIn <= k.Compacted
		switch {
		case r.IsDeletion:
			key.wasSelected = key.wasSelected || (selected.has(r.Revision) && r.Revision > k.Compacted)
		case key.Outcome == "" && !isCompacted:
			key.value, key.Size = r.Value, int64(len(r.Key)+len(r.Value))
			key.Outcome = Missing
			if r.HasLease {
				key.Outcome = Leased
			}
			keys = append(keys, key)
		}
	})
	slices.Reverse(keys)
	return keys, err
}

// choose returns the keys that were deleted in the selected revisions or, without those, the keys that exist in the snapshot.
func choose(keys []*Key, selected Revisions) []*Key {
	if !selected.isSet() {
		return where(keys, func(k *Key) bool { return k.DeletedIn == 0 })
	}
	keys = where(keys, func(k *Key) bool { return k.wasSelected })
	for _, k := range keys {
		if !selected.has(k.DeletedIn) {
			k.Outcome = Rewritten
		}
	}
	return keys
}

func where(keys []*Key, isWanted func(*Key) bool) []*Key {
	return slices.DeleteFunc(slices.Clone(keys), func(k *Key) bool { return !isWanted(k) })
}

// with returns the keys that have one of these outcomes.
func with(keys []*Key, outcomes ...Outcome) []*Key {
	return where(keys, func(k *Key) bool { return slices.Contains(outcomes, k.Outcome) })
}

// Deletion has the keys under the prefix whose last change is one revision's deletion.
type Deletion struct {
	Revision int64 `json:"revision"`
	Keys     int64 `json:"keys"`
	Leased   int64 `json:"leased"` // the part of Keys that can't be put back
	Size     int64 `json:"size"`
	Prefix   Name  `json:"prefix"` // of all these keys, or the only key
}

// deletionsOf returns the deletions of the keys that are still missing, the oldest first. It leaves out those that only had
// keys with a lease, because each end of a lease is one.
func deletionsOf(keys []*Key, prefix Name) (deletions []Deletion) {
	byRevision := map[int64][]*Key{}
	for _, k := range with(keys, Missing, Leased) {
		byRevision[k.DeletedIn] = append(byRevision[k.DeletedIn], k)
	}
	delete(byRevision, 0)

	for _, revision := range slices.Sorted(maps.Keys(byRevision)) {
		own := byRevision[revision]
		if leased := len(with(own, Leased)); leased < len(own) {
			deletions = append(deletions, Deletion{revision, int64(len(own)), int64(leased), sizeOf(own), prefixOf(own, prefix)})
		}
	}
	return deletions
}

// compareDeletions sorts the larger deletion first, and of two equal ones the newer.
func compareDeletions(a, b Deletion) int {
	return cmp.Or(cmp.Compare(b.Keys-b.Leased, a.Keys-a.Leased), cmp.Compare(b.Size, a.Size), cmp.Compare(b.Revision, a.Revision))
}

func sizeOf(keys []*Key) (bytes int64) {
	for _, k := range keys {
		bytes += k.Size
	}
	return bytes
}

// prefixOf returns the only key, or else the common prefix of the keys. known is a prefix of all of them.
func prefixOf(keys []*Key, known Name) Name {
	if len(keys) == 1 {
		return keys[0].Key
	}
	byName := func(a, b *Key) int { return cmp.Compare(a.Key, b.Key) }
	common := commonPrefix(string(slices.MinFunc(keys, byName).Key), string(slices.MaxFunc(keys, byName).Key))
	return max(Name(common), known)
}
