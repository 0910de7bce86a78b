package storage

import (
	"encoding/binary"
	"unsafe"

	bolt "go.etcd.io/bbolt"
)

// checkPages runs bbolt's own check, most of which etcd repeats at each start. It may end the process: see ReadSnapshot.
func checkPages(tx *bolt.Tx) error {
	// The check needs memory for each page that a header claims, so a header that claims too many must be found first.
	s := tx.Cursor().Bucket().Stats()
	claimed := uint64(s.BranchPageN + s.BranchOverflowN + s.LeafPageN + s.LeafOverflowN)
	if claimed > uint64(tx.Size())/uint64(tx.DB().Info().PageSize) || <-tx.Check() != nil {
		return errUnreadable
	}
	return nil
}

// The layout of a page, as in bbolt's internal/common/page.go. A table of elements follows the header.
const (
	flagsAt, countAt, overflowAt = 8, 10, 12
	headerSize, elementSize      = 16, 16
	leafFlag                     = 2
)

var order = binary.NativeEndian

// treeSize returns the bytes in a bucket's pages. It is an error if they form a loop, which a cursor would never leave, and
// which bbolt's own functions only find by ending the process. Other damage causes a panic: see catchDamage.
func treeSize(bucket *bolt.Bucket) (size int64, _ error) {
	if bucket.Root() == 0 { // see checkInlineBucket
		return 0, nil
	}
	file := mappedFile(bucket.Tx())
	pageSize := int64(bucket.Tx().DB().Info().PageSize)
	hasBuckets := bucket.Root() == bucket.Tx().Cursor().Bucket().Root()

	for todo := []uint64{uint64(bucket.Root())}; len(todo) > 0; {
		page := file[int64(todo[len(todo)-1])*pageSize:]
		todo = todo[:len(todo)-1]
		count, isLeaf := int(order.Uint16(page[countAt:])), order.Uint16(page[flagsAt:]) == leafFlag
		mayBeEmpty := isLeaf && size == 0 // only the root

		size += (1 + int64(order.Uint32(page[overflowAt:]))) * pageSize
		if size+int64(len(todo))*pageSize > int64(len(file)) || (count == 0 && !mayBeEmpty) {
			return 0, errUnreadable
		}
		for n := 0; n < count && !isLeaf; n++ {
			const childAt = 8
			todo = append(todo, order.Uint64(page[headerSize+n*elementSize+childAt:]))
		}
		if isLeaf && hasBuckets {
			checkInlineBounds(page)
		}
	}
	return size, nil
}

// checkInlineBounds panics if a record lies outside its inline bucket, in a leaf with buckets. bbolt copies such a bucket to
// the heap, where a wrong pointer can end the process.
func checkInlineBounds(leaf []byte) {
	const bucketHeaderSize = 16 // it begins with the root's page, which is 0 for an inline bucket
	for _, bucket := range valuesIn(leaf) {
		if page := bucket[bucketHeaderSize:]; order.Uint64(bucket) == 0 {
			valuesIn(page)
		}
	}
}

// valuesIn returns the values in a leaf. It panics if one lies outside.
func valuesIn(leaf []byte) (values [][]byte) {
	const positionAt, keySizeAt, valueSizeAt = 4, 8, 12
	for n := range int(order.Uint16(leaf[countAt:])) {
		element := leaf[headerSize+n*elementSize:]
		size := order.Uint32(element[valueSizeAt:])
		values = append(values, element[order.Uint32(element[positionAt:]):][order.Uint32(element[keySizeAt:]):][:size:size])
	}
	return values
}

// checkInlineBucket checks a small bucket that is stored in its parent's page, which bbolt's check skips. Unless that is
// a leaf, a cursor uses all memory. Unless its records follow each other, one of them lies outside the file.
func checkInlineBucket(_ []byte, bucket *bolt.Bucket) error {
	if bucket == nil {
		return errUnreadable
	}
	if bucket.Root() != 0 {
		return nil
	}
	if size := bucket.Stats().InlineBucketInuse; size <= 0 || size > bucket.Tx().DB().Info().PageSize {
		return errUnreadable
	}

	var end uintptr
	return bucket.ForEach(func(key, value []byte) error {
		start := uintptr(unsafe.Pointer(unsafe.SliceData(key)))
		if end != 0 && start != end {
			return errUnreadable
		}
		end = start + uintptr(len(key)+len(value))
		return nil
	})
}
