package storage

import (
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
