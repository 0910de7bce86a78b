package traffic

import (
	"bytes"
	"slices"
)

// MaxKeyLen is how much of a key is read, in bytes.
const MaxKeyLen = 1 << 10

const (
	keysLimit = 16 << 10     // the limit for all keys of a request, in bytes; further keys are only counted
	maxKeys   = 128          // etcd's default limit on the operations of a Txn
	maxFields = 16 * maxKeys // the most fields that are read in a request, which limits the time for reading it
)

// Change is what a request does to a key.
type Change uint8

// The changes. A Txn may have both.
const (
	Put Change = 1 << iota
	Delete
)

// key is a key, or a range as in etcd's RangeRequest.
type key struct {
	start, end      []byte
	then, otherwise Change // the change if the comparison of a Txn succeeds, and the change if it fails
}

// noEnd is the end of a range that contains all keys from its start on.
const noEnd = "\x00"

// overlaps reports whether the key has a prefix, or the range can contain a key that has it.
func (k *key) overlaps(prefix []byte) bool {
	return bytes.HasPrefix(k.start, prefix) ||
		(bytes.Compare(k.start, prefix) < 0 && (string(k.end) == noEnd || bytes.Compare(k.end, prefix) > 0))
}

// PrefixEnd returns the end of the range of all keys with a prefix.
func PrefixEnd(prefix []byte) []byte {
	for i, c := range slices.Backward(prefix) {
		if c < 0xff {
			return append(slices.Clone(prefix[:i]), c+1)
		}
	}
	return []byte(noEnd)
}

// Keys contains the different keys of a request. The zero value means that they are unknown.
type Keys struct {
	list     []key
	more     int  // the number of keys that aren't in list
	size     int  // the total size of the keys in list, in bytes
	fields   int  // the number of fields read so far
	changes  bool // the request has an operation that changes something
	complete bool // no key is unknown
	memory   []byte
}

// Reset forgets the keys, and keeps the memory if it only held a few short keys.
func (k *Keys) Reset() {
	if k.isLarge() {
		*k = Keys{}
	}
	*k = Keys{list: k.list[:0], memory: k.memory[:0]}
}

func (k *Keys) add(next key) {
	k.changes = k.changes || next.then|next.otherwise != 0
	if len(next.start) == 0 { // the member refuses it
		return
	}
	next.start, next.end = next.start[:min(len(next.start), MaxKeyLen)], next.end[:min(len(next.end), MaxKeyLen)]
	i := slices.IndexFunc(k.list, func(o key) bool { return bytes.Equal(o.start, next.start) && bytes.Equal(o.end, next.end) })
	switch {
	case i >= 0:
		k.list[i].then |= next.then
		k.list[i].otherwise |= next.otherwise
	case len(k.list) == maxKeys || k.size > keysLimit:
		k.more++
	default:
		k.list, k.size = append(k.list, next), k.size+len(next.start)+len(next.end)
	}
}

// copyKeys makes the keys independent of the memory that they were read from.
func (k *Keys) copyKeys() {
	k.memory = slices.Grow(k.memory, k.size)
	keep := func(text []byte) []byte {
		k.memory = append(k.memory, text...)
		return k.memory[len(k.memory)-len(text):]
	}
	for i := range k.list {
		k.list[i].start, k.list[i].end = keep(k.list[i].start), keep(k.list[i].end)
	}
}

// Shrink frees all keys except the first one, if they take much memory. The others are still counted.
func (k *Keys) Shrink() {
	if len(k.list) > 1 && k.isLarge() {
		first := k.list[0]
		k.more += len(k.list) - 1
		k.list = []key{first}
		k.memory = nil
		k.size = len(first.start) + len(first.end)
		k.copyKeys()
	}
}

func (k *Keys) isLarge() bool { return len(k.list) > 4 || cap(k.memory) > MaxKeyLen }

// dir returns the range of the keys below a name, as a lock or a directory of the v2 API has them.
func dir(name []byte) (start, end []byte) {
	start = append(slices.Clip(bytes.TrimSuffix(name, []byte("/"))), '/')
	return start, PrefixEnd(start)
}
