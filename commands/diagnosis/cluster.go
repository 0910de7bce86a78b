// Package diagnosis decides what "proxy members" and "proxy status" conclude from their answers, and whether their checks
// pass. Call [OfCluster] or [OfAgent]. It asks nobody, and has no sentences: package report makes those.
//
// health.Judge judges the members. This package adds what only a command knows, and judges this machine's agent.
// The whole way has five steps:
//
//  1. A collect.Collector asks the members, and returns evidence: who answered what, and what couldn't be asked. The agent
//     adds what its proxy has seen.
//  2. health.Judge turns the evidence into a verdict: a state, and problems with codes.
//  3. This package completes the evidence for the judge, and decides whether a check passes.
//  4. Package plan puts the remedies in order.
//  5. Package report turns codes and steps into sentences, and into commands that fit the platform.
package diagnosis

import (
	"slices"

	"etcdops/commands/lookup/ask"
	"etcdops/discover/health"
)

// Result is the outcome of a check.
type Result int

// The results. If several apply, a check returns the one that says most about the cause.
const (
	Passed Result = iota

	Limited     // this user can only ask the proxy, so the other members are unknown
	Unconfirmed // auth hides the member list, so members may be missing
	Unhealthy   // the verdict has a problem that isn't a warning

	LockedOut  // see Agent.Lockout and Agent.LockoutFile
	NotReady   // the proxy or member isn't ready
	WritesFail // the cluster accepts no writes
	OwnSilent  // see Agent.OwnSilent
)

// Cluster is the diagnosis of a cluster.
type Cluster struct {
	*health.Verdict
	// MissedList means that the login wasn't refused, but hasn't brought the member list, as without a quorum.
	MissedList bool
}

// OfCluster completes the evidence in answers, and judges it.
func OfCluster(answers *ask.Members) *Cluster {
	e := &answers.Evidence
	missedList := e.ListUnconfirmed && answers.Login.Name != "" && !needsUser(e.Members)

	e.Managed = answers.Platform.ManagesMembers()
	e.RenewalRestarts = answers.Platform.RenewalRestarts()
	e.ViaProxy = answers.HasProxy
	e.OwnFailed = answers.OwnFailure != nil
	e.OwnTLSFails = answers.OwnTLSFault != ""

	c := &Cluster{health.Judge(*e), missedList}
	if c.Writes() { // the agent's last failure is over
		e.WritesFailSince = nil
	}
	return c
}

func needsUser(rows health.Rows) bool {
	return slices.ContainsFunc(rows, func(m health.Row) bool { return m.NeedsUser })
}

// IsHealthy reports whether nothing is known to fail. There may be warnings, and things that couldn't be checked.
func (c *Cluster) IsHealthy() bool {
	return c.Writes() && !slices.ContainsFunc(c.Problems, func(p health.Problem) bool { return !p.Warning })
}

// IsSound reports whether writes work, and all clients see the same data.
func (c *Cluster) IsSound() bool {
	return c.Writes() && !c.Has(health.DataDiffers) && !c.Has(health.Split) && !c.Has(health.Stray) && !c.Has(health.BesideEmpty)
}

// Check returns the result of "members --check": Passed, Limited, Unhealthy or Unconfirmed.
func (c *Cluster) Check() Result {
	switch {
	case c.Evidence().Limit != health.NoLimit:
		return Limited
	case c.State != health.Good:
		return Unhealthy
	case c.MissedList:
		return Unconfirmed
	}
	return Passed
}

// CheckEvidence returns Passed if the evidence is enough for MayStop, and otherwise Limited or Unconfirmed. named are the
// members that the operator's word selects.
func (c *Cluster) CheckEvidence(named health.Rows) Result {
	isKnownVoter := len(named) == 1 && named[0].ID != 0 && named[0].Role == health.RoleVoter
	switch e := c.Evidence(); {
	case e.Limit != health.NoLimit:
		return Limited
	case c.MissedList && !c.HasQuorum() && isKnownVoter: // the answer is no, whatever the list is
		return Passed
	case e.ListUnconfirmed, e.OldList && needsUser(c.Members):
		return Unconfirmed
	}
	return Passed
}
