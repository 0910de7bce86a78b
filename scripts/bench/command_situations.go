//go:build linux

package main

import (
	"slices"
	"time"
)

// situation is a column of the commands load.
type situation struct {
	name    string
	members int // at the start, so a machine that is replaced counts
	data    backup
	damage  damage
	noProxy bool // the commands find the cluster through ETCD_INITIAL_CLUSTER

	roundTrip time.Duration // from the commands' machines to the members, which are near each other
	tls       bool          // the members advertise https, at tlsPort
	rows      rowSet
	extra     bool // the load "commands" leaves it out
}

// rowSet selects the commands of a situation.
type rowSet int

const (
	questions rowSet = 1 << iota // the commands that change nothing, or only a key
	changes                      // backup, and the commands that change the cluster
)

// damage is what has happened to the cluster's last member.
type damage int

const (
	noDamage        damage = iota
	deadMachine            // its machine drops all packets
	replacedMachine        // the same, and it was removed, but the initial cluster still has it
	deadLink               // the leader can't connect to its peer port
)

// The situations that rows refer to.
const (
	baseSituation   = "base"
	mediumSituation = "30mb"
	sevenSituation  = "7-members"
	largeSituation  = "1gb"
	linkSituation   = "dead-link"
	tlsSituation    = "far-tls"
)

// allSituations returns the base case, and then its variations.
func allSituations() []situation {
	var (
		small  = backup{keys: 750, valueSize: 1000}
		medium = backup{keys: 22_500, valueSize: 1000}
		large  = backup{keys: 10_000, valueSize: 100_000}
	)
	return []situation{
		{name: baseSituation, members: 3, data: small, rows: questions},
		{name: "no-proxy", members: 3, data: small, noProxy: true, rows: questions},
		{name: mediumSituation, members: 3, data: medium, rows: changes},
		{name: sevenSituation, members: 7, data: medium, rows: questions | changes},
		{name: largeSituation, members: 3, data: large, rows: questions | changes},
		{name: "far", members: 3, data: medium, roundTrip: farRoundTrip, rows: changes},
		{name: "far-7-members", members: 7, data: medium, roundTrip: farRoundTrip, rows: changes, extra: true},
		{name: "far-1gb", members: 3, data: large, roundTrip: farRoundTrip, rows: changes, extra: true},
		{name: tlsSituation, members: 3, roundTrip: 300 * time.Millisecond, tls: true, noProxy: true},
		{name: "dead", members: 3, data: small, damage: deadMachine, rows: questions},
		{name: "replaced", members: 4, data: small, damage: replacedMachine, rows: questions},
		{name: "replaced-no-proxy", members: 4, data: small, damage: replacedMachine, noProxy: true, rows: questions},
		{name: linkSituation, members: 3, data: small, damage: deadLink},
	}
}

func (s situation) load() string { return commandsLoad + "-" + s.name }

func (s situation) metric(row string) string { return s.name + ": " + row }

// commands returns the rows that are measured in the situation.
func (s situation) commands() []timedCommand {
	return slices.DeleteFunc(allTimedCommands(), func(c timedCommand) bool {
		if slices.Contains(c.in, s.name) {
			return false
		}
		return c.set&s.rows == 0 || c.needsProxy && s.noProxy
	})
}
