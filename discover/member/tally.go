package member

import (
	"fmt"

	"github.com/dustin/go-humanize/english"
)

// The states of a member.
const (
	Healthy     = "healthy"     // it served a read; a voter needs a quorum for that
	Unhealthy   = "unhealthy"   // it answers, but can't serve a read, or reports an alarm
	Unreachable = "unreachable" // it doesn't answer at any of its client URLs
	Unstarted   = "unstarted"   // in the member list, but has never joined
	Unknown     = "unknown"     // it can't be asked
)

// Quorum returns how many of these voters are needed for writes.
func Quorum(voters int) int { return voters/2 + 1 }

// Tally counts the voters by their states. It predicts nothing: package health does that.
type Tally struct {
	Voters    int `json:"voters"`
	Healthy   int `json:"healthy"`   // voters that are Healthy
	Answering int `json:"answering"` // voters that are Healthy or Unhealthy
	Learners  int `json:"-"`         // only for String
}

// Add counts a voter with this state, such as Healthy.
func (t *Tally) Add(state string) {
	t.Voters++
	if state == Healthy {
		t.Healthy++
	}
	if state == Healthy || state == Unhealthy {
		t.Answering++
	}
}

// Quorum returns how many voters are needed for writes.
func (t Tally) Quorum() int { return Quorum(t.Voters) }

// Noun returns the word for those who are counted. Beside a learner, "member" would leave one out.
func (t Tally) Noun() string {
	if t.Learners > 0 {
		return "voter"
	}
	return "member"
}

// String says how many voters are healthy or, if none is, why writes fail. One healthy voter proves that there
// is a quorum, even if we can't reach the others.
func (t Tally) String() string {
	noun := t.Noun()
	switch {
	case t.Voters == 0:
		return "No members."
	case t.Answering == 0:
		return "Writes fail from here, and so do reads: no member can be reached. The cluster may still serve others."
	case t.Healthy == 0 && t.Answering < t.Quorum():
		return fmt.Sprintf("Writes fail: %d of %d %ss %s, and %d are needed.", t.Answering, t.Voters, noun, english.PluralWord(t.Answering, "answers", "answer"), t.Quorum())
	case t.Healthy == 0:
		return fmt.Sprintf("Writes fail: there is no working leader, although %d of %d %ss answer.", t.Answering, t.Voters, noun)
	case t.Healthy < t.Voters:
		return fmt.Sprintf("%d of %d %ss healthy.", t.Healthy, t.Voters, noun)
	case t.Learners > 0:
		return fmt.Sprintf("%s and %s, all healthy.", english.Plural(t.Voters, "voter", ""), english.Plural(t.Learners, "learner", ""))
	case t.Voters == 1:
		return "1 member, healthy."
	}
	return fmt.Sprintf("%d members, all healthy.", t.Voters)
}
