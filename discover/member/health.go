package member

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/dustin/go-humanize/english"
)

// The states of a member.
const (
	Healthy     = "healthy"     // it served a read; a voter needs a quorum for that
	Unhealthy   = "unhealthy"   // it answers, but can't serve a read, or reports an alarm
	Unreachable = "unreachable" // it doesn't answer at any of its client URLs
	Unstarted   = "unstarted"   // added to the cluster, but never started
	Unknown     = "unknown"     // it has no client URL
)

// Health is the health of a cluster, as far as the caller knows. Learners don't count.
type Health struct {
	Voters    int    `json:"voters"`
	Healthy   int    `json:"healthy"`           // voters that are Healthy
	Answering int    `json:"answering"`         // voters that are Healthy or Unhealthy
	Alarm     string `json:"alarm,omitempty"`   // why writes fail although there is a quorum
	Warning   string `json:"warning,omitempty"` // what may stop writes later
	Differs   string `json:"differs,omitempty"` // says which members have other data than the rest

	Full      bool `json:"-"` // the alarm is NOSPACE
	HasLeader bool `json:"-"` // a member with an alarm has one, although it isn't healthy

	CutOff      int `json:"cut_off,omitempty"`     // healthy voters that the leader can't reach at their peer URLs
	Unconfirmed int `json:"unconfirmed,omitempty"` // healthy voters for which that is unknown

	// Limit says what the caller, who can only ask a proxy, doesn't know. The numbers then prove nothing
	// about the other members.
	Limit string `json:"limit,omitempty"`
}

// Add counts a voter with this state, such as Healthy.
func (h *Health) Add(state string) {
	h.Voters++
	if state == Healthy {
		h.Healthy++
	}
	if state == Healthy || state == Unhealthy {
		h.Answering++
	}
}

// Writable reports whether writes work. One healthy voter proves that there is a quorum, even if we can't
// reach the others.
func (h Health) Writable() bool { return h.Healthy > 0 && h.Alarm == "" }

// IsGood reports whether all voters are healthy, none is cut off, and writes work.
func (h Health) IsGood() bool {
	return h.Writable() && h.Healthy-h.CutOff == h.Voters && h.Limit+h.Differs == ""
}

// Quorum returns how many voters are needed for writes.
func (h Health) Quorum() int { return h.Voters/2 + 1 }

// LacksQuorum reports whether writes fail because too few voters answer.
func (h Health) LacksQuorum() bool {
	return h.Voters > 0 && h.Healthy == 0 && !h.HasLeader && h.Answering < h.Quorum()
}

// SetFull records the alarm NOSPACE.
func (h *Health) SetFull() {
	h.Full, h.Alarm, h.Warning = true, "Writes fail: the database is full (alarm NOSPACE).", ""
	if h.HasLeader || h.Healthy > 0 {
		h.Alarm += " Reads work."
	}
}

// String returns the verdict. If writes fail, it begins with that and the reason.
func (h Health) String() string {
	good := h.Healthy - h.CutOff
	text := fmt.Sprintf("%d of %d members healthy.", good, h.Voters)
	if h.CutOff > 0 {
		text = fmt.Sprintf("%d of %d members healthy, %d cut off.", good, h.Voters, h.CutOff)
	} else if good == h.Voters {
		text = fmt.Sprintf("%d members, all healthy.", h.Voters)
	}
	spare := good - h.Quorum()
	switch {
	case h.Voters == 0:
		return "No members."
	case h.Limit != "" && h.Writable():
		text = "Writes work. " + h.Limit
	case h.Limit != "":
		text = cmp.Or(h.Alarm, "Writes fail.") + " " + h.Limit
	case h.Answering == 0:
		return "Writes fail: no member can be reached from here. Reads fail too."
	case h.LacksQuorum():
		return fmt.Sprintf("Writes fail: %d of %d members %s, and %d are needed.", h.Answering, h.Voters, english.PluralWord(h.Answering, "answers", "answer"), h.Quorum())
	case h.Alarm != "":
		return h.Alarm
	case h.Healthy == 0:
		return fmt.Sprintf("Writes fail: there is no working leader, although %d of %d members answer.", h.Answering, h.Voters)
	case h.Differs != "":
		text = h.Differs + " Writes work."
	case h.Voters == 1:
		text = "1 member, healthy."
	case spare > 0:
		text += fmt.Sprintf(" Writes survive the loss of %d.", spare)
	case spare < 0 && h.Answering < h.Quorum():
		text += " Writes work, but most members can't be reached from here."
	case good < h.Voters:
		text += " Writes work; losing one more stops them."
	default:
		text += " Losing one stops writes."
	}
	return strings.TrimSpace(text + " " + h.Warning)
}
