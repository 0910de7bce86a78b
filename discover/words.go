package discover

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"etcdops/discover/choice"
	"etcdops/discover/member"
	"etcdops/discover/prose"
)

// This file has the errors and the log of a search.

// ErrDisagree is wrapped by errors of Refresh if two members return different member lists. The
// last list is used until they agree, but for at most two refreshes.
var ErrDisagree = errors.New("peers disagree about the members")

// errorOf returns why no list has won, or nil. See Resolve for the kinds.
func (s *search) errorOf(ctx context.Context, chosen choice.Choice) error {
	switch failure := chosen.Failure; {
	case failure.Code == "":
		return nil
	case failure.Code == choice.VotersDisagree:
		return disagreement(chosen.Winner, chosen.Rival)
	case s.badFlags != nil:
		return s.badFlags
	case failure.Code == choice.Cancelled:
		return fmt.Errorf("%w: %w", ErrNoCluster, context.Cause(ctx))
	case failure.Code == choice.NoBootstrap:
		return fmt.Errorf("%w: %w", ErrNoCluster, s.reports[failure.Source].err)
	case failure.Code == choice.WrongCluster:
		return fmt.Errorf("%w: %w", ErrNoCluster, &member.WrongClusterError{Pinned: chosen.Pin.ID, Seen: failure.Seen, Fork: failure.Fork, PinnedBy: s.pinnedBy(chosen.Pin)})
	case failure.Code == choice.OnlyRemoved:
		return prose.AlsoWrap(failure.Removed, ErrNoCluster)
	}
	return noMember(s.describeSources(chosen))
}

func disagreement(first, second choice.Answer) error {
	firstNames, secondNames := names(first.Members), names(second.Members)
	if firstNames == secondNames {
		return fmt.Errorf("%w: %s and %s list different URLs for %s", ErrDisagree, first.URL, second.URL, firstNames)
	}
	return fmt.Errorf("%w: %s lists %s; %s lists %s", ErrDisagree, first.URL, firstNames, second.URL, secondNames)
}

// NoMemberError is an ErrNoCluster that names the peers and sources that failed, with the causes.
type NoMemberError prose.Text

func (e NoMemberError) Error() string { return e.Prose().String() }

// Prose returns the text, for prose.OfError.
func (e NoMemberError) Prose() prose.Text { return "no member reached: " + prose.Text(e) }

// Is makes errors.Is find ErrNoCluster.
func (e NoMemberError) Is(target error) bool { return target == ErrNoCluster }

// noMember describes why the sources failed. If only the peers of one source failed, the source's
// name is left out.
func noMember(sources []Source) NoMemberError {
	var failed []string
	var causes []prose.Text
	peersOnly := true
	for _, s := range sources {
		if s.State == SourceFailed {
			failed, causes = append(failed, s.Name), append(causes, s.cause)
			peersOnly = peersOnly && len(s.URLs) > 0
		}
	}
	if peersOnly && len(causes) == 1 {
		return NoMemberError(causes[0] + unusedFile(sources[0]))
	}
	return NoMemberError(groupByCause(failed, causes) + unusedFile(sources[0]))
}

// unusedFile describes a cluster file that wasn't tried because of its flags, or returns "". It leaves out
// these flags, because clients see the text and a discovery token is a secret.
func unusedFile(file Source) prose.Text {
	if file.State != SourceNotUsed {
		return ""
	}
	return prose.F("; the cluster file isn't used: %s; if its members are still the right ones, name one in the flags: %s", file.cause, joinSome(file.URLs, ", "))
}

// groupByCause returns "NAME, NAME: CAUSE; NAME: CAUSE", with each cause once. Long lists end with "…".
func groupByCause(names []string, causes []prose.Text) prose.Text {
	var groups []prose.Text
	namesOf := map[prose.Text][]string{}
	for i, cause := range causes {
		namesOf[cause] = append(namesOf[cause], names[i])
	}
	for i, cause := range causes {
		if slices.Index(causes, cause) == i {
			groups = append(groups, prose.F("%s: %s", joinSome(namesOf[cause], ", "), cause))
		}
	}
	return prose.Join(some(groups), "; ")
}

// joinSome is like strings.Join, but ends a long list with "…".
func joinSome(list []string, separator string) string { return strings.Join(some(list), separator) }

func some[T ~string](list []T) []T {
	const maxShown = 5
	if len(list) > maxShown {
		return append(list[:maxShown:maxShown], "…")
	}
	return list
}

// logSearch logs how a search went.
func (s *search) logSearch(chosen choice.Choice) {
	for _, peer := range chosen.Peers {
		if peer.WasAsked() {
			a := s.describePeer(peer, chosen)
			s.log.Debug("peer asked", "peer_url", a.URL, "state", a.State, "reason", a.Reason)
		}
	}
	if len(chosen.Attempts) > 0 {
		for _, report := range s.describeSources(chosen) {
			s.log.Debug("source settled", "source", report.Name, "state", report.State, "reason", report.Reason)
		}
	}
	if chosen.Rule != "" {
		s.log.Debug("member list chosen", "peer_url", chosen.Winner.URL, "reason", chosen.Rule)
	}

	if stray := chosen.Stray; stray != nil {
		s.log.Warn("not following a stray member", "cluster_id", chosen.Pin.ID, "other_cluster_id", stray.ClusterID, "url", stray.URL, "reason", whyStray(chosen))
	}
	for _, attempt := range chosen.Attempts {
		for _, other := range attempt.Beside {
			s.log.Warn("the source also leads to another cluster", "cluster_id", chosen.Pin.ID, "other_cluster_id", other.ClusterID, "url", other.URL,
				"hint", prose.F("to follow the other cluster, which lacks the writes to this one, restart with --cluster-id %s", other.ClusterID))
		}
		if attempt.Voucher != nil && attempt.Code == choice.Used {
			s.log.Warn("using the member list of etcd's own proxy", "reason", describeVoucher(attempt.Voucher), "hint", "name a running member in the settings")
		}
	}
}

// logChange logs what a proxy's new list changes.
func (s *search) logChange(last member.List, chosen choice.Choice) {
	next := chosen.Next.List
	if saved := s.file.List.ClusterID; len(last.Members) == 0 && saved != 0 && saved != next.ClusterID {
		s.log.Warn("following a different cluster from the one in the cluster file", "before", saved, "now", next.ClusterID)
	}
	if chosen.Rule == choice.ChangedList {
		s.log.Warn("peers still disagree about the members, using the new list", "peer_url", chosen.Winner.URL, "members", names(next.Members))
	}
	if others := halfNames(next.Others); others != "" && others != halfNames(last.Others) {
		s.log.Error("the cluster is split, serving only one half", "cluster_id", next.ClusterID, "serving", names(without(next.Members, next.Others)), "not_serving", others,
			"reason", "each half takes its own writes whenever it has a leader",
			"hint", prose.F("to choose a half, see `etcdops help split`; only if you can lose the writes of this half, stop etcd in it, and run: `etcdops proxy accept-cluster %s`", next.ClusterID))
	}
	if next.StrayOf != 0 && last.StrayOf == 0 {
		s.log.Error("refusing all requests until a cluster is chosen", "cluster_id", next.ClusterID, "other_cluster_id", next.StrayOf,
			"reason", "the proxy has found a cluster of one, but its source also leads to a cluster with a higher revision",
			"hint", prose.F("to follow that cluster, which lacks the writes to this one, run `etcdops proxy accept-cluster %s`; for the steps, see `etcdops proxy status`", next.StrayOf))
	}
	if len(chosen.NewBans) > 0 {
		s.log.Warn("a quorum of voters has left at once, and gets no requests if it comes back", "removed", names(chosen.NewBans), "members", names(next.Members))
	}
}

func names(members []member.Member) string {
	var list []string
	for _, m := range member.SortedByID(members) {
		switch {
		case !m.Started():
			list = append(list, m.ID.String()+" (unstarted)")
		case m.IsLearner:
			list = append(list, m.Name+" (learner)")
		default:
			list = append(list, m.Name)
		}
	}
	return strings.Join(list, ", ")
}

// without returns the members that are in none of the halves.
func without(members []member.Member, halves []member.Half) []member.Member {
	return slices.DeleteFunc(slices.Clone(members), func(m member.Member) bool {
		return slices.ContainsFunc(halves, func(h member.Half) bool { return h.Has(m) })
	})
}

// halfNames names the members of the halves for the log.
func halfNames(halves []member.Half) string {
	var texts []string
	for _, half := range halves {
		texts = append(texts, names(half.Members))
	}
	return strings.Join(texts, "; ")
}
