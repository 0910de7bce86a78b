package storage

import (
	"cmp"
	"encoding/binary"
	"encoding/json"
	"errors"
	"slices"
	"time"

	bolt "go.etcd.io/bbolt"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/membership"
	"go.etcd.io/etcd/server/v3/storage/backend"
	"go.etcd.io/etcd/server/v3/storage/mvcc"
	"go.etcd.io/etcd/server/v3/storage/schema"
	"google.golang.org/protobuf/proto"

	"etcdops/discover/member"
	"etcdops/promote/etcd"
)

// database is what etcd's database has apart from the keys. etcd's own reader would write to the file.
type database struct {
	compaction compaction

	path     string
	applied  uint64 // the index of the last entry that was applied to the database
	revision int64
	version  string
	format   string // the storage version; "" before 3.6
	members  map[uint64]membership.Member
	removed  []string // IDs in hex
	alarms   []string
}

// compaction has the revisions up to which the history is being deleted, and has been deleted. They are 0 before the first one.
type compaction struct{ scheduled, finished int64 }

// ReadVersion returns the oldest minor version of etcd that can use the data, or "" if the database can't be read.
func ReadVersion(p Paths) (version string) {
	ignoreDamage(func() {
		if db, err := readDatabase(p.Database()); err == nil {
			version = cmp.Or(db.format, db.version) // in a downgrade, the format changes last
		}
	})
	return version
}

func readDatabase(path string) (*database, error) {
	file, err := bolt.Open(path, 0, &bolt.Options{ReadOnly: true, Timeout: time.Second})
	if err != nil {
		return nil, err
	}
	defer file.Close()
	db := &database{path: path}
	return db, file.View(db.read)
}

func (db *database) read(tx *bolt.Tx) error {
	if err := tx.ForEach(checkInlineBucket); err != nil {
		return err
	}
	keys := tx.Bucket(schema.Key.Name())
	if keys == nil {
		return errors.New("it isn't etcd's")
	}

	// A compaction may have deleted the newest record, if that was a deletion.
	meta := readBucket(tx, schema.Meta)
	last, _ := keys.Cursor().Last()
	db.compaction = compaction{revisionIn(meta[string(schema.ScheduledCompactKeyName)]), revisionIn(meta[string(schema.FinishedCompactKeyName)])}
	db.revision = max(member.EmptyRevision, revisionIn(last), db.compaction.scheduled)

	if index := meta[string(schema.MetaConsistentIndexKeyName)]; index != nil {
		db.applied = binary.BigEndian.Uint64(index)
	}
	db.version = versionOf(readBucket(tx, schema.Cluster), meta)
	db.format = etcd.Minor(string(meta[string(schema.MetaStorageVersionName)]))

	db.members = map[uint64]membership.Member{}
	for _, text := range readBucket(tx, schema.Members) {
		var m membership.Member
		if err := json.Unmarshal(text, &m); err != nil {
			return err
		}
		db.members[uint64(m.ID)] = m
	}
	for id := range readBucket(tx, schema.MembersRemoved) {
		db.removed = append(db.removed, id)
	}

	for key := range readBucket(tx, schema.Alarm) {
		var alarm pb.AlarmMember
		if err := proto.Unmarshal([]byte(key), &alarm); err != nil {
			return err
		}
		db.alarms = append(db.alarms, alarm.GetAlarm().String())
	}
	slices.Sort(db.alarms)
	db.alarms = slices.Compact(db.alarms)
	return nil
}

// revisionIn returns the revision in etcd's encoding of one, or 0 for nil.
func revisionIn(encoded []byte) int64 {
	if encoded == nil {
		return 0
	}
	return mvcc.BytesToRev(encoded).Main
}

// raiseRevision makes etcd continue after a higher revision, and compact the history up to it at its next start. A watch
// that resumes at an earlier revision then fails. The keys keep their own revisions. "etcdutl snapshot restore" writes the
// same for --bump-revision and --mark-compacted (modifyLatestRevision in etcdutl/snapshot/v3_snapshot.go).
func raiseRevision(path string, revision int64) error {
	key := mvcc.RevToBytes(mvcc.Revision{Main: revision}, mvcc.NewRevBytes())
	return updateDatabase(path, func(tx *bolt.Tx) error {
		keys, meta := tx.Bucket(schema.Key.Name()), tx.Bucket(schema.Meta.Name())
		return errors.Join(keys.Put(key, []byte{}), meta.Put(schema.ScheduledCompactKeyName, key))
	})
}

// deleteAlarms ends all alarms. etcd raises NOSPACE again if it still applies.
func deleteAlarms(path string) error {
	return updateDatabase(path, func(tx *bolt.Tx) (err error) {
		for key := range readBucket(tx, schema.Alarm) {
			err = errors.Join(err, tx.Bucket(schema.Alarm.Name()).Delete([]byte(key)))
		}
		return err
	})
}

func updateDatabase(path string, change func(*bolt.Tx) error) error {
	file, err := bolt.Open(path, 0, &bolt.Options{NoFreelistSync: true, Timeout: time.Second})
	if err != nil {
		return err
	}
	return errors.Join(file.Update(change), file.Close())
}

// versionOf returns Data.Version. A cluster has the version 3.0 until all its members have been seen.
func versionOf(cluster, meta map[string][]byte) string {
	version := etcd.Minor(string(cluster[string(schema.ClusterClusterVersionKeyName)]))
	switch {
	case version != "" && version != "3.0":
		return version
	case meta[string(schema.MetaTermKeyName)] == nil:
		return "3.4"
	}
	return etcd.Minor(string(meta[string(schema.MetaStorageVersionName)]))
}

// readBucket returns the content of a small bucket, which may be missing.
func readBucket(tx *bolt.Tx, name backend.Bucket) map[string][]byte {
	content := map[string][]byte{}
	if bucket := tx.Bucket(name.Name()); bucket != nil {
		cursor := bucket.Cursor()
		for key, value := cursor.First(); key != nil; key, value = cursor.Next() {
			content[string(key)] = value
		}
	}
	return content
}
