// Package ask asks an agent or a cluster that package lookup has chosen. Start with an [Asker]: from [Command.Agent], or
// a [Cluster].
//
// There are four, each in its own file: an agent's control socket, the client URL of another user's agent, the cluster
// file of an agent that isn't running, and the cluster itself. Callers don't need to know which one they have.
package ask

import (
	"context"
	"time"

	"etcdops/commands/config"
	"etcdops/commands/console"
	"etcdops/commands/lookup/local"
	"etcdops/discover/health"
	"etcdops/discover/health/collect"
	"etcdops/discover/remote"
)

// Command is the command that asks: where its notes go, and the machine on which it runs.
type Command struct {
	*console.Console
	local.Machine
}

// Agent returns the way to ask an agent. conf has the command's own settings.
func (c Command) Agent(ctx context.Context, a *local.Agent, conf *config.Config) Asker {
	switch {
	case a.Forbidden:
		return newGuest(ctx, c, a, conf)
	case a.NamedDir != "" && !a.Client().IsListening(ctx):
		return &clusterFile{Command: c, agent: a, conf: conf}
	}
	return &socket{c, a, conf}
}

// Asker answers the questions of "proxy members", "proxy discover" and "proxy status". Its errors have an exit
// code and a hint.
type Asker interface {
	// Members collects evidence about the members.
	Members(ctx context.Context, q Question) (*Members, error)
	// Measure reads the members' metrics twice, d apart.
	Measure(ctx context.Context, login remote.Credentials, d time.Duration) (*Measurement, error)
	// Discover searches for the cluster. If none is found, the result says why.
	Discover(ctx context.Context) (*Discovery, error)
	// Status returns what the agent reports about itself, and evidence of this depth about its cluster.
	Status(ctx context.Context, depth health.Depth) (*Status, error)
}

// Question says what to ask the members.
type Question struct {
	Depth health.Depth
	// Collector remembers earlier answers while a command asks repeatedly. It may be nil. An agent has its own.
	Collector *collect.Collector
	// IsQuick means that the search for the member list needn't wait for each machine: see discover.Config. No check sets it.
	IsQuick bool
	// Pool keeps the connections for the next step. It may be nil. With it, the members' clocks aren't read correctly.
	Pool *remote.Pool

	Login remote.Credentials // may be empty; lookup.Target sets it
}

// activity says what a command is waiting for while it asks this question.
func (q Question) activity() string {
	switch q.Depth {
	case health.DepthHeartbeats:
		return "counting the heartbeats between the members"
	case health.DepthLinks, health.DepthFreshLinks:
		return "checking the members and their links"
	default:
		return "waiting for the members' answers"
	}
}

// Searching says what a command is waiting for until it has the member list.
const Searching = "looking for the cluster"
