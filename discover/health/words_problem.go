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
	alone := func(m *Row) string { return v.describeMembersWith(p.Code, Rows{*m}, "") }
	for _, same := range p.Members.Without(local...).GroupBy(alone) {
		texts = append(texts, v.describeMembersWith(p.Code, same, same.Names("and")))
	}
	return strings.Join(texts, "; ")
}

// describeMembersWith describes a problem of members that have it for the same reason. names are their names.
func (v *Verdict) describeMembersWith(code Code, members Rows, names string) string {
	m := &members[0]
	say := func(ofOne, ofSeveral string) string {
		return names + " " + english.PluralWord(len(members), ofOne, ofSeveral)
	}
	switch behind := v.behind(m); {
	case code == CallsFail:
		return fmt.Sprintf("%s fails at %s", m.Failing[0], names)
	case code == OtherHalf:
		return say("has", "have") + " the data of another half of the cluster"
	case code == DataDiffers:
		return say("has", "have") + " other data than the rest"
	case code == CutOff && m.PeerLinkUntested:
		return say("may have lost its link", "may have lost their links") + " to the leader"
	case code == CutOff:
		return say("is cut off: the leader can't reach it", "are cut off: the leader can't reach them")
	case code == Behind, code == Slow && behind > 0:
		return say("is ", "are ") + humanize.Comma(behind) + " " + english.PluralWord(int(behind), "entry", "") + " behind"
	case code == PortShared:
		return say("shares a port with a proxy, which gets its clients there", "share ports with proxies, which get their clients there")
	case code == NotVoting:
		return say("is a voter only in the member list, and doesn't vote", "are voters only in the member list, and don't vote")
	case code == Snapshot:
		return say("is", "are") + " receiving a snapshot"
	case code == Unstarted && !m.IsOnlyAdded():
		return say("hasn't", "haven't") + " joined the cluster yet"

	// A member that was only added has the name "unstarted", so these read "unstarted member ID …".
	case code == Unstarted && m.Runs():
		return names + " member " + m.ID.String() + " is still joining"
	case code == Unstarted:
		return names + " member " + m.ID.String() + " was added, but has never started"
	case m.IsFork:
		return say("has", "have") + " lost data"
	case m.OtherClusterID != 0 && !m.Answers():
		return fmt.Sprintf("another cluster, %s, answers in place of %s", m.OtherClusterID, names)
	}
	return fmt.Sprintf("%s %s (%s)", say("is", "are"), m.Status, cmp.Or(m.Reason, m.Why.String()))
}

func (v *Verdict) describeLink(from, to *Row) string {
	switch {
	case v.link(to, from) == LinkDown:
		return Rows{*from, *to}.sorted().Names("and") + " can't reach each other"
	case to.PeerLink == LinkDown && (from.Leader || from.LinkTo(to.ID) == ""):
		return v.describeMembersWith(CutOff, Rows{*to}, to.Name)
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
