//go:build linux

package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/procfs"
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
		began := time.Now()
		var peak, peakOfAll uint64
		for _, command := range commands[v.name] {
			p, err := l.start(ctx, "command", command)
			if err != nil {
				return err
			}
			own, all := p.waitForPeak()
			peak, peakOfAll = max(peak, own), max(peakOfAll, all)
			if err := p.failure(); err != nil {
				return err
			}
		}
		r.add(v.name, backupTime, milliseconds(time.Since(began)))
		r.add(v.name, backupHeap, float64(peak)/(1<<20))
		r.add(v.name, backupAll, float64(peakOfAll)/(1<<20))

		info, err := os.Stat(filepath.Join(l.dir, files[v.name]))
		if err == nil {
			r.add(v.name, backupSize, float64(info.Size())/1e6)
		}
		return err
	})
}

// fill writes the keys, in transactions of at most 1 MB.
func (load backup) fill(ctx context.Context, member *variant) error {
	conn, err := member.dial(ctx)
	if err != nil {
		return err
	}
	value := make([]byte, load.valueSize)
	_, _ = rand.Read(value) // never fails
	for n := 0; n < load.keys; {
		txn := new(pb.TxnRequest)
		for range min(100, 1_000_000/load.valueSize) {
			put := &pb.PutRequest{Key: fmt.Appendf(nil, "/registry/pods/default/pod-%08d", n), Value: value}
			txn.Success = append(txn.Success, &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: put}})
			n++
		}
		if _, err := pb.NewKVClient(conn).Txn(ctx, txn); err != nil {
			return err
		}
	}
	return nil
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

// waitForPeak blocks until a process has exited. It returns the most anonymous memory that it was seen with, in bytes,
// without and with its children.
func (p *process) waitForPeak() (own, all uint64) {
	for {
		select {
		case <-p.done:
			return own, all
		case <-time.After(10 * time.Millisecond):
			status, _ := p.memory() // it may just have exited
			own = max(own, status.RssAnon)
			all = max(all, status.RssAnon+p.memoryOfChildren())
		}
	}
}

func (p *process) memoryOfChildren() (bytes uint64) {
	lists, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", p.Process.Pid))
	for _, list := range lists {
		text, _ := os.ReadFile(list)
		for word := range strings.FieldsSeq(string(text)) {
			pid, _ := strconv.Atoi(word)
			if child, err := procfs.NewProc(pid); err == nil {
				status, _ := child.NewStatus()
				bytes += status.RssAnon
			}
		}
	}
	return bytes
}
