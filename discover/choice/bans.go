package choice

import (
	"slices"

	"etcdops/discover/member"
)

// This file keeps a proxy from returning to the voters that a recovery has removed: see member.Removed. Unlike
// halves.go, it doesn't need both sides to answer at the same time. decide in outdated.go says who is banned, because
// a recovery looks like an outdated list until a witness confirms it.
//
// Members that have left in the ordinary way are banned too, if the proxy sees a quorum disappear at once: because it was
// off meanwhile, or because the last member of a shrunk cluster has restarted, and has briefly returned its old list.
// docs/reference/discovery.md lists the cases in which a ban fails.

// bannedIn returns the banned members that an answer still lists.
func (s *search) bannedIn(a Answer) member.Removed {
	if a.Err != nil || a.ClusterID != s.last.ClusterID {
		return nil
	}
	return s.last.Removed.In(a.Members)
}

// isFromSurvivor reports whether an answer is from a voter of the last list, at a URL that this voter advertises.
func (s *search) isFromSurvivor(a Answer) bool {
	survivors := member.Voters(s.last.Members)
	return slices.ContainsFunc(a.Members, func(m member.Member) bool { return m.IsAt(a.URL) && member.HasID(survivors, m.ID) })
}

// liftBansIfRestored forgets the banned members that a survivor lists again, as after a restore. The survivor must be
// a witness, because a member also lists removed members while it replays its log.
func (s *search) liftBansIfRestored(a Answer) {
	back := s.bannedIn(a)
	if len(back) == 0 || !s.isFromSurvivor(a) || len(s.askForWitnesses(0, a)) == 0 {
		return
	}
	s.last.Removed = where(s.last.Removed, func(m member.Member) bool { return !back.Has(m.ID) })
	s.last.Others = where(s.last.Others, func(h member.Half) bool { return len(back.In(h.Members)) == 0 })
}

// onlyRemoved returns the banned members that have answered, if that is why a search has failed. Otherwise, it returns nil.
func (s *search) onlyRemoved() (only *member.OnlyRemovedError) {
	for _, p := range s.peers {
		switch banned := s.bannedIn(p.Answer); {
		case len(banned) == 0: // this answer says nothing about banned members
		case s.isFromSurvivor(p.Answer): // it replays its log, and will soon give a good list
			return nil
		default:
			only = &member.OnlyRemovedError{ClusterID: p.ClusterID, Removed: banned, Survivors: member.Voters(s.last.Members)}
		}
	}
	return only
}
