//go:build linux

package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

const (
	promoteArgs = "proxy promote new --peer-urls http://HOST:2380 --advertise-client-urls http://HOST:2379 --etcd embedded"

	// newLog is the log of the member that joins.
	newLog = "new-member.log"
	// timeoutText is in that log if etcd's first proposal has timed out, which takes 7 s. etcd only serves after the next
	// one. That happens if the proposal's result is in the snapshot, or if the snapshot takes so long.
	timeoutText = "failed to publish local member to cluster through raft"
)

var (
	// statedTime matches the duration in the last line of promote and demote.
	statedTime = regexp.MustCompile(`✓.*\(([0-9][0-9.hm]*s)[,)]`)
	// addedID matches the ID in the output of "etcdctl member add".
	addedID = regexp.MustCompile(`Member +([0-9a-f]+) added`)
)

// joinAndLeave makes the caller's machine a member, and then removes it.
func (s *site) joinAndLeave(ctx context.Context, c caller) error {
	if c.isByHand() {
		return s.joinAndLeaveByHand(ctx, s.direct(c, s.cluster[0].url()))
	}

	joined, err := s.timeCall(ctx, c, call{args: promoteArgs + " --yes -- --unsafe-no-fsync" + s.logFlags(), want: "new is a member"})
	if err != nil {
		return err
	}
	if err := errors.Join(s.recordPromotion(ctx, c, joined.took), s.recordUnstated(c, promoteUnstatedRow, joined)); err != nil {
		return err
	}

	// Otherwise, each demotion would begin at the same point between two heartbeats of the new member's links.
	if err := pause(ctx, rand.N(heartbeatCount*time.Millisecond/2)); err != nil {
		return err
	}
	left, err := s.timeCall(ctx, c, call{args: "proxy demote --yes", want: "is a proxy again"})
	if err != nil {
		return err
	}
	s.record(c, demoteRow, milliseconds(left.took))
	return errors.Join(s.recordUnstated(c, demoteUnstatedRow, left), s.checkVoters(ctx, s.members), s.awaitProxies(ctx), s.remove(newLog))
}

// joinAndLeaveByHand does the same with etcdctl and etcd. The member has other ports than the proxy on its machine.
func (s *site) joinAndLeaveByHand(ctx context.Context, c caller) error {
	peerURL, clientURL := "http://"+c.machine.host+":3380", "http://"+c.machine.host+":3379"
	flags := strings.NewReplacer("NAME", "new", ":2379", ":3379", ":2380", ":3380").Replace(memberFlags) + s.logFlags() +
		" --listen-peer-urls " + peerURL + " --initial-cluster-state existing --initial-cluster " + s.lab.cluster + ",new=" + peerURL

	began := time.Now()
	added, err := s.timeCall(ctx, c, call{args: "member add new --learner --peer-urls " + peerURL, want: addedID.String()})
	if err != nil {
		return err
	}
	id := string(addedID.FindSubmatch(added.printed)[1])
	etcd, err := s.startEtcd(ctx, c.machine, flags)
	if err != nil {
		return err
	}
	if err := s.retry(ctx, c, call{args: "member promote " + id, want: "promoted in cluster"}); err != nil {
		return errors.Join(err, etcd.failure())
	}
	if err := s.awaitData(ctx, c, clientURL); err != nil {
		return errors.Join(err, etcd.failure())
	}
	if err := s.recordPromotion(ctx, c, time.Since(began)); err != nil {
		return err
	}

	began = time.Now()
	if err := s.retry(ctx, c, call{args: "member remove " + id, want: "removed from cluster"}); err != nil {
		return err
	}
	_ = etcd.Process.Signal(syscall.SIGTERM) // it may have ended by itself
	<-etcd.done
	s.record(c, demoteRow, milliseconds(time.Since(began)))
	s.lab.kill(etcd)
	return errors.Join(s.checkVoters(ctx, s.members), s.awaitProxies(ctx), s.remove(newLog, "new.etcd"))
}

// logFlags returns the flags that make etcd write its warnings to newLog.
func (s *site) logFlags() string {
	return " --log-level warn --log-outputs " + filepath.Join(s.lab.dir, newLog)
}

// startEtcd starts the built-in etcd on a machine. HOST in flags is the machine's address.
func (s *site) startEtcd(ctx context.Context, m machine, flags string) (*process, error) {
	return s.lab.start(ctx, "etcd", caller{machine: m, program: s.lab.programs[ours]}.command("etcd "+flags))
}

// recordPromotion records a promotion's time in the row for its kind, and checks its result.
func (s *site) recordPromotion(ctx context.Context, c caller, took time.Duration) error {
	log, err := os.ReadFile(filepath.Join(s.lab.dir, newLog))
	row := promoteRow
	if bytes.Contains(log, []byte(timeoutText)) {
		row = latePromoteRow
	}
	s.record(c, row, milliseconds(took))
	return errors.Join(err, s.checkVoters(ctx, s.members+1))
}

// recordUnstated records by how much a command has taken longer than it says. With --yes, its start is the confirmation.
func (s *site) recordUnstated(c caller, row string, t timing) error {
	match := statedTime.FindSubmatch(t.printed)
	if match == nil {
		return fmt.Errorf("%.1500s\nthe output has no time that matches %s", t.printed, statedTime)
	}
	stated, err := time.ParseDuration(string(match[1]))
	s.record(c, row, milliseconds(t.took-stated))
	return err
}

// checkVoters returns nil if the cluster has so many members, and none is a learner.
func (s *site) checkVoters(ctx context.Context, want int) error {
	list, err := s.client.MemberList(ctx)
	if err != nil {
		return err
	}
	if len(list.Members) != want || slices.ContainsFunc(list.Members, (*pb.Member).GetIsLearner) {
		return fmt.Errorf("the members are %v, want %d voters", list.Members, want)
	}
	return nil
}
