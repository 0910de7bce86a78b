//go:build linux

package main

import (
	"context"
	"time"
)

// timedCommand is a row of the commands load.
type timedCommand struct {
	name         string
	set          rowSet                             // the situations with this set have the row
	in           []string                           // the names of further situations that have it
	needsProxy   bool                               // it is left out of the situations without one
	ours, theirs call                               // theirs is empty if etcdctl has nothing like it
	prepare      func(*site, context.Context) error // runs before each call, and isn't timed
	goals        map[damage]limit                   // without their metric
	goalsIn      []string                           // if set, the names of the only situations that have the goals
	showRuns     bool                               // the table has the number of runs behind each median

	// steps replaces ours and theirs if one call isn't enough. It records the figures of this row, and of the next
	// rows that have neither calls nor steps. byHand describes etcdctl's steps in the table.
	steps  func(*site, context.Context, caller) error
	byHand string
	span   time.Duration // further rounds begin for this multiple of -time; 0 means 1
}

// call is a command line with its right result. The patterns are regular expressions for the output,
// in which MEMBERS is the situation's number of members.
type call struct {
	args  string
	want  string            // the pattern for a success
	fails map[damage]string // the patterns for the damage that must lead to exit code 1
}

// expected returns the right exit code, and the pattern for the output.
func (c call) expected(d damage) (code int, pattern string) {
	if pattern, ok := c.fails[d]; ok {
		return 1, pattern
	}
	return 0, c.want
}

// allTimedCommands returns the rows in the order in which they run. du and undelete have their own loads.
func allTimedCommands() []timedCommand { return append(allQuestions(), allChanges()...) }

// allQuestions returns the rows of the commands that leave the cluster as it is.
func allQuestions() []timedCommand {
	const (
		twoHealthy  = `(?s)m1 +healthy.*m2 +healthy`
		problemOfM3 = `"members":\s*\[[^]{]*"m3"`
		m3Silent    = `10\.56\.3\.2:2379.*deadline exceeded`
	)
	var (
		nearEtcdctl = limit{atMost: 2, of: etcdctl, plus: 50}
		quick       = map[damage]limit{noDamage: nearEtcdctl, replacedMachine: nearEtcdctl}

		clusterStatus = call{args: "endpoint status --cluster", want: `(?s)(:2379, .*){3}`, fails: map[damage]string{deadMachine: m3Silent}}
		clusterHealth = call{args: "endpoint health --cluster", want: `(?s)(is healthy.*){3}`, fails: map[damage]string{deadMachine: m3Silent}}
	)
	return []timedCommand{
		{
			name: "`version`", in: []string{baseSituation},
			ours:   call{args: "version", want: `etcdops \S+ \(etcd`},
			theirs: call{args: "version", want: "etcdctl version"},
		},
		{
			name: "`members`", set: questions, goals: quick,
			ours:   call{args: "members", want: twoHealthy},
			theirs: clusterStatus,
		},
		{
			name: "`members --check`", set: questions, in: []string{linkSituation},
			goals:  map[damage]limit{deadLink: {atMost: 8000}},
			ours:   call{args: "members --check -o json", want: `"m3"`, fails: map[damage]string{deadMachine: problemOfM3, deadLink: problemOfM3}},
			theirs: clusterHealth,
		},
		{
			name: "`members` with `--may-stop`", set: questions,
			ours:   call{args: "members --may-stop m2", want: "m2 may stop", fails: map[damage]string{deadMachine: "m2 must not stop"}},
			theirs: clusterHealth,
		},
		{
			name: "`status`", set: questions, needsProxy: true, goals: quick,
			ours:   call{args: "status", want: twoHealthy},
			theirs: call{args: "endpoint status", want: ":2379, "},
		},
		{
			name: "`status --check`", set: questions, needsProxy: true,
			ours:   call{args: "status --check", want: twoHealthy},
			theirs: call{args: "endpoint health", want: "is healthy"},
		},
		{
			name: "`discover`", set: questions,
			// Beside a dead machine, it may wait for one timeout of 1.5 s, as "members" does.
			goals:  map[damage]limit{noDamage: nearEtcdctl, replacedMachine: nearEtcdctl, deadMachine: {atMost: 1700}},
			ours:   call{args: "discover", want: "Found cluster"},
			theirs: call{args: "member list", want: "started, m3"},
		},
		{
			name: "`etcdctl` with `get`", set: questions, goals: quick,
			ours:   call{args: "etcdctl get " + siteKey, want: siteValue},
			theirs: call{args: "get " + siteKey, want: siteValue},
		},
		{
			name: "`smoke-test`", set: questions, needsProxy: true,
			ours:   call{args: "smoke-test", want: `delete +ok`},
			theirs: call{args: "put smoke test", want: "OK"},
		},
		{
			name: "`clients --for 100ms`", in: []string{baseSituation},
			ours: call{args: "clients --for 100ms", want: "No requests"},
		},
		{
			name: "`promote` with `--dry-run`", in: []string{baseSituation},
			ours: call{args: promoteArgs + " --dry-run -- --unsafe-no-fsync", want: "from 3 to 4 members"},
		},
		{
			name: "`defrag`, nothing to do", set: questions, goals: map[damage]limit{noDamage: {atMost: 1000}, replacedMachine: {atMost: 1000}},
			ours:   call{args: "defrag --yes -o json", want: `(?s)("outcome":\s*"little_gain".*){2}`},
			theirs: clusterStatus,
		},
	}
}
