package choice

import (
	"etcdops/discover/member"
)

// This file is about a member that has lost its data, and runs alone with its old IDs: see member.Past.IsFork. Its list
// looks like that after a recovery, and it is its own witness. Only its mark tells the two apart. If its list counted,
// the proxy would ban the members that still have the data.

// past returns what is known of the history of an answer's cluster. Like the bans, it holds even if the flags have changed.
func (s *search) past(a Answer) member.Past {
	for _, past := range []member.Past{s.known.Past, s.file.Past} {
		if past.ClusterID == a.ClusterID && s.known.Purpose != Accept {
			return past
		}
	}
	return member.Past{}
}

// checkMark returns why a short list doesn't count, or "". It asks nobody about any other list.
func (s *search) checkMark(a Answer) PeerCode {
	if !s.past(a).MayFork(a.Listed()) {
		return ""
	}
	mark := s.askForRevision(a).Mark
	switch {
	case s.isFork(a, mark):
		return Fork

	// The peer port opens before the client port. But given endpoints may be the only way to a client port, and the list
	// of this machine's member is needed for its repair. There, the earlier list stays until a witness shows its mark.
	case mark.Member == 0 && len(s.given())+len(s.known.OwnURLs) == 0:
		return NoMark
	}
	return ""
}

// isFork reports whether a member of an answer's list is a fork, and adds it to Choice.Forks if so.
func (s *search) isFork(a Answer, mark member.Mark) bool {
	mark.IsFork = member.HasID(a.Listed(), mark.Member) && s.past(a).IsFork(mark, a.Members)
	if mark.IsFork {
		s.forks = append(s.forks, mark)
	}
	return mark.IsFork
}
