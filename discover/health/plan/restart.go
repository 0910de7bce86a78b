package plan

import (
	"slices"

	"etcdops/discover/health"
)

// Restart is what the judge says about the restart that a step needs. A plan restarts at most one member.
type Restart struct {
	Member  health.Row // the next one
	Consent Consent
	Reason  string // why the judge doesn't agree
	HasMore bool   // other members of the step follow in later plans
}

// Consent says when a member may be restarted.
type Consent int

// The answers.
const (
	Agreed   Consent = iota // writes continue
	AtRisk                  // writes may stop, but no other step could prevent that
	Refused                 // not before the other problems are solved
	Deferred                // another step restarts a member first
)

// toRestart returns the members that a step has to restart, the leader last.
func toRestart(v *health.Verdict, s *Step) (members health.Rows) {
	switch s.Cause {
	case health.SameName, health.OtherPeerURL:
		if s.Action != health.SetPeerURL { // etcd already listens at the new URL
			members = s.Members
		}
	case health.NotVoting, health.LocalPeerURL:
		if s.Action != health.Remove {
			members = s.Members
		}
	case health.Unusable:
		members = s.Members.Where(func(m *health.Row) bool { return m.LocalURL && s.Action == health.Reach })
	case health.Expires, health.PeerExpires, health.PeerRefused:
		if v.Evidence().RenewalRestarts {
			members = s.Members
		}
	case health.CutOff: // etcd may keep a dead connection for minutes; that guess is worth no risk
		members = s.Members[:1].Where(func(m *health.Row) bool { return m.PeerNoTLS || (!m.PeerLinkUntested && v.MayStop(*m).MayStop) })
	default:
	}
	return members.LeaderLast()
}

// judgeRestarts sets Restart for each step that needs one.
func judgeRestarts(v *health.Verdict, repairs, warnings []Step) {
	var needed []string // if only these members prevent a stop, waiting can't help
	for n := range repairs {
		for _, m := range toRestart(v, &repairs[n]) {
			needed = append(needed, m.Name)
		}
	}
	isTaken := false
	for _, steps := range [][]Step{repairs, warnings} {
		for n := range steps {
			r := nextRestart(v, &steps[n], needed)
			if r != nil && isTaken {
				r.Consent = Deferred
			}
			steps[n].Restart, isTaken = r, isTaken || (r != nil && r.Consent <= AtRisk)
		}
	}
}

// nextRestart returns the first of the step's members with the best answer, or nil if there are none.
func nextRestart(v *health.Verdict, s *Step, needed []string) (best *Restart) {
	members, canReturn := toRestart(v, s), len(v.Refused()) == 0 || s.Cause == health.PeerRefused
	for _, m := range members {
		stop := v.MayStop(m)
		r := &Restart{Member: m, Consent: Refused, Reason: stop.Reason, HasMore: len(members) > 1}
		if stop.MayStop {
			r.Consent = Agreed
		} else if canReturn && !slices.ContainsFunc(stop.PreventedBy, func(name string) bool { return !slices.Contains(needed, name) }) {
			r.Consent = AtRisk
		}
		if best == nil || r.Consent < best.Consent {
			best = r
		}
	}
	return best
}
