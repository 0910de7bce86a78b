package promote

// Phase is how far this machine is on its way from proxy to member and back. It follows from the
// journal alone, so a process that starts after a crash is in the same phase as the one before it.
type Phase string

// The phases. A promotion leads from PhaseProxy down to PhaseMember. Its undo and a demotion lead back.
const (
	PhaseProxy      Phase = "proxy"       // there is no journal
	PhasePlanned    Phase = "planned"     // the learner may have been added
	PhaseLearner    Phase = "learner"     // etcd may have been started
	PhaseMaybeVoter Phase = "maybe-voter" // the learner catches up, and may already be a voter
	PhaseVoter      Phase = "voter"       // the member may not serve yet
	PhaseFinishing  Phase = "finishing"   // clients connect to etcd; a proxy that still runs completes its requests
	PhaseMember     Phase = "member"

	PhaseCancelling Phase = "cancelling" // the learner is being removed, and etcd was never started
	PhaseUndoing    Phase = "undoing"    // the learner is being removed
	PhaseUndone     Phase = "undone"     // the learner has been removed, but its files haven't

	PhaseLeaving Phase = "leaving" // clients connect to the proxy, and the member is being removed
	PhaseLeft    Phase = "left"    // the member has been removed, but its data hasn't been set aside
)

// phases says what depends on the phase. For etcd 3.4, see journal.rules.
var phases = map[Phase]phaseRules{
	// parts that run, after a restart, --continue, --abort, if etcd exits
	PhaseProxy:      {proxyPart, waits, refuses, refuses, staysDown},
	PhasePlanned:    {proxyPart, waits, promotes, undoes, staysDown},
	PhaseLearner:    {proxyPart | etcdPart, waits, promotes, undoes, staysDown},
	PhaseMaybeVoter: {proxyPart | etcdPart, waits, promotes, undoes, restartsOrUndoes},
	PhaseVoter:      {proxyPart | etcdPart, promotes, promotes, undoes, restarts},
	PhaseFinishing:  {etcdPart, promotes, promotes, refuses, endsProcess},
	PhaseMember:     {etcdPart, waits, refuses, keepsMember, endsProcess},
	PhaseCancelling: {proxyPart, waits, undoes, undoes, staysDown},
	PhaseUndoing:    {proxyPart | etcdPart, waits, undoes, undoes, restarts},
	PhaseUndone:     {proxyPart, undoes, undoes, undoes, staysDown},
	PhaseLeaving:    {proxyPart | etcdPart, waits, demotes, keepsMember, restarts},
	PhaseLeft:       {proxyPart, demotes, demotes, demotes, staysDown},
}

// phaseRules say which parts run in a phase, and what a restart, --continue, --abort and the exit of etcd do then.
type phaseRules struct {
	runs                           parts
	onRestart, onContinue, onAbort action
	onExit                         exitRule
}

// parts is a set of the parts that a process starts in addition to the agent, which always runs.
type parts int

const (
	proxyPart parts = 1 << iota
	etcdPart
)

// action is what the Promoter does next.
type action int

const (
	waits       action = iota // for --continue or --abort, if a change is in progress
	refuses                   // the command
	promotes                  // takes the remaining steps of the promotion
	undoes                    // the promotion; this is refused if the cluster lists the new member as a voter
	demotes                   // takes the remaining steps of the demotion
	keepsMember               // ends the demotion, if there is one
)

// exitRule is what happens if etcd exits. A member that was removed from the cluster is never restarted.
type exitRule int

const (
	staysDown        exitRule = iota
	restartsOrUndoes          // if etcd fails on its own while a promotion is running, the promotion is undone
	restarts                  // the quorum may need the member
	endsProcess               // with etcd's exit code, so that the service manager restarts both
)

// rules returns the row of the current phase, adapted to the member's etcd. j may be nil.
func (j *journal) rules() phaseRules {
	r := phases[j.phase()]
	switch {
	case j.outside() != nil:
		r.runs, r.onRestart = proxyPart, waits
	case r.runs == proxyPart|etcdPart && !j.Plan.Binary.SharesPorts(): // clients have no endpoint, so nothing waits
		r.runs, r.onRestart = etcdPart, r.onContinue
	}
	return r
}

// phase returns the phase that the entries lead to. j may be nil.
func (j *journal) phase() Phase {
	if j == nil {
		return PhaseProxy
	}
	phase, undo := PhasePlanned, ""
	for _, e := range j.entries {
		if e.Step == stepUndo {
			undo = e.Event
		} else if next, ok := phaseAfter[[2]string{e.Step, e.Event}]; ok {
			phase = next
		}
	}
	switch { // a demotion is recorded as an undo after the hand-over
	case undo == eventBegin && phase.IsMember():
		return PhaseLeaving
	case undo == eventRemoved && phase.IsMember():
		return PhaseLeft
	case undo == eventBegin && phase == PhasePlanned:
		return PhaseCancelling
	case undo == eventBegin:
		return PhaseUndoing
	case undo == eventRemoved:
		return PhaseUndone
	}
	return phase
}

// phaseAfter contains the entries of a promotion with which a phase begins.
var phaseAfter = map[[2]string]Phase{
	{StepStart, eventBegin}:   PhaseLearner,
	{StepCatchUp, eventBegin}: PhaseMaybeVoter,
	{StepCatchUp, eventDone}:  PhaseVoter,
	{StepHandOver, eventDone}: PhaseFinishing,
	{StepFinish, eventDone}:   PhaseMember,
}

// IsMember reports whether etcd has replaced the proxy. For the other phases, see Promoter.NeedsProxy.
func (p Phase) IsMember() bool { return phases[p].runs == etcdPart }

// IsUndo reports whether a promotion is being undone.
func (p Phase) IsUndo() bool { return phases[p].onContinue == undoes }

// IsDemotion reports whether a member is becoming a proxy again.
func (p Phase) IsDemotion() bool { return phases[p].onContinue == demotes }

// IsChanging reports whether a promotion, its undo or a demotion is in progress, or was interrupted.
func (p Phase) IsChanging() bool { return phases[p].onContinue != refuses }

// CanAbort reports whether --abort may still undo the change in progress.
func (p Phase) CanAbort() bool {
	return p != PhaseVoter && p != PhaseMember && (phases[p].onAbort == undoes || phases[p].onAbort == keepsMember)
}
