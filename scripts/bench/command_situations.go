//go:build linux

package main

import "slices"

// situation is a column of the commands load.
type situation struct {
	name    string
	members int // at the start, so a machine that is replaced counts
	data    backup
	damage  damage
	noProxy bool // the commands find the cluster through ETCD_INITIAL_CLUSTER
}

// damage is what has happened to the cluster's last member.
type damage int

const (
	noDamage        damage = iota
	deadMachine            // its machine drops all packets
	replacedMachine        // the same, and it was removed, but the initial cluster still has it
	deadLink               // the leader can't connect to its peer port
)

const baseSituation = "base"

// allSituations returns the base case, and then its variations.
func allSituations() []situation {
	small, large := backup{keys: 750, valueSize: 1000}, backup{keys: 10_000, valueSize: 100_000}
	return []situation{
		{name: baseSituation, members: 3, data: small},
		{name: "no-proxy", members: 3, data: small, noProxy: true},
		{name: "7-members", members: 7, data: small},
		{name: "1gb", members: 3, data: large},
		{name: "dead", members: 3, data: small, damage: deadMachine},
		{name: "replaced", members: 4, data: small, damage: replacedMachine},
		{name: "replaced-no-proxy", members: 4, data: small, damage: replacedMachine, noProxy: true},
		{name: "dead-link", members: 3, data: small, damage: deadLink},
	}
}

func (s situation) load() string { return commandsLoad + "-" + s.name }

func (s situation) metric(c timedCommand) string { return s.name + ": " + c.name + " ms" }

// commands returns the rows that are measured in the situation.
func (s situation) commands() []timedCommand {
	return slices.DeleteFunc(allTimedCommands(), func(c timedCommand) bool {
		switch {
		case s.damage == deadLink:
			return c.name != checkRow
		case c.only != nil:
			return !slices.Contains(c.only, s.name)
		}
		return c.needsProxy && s.noProxy
	})
}
