//go:build linux

package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"hash/crc32"
	"math"
	mathrand "math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc"
)

// The keys that are deleted and put back.
const (
	lostPrefix = "/service/"
	lostEnd    = "/service0" // the end of the prefix's range
	lostKeys   = 1000
)

// database describes the data of a keys load.
type database struct {
	name      string
	size      float64 // of a backup, in bytes; start checks it
	keys      int     // with those that are deleted in the history
	valueSize int     // the average; a value may be a third smaller or larger
}

func (db database) timesTen(name string) database {
	return database{name: name, size: 10 * db.size, keys: 10 * db.keys, valueSize: db.valueSize}
}

func (db database) variant(step string) string { return step + ", " + db.name }

// filledMember is a cluster of one member that has a database's keys.
type filledMember struct {
	database
	lab    *lab
	member *variant
	conn   *grpc.ClientConn
	backup string             // the path of a backup from right after the fill
	lost   []*mvccpb.KeyValue // the keys under lostPrefix, sorted
}

// start starts a member, fills it, and saves a backup.
func (db database) start(ctx context.Context, l *lab, r *result) (*filledMember, error) {
	// The quota leaves room for the history that each undelete adds.
	dir := filepath.Join(l.dir, strconv.Itoa(db.keys))
	members, err := l.startMembers(ctx, 1, "etcdops etcd", "--quota-backend-bytes 8000000000 --data-dir "+dir)
	if err != nil {
		return nil, err
	}
	m := &filledMember{database: db, lab: l, member: members[0], backup: dir + ".db"}
	if m.conn, err = m.member.dial(ctx, grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(math.MaxInt32))); err != nil {
		return nil, err
	}

	began := time.Now()
	for txn := range db.transactions {
		if _, err := pb.NewKVClient(m.conn).Txn(ctx, txn); err != nil {
			return nil, err
		}
	}
	fillTime := time.Since(began).Round(time.Second)
	if m.lost, err = m.readLostKeys(ctx); err != nil {
		return nil, err
	}

	// The member doesn't sync, so the kernel would write its files during the first round.
	if _, err := l.costOf(ctx, sampleInterval, "built-in-etcdctl snapshot save "+m.backup+" --endpoints "+m.member.url(), "sync -f "+dir); err != nil {
		return nil, err
	}
	info, err := os.Stat(m.backup)
	if err != nil {
		return nil, err
	}
	size := float64(info.Size())
	if math.Abs(size/db.size-1) > 0.1 {
		return nil, fmt.Errorf("the backup has %.0f MB; adjust the number of keys in keysLoads", size/1e6)
	}
	r.notes = append(r.notes, fmt.Sprintf("%s: the backup has %.0f MB. Writing its %d keys took %v.", db.name, size/1e6, db.keys, fillTime))
	return m, nil
}

// transactions yields the writes that fill the database. Every fifth transaction changes earlier keys, which leaves history.
func (db database) transactions(yield func(*pb.TxnRequest) bool) {
	sizes := mathrand.New(mathrand.NewPCG(1, 1)) // the same in each run
	value := func() []byte {
		value := make([]byte, db.valueSize*2/3+sizes.IntN(db.valueSize*2/3))
		_, _ = rand.Read(value) // never fails
		return value
	}

	batch := putsPerTxn(db.valueSize)
	for first := 0; first < db.keys; first += batch {
		txn := new(pb.TxnRequest)
		for n := first; n < min(first+batch, db.keys); n++ {
			txn.Success = append(txn.Success, putOp(db.key(n), value()))
		}
		if !yield(txn) {
			return
		}
		if first/batch%4 != 3 {
			continue
		}

		txn = new(pb.TxnRequest)
		for n := first / 2; n < first/2+batch; n++ {
			if n%4 == 0 && !db.isLost(n) {
				deletion := &pb.DeleteRangeRequest{Key: db.key(n)}
				txn.Success = append(txn.Success, &pb.RequestOp{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: deletion}})
			} else {
				txn.Success = append(txn.Success, putOp(db.key(n), value()))
			}
		}
		if !yield(txn) {
			return
		}
	}
}

// keyPrefixes has some prefixes several times, so that they differ in size.
var keyPrefixes = []string{
	"/registry/pods", "/registry/pods", "/registry/pods", "/registry/events", "/registry/events",
	"/registry/configmaps", "/registry/example.com/reports", "/jobs",
}

// key returns the name of the nth key. A hash chooses its place, so the keys aren't written in sorted order.
func (db database) key(n int) []byte {
	hash := crc32.ChecksumIEEE([]byte(strconv.Itoa(n)))
	if db.isLost(n) {
		return fmt.Appendf(nil, "%sapp-%d/%08x-%d", lostPrefix, hash%20, hash, n)
	}
	prefix := keyPrefixes[hash%uint32(len(keyPrefixes))]
	return fmt.Appendf(nil, "%s/team-%d/item-%08x-%d", prefix, hash>>8%100, hash, n)
}

// isLost reports whether the nth key is under lostPrefix. These keys are spread evenly over the file.
func (db database) isLost(n int) bool { return n*lostKeys/db.keys != (n+1)*lostKeys/db.keys }
