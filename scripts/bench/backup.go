//go:build linux

package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

const (
	backupTime = "time ms"
	backupHeap = "peak anonymous memory MiB" // the mapped file doesn't count: it is the kernel's cache
	backupAll  = "the same with child processes"
	backupSize = "file MB"
	etcdTools  = "etcdctl, etcdutl"
)

// backupLimits are the same for all sizes, because the command's heap must not grow with the file. That of the
// child, which runs bbolt's check, grows with the pages.
var backupLimits = []limit{{metric: backupTime, atMost: 1, of: etcdTools}, {metric: backupHeap, atMost: 32}}

// backup is a load that saves and checks a snapshot of one member. Each round replaces the file of the round before.
type backup struct{ keys, valueSize int }

func (load backup) run(ctx context.Context, l *lab, r *result) error {
	members, err := l.startMembers(ctx, 1, "etcdops etcd", "")
	if err != nil {
		return err
	}
	if err := errors.Join(load.fill(ctx, members[0]), l.linkTools()); err != nil {
		return err
	}

	url := members[0].url()
	commands := map[string][]string{
		etcdTools: {"built-in-etcdctl snapshot save theirs.db --endpoints " + url, "built-in-etcdutl snapshot status theirs.db"},
		ours:      {"etcdops backup ours.db --endpoints " + url},
	}
	files := map[string]string{etcdTools: "theirs.db", ours: "ours.db"}
	return r.turns(ctx, []*variant{{name: etcdTools}, {name: ours}}, func(ctx context.Context, r *result, v *variant) error {
		c, err := l.costOf(ctx, sampleInterval, commands[v.name]...)
		if err != nil {
			return err
		}
		r.add(v.name, backupTime, milliseconds(c.time))
		r.add(v.name, backupHeap, float64(c.heap)/mib)
		r.add(v.name, backupAll, float64(c.heapOfAll)/mib)

		info, err := os.Stat(filepath.Join(l.dir, files[v.name]))
		if err == nil {
			r.add(v.name, backupSize, float64(info.Size())/1e6)
		}
		return err
	})
}

// fill writes the keys.
func (load backup) fill(ctx context.Context, member *variant) error {
	conn, err := member.dial(ctx)
	if err != nil {
		return err
	}
	value := make([]byte, load.valueSize)
	_, _ = rand.Read(value) // never fails
	for n := 0; n < load.keys; {
		txn := new(pb.TxnRequest)
		for range putsPerTxn(load.valueSize) {
			txn.Success = append(txn.Success, putOp(fmt.Appendf(nil, "/registry/pods/default/pod-%08d", n), value))
			n++
		}
		if _, err := pb.NewKVClient(conn).Txn(ctx, txn); err != nil {
			return err
		}
	}
	return nil
}

// putsPerTxn returns how many values go into one transaction, which should have at most 1 MB.
func putsPerTxn(valueSize int) int { return min(100, 1_000_000/valueSize) }

func putOp(key, value []byte) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: key, Value: value}}}
}

// linkTools makes etcd's own tools available. Under their names, etcdops runs nothing but their code.
func (l *lab) linkTools() (err error) {
	for _, tool := range []string{"etcdctl", "etcdutl"} {
		link := filepath.Join(l.dir, tool)
		l.programs["built-in-"+tool] = link
		err = errors.Join(err, os.Symlink(l.programs["etcdops"], link))
	}
	return err
}
