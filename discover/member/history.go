package member

import "time"

// shortly is the longest time between the evidence for a good and for a bad state at which the proxy
// has seen the change. It leaves some room for monitoring that polls once a minute.
const shortly = 75 * time.Second

// History is what is known about a state that is good or bad, such as "the member can serve".
// The zero value knows nothing.
type History struct {
	Good              time.Time // when the state was last seen to be good
	FirstBad, LastBad time.Time // when it was seen to be bad after that; zero if it wasn't
}

// ClusterHistory is what a proxy has seen of the cluster, in its checks and in its clients' responses.
type ClusterHistory struct {
	Members map[MemberID]History // whether each voter can serve
	Quorum  History              // whether any member can serve
	Space   History              // whether the database has space
	Writes  History              // whether writes end in time
}

// IsBad reports whether the state was bad when it was last seen.
func (s History) IsBad() bool { return !s.FirstBad.IsZero() }

// Merge returns what follows from both. A bad state ends with any later evidence for the good one.
func (s History) Merge(other History) History {
	merged := History{Good: Later(s.Good, other.Good)}
	for _, bad := range []time.Time{s.FirstBad, s.LastBad, other.FirstBad, other.LastBad} {
		if !bad.After(merged.Good) {
			continue
		}
		if !merged.IsBad() || bad.Before(merged.FirstBad) {
			merged.FirstBad = bad
		}
		merged.LastBad = Later(merged.LastBad, bad)
	}
	return merged
}

// Since returns when the bad state began. It returns nil if the state isn't bad, or if it wasn't
// seen to be good shortly before.
func (s History) Since() *time.Time {
	if !s.IsBad() || s.FirstBad.Sub(s.Good) > shortly {
		return nil
	}
	return &s.FirstBad
}

// Later returns the later of two times.
func Later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
