package discover

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize/english"

	"etcdops/discover/member"
)

// Health counts the voters by status, and reports alarms and warnings of all members.
func Health(members []MemberStatus) member.Health {
	var h member.Health
	for _, m := range members {
		if m.Role == RoleVoter {
			h.Add(m.Status)
			switch m.PeerLink {
			case LinkDown:
				h.CutOff++
			case LinkUnconfirmed:
				h.Unconfirmed++
			}
		}
		h.Limit = cmp.Or(h.Limit, m.limit)
	}
	all := Members(members)
	h.HasLeader = len(all.With(Full))+len(all.With(Corrupt)) > 0
	switch {
	case len(all.WithAlarm("CORRUPT")) > 0:
		h.Alarm = "Writes fail: members have different data (alarm CORRUPT). Reads fail too."
	case len(all.WithAlarm("NOSPACE")) > 0:
		h.SetFull()
	default:
		h.Warning = warning(all)
	}
	if differing := all.With(DataDiffers); len(differing) > 0 {
		h.Differs = "Reads may be wrong: the data of " + differing.Names("and") + " differs."
	}
	return h
}

// warning returns a sentence for each thing that may stop writes later.
func warning(all Members) string {
	var texts []string
	if slices.ContainsFunc(all, func(m MemberStatus) bool { return m.NeedsUser }) {
		texts = append(texts, "Alarms are unknown, because auth is enabled.")
	}
	if full := all.Where((*MemberStatus).IsNearlyFull); len(full) > 0 {
		m := slices.MaxFunc(full, func(a, b MemberStatus) int { return cmp.Compare(a.DBSize*100/a.DBQuota, b.DBSize*100/b.DBQuota) })
		texts = append(texts, fmt.Sprintf("The database of %s is %d%% full; writes stop at 100%%.", m.Name, m.DBSize*100/m.DBQuota))
	}
	switch wrong, isOurs := all.WrongClocks(); {
	case isOurs:
		texts = append(texts, "This machine's clock is wrong.")
	case len(wrong) > 0:
		texts = append(texts, "The clock of "+wrong.Names("and")+" is wrong.")
	}
	if ending := all.EndingCertificates(); len(ending) > 0 {
		when := "within a day"
		if days := int(time.Until(ending[0].Certificate.NotAfter).Hours() / 24); days > 0 {
			when = "in " + english.Plural(days, "day", "")
		}
		texts = append(texts, fmt.Sprintf("The certificate of %s expires %s.", ending[0].Name, when))
	}
	return strings.Join(texts, " ")
}

// IsNearlyFull reports whether the database has reached 80 % of a known quota.
func (s *MemberStatus) IsNearlyFull() bool { return s.DBQuota > 0 && s.DBSize*100/s.DBQuota >= 80 }

// Members are rows of the members table.
type Members []MemberStatus

// Where returns the members for which is returns true.
func (ms Members) Where(is func(*MemberStatus) bool) Members {
	return slices.DeleteFunc(slices.Clone(ms), func(m MemberStatus) bool { return !is(&m) })
}

// With returns the members that have a problem.
func (ms Members) With(problem Problem) Members {
	return ms.Where(func(m *MemberStatus) bool { return m.Problem == problem })
}

// WithAlarm returns the members that report an alarm, such as NOSPACE.
func (ms Members) WithAlarm(kind string) Members {
	return ms.Where(func(m *MemberStatus) bool { return strings.Contains(strings.Join(m.Alarms, " "), kind) })
}

// Voters returns the members that aren't learners.
func (ms Members) Voters() Members {
	return ms.Where(func(m *MemberStatus) bool { return m.Role == RoleVoter })
}

// Answering returns the members that have answered.
func (ms Members) Answering() Members {
	return ms.Where(func(m *MemberStatus) bool { return m.Status == member.Healthy || m.Status == member.Unhealthy })
}

// Leader returns the leader of the latest term, or nil.
func (ms Members) Leader() (leader *MemberStatus) {
	for n, row := range ms {
		if row.Leader && (leader == nil || row.RaftTerm > leader.RaftTerm) {
			leader = &ms[n]
		}
	}
	return leader
}

// WrongClocks returns the members whose clocks differ from ours. If several answer and all of them agree
// with each other, it is our clock that is wrong.
func (ms Members) WrongClocks() (wrong Members, isOurs bool) {
	wrong = ms.Where(func(m *MemberStatus) bool { return m.ClockOffset != 0 })
	agree := wrong.Where(func(m *MemberStatus) bool {
		return max(m.ClockOffset-wrong[0].ClockOffset, wrong[0].ClockOffset-m.ClockOffset) <= 2
	})
	return wrong, len(agree) > 1 && len(agree) == len(ms.Answering())
}

// EndingCertificates returns the members whose certificates expire soon, the earliest first.
func (ms Members) EndingCertificates() Members {
	ending := ms.Where(func(m *MemberStatus) bool { return m.Certificate.EndsSoon() })
	slices.SortStableFunc(ending, func(a, b MemberStatus) int { return a.Certificate.NotAfter.Compare(b.Certificate.NotAfter) })
	return ending
}

// Names returns the names for a sentence, such as "m1, m2 or m3" for the word "or".
func (ms Members) Names(word string) string {
	var names []string
	for _, m := range ms {
		names = append(names, m.Name)
	}
	return english.WordSeries(names, word)
}
