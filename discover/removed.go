package discover

import (
	"context"
	"slices"

	"etcdops/discover/member"
)

// This file keeps a proxy from returning to the members that a recovery has removed: see member.Removed. Unlike
// halves.go, it doesn't need both sides to answer at the same time. earlier.go decides who is banned.

// removedIn returns the removed members that an answer still lists.
func (s *search) removedIn(a *PeerAnswer) member.Removed {
	if a.err != nil || a.ClusterID != s.last.ClusterID {
		return nil
	}
	return s.last.Removed.In(a.list)
}

// isFromSurvivor reports whether an answer is from a voter of the last list.
func (s *search) isFromSurvivor(a *PeerAnswer) bool {
	return slices.ContainsFunc(a.list, func(m member.Member) bool { return m.IsAt(a.URL) && member.HasID(votersOf(s.last.Members), m.ID) })
}

// readmit forgets the removed members that a survivor lists again, as after a restore. The survivor must have a leader,
// because a member also lists removed members while it replays its log.
func (s *search) readmit(ctx context.Context, a *PeerAnswer) {
	back := s.removedIn(a)
	if len(back) == 0 || !s.isFromSurvivor(a) || len(s.witnesses(ctx, []PeerAnswer{*a})) == 0 {
		return
	}
	s.last.Removed = slices.DeleteFunc(slices.Clone(s.last.Removed), func(m member.Member) bool { return back.Has(m.ID) })
	s.others = slices.DeleteFunc(slices.Clone(s.others), func(h member.Half) bool { return len(back.In(h.Members)) > 0 })
}

// onlyRemoved returns a *member.OnlyRemovedError if that is why a search has failed, or else nil.
func (s *search) onlyRemoved() (err error) {
	for _, a := range s.peers {
		switch removed := s.removedIn(&a); {
		case len(removed) == 0: // this answer says nothing about removed members
		case s.isFromSurvivor(&a):
			return nil
		default:
			err = &member.OnlyRemovedError{ClusterID: a.ClusterID, Removed: removed, Survivors: votersOf(s.last.Members)}
		}
	}
	return err
}
