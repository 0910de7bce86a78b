package health

import (
	"slices"
	"strings"

	"github.com/dustin/go-humanize/english"

	"etcdops/discover/member"
)

// Unchecked is evidence that an answer lacks.
type Unchecked struct {
	Code   Gap      `json:"code"`
	Names  []string `json:"members"`
	Reason string   `json:"reason"` // what wasn't checked and why, for people
}

// Gap is the kind of evidence that is missing.
type Gap string

// The gaps.
const (
	NotAsked           Gap = "not_asked"         // the depth was DepthStatus
	NoMetrics          Gap = "links"             // these members don't show their links
	NoStatus           Gap = "status"            // these members run, but their client URLs only work on their own machines
	OldList            Gap = "member_list"       // see Evidence.OldList and Evidence.ListUnconfirmed
	WhoseData          Gap = "data"              // the alarm CORRUPT doesn't say whose data is wrong
	HeartbeatsNotAsked Gap = "silent_links"      // the depth wasn't DepthHeartbeats, so a link that drops all packets may count as up
	NoHeartbeats       Gap = "heartbeats"        // the same at DepthHeartbeats: see Row.Uncounted
	PeerPortClosed     Gap = "peer_certificates" // this machine can't reach these members' peer URLs
	PeerTrust          Gap = "peer_trust"        // the members may have settings with which they accept these members' unusual certificates
	NoUser             Gap = "alarms"            // with auth, a member only shows its alarms and its log to a user
	NoLog              Gap = "revisions"         // the same, if /health has shown the alarms
	NotProbed          Gap = "writes"            // a WriteProbe was wanted for these members' versions, but wasn't possible
	FormerURLs         Gap = "former_members"    // see Evidence.NotNear
	NoMembers          Gap = "members"           // see Limit
)

// unchecked returns the evidence that a claim lacks. The claim depends on the data and the certificates of members, and
// on the links between the voters in linked.
func (v *Verdict) unchecked(members, linked Rows) (gaps []Unchecked) {
	add := func(code Gap, members Rows) {
		if len(members) > 0 {
			gaps = append(gaps, Unchecked{code, members.names(), v.describeGap(code, members)})
		}
	}

	onlyKnownToLeader := linked.Without(linked.Answering()...)
	add(NoStatus, onlyKnownToLeader)
	if len(linked) < 2 { // there is no link to check
		linked = nil
	}
	switch depth := v.evidence.Depth; {
	case v.evidence.Limit != NoLimit:
		add(NoMembers, v.Members)
	case depth == DepthStatus:
		add(NotAsked, linked)
	default:
		read := linked.Where(func(m *Row) bool { return len(m.Links) > 0 })
		add(NoMetrics, linked.Answering().Without(read...))
		add(NoHeartbeats, read.Where(func(m *Row) bool { return m.Uncounted }))
		if depth != DepthHeartbeats {
			add(HeartbeatsNotAsked, read)
		}
		add(PeerPortClosed, members.Where(func(m *Row) bool {
			return len(v.Members) > 1 && m.PeerCertificate == nil && !m.PeerNoTLS && len(member.SecureURLs(m.PeerURLs)) > 0
		}))
		add(PeerTrust, members.Where(v.hasUnverifiedPeerCert))
	}

	if v.evidence.OldList || (v.evidence.ListUnconfirmed && v.evidence.Limit == NoLimit) {
		add(OldList, v.Members)
	}
	if len(v.evidence.NotNear) > 0 {
		add(FormerURLs, v.Members)
	}
	if v.Has(Corrupt) && !slices.ContainsFunc(v.Members, func(m Row) bool { return v.hasWrongData(&m) }) {
		add(WhoseData, members)
	}
	if probe := v.evidence.Probe; probe != nil && !probe.Done {
		add(NotProbed, members.Where((*Row).mayHideFailingWrites))
	}
	hidden := NoUser
	if v.evidence.Alarm != nil {
		hidden = NoLog
	}
	add(hidden, members.Where(func(m *Row) bool { return m.NeedsUser }))
	return gaps
}

// hasUnverifiedPeerCert reports whether a member's peer certificate is unusual, so that it may only work with another CA
// or a second certificate.
func (v *Verdict) hasUnverifiedPeerCert(m *Row) bool {
	c := m.PeerCertificate
	if c == nil || c.AutoTLS || len(v.Members) == 1 {
		return false
	}
	seen := v.Members.Where(func(other *Row) bool { return other.PeerCertificate != nil })
	sameIssuer := seen.Where(func(other *Row) bool { return other.PeerCertificate.Issuer == c.Issuer })
	hasUsualIssuer := 2*len(sameIssuer) > len(seen)
	return c.Doubtful || !hasUsualIssuer
}

// hasGap reports whether this kind of evidence is missing.
func (v *Verdict) hasGap(code Gap) bool {
	return slices.ContainsFunc(v.Unchecked, func(u Unchecked) bool { return u.Code == code })
}

// NotChecked returns the sentence about the missing evidence, without some kinds, or "".
func NotChecked(gaps []Unchecked, except ...Gap) string {
	var texts []string
	for _, gap := range gaps {
		if !slices.Contains(except, gap.Code) {
			texts = append(texts, gap.Reason)
		}
	}
	if len(texts) == 0 {
		return ""
	}
	return "Not checked: " + strings.Join(texts, "; ") + "."
}

func (v *Verdict) describeGap(code Gap, members Rows) string {
	names := members.Names("and")
	switch code {
	case NotAsked:
		return "the links between them"
	case NoMetrics:
		if members[0].ID == 0 {
			return "the links between them, because the member list needs a login"
		}
		return "the links of " + names + ", because there is no /metrics at the client port"
	case NoStatus:
		return "the data and the links of " + names + ", which this machine can't ask"
	case OldList:
		if v.evidence.ListUnconfirmed {
			return "whether the cluster has other members"
		}
		return "whether members were added or removed, because the list can't be refreshed"
	case WhoseData:
		return "whose data is wrong, because the alarm doesn't say"
	case HeartbeatsNotAsked:
		return "packet loss"
	case NoHeartbeats:
		return "whether links of " + names + " drop all packets, because etcd's version or --raft-read-timeout is unusual"
	case PeerPortClosed:
		return "the peer " + english.PluralWord(len(members), "certificate", "") + " of " + names + ", because this machine can't reach port " + peerPorts(members)
	case PeerTrust:
		return "whether the others accept the peer " + english.PluralWord(len(members), "certificate", "") + " of " + names + ", because the issuer or the key usage is unusual"
	case NoUser:
		return "alarms and differing data, because auth is enabled and there is no --user"
	case NoLog:
		return "differing data, because auth is enabled and there is no --user"
	case FormerURLs:
		return "whether another half runs at " + english.WordSeries(v.evidence.NotNear, "or") + ", for which only --check waits"
	case NotProbed:
		return "a write"
	case NoMembers: // its text is the default, below
	}
	return "the other members, which only root can ask"
}

// peerPorts lists the ports of the members' peer URLs.
func peerPorts(members Rows) string {
	var ports []string
	for _, m := range members {
		for _, raw := range m.PeerURLs {
			if u, err := member.ParseURL(raw); err == nil && !slices.Contains(ports, u.Port()) {
				ports = append(ports, u.Port())
			}
		}
	}
	return strings.Join(ports, ", ")
}
