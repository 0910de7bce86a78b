package health

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/dustin/go-humanize"
	"github.com/dustin/go-humanize/english"
)

// describeAll describes problems in one sentence, without its full stop.
func (v *Verdict) describeAll(problems []Problem) string {
	var texts []string
	for _, p := range problems {
		if text := v.Describe(p); !slices.Contains(texts, text) {
			texts = append(texts, text)
		}
	}
	return strings.Join(texts, "; ")
}

// Describe returns CallsFail, or a problem that isn't a warning, as a part of a sentence. Two problems may have the same text.
func (v *Verdict) Describe(p Problem) string {
	switch p.Code {
	case Split:
		return fmt.Sprintf("the cluster is split into %d with the same ID: %s", len(v.Halves), v.HalfNames())
	case TooFewVoters:
		return fmt.Sprintf("a cluster of %s has no quorum without it", english.Plural(v.Voters, "voter", ""))
	case PeerRefused:
		return v.describeCertificates(p.Members)
	case CannotReturn:
		return "it couldn't come back, because " + v.describeCertificates(p.Members)
	case LinksUnknown:
		return "nothing shows that " + p.Members.Names("and") + " reach each other, and could elect a new leader"
	case Forced:
		return "its next start would remove all other members, because of " + p.Members[0].ForcedBy
	case Unlinked:
		return v.describeLink(&p.Members[0], &p.Members[1])
	case Unsettled:
		return "the link between " + p.Members.sorted().Names("and") + " isn't confirmed yet"
	case Silent:
		return p.Names[0] + " gets no heartbeats from " + p.Members[1:].Names("or")
	case Miscounted:
		return v.describeMiscounted(p.Members)
	default: // the other problems are described for each member, below
	}

	var texts []string
	local := p.Members.Where(func(m *Row) bool { return m.LocalURL && m.Runs() && p.Code == Unusable })
	if len(local) > 0 {
		texts = append(texts, "the health of "+local.Names("and")+" can only be checked from the leader's machine")
	}
	for _, m := range p.Members.Without(local...) {
		if p.Code == CallsFail {
			texts = append(texts, fmt.Sprintf("%s fails at %s", m.Failing[0], m.Name))
		} else {
			texts = append(texts, m.Name+" "+v.describeMember(p.Code, &m))
		}
	}
	return strings.Join(texts, "; ")
}

func (v *Verdict) describeMember(code Code, m *Row) string {
	switch behind := v.behind(m); {
	case code == OtherHalf:
		return "has the data of another half of the cluster"
	case code == DataDiffers:
		return "has other data than the rest"
	case code == CutOff && m.PeerLinkUntested:
		return "may have lost its link to the leader"
	case code == CutOff:
		return "is cut off: the leader can't reach it"
	case code == Behind, code == Slow && behind > 0:
		return "is " + humanize.Comma(behind) + " " + english.PluralWord(int(behind), "entry", "") + " behind"
	case code == PortShared:
		return "shares a port with a proxy, which gets its clients there"
	case code == NotVoting:
		return "is a voter only in the member list, and doesn't vote"
	case code == Snapshot:
		return "is receiving a snapshot"
	case code == Unstarted && !m.IsOnlyAdded():
		return "hasn't joined the cluster yet"

	// A member that was only added has the name "unstarted", so these continue "unstarted member ID …".
	case code == Unstarted && m.Runs():
		return "member " + m.ID.String() + " is still joining"
	case code == Unstarted:
		return "member " + m.ID.String() + " was added, but has never started"
	}
	return fmt.Sprintf("is %s (%s)", m.Status, cmp.Or(m.Reason, m.Why.String()))
}

func (v *Verdict) describeLink(from, to *Row) string {
	switch {
	case v.link(to, from) == LinkDown:
		return Rows{*from, *to}.sorted().Names("and") + " can't reach each other"
	case to.PeerLink == LinkDown && (from.Leader || from.link(to.ID) == ""):
		return to.Name + " " + v.describeMember(CutOff, to)
	}
	return from.Name + " can't reach " + to.Name
}

func (v *Verdict) describeMiscounted(members Rows) string {
	var texts []string
	for _, m := range members {
		texts = append(texts, m.Name+" counts "+v.Miscounted(&m).Names("and"))
	}
	return "the links work, but etcd may refuse the change, because each voter counts another as disconnected: " + strings.Join(texts, ", ")
}

func (v *Verdict) describeCertificates(members Rows) string {
	var texts []string
	for kind, verbs := range [][2]string{expired: {"has expired", "have expired"}, notYetValid: {"isn't valid yet", "aren't valid yet"}, wrongName: {"is for another host", "are for other hosts"}} {
		switch same := members.Where(func(m *Row) bool { return v.certificateFlaw(m) == flaw(kind) }); len(same) {
		case 0: // no member has this flaw
		case 1:
			texts = append(texts, "the peer certificate of "+same[0].Name+" "+verbs[0])
		default:
			texts = append(texts, "the peer certificates of "+same.Names("and")+" "+verbs[1])
		}
	}
	return strings.Join(texts, "; ")
}
