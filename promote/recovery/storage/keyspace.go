package storage

import (
	"context"
	"encoding/binary"
	"os"

	bolt "go.etcd.io/bbolt"
	"go.etcd.io/etcd/server/v3/storage/mvcc"
	"go.etcd.io/etcd/server/v3/storage/schema"
	"google.golang.org/protobuf/encoding/protowire"
)

// Keyspace is an open snapshot, or a stopped member's database. It has the keys with their history.
type Keyspace struct {
	Snapshot // Keys isn't set

	Compacted int64 // the history is only complete after this revision; 0 = it has never been compacted
	FreePages int64 // the bytes in pages that aren't in use
	KeyPages  int64 // the bytes in the pages that have the records, including their empty parts

	tx *bolt.Tx
}

// Record is one change of a key. Its slices are a part of the mapped file, so they are only valid until Close.
type Record struct {
	Key, Value []byte // a deletion has no value
	Revision   int64
	Version    int64 // 1 if the change has created the key
	Size       int64 // the bytes in the file
	IsDeletion bool
	HasLease   bool
}

// OpenKeyspace opens a database, and file may then be closed. It only finds the damage that keeps the records from being
// read. VerifySnapshot finds the rest.
func OpenKeyspace(file *os.File) (*Keyspace, error) {
	tx, size, err := openSnapshot(file)
	if err != nil {
		return nil, err
	}
	k := &Keyspace{tx: tx}
	if err := catchDamage(func() error { return k.read(size) }); err != nil {
		k.Close()
		return nil, err
	}
	return k, nil
}

// read sets the exported fields. It checks each tree before a cursor enters it.
func (k *Keyspace) read(size int64) error {
	used, err := treeSize(k.tx.Cursor().Bucket())
	if err != nil {
		return err
	}
	err = k.tx.ForEach(func(name []byte, bucket *bolt.Bucket) error {
		pages, err := treeSize(bucket)
		used += pages
		if string(name) == schema.Key.String() {
			k.KeyPages = pages
		}
		return err
	})
	if err != nil {
		return err
	}

	const metaPages = 2
	k.FreePages = max(0, k.tx.Size()-used-metaPages*int64(k.tx.DB().Info().PageSize))
	db, err := k.describe(k.tx, size)
	k.Compacted = db.compaction.scheduled
	return err
}

// Walk visits the records of all keys, the newest first. A key's first record is therefore its last change, and the next
// one after a deletion has the deleted value. An unfinished compaction may have left records from before Compacted.
func (k *Keyspace) Walk(ctx context.Context, visit func(*Record)) error {
	var r Record
	err := catchDamage(func() error {
		return walkBackwards(k.tx.Bucket(schema.Key.Name()), func(key, value []byte) bool {
			isValid := r.decode(key, value)
			if isValid && len(r.Key) > 0 { // see raiseRevision
				visit(&r)
			}
			return isValid && ctx.Err() == nil
		})
	})
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return err
}

// Close unmaps the file.
func (k *Keyspace) Close() { closeSnapshot(k.tx) }

// decode sets the record from an entry of the bucket "key", whose value is an mvccpb.KeyValue. Like isValidMessage, it
// refuses a field of the wrong type. proto.Unmarshal would also copy the values, which are most of a file.
func (r *Record) decode(key, value []byte) (isValid bool) {
	const keyField, versionField, valueField, leaseField = 1, 4, 5, 6 // the last one
	*r = Record{Revision: mvcc.BytesToRev(key).Main, IsDeletion: mvcc.IsTombstone(key), Size: int64(len(key) + len(value))}

	// Each field has a tag and a number. That is its content, or else the length of the content.
	for len(value) > 0 {
		tag, tagSize := binary.Uvarint(value)
		number, numberSize := binary.Uvarint(value[max(tagSize, 0):])
		field, wireType := protowire.DecodeTag(tag)
		if tagSize <= 0 || numberSize <= 0 || !field.IsValid() {
			return false
		}
		value = value[tagSize+numberSize:]

		hasContent := field == keyField || field == valueField
		switch {
		case wireType == protowire.BytesType && (hasContent || field > leaseField) && number <= uint64(len(value)):
			switch field {
			case keyField:
				r.Key = value[:number]
			case valueField:
				r.Value = value[:number]
			}
			value = value[number:]
		case wireType != protowire.VarintType || hasContent:
			return false
		case field == versionField:
			r.Version = int64(number)
		case field == leaseField:
			r.HasLease = number != 0
		}
	}
	return true
}

// Packing estimates the space that records take if bbolt writes them in order, as in a defragmentation. That is up to twice
// their size, depending on how they fit into pages.
type Packing struct {
	closed  int64 // the bytes in full pages
	open    int64 // the bytes in the last page
	records int   // the records in the last page
}

// Add adds a record of this Record.Size.
func (p *Packing) Add(size int64) {
	// A page has at least two records, and etcd fills 90 % of it (splitIndex in bbolt's node.go).
	const recordHeader, minRecords, fillPercent = 16, 2, 90
	size += recordHeader
	if p.records >= minRecords && (p.open+size)*100 > systemPageSize*fillPercent {
		*p = Packing{closed: p.Size()}
	}
	p.open += size
	p.records++
}

// Size returns the bytes in all pages.
func (p *Packing) Size() int64 {
	return p.closed + (p.open+systemPageSize-1)/systemPageSize*systemPageSize
}

var systemPageSize = int64(os.Getpagesize())
