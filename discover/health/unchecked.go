package health

import (
	"slices"

	"etcdops/discover/member"
)

// Unchecked is evidence that an answer lacks.
type Unchecked struct {
	Code   Gap                  `json:"code"`
	Names  member.Array[string] `json:"members"`
	Reason string               `json:"reason"` // what wasn't checked and why, for people
}

// Gap is the kind of evidence that is missing.
type Gap string

// The gaps.
const (
	NotAsked       Gap = "not_asked"         // the depth was Glance
	NoMetrics      Gap = "links"             // these members don't show their links
	OldList        Gap = "member_list"       // see Evidence.OldList
	WhoseData      Gap = "data"              // the alarm CORRUPT doesn't say whose data is wrong
	NotListened    Gap = "silent_links"      // the depth was Look, so a link that drops all packets may count as up
	NoHeartbeats   Gap = "heartbeats"        // the same at the depth Listen: see Row.Uncounted
	PeerPortClosed Gap = "peer_certificates" // this machine can't reach these members' peer URLs
	PeerTrust      Gap = "peer_trust"        // the members may have settings with which they accept these members' unusual certificates
	NoUser         Gap = "alarms"            // with auth, a member only shows its alarms and its log to a user
	NoMembers      Gap = "members"           // see Limit
)

// unchecked returns what is unknown about the certificates of some members, and about the links between others.
func (v *Verdict) unchecked(members, linked Rows) (gaps member.Array[Unchecked]) {
	add := func(code Gap, members Rows) {
		if len(members) > 0 {
			gaps = append(gaps, Unchecked{code, members.names(), v.describeGap(code, members)})
		}
	}
	if len(linked) < 2 {
		linked = nil
	}
	switch depth := v.evidence.Depth; {
	case v.evidence.Limit != NoLimit:
		add(NoMembers, v.Members)
	case depth == Glance:
		add(NotAsked, linked)
	default:
		read := linked.Where(func(m *Row) bool { return len(m.Links) > 0 })
		add(NoMetrics, linked.Without(read...))
		add(NoHeartbeats, read.Where(func(m *Row) bool { return m.Uncounted }))
		if depth == Look {
			add(NotListened, read)
		}
		add(PeerPortClosed, members.Where(func(m *Row) bool {
			return len(v.Members) > 1 && m.PeerCertificate == nil && !m.PeerNoTLS && len(securePeerURLs(m.PeerURLs)) > 0
		}))
		add(PeerTrust, members.Where(v.isDoubtful))
	}
	if v.evidence.OldList {
		add(OldList, v.Members)
	}
	if v.Has(Corrupt) && !slices.ContainsFunc(v.Members, func(m Row) bool { return v.hasWrongData(&m) }) {
		add(WhoseData, members)
	}
	add(NoUser, members.Where(func(m *Row) bool { return m.NeedsUser }))
	return gaps
}

// isDoubtful reports whether a member's peer certificate only works with another CA or a second certificate.
func (v *Verdict) isDoubtful(m *Row) bool {
	c := m.PeerCertificate
	if c == nil || c.AutoTLS || len(v.Members) == 1 {
		return false
	}
	seen := v.Members.Where(func(other *Row) bool { return other.PeerCertificate != nil })
	return c.Doubtful || 2*len(seen.Where(func(other *Row) bool { return other.PeerCertificate.Issuer == c.Issuer })) <= len(seen)
}

// hasGap reports whether this kind of evidence is missing.
func (v *Verdict) hasGap(code Gap) bool {
	return slices.ContainsFunc(v.Unchecked, func(u Unchecked) bool { return u.Code == code })
}
