//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"time"
)

// The rows that steps record.
const (
	backupRow     = "`backup`"
	backupTLSRow  = "`backup` with TLS"
	roundTripsRow = "`backup` with TLS, round trips"

	promoteRow         = "`promote`"
	latePromoteRow     = "`promote`, if etcd waits for its timeout"
	promoteUnstatedRow = "`promote`, time left out of what it prints"
	demoteRow          = "`demote`"
	demoteUnstatedRow  = "`demote`, time left out of what it prints"

	recoverRow   = "`member recover`"
	questionsRow = "`member recover`, questions to a dead machine"
)

// heartbeatCount is the milliseconds that etcdops usually needs to see that all links are alive: two of etcd's
// heartbeats, and the allowance for a late one. See beat and beatSlack in discover/health/collect.
const heartbeatCount = 3400

// allChanges returns the rows of backup, and of the commands that change the cluster. The recovery must be last,
// because it ends the cluster.
func allChanges() []timedCommand {
	var (
		near = []string{mediumSituation, sevenSituation, largeSituation}

		// A run may have no promotion of one of the two kinds.
		promotion = map[damage]limit{noDamage: {atMost: 1, of: etcdctl, plus: heartbeatCount + 4000, optional: true}}
		// The process's start and its exit are outside the command's clock.
		allStated = map[damage]limit{noDamage: {atMost: 200}}
	)
	return []timedCommand{
		{name: backupRow, set: changes, steps: (*site).backUp, byHand: "`snapshot save`"},
		{name: backupTLSRow, in: []string{tlsSituation}, steps: (*site).countRoundTrips, byHand: "`snapshot save`", span: 3},
		// The goal is 10 where etcdctl needs 3. This link also delays TCP's handshakes and its slow start, so etcdctl needs 5.
		{name: roundTripsRow, in: []string{tlsSituation}, goals: map[damage]limit{noDamage: {atMost: 1, of: etcdctl, plus: 7}}},
		{
			name: promoteRow, set: changes, steps: (*site).joinAndLeave, byHand: "`member add`, start etcd, `member promote`", span: 12,
			showRuns: true, goals: promotion, goalsIn: near,
		},
		{name: latePromoteRow, set: changes, showRuns: true, goals: promotion, goalsIn: near},
		{name: promoteUnstatedRow, set: changes, goals: allStated},
		{
			name: demoteRow, set: changes, byHand: "`member remove`, stop etcd",
			goals: map[damage]limit{noDamage: {atMost: heartbeatCount + 1500}}, goalsIn: near,
		},
		{name: demoteUnstatedRow, set: changes, goals: allStated},
		{
			name: "`defrag`, all members", set: changes, in: []string{baseSituation}, prepare: (*site).wasteSpace,
			goals: map[damage]limit{noDamage: {atMost: 10_000}}, goalsIn: []string{baseSituation},
			ours:   call{args: "defrag --all --yes -o json", want: `(?s)("outcome":\s*"defragmented".*){MEMBERS}`},
			theirs: call{args: "defrag --cluster --command-timeout 1m", want: `(?s)(Finished defragmenting.*){MEMBERS}`},
		},
		{name: recoverRow, in: near, steps: (*site).recoverLast, byHand: "`etcd --force-new-cluster`", span: 2},
		{name: questionsRow, in: near, goals: map[damage]limit{noDamage: {atMost: 2}}},
	}
}

// direct returns a caller for etcdctl on the same machine, which asks the given endpoint.
func (s *site) direct(c caller, endpoint string) caller {
	return caller{etcdctl, c.machine, "ETCDCTL_ENDPOINTS=" + endpoint, s.lab.programs["built-in-etcdctl"]}
}

// backUp times a backup. etcdops finds the cluster through its proxy, and etcdctl asks m1.
func (s *site) backUp(ctx context.Context, c caller) error {
	if c.isByHand() {
		c = s.direct(c, s.cluster[0].url())
	}
	took, err := s.timeBackup(ctx, c, "")
	s.record(c, backupRow, took)
	return err
}

// countRoundTrips times the same backup on the caller's machine, and beside the members. The difference is the time
// on the link, because the database is nearly empty.
func (s *site) countRoundTrips(ctx context.Context, far caller) error {
	flags := " --endpoints https://" + s.cluster[0].machine.host + tlsPort + trustMember
	far.variables = "" // etcdctl refuses a flag that its variables repeat
	near := far
	near.machine = machine{}

	nearTime, nearErr := s.timeBackup(ctx, near, flags)
	farTime, farErr := s.timeBackup(ctx, far, flags)
	s.record(far, backupTLSRow, farTime)
	s.record(far, roundTripsRow, math.Round((farTime-nearTime)/milliseconds(s.roundTrip)))
	return errors.Join(nearErr, farErr)
}

// timeBackup returns the milliseconds that a backup takes, and deletes its file.
func (s *site) timeBackup(ctx context.Context, c caller, flags string) (float64, error) {
	const file = "backup.db"
	save := call{args: "backup " + file + flags, want: file}
	if c.isByHand() {
		save = call{args: "snapshot save " + file + flags, want: "Snapshot saved"}
	}
	done, err := s.timeCall(ctx, c, save)
	if err != nil {
		return 0, err
	}
	info, err := os.Stat(filepath.Join(s.lab.dir, file))
	if err != nil {
		return 0, err
	}
	if values := int64(s.data.keys * s.data.valueSize); info.Size() <= values {
		return 0, fmt.Errorf("the backup has %d bytes, but the values alone have %d", info.Size(), values)
	}
	return milliseconds(done.took), s.remove(file)
}

// retry repeats a call until it succeeds, as a script would.
func (s *site) retry(ctx context.Context, caller caller, c call) error {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	for {
		_, err := s.timeCall(ctx, caller, c)
		if err == nil || pause(ctx, 100*time.Millisecond) != nil {
			return err
		}
	}
}

// awaitData blocks until the member at the endpoint serves a linearizable read to the caller's machine.
func (s *site) awaitData(ctx context.Context, c caller, endpoint string) error {
	return s.retry(ctx, s.direct(c, endpoint), call{args: "get " + siteKey, want: siteValue})
}
