//go:build linux

package main

import (
	"context"
	"errors"
	"syscall"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
)

// failoverFault is a way to lose the leader without a hand-over.
type failoverFault struct {
	name   string
	signal syscall.Signal // for the leader's process
	silent bool           // its machine doesn't acknowledge packets either
}

func allFailoverFaults() []failoverFault {
	return []failoverFault{
		{name: "dead-machine", signal: syscall.SIGSTOP, silent: true},
		{name: "frozen-leader", signal: syscall.SIGSTOP},
		{name: "crashed-leader", signal: syscall.SIGKILL},
	}
}

// causeElection begins the fault, and returns the time until another member knows a new leader.
func (f failoverFault) causeElection(ctx context.Context, l *lab, members []*variant) (time.Duration, error) {
	i, err := leaderIndex(ctx, members)
	if err != nil {
		return 0, err
	}
	conn, err := members[(i+1)%len(members)].dial(ctx)
	if err != nil {
		return 0, err
	}
	survivor := etcdserverpb.NewMaintenanceClient(conn)
	old, err := survivor.Status(ctx, &etcdserverpb.StatusRequest{})
	if err != nil {
		return 0, err
	}
	if err := f.begin(ctx, l, members[i]); err != nil {
		return 0, err
	}
	began := time.Now()
	err = l.until(ctx, func(ctx context.Context) error {
		now, err := survivor.Status(ctx, &etcdserverpb.StatusRequest{})
		if err == nil && (now.Leader == 0 || now.Leader == old.Leader) {
			return errors.New("no new leader was elected")
		}
		return err
	})
	return time.Since(began), err
}

func (f failoverFault) begin(ctx context.Context, l *lab, leader *variant) error {
	if f.signal == syscall.SIGKILL {
		l.kill(leader.etcd)
		return nil
	}
	if f.silent {
		if err := dropPackets(ctx, []*variant{leader}, "2379, 2380", ""); err != nil {
			return err
		}
	}
	return leader.etcd.Process.Signal(f.signal)
}
