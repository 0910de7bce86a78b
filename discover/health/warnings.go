package health

import (
	"cmp"
	"slices"
	"time"

	"github.com/dustin/go-humanize"

	"etcdops/discover/member"
)

const (
	nearlyFull  = 80                  // per cent of the quota
	expiresSoon = 30 * 24 * time.Hour // how long before a certificate's expiry the warning begins
)

// findWarnings adds what the proxy works around, and what may stop writes later. The most urgent member comes first in each problem.
func (v *Verdict) findWarnings() {
	all := v.Members
	v.warn(CallsFail, all.Where(func(m *Row) bool { return len(m.Failing) > 0 }))
	v.warn(NearlyFull, all.filledTo(nearlyFull))

	wrong := all.Where(func(m *Row) bool { return m.ClockOffset != 0 })
	agree := wrong.Where(func(m *Row) bool {
		return max(m.ClockOffset-wrong[0].ClockOffset, wrong[0].ClockOffset-m.ClockOffset) <= 2
	})
	if len(agree) > 1 && len(agree) == len(all.Answering()) {
		v.warn(OurClock, wrong)
	} else {
		v.warn(WrongClock, wrong)
	}

	v.warn(Expires, v.expiring(all, func(m *Row) *Certificate { return m.Certificate }))
	v.warn(PeerExpires, v.expiring(all.Without(v.Refused()...), func(m *Row) *Certificate { return m.PeerCertificate }))

	v.findListMistakes()
	if v.evidence.Own == nil {
		return
	}
	switch own := all.ByID(v.evidence.Own.ID); {
	case own == nil: // this machine's member isn't in the list, so there is nothing to compare
	case own.Answers() && v.evidence.Own.Silent: // this machine is a clone, so its URLs say nothing about the member
	case !own.Serves && slices.ContainsFunc(all, func(m Row) bool { return m.OtherClusterID != 0 }):
		v.warn(LeftBehind, Rows{*own})
	case !member.SamePeerURLs(own.PeerURLs, v.evidence.Own.PeerURLs) && !v.Has(OtherPeerURL):
		v.warn(OtherPeerURL, Rows{*own})
	}
}

// findListMistakes adds what is probably a mistake in the member list.
func (v *Verdict) findListMistakes() {
	all := v.Members.Where(func(m *Row) bool { return m.ID != 0 })
	v.warn(LocalPeerURL, all.Where(v.hasLocalPeerURL))
	v.warn(OtherPeerURL, all.Where(func(m *Row) bool { return v.mayHaveMoved(m) || m.LostAddress != "" }))
	started := all.Where(func(m *Row) bool { return !m.IsOnlyAdded() })
	for _, name := range slices.Compact(started.names()) {
		if same := started.Where(func(m *Row) bool { return m.Name == name }); len(same) > 1 && !v.Has(Split) {
			v.warn(SameName, same)
		}
	}
	v.warn(Learner, all.Serving().Where(func(m *Row) bool { return m.Role == RoleLearner && !m.Promoting }))
}

// mayHaveMoved reports whether a member's NewPeerURLs matter. Beside other members, they only do if they can explain a
// problem. Otherwise, the listed address may be right, as behind NAT, where a member may not even reach its own client URL.
func (v *Verdict) mayHaveMoved(m *Row) bool {
	if len(v.Members) == 1 {
		return m.HasNewPeerURLs() && !v.Has(LocalPeerURL)
	}
	faults := slices.DeleteFunc(slices.Clone(v.Problems), func(p Problem) bool { return p.Warning || p.Code == Full })
	return m.HasNewPeerURLs() && concerned(faults).Has(m) && (m.PeerLink == LinkDown || !v.Hidden().Has(m))
}

// Moved returns this machine's member if it runs at its new address, while the others look for it at the old one. If it
// doesn't answer, the settings may be the outdated side. A learner doesn't count, because a new URL could make it NotVoting.
func (v *Verdict) Moved() Rows {
	return v.Members.Voters().Answering().Where(func(m *Row) bool { return len(v.Members) > 1 && v.mayHaveMoved(m) })
}

// HasNewPeerURLs reports whether the member's settings have another address than the member list.
func (r *Row) HasNewPeerURLs() bool { return len(r.NewPeerURLs) > 0 }

// hasLocalPeerURL reports whether a member's peer URLs only work on its own machine, although the cluster is for
// several. Members that share a machine may use them, and their links show that.
func (v *Verdict) hasLocalPeerURL(m *Row) bool {
	switch {
	case len(m.PeerURLs) == 0 || !member.OnlyLocal(m.PeerURLs...):
		return false
	case len(v.Members) == 1:
		return m.AnsweredAt != "" && !member.OnlyLocal(m.AnsweredAt)
	}
	isMissed := m.PeerLink == LinkDown || (m.Status == member.Unstarted && !m.Heard)
	return isMissed && slices.ContainsFunc(v.Members, func(other Row) bool { return !member.OnlyLocal(other.PeerURLs...) })
}

func (v *Verdict) warn(code Code, members Rows) {
	if len(members) > 0 {
		p := newProblem(code, members...)
		p.Warning = true
		v.Problems = append(v.Problems, p)
	}
}

// expiring returns the members with a certificate that expires soon, the earliest first.
func (v *Verdict) expiring(members Rows, of func(*Row) *Certificate) Rows {
	ending := members.Where(func(m *Row) bool { return of(m).endsBefore(v.evidence.At.Add(expiresSoon)) })
	slices.SortStableFunc(ending, func(a, b Row) int { return of(&a).NotAfter.Compare(of(&b).NotAfter) })
	return ending
}

// endsBefore reports whether the certificate is refused at that time because of its age. c may be nil.
func (c *Certificate) endsBefore(t time.Time) bool {
	return c != nil && !c.AutoTLS && c.NotAfter.Before(t)
}

// filledTo returns the members whose files have at least this per cent of their quotas, the fullest first.
func (rs Rows) filledTo(percent int64) Rows {
	full := rs.Where(func(m *Row) bool { return m.percentFull() >= percent })
	slices.SortStableFunc(full, func(a, b Row) int { return cmp.Compare(b.percentFull(), a.percentFull()) })
	return full
}

// percentFull returns the size of the database in per cent of the quota, or 0 if that is unknown.
func (r *Row) percentFull() int64 {
	if r.DBQuota <= 0 {
		return 0
	}
	return max(r.DBSize, 0) * 100 / r.DBQuota
}

// OnlyNeedsDefrag reports whether a defragmentation alone would leave the file well below the size at which it is
// nearly full. The file may be larger than the quota, and grows again by a few per cent with the next writes.
func (r *Row) OnlyNeedsDefrag() bool {
	limit := r.DBSize
	if r.DBQuota > 0 {
		limit = min(limit, r.DBQuota)
	}
	return r.DBInUse > 0 && r.DBInUse*100 <= limit*(nearlyFull-10)
}

// WereNeverCompacted reports whether a member shows that the cluster still has all of its history.
func (rs Rows) WereNeverCompacted() bool {
	return slices.ContainsFunc(rs, func(m Row) bool { return m.Serves && m.CompactRevision < 0 })
}

// HaveNoHistory reports whether a member shows that a compaction would delete nothing.
func (rs Rows) HaveNoHistory() bool {
	return slices.ContainsFunc(rs, func(m Row) bool { return m.Serves && m.Revision > 0 && m.CompactRevision >= m.Revision })
}

// CopySize returns about how much free disk space lets each of the members be defragmented, such as "12 MB".
func (rs Rows) CopySize() string {
	var size int64
	for _, m := range rs {
		size = max(size, cmp.Or(m.DBInUse, m.DBSize))
	}
	return humanize.Bytes(uint64(size + size/5)) // etcd only fills the pages of the copy to 90%, and the text is rounded
}
