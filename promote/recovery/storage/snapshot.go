package storage

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"io"
	"maps"
	"os"
	"slices"

	bolt "go.etcd.io/bbolt"
	"go.etcd.io/etcd/server/v3/storage/schema"
	"golang.org/x/sys/unix"

	"etcdops/discover/member"
)

// Snapshot describes a snapshot file. Such a file is a member's database, followed by the SHA-256 of that database.
// It has neither the cluster's ID nor the keys of the v2 API.
type Snapshot struct {
	Revision int64    `json:"revision"`
	Keys     int64    `json:"keys"` // without the deleted ones
	Size     int64    `json:"size"`
	Version  string   `json:"data_version,omitempty"` // see ReadVersion
	Alarms   []string `json:"alarms,omitempty"`
	Auth     bool     `json:"auth"` // auth is enabled

	Members []member.Member `json:"-"`
}

// DamagedError says why a file is no intact snapshot. Its text continues a sentence that begins with the file's name.
type DamagedError string

func (e DamagedError) Error() string { return string(e) }

// The kinds of damage that callers tell apart.
const (
	ErrNoSnapshot DamagedError = "isn't a snapshot of etcd, or its beginning is damaged"
	ErrNoChecksum DamagedError = "has no checksum at its end: it was cut short, or is a copy of member/snap/db"
	// ErrBadSource is for a file whose checksum matches, because the member has computed that from its damaged database.
	ErrBadSource DamagedError = "can't be restored: it is a true copy of a member's database, but that was damaged"
)

const errUnreadable DamagedError = "is damaged: the database in it has records that can't be read"

// ErrInUse means that a file is the database of a running etcd.
var ErrInUse = errors.New("a running etcd has locked it")

// VerifySnapshot is like ReadSnapshot, but also requires the right checksum.
func VerifySnapshot(ctx context.Context, file *os.File) (*Snapshot, error) {
	compared := make(chan error, 1)
	go func() { compared <- compareChecksum(ctx, file) }()
	s, readErr := ReadSnapshot(ctx, file)

	switch err := <-compared; {
	case err == nil && errors.As(readErr, new(DamagedError)):
		return nil, ErrBadSource
	case !errors.Is(err, ErrNoChecksum):
		return s, cmp.Or(err, readErr)
	case readErr == nil && s.Size%512 != 0: // so it is no copy of a database either
		return nil, DamagedError("is damaged: its end is missing, or has other bytes than its checksum")
	default: // without a checksum, the content may show better what is wrong
		return s, cmp.Or(readErr, err)
	}
}

// CheckDatabase is ReadSnapshot for a stopped member's database.
func CheckDatabase(ctx context.Context, path string) (*Snapshot, error) {
	file, err := os.OpenFile(path, os.O_RDONLY|unix.O_NONBLOCK, 0) // doesn't block on a named pipe
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return ReadSnapshot(ctx, file)
}

// compareChecksum finds the checksum as etcd does: the size of a database is a multiple of 512.
func compareChecksum(ctx context.Context, file *os.File) error {
	info, err := file.Stat()
	if err != nil {
		return err
	}
	if info.Size()%512 != sha256.Size {
		return ErrNoChecksum
	}

	hash, stored := sha256.New(), make([]byte, sha256.Size)
	end := info.Size() - sha256.Size
	if err := CopyAll(ctx, hash, io.NewSectionReader(file, 0, end)); err != nil {
		return err
	}
	if _, err := file.ReadAt(stored, end); err != nil {
		return err
	}
	if !bytes.Equal(hash.Sum(nil), stored) {
		return DamagedError("is damaged: its content doesn't match its SHA-256 checksum")
	}
	return nil
}

// read is the work of ReadSnapshot.
func (s *Snapshot) read(tx *bolt.Tx, size int64) error {
	if err := checkPages(tx); err != nil { // a cursor may never leave a damaged tree
		return err
	}
	db, err := s.describe(tx, size)
	if err != nil {
		return err
	}

	counter := keyCounter{compaction: db.compaction, seen: map[string]bool{}}
	err = tx.ForEach(func(name []byte, bucket *bolt.Bucket) error {
		if bytes.Equal(name, schema.Key.Name()) {
			return walkBackwards(bucket, counter.add)
		}
		return walkBackwards(bucket, func(key, value []byte) bool { return db.isValidRecord(name, key, value) })
	})
	s.Keys = counter.keys
	return err
}

// describe sets all fields but Keys. The result is never nil.
func (s *Snapshot) describe(tx *bolt.Tx, size int64) (*database, error) {
	db := new(database)
	if err := db.readSnapshot(tx); err != nil {
		return db, err
	}

	*s = Snapshot{Revision: db.revision, Size: size, Version: cmp.Or(db.format, db.version), Alarms: db.alarms}
	s.Auth = bytes.Equal(readBucket(tx, schema.Auth)[string(schema.AuthEnabledKeyName)], []byte{1})
	for _, id := range slices.Sorted(maps.Keys(db.members)) {
		s.Members = append(s.Members, memberOf(0, id, db.members[id]))
	}
	return db, nil
}

// HeadSize is how many bytes MayBeDatabase needs: bbolt's first two pages, at their largest.
const HeadSize = 128 << 10

// MayBeDatabase reports whether the beginning of a file has bbolt's magic number.
func MayBeDatabase(head []byte) bool {
	return bytes.Contains(head, binary.NativeEndian.AppendUint32(nil, 0xED0CDAED))
}

// SnapshotRevision returns the revision of a snapshot. It only reads a few pages, so it misses most damage.
func SnapshotRevision(file *os.File) (int64, error) {
	db := new(database)
	if err := viewSnapshot(file, func(tx *bolt.Tx, _ int64) error { return db.readSnapshot(tx) }); err != nil {
		return 0, err
	}
	return db.revision, nil
}

// readSnapshot is like read, but returns a DamagedError.
func (db *database) readSnapshot(tx *bolt.Tx) error {
	switch {
	case db.read(tx) == nil:
		return nil
	case tx.Bucket(schema.Key.Name()) == nil:
		return ErrNoSnapshot
	}
	return errUnreadable
}

// keyCounter counts the keys that exist, from the records of their history, the newest first. A set of all keys would
// grow with the file, so it only remembers those that an unfinished compaction has yet to reach.
type keyCounter struct {
	compaction compaction
	seen       map[string]bool
	keys       int64
}

func (c *keyCounter) add(key, value []byte) (isValid bool) {
	var r Record
	isValid = r.decode(key, value)

	switch {
	case len(r.Key) == 0: // see raiseRevision
	case r.Revision > c.compaction.scheduled && r.IsDeletion: // the history is complete here, so each creation and deletion counts
		c.keys--
	case r.Revision > c.compaction.scheduled:
		if r.Version == 1 {
			c.keys++
		}
	case !c.seen[string(r.Key)]: // this is the key's state at the time of the compaction
		if !r.IsDeletion {
			c.keys++
		}
		if r.Revision > c.compaction.finished { // the key may still have older records
			c.seen[string(r.Key)] = true
		}
	}
	return isValid
}
