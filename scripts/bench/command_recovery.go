//go:build linux

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"time"
)

// recoveredDir is the copy of m1's data that a turn recovers.
const recoveredDir = "recovered.etcd"

// recoverLast makes a copy of m1 a cluster of one, while the other members' machines are dead. The time ends when etcd serves.
func (s *site) recoverLast(ctx context.Context, c caller) error {
	if err := s.prepareRecovery(ctx); err != nil {
		return fmt.Errorf("prepare: %w", err)
	}
	m1 := s.cluster[0]
	c.machine, c.variables = m1.machine, ""
	flags := expand(memberFlags, "m1", m1.machine.host) + " --listen-peer-urls http://HOST:2380 --data-dir " + recoveredDir

	began := time.Now()
	if c.isByHand() {
		flags += " --force-new-cluster"
	} else {
		args := "member recover --yes --etcd embedded --data-dir " + recoveredDir
		if _, err := s.timeCall(ctx, c, call{args: args, want: "m1 is a cluster of one"}); err != nil {
			return err
		}
		questions, err := countQuestions(ctx)
		if err != nil {
			return err
		}
		s.record(c, questionsRow, float64(questions))
	}
	etcd, err := s.startEtcd(ctx, m1.machine, flags)
	if err != nil {
		return err
	}
	defer s.lab.kill(etcd)
	if err := s.awaitData(ctx, c, m1.url()); err != nil {
		return errors.Join(err, etcd.failure())
	}
	s.record(c, recoverRow, milliseconds(time.Since(began)))
	return s.checkVoters(ctx, 1)
}

// prepareRecovery ends the proxies and the members, copies m1's data, and begins to count its questions.
func (s *site) prepareRecovery(ctx context.Context) error {
	for _, proxy := range s.proxies {
		s.lab.kill(proxy.proxy)
	}
	for _, m := range s.cluster[1:] {
		if err := s.switchOff(ctx, m); err != nil {
			return err
		}
	}
	s.lab.kill(s.cluster[0].etcd)
	if err := s.remove(recoveredDir); err != nil {
		return err
	}
	// A question begins with one or more new connections to the client port, and then waits for 1.5 s. The set "seen"
	// has all source ports, so that a repeated SYN doesn't count. The set "first" gets at most one of them in a second.
	toM2 := fmt.Sprintf("ip saddr %s ip daddr %s tcp dport 2379 tcp flags syn", s.cluster[0].machine.host, s.cluster[1].machine.host)
	const portSet = "{ type inet_service; flags dynamic; }"
	return runAll(ctx,
		"cp -a "+filepath.Join(s.lab.dir, "m1.etcd")+" "+filepath.Join(s.lab.dir, recoveredDir),
		"sync --file-system "+s.lab.dir, // so that no command waits for the copy to reach the disk
		"nft table ip questions; delete table ip questions",
		"nft table ip questions { set seen "+portSet+"; set first "+portSet+"; chain forward { type filter hook forward priority 0; "+
			toM2+" tcp sport != @seen add @seen { tcp sport } limit rate 1/second burst 1 packets add @first { tcp sport }; }; }")
}

// countQuestions returns how often m1's machine has asked m2 since prepareRecovery.
func countQuestions(ctx context.Context) (count int, err error) {
	text, err := output(ctx, "nft", "--json", "list", "set", "ip", "questions", "first")
	if err != nil {
		return 0, err
	}
	var listed struct {
		Nftables []struct{ Set struct{ Elem []any } }
	}
	err = json.Unmarshal([]byte(text), &listed)
	for _, item := range listed.Nftables {
		count += len(item.Set.Elem)
	}
	return count, err
}
