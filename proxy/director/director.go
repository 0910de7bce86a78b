// Package director decides where each call goes. Fill in a [Director], start Run, and call Update with each new member
// list. A relay makes a [Session] for each client, and a [Call] for each request.
//
//	probes, failed calls ──events──▶ state.Machine ──actions──▶ probes, relays, the log
//	                                       │
//	                                   snapshot ──▶ sessions and calls; a new one wakes those that wait
//
// On a busy proxy, a call that succeeds only reads the snapshot and changes counters. Waiting calls that need the same
// thing share one event, and new connections share one ping. Otherwise, a backlog would delay the results of probes, and
// a proxy that is short of CPU time would take healthy members for stalled. For the same reason, calls wait for a
// connection in their relay, so that a snapshot only wakes the few that dial.
//
//	Which states can a member have, and what changes them?   state/endpoint.go
//	When does a write wait?                                  state/hold.go
//	When is a call overdue, and what follows?                overdue.go
//	When does a renewal leave its member?                    renewal.go
//	When is a call sent again?                               retry.go
//	When does a write need a leader check?                   leader.go
//	Which member does a client get?                          state/picker.go
//	When is a member slow?                                   state/slow.go
//	How many reads does a slow cluster get?                  state/budget.go
//	How long do open calls stay at a member that fails?      state/drain.go
//	What happens when a member stops?                        state/stop.go
//	Who is a client without a token at an old member?        state/cert_user.go
//	Which members let anybody in?                            state/access.go
//	Which timers are there?                                  timers/timers.go
package director

import (
	"context"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"etcdops/discover/access"
	"etcdops/discover/member"
	"etcdops/proxy/director/probe"
	"etcdops/proxy/director/state"
	"etcdops/proxy/director/timers"
	"etcdops/proxy/stats"
)

// Director chooses the members. Set its exported fields before you call any method.
type Director struct {
	probe.Options
	state.Config
	// SkipLeaderCheck limits the read before a write to the times when writes are overdue.
	SkipLeaderCheck bool
	NoMemberWait    time.Duration // a replacement for timers.NoMemberWait in tests; 0 means none
	Relays          []Relay
	// Changed receives a value when a member fails or comes back, unless that would block. It may be nil.
	Changed chan<- struct{}
	Logger  *slog.Logger // must be set

	// HeldWrites counts the writes that have waited for a leader.
	HeldWrites stats.HeldWrites

	loop    loop
	view    atomic.Pointer[view]
	turn    atomic.Uint64 // counts the choices, so that equal members take turns
	tokens  tokenUses
	logins  loginPace
	waiting waitingWrites
	quorum  stats.History // whether any endpoint serves
}

// Update replaces the member list: see state.ListUpdated. If there are fallbacks, it may block for a second to find out
// whether the fallbacks are needed.
func (d *Director) Update(members []member.Member, fallbacks ...member.Member) {
	d.Report(state.ListUpdated{Members: members, Fallbacks: fallbacks})
	d.await(nil, forever, func(v *view) bool { return !v.IsFallbackUndecided })
}

// AwaitChecks blocks briefly, until all endpoints have been checked. Otherwise, the first clients would get the
// member that answers first, and their watches and tokens would stay there.
func (d *Director) AwaitChecks() {
	d.await(nil, timers.FirstChecks, func(v *view) bool { return d.Prefer.None || len(v.Endpoints) <= 1 || v.AllChecked() })
}

// Access returns what happens to the clients that may not use our certificate.
func (d *Director) Access() access.Verdict { return d.current().Answers.Verdict(d.AllowClientCertCN) }

// AwaitAccess blocks until Access is no longer last. It reports false if ctx is done first.
func (d *Director) AwaitAccess(ctx context.Context, last access.Verdict) bool {
	return d.await(ctx.Done(), forever, func(*view) bool { return d.Access() != last || ctx.Err() != nil }) && ctx.Err() == nil
}

// Pause makes new calls wait until resume is called. It returns when the members have answered the open calls, or when
// those calls are overdue. Calls that wait for an event don't count.
func (d *Director) Pause(ctx context.Context) (resume func()) {
	d.Report(state.Pause{IsOn: true})
	d.await(ctx.Done(), timers.Overdue, func(v *view) bool { return v.IsQuiet || ctx.Err() != nil })
	return func() { d.Report(state.Pause{}) }
}

// Snapshot returns what the director knows now.
func (d *Director) Snapshot() *state.Snapshot { return d.current().Snapshot }

// Endpoints returns all endpoints in their current order.
func (d *Director) Endpoints() []*Endpoint { return slices.Clone(d.current().endpoints) }

// Route returns which members new clients get, and why. It returns nil if no member answers.
func (d *Director) Route() *member.Route {
	v := d.current()
	return v.Route(time.Now(), func(s *state.Status) int64 { return v.endpoint(s).sessions.Load() })
}

// Evidence returns what the director has seen, which includes neither Space nor Writes.
func (d *Director) Evidence() member.ClusterHistory {
	all := member.ClusterHistory{Members: map[member.MemberID]member.History{}, Quorum: d.quorum.Evidence()}
	for _, e := range d.Endpoints() {
		seen := e.history.Evidence()
		if other, ok := all.Members[e.MemberID]; ok { // a member fails when its last URL does
			both := member.History{Good: member.Later(seen.Good, other.Good)}
			if seen.IsBad() && other.IsBad() {
				both.FirstBad, both.LastBad = member.Later(seen.FirstBad, other.FirstBad), member.Later(seen.LastBad, other.LastBad)
			}
			seen = both
		}
		all.Members[e.MemberID] = seen
	}
	return all
}

// record adds to the evidence.
func (d *Director) record(e *Endpoint, observation state.Observation, at time.Time) {
	switch observation {
	case state.SawServing:
		e.history.Good(at)
		d.quorum.Good(at)
	case state.SawOpenLink:
		e.history.Good(at)
		if !d.quorum.Evidence().IsBad() {
			d.quorum.Good(at)
		}
	case state.SawFailure:
		e.history.Bad(at)
	case state.SawOutage:
		d.quorum.Bad(at)
	}
}
