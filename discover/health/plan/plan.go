// Package plan turns a verdict into one plan for the whole cluster. Call [For].
//
// The steps are in the order in which they can be taken: first a quorum, then the alarms, then single members. A
// plan has no step that etcd or etcdops would refuse now, so what only becomes possible later is in the next plan.
// The package does no I/O, and has no sentences: see commands/report. [Etcdctl] writes the commands for the steps.
package plan

import (
	"slices"

	"etcdops/discover/health"
)

// Step is one thing to do.
type Step struct {
	Action  health.Action
	Cause   health.Code // the problem that it solves
	Members health.Rows
	Warning bool     // nothing fails because of that problem yet
	Defrag  *Defrag  // nil unless "etcdops defrag" can take the step now
	IfLost  []Step   // what to do instead if members can't be brought back
	Restart *Restart // nil unless the step needs one

	// Others are further members that play a part. For Recover, they are the other survivors. For a full
	// database, they are the members that MayCrash returns.
	Others health.Rows
}

// The causes that aren't problems of the cluster.
const (
	OwnTLSFails health.Code = "own_tls_fails" // see health.Evidence.OwnTLSFails
	OwnFailed   health.Code = "own_failed"    // see health.Evidence.OwnFailed
	Moved       health.Code = "moved"         // see health.Verdict.Moved
	Recovering  health.Code = "recovering"    // see health.Evidence.Recovering
	Retired     health.Code = "retired"       // the best survivor may be retired: see MayBeRetired
	Limited     health.Code = "limited"       // see health.Limit
	NotReady    health.Code = "not_ready"     // the proxy isn't ready
)

// planner collects the steps for one verdict.
type planner struct {
	*health.Verdict
	steps []Step
}

// For returns the warnings, and then the steps. It returns none for a healthy cluster.
func For(v *health.Verdict) []Step {
	p := &planner{Verdict: v}
	switch e := v.Evidence(); {
	case e.Limit != health.NoLimit && !v.Writes():
		return []Step{{Action: health.Ask, Cause: Limited}}
	case e.Recovering != "" && !v.HasQuorum():
		return []Step{{Action: health.Wait, Cause: Recovering}}
	case v.Has(health.Stray), v.Has(health.NotChosen):
		p.add(health.ChooseData, health.Stray, v.Members)
		p.alarms() // for an operator who keeps this member's data
		return p.steps
	case v.Has(health.BesideEmpty): // any other step would delete the only keys
		p.solve(health.BesideEmpty, health.ChooseData)
		return p.steps
	case v.Has(health.OnlyRemoved):
		accept := []Step{{Action: health.AcceptCluster, Cause: health.OnlyRemoved}}
		return []Step{
			{Action: health.StopMember, Cause: health.OnlyRemoved, Members: v.With(health.OnlyRemoved)},
			{Action: health.Start, Cause: health.OnlyRemoved, Members: health.RowsOf(e.OnlyRemoved.Survivors), IfLost: accept},
		}
	case v.Has(health.Split) && e.ViaProxy && !v.Writes() && !v.HasAlarm() && !v.Has(health.AtQuota):
		return []Step{{Action: health.AcceptCluster, Cause: health.Split}}
	case v.Has(health.Split): // any other step could join the halves
		return []Step{{Action: health.ChooseHalf, Cause: health.Split}}
	}

	p.warnings()
	warnings := p.steps
	for n := range warnings {
		warnings[n].Warning = true
	}

	p.steps = nil
	p.repairs()
	p.ownFailure()
	judgeRestarts(v, p.steps, warnings)
	return append(warnings, p.steps...)
}

// ForUnreadyProxy returns what to do in addition, if the proxy that was asked isn't ready.
func ForUnreadyProxy(v *health.Verdict) []Step {
	if slices.ContainsFunc(For(v), func(s Step) bool { return !s.Warning }) {
		return nil
	}
	return []Step{{Action: health.Ask, Cause: NotReady}}
}

// repairs adds the steps for what already fails.
func (p *planner) repairs() {
	hasServed := func(m health.Row) bool { return len(m.ClientURLs) > 0 || m.Answers() } // storing that URL is a cluster's first write
	switch blocked := p.PortTaken().Without(p.with(health.Corrupt, health.OtherHalf)...); {
	case len(blocked) > 0: // the commands of later steps might need that proxy
		p.steps = append(p.steps, Step{Action: health.FreePort, Cause: health.Stopped, Members: blocked, IfLost: p.ifLost(health.Stopped, blocked)})
	case len(p.Members) > 1 && !slices.ContainsFunc(p.Members, hasServed):
		p.firstQuorum()
	case p.Has(health.OtherCluster):
		p.otherCluster()
	case !p.HasQuorum():
		p.add(health.Examine, Moved, p.Moved())
		p.access()
		p.quorum()
	default:
		p.add(health.SetPeerURL, Moved, p.Moved())
		p.access()
		p.alarms()
		p.solve(health.WritesFail, health.Examine)
		p.members()
		if p.needsRoom() && len(MayCrash(p.Verdict)) > 0 { // the voters that are down come first
			p.full()
		}
	}
}

// ownFailure is for this machine's member, if its agent knows why the member isn't running. It gives that cause to the
// step that starts the member. If there is no such step, it puts one at the beginning of the plan.
func (p *planner) ownFailure() {
	e := p.Evidence()
	own := p.Members.Where(func(m *health.Row) bool { return e.OwnFailed && e.Own != nil && m.ID == e.Own.ID })
	isItsStart := func(s Step) bool { return s.Action == health.Start && len(s.Members) == 1 && own.Has(&s.Members[0]) }
	if n := slices.IndexFunc(p.steps, isItsStart); n >= 0 {
		p.steps[n].Cause = OwnFailed
	} else if len(own) > 0 {
		p.steps = slices.Insert(p.steps, 0, Step{Action: health.Start, Cause: OwnFailed, Members: own})
	}
}

// add adds a step, unless it has no members.
func (p *planner) add(action health.Action, cause health.Code, members health.Rows) {
	if len(members) > 0 {
		p.steps = append(p.steps, Step{Action: action, Cause: cause, Members: members})
	}
}

// solve adds a step for the members with a problem, if there are any.
func (p *planner) solve(cause health.Code, action health.Action) { p.add(action, cause, p.With(cause)) }

func (p *planner) warnings() {
	p.solve(health.PeerExpires, health.RenewPeerCertificate)
	p.solve(health.Expires, health.RenewCertificate)
	if p.Has(health.OurClock) {
		p.steps = append(p.steps, Step{Action: health.SetClock, Cause: health.OurClock})
	}
	for _, m := range p.With(health.WrongClock) {
		p.add(health.SetClock, health.WrongClock, health.Rows{m})
	}
	if p.Writes() {
		p.nearlyFull()
	}
	p.solve(health.LeftBehind, health.DiscardData)
	switch odd, own := p.With(health.OtherPeerURL).Without(p.Moved()...), p.Evidence().Own; {
	case len(p.Members) == 1 && p.Members[0].HasNewPeerURLs():
		p.add(health.SetPeerURL, health.OtherPeerURL, odd)
	case own != nil && odd.ByID(own.ID) != nil: // a promoted member, whose settings we can change too
		p.add(health.Examine, health.OtherPeerURL, odd)
	default: // only the operator knows if it has moved
		p.add(health.Examine, Moved, odd)
	}
	if !p.Has(health.Unlinked) { // a follower passes keep-alives on to the leader's peer URL
		p.add(health.Examine, health.CallsFail, p.With(health.CallsFail).Where(failsForNoReason))
	}
	if p.State == health.Good {
		p.memberList()
	}
}

// memberList is for mistakes that do no harm yet. Other problems come first, and may solve them.
func (p *planner) memberList() {
	p.solve(health.LocalPeerURL, health.SetPeerURL)
	for _, same := range p.Only(health.SameName) {
		p.add(health.Rename, health.SameName, same.Members[1:])
	}
	for _, m := range p.With(health.Learner).Without(p.With(health.Behind)...) {
		p.add(health.PromoteLearner, health.Learner, health.Rows{m})
	}
}

// access is for members that this machine can't ask because of certificates. Nothing else is known about them.
func (p *planner) access() {
	switch {
	case !p.Evidence().OwnTLSFails:
		p.solve(health.OurCertificate, health.RenewClientCertificate)
	case len(p.Members.Answering()) > 0: // so the CA works; the members that answer may ask for no certificate
		p.add(health.RenewClientCertificate, OwnTLSFails, p.with(health.OurCertificate))
	default:
		p.add(health.RenewClientCertificate, OwnTLSFails, p.with(health.OurCertificate, health.ItsCertificate))
		return
	}
	p.solve(health.ItsCertificate, health.RenewCertificate)
}

// with returns the members that have one of the problems, in the order of the table.
func (p *planner) with(codes ...health.Code) health.Rows {
	return p.Members.Where(func(m *health.Row) bool {
		return slices.ContainsFunc(codes, func(code health.Code) bool { return p.With(code).Has(m) })
	})
}
