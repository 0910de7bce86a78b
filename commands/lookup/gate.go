package lookup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/dustin/go-humanize/english"

	"etcdops/commands/console"
	"etcdops/commands/lookup/ask"
	"etcdops/discover"
	"etcdops/discover/health"
	"etcdops/discover/health/plan"
	"etcdops/discover/member"
	"etcdops/discover/prose"
	"etcdops/promote/etcd"
)

// Purpose is what a command does with its cluster. It decides what the gate refuses.
type Purpose int

// The purposes. Those after Check change or save a cluster, so they don't guess between two (law 7 in docs/design.md).
const (
	Show     Purpose = iota // the command shows what it finds; nothing is refused
	Discover                // the same for a proxy's search, which combines all sources
	Check                   // scripts act on the result, so it must be about the right etcd
	Use                     // the command reads or writes at one member, also in a split
	Save                    // it saves a snapshot
	Replace                 // it saves a snapshot over an older file, whatever that has
	Maintain                // it changes the whole cluster
	Delete                  // it also deletes data, so even a doubt is a reason to refuse
)

func (p Purpose) saves() bool { return p == Save || p == Replace }

// ErrRefused is wrapped by each refusal of the gate.
var ErrRefused = errors.New("refused")

// gate returns the answer on which the command may act, or a refusal. Each answer passes it, so a command needs no such
// guards of its own.
func (t *Target) gate(ctx context.Context, q ask.Question, answer *ask.Members) (*ask.Members, error) {
	if t.purpose <= Check {
		t.nameInAdvice(ctx, answer)
	}
	if t.purpose < Check {
		return answer, nil
	}

	answer = t.withHiddenLists(ctx, q, answer)
	verdict, err := health.Judge(answer.Evidence), t.checkOwnMember(answer)
	if t.purpose > Check {
		err = cmp.Or(t.checkIdentity(ctx, answer), checkStray(answer, verdict), err, t.checkSplit(ctx, answer, verdict), t.checkEmpty(ctx, answer, verdict))
	} else if slices.ContainsFunc(answer.Foreign, claimsWithoutQuorum) { // the verdict reports the other stray members
		err = cmp.Or(err, checkStray(answer, verdict))
	}
	if t.purpose == Check {
		err = cmp.Or(err, t.checkAlone(answer, verdict))
	}
	if err != nil {
		return nil, t.refusal(err, answer)
	}
	t.passed = answer.ClusterID
	return answer, nil
}

// claimsWithoutQuorum reports whether a cluster with keys lists our only member, but can't confirm that list.
func claimsWithoutQuorum(other member.Foreign) bool {
	return other.Revision > member.EmptyRevision && !other.NeedsUser && !other.ListsMember
}

// refusal completes an error of the gate. If the target has brought the TLS files, the --endpoints in the hint needs them too.
func (t *Target) refusal(err error, answer *ask.Members) error {
	var flags []string
	for _, flag := range (plan.Etcdctl{Files: answer.TLSFiles}).TLSFlags(answer.Evidence.Members) {
		flags = append(flags, "--"+flag.Name, flag.Value)
	}
	failure, isFailure := errors.AsType[*console.Failure](err)
	if isFailure && len(flags) > 0 && (t.isLocal || t.agent != nil) {
		failure.Hint += prose.F("; beside --endpoints, add `%s`", console.Quote(flags...))
	}
	if isFailure && t.purpose == Check { // it may pass later
		failure.Code = console.ExitNoCluster
	}
	return prose.AlsoWrap(err, ErrRefused)
}

// nameInAdvice makes the commands in the advice name the target with a flag, if the gate might refuse them otherwise.
func (t *Target) nameInAdvice(ctx context.Context, answer *ask.Members) {
	mayRefuse := answer.Stray != nil || answer.LacksFileMember || t.unread != nil || t.defaults != nil || len(t.others(ctx, answer)) > 0
	switch {
	case !mayRefuse:
	case t.agent == nil:
		answer.NeedsEndpoints = true
	case !t.isEtcdctlsEndpoint(ctx):
		answer.NamedDir = t.agent.DataDir
	}
}

// withHiddenLists asks again with GateLogin if auth has hidden a member list that could show a stray member or a split.
func (t *Target) withHiddenLists(ctx context.Context, q ask.Question, answer *ask.Members) *ask.Members {
	isOtherHidden := slices.ContainsFunc(answer.Foreign, func(other member.Foreign) bool { return other.NeedsUser })
	mayBeSplit := answer.ListUnconfirmed && len(answer.Evidence.Members) > 1 && !answer.HasProxy // a proxy stays with one half
	switch q.Login = t.GateLogin; {
	case q.Login.Name == "", !isOtherHidden && (!mayBeSplit || !t.purpose.saves()):
		return answer
	case q.Login.Password == "": // the program will ask for it
		t.finder.Notef("not checked without a login: whether the member runs alone, with old data; to check that, set ETCDCTL_PASSWORD")
		return answer
	}
	asUser, _ := t.asker.Members(ctx, q) // the program reports why its login fails
	return cmp.Or(asUser, answer)
}

// checkIdentity compares the first answer with the other settings, and each later one with the first.
func (t *Target) checkIdentity(ctx context.Context, answer *ask.Members) error {
	switch t.passed {
	case 0:
		return t.checkSettings(ctx, answer)
	case answer.ClusterID:
		return nil
	}
	return console.Fail(console.ExitRefused, &member.WrongClusterError{Pinned: t.passed, Seen: answer.ClusterID}, "see what has happened with `etcdops members`")
}

// checkOwnMember refuses a single etcd that may only have taken the place of this machine's member and its cluster.
func (t *Target) checkOwnMember(answer *ask.Members) error {
	var owner string
	switch members, file := answer.List(), answer.File; {
	case answer.LacksFileMember && len(members) == 1 && file.HasData() && !file.HasOtherURLs:
		owner = file.Path
	case !t.isAnyEtcd || !member.IsStock(members...):
		return nil
	case t.unread != nil && t.unread.MayBeOtherMembers():
		owner = t.unread.Path
	case t.finder.ServiceHas(etcd.MemberDir):
		owner = t.finder.ServiceDataDir
	default:
		return nil
	}

	m := preferred(answer)
	return console.UsageError(prose.F("see `etcdops members`; if you mean that etcd, add `%s`", endpointsFlag(m.AnsweredAt)),
		"the member %s runs alone, and may not be the cluster that belongs to %s", m.Name, owner)
}

// checkStray refuses a stray member that nobody has chosen, and the cluster that lists it if the settings lead to that
// member first.
func checkStray(answer *ask.Members, verdict *health.Verdict) error {
	m := preferred(answer)
	if stray := answer.Stray; stray != nil {
		return strayFailure(stray.Name, cmp.Or(stray.OwnURLs(nil)...), answer.ClusterID, m.AnsweredAt)
	}

	mayBeAlone := answer.ListUnconfirmed && len(answer.Evidence.Members) == 1
	for _, other := range answer.Foreign {
		// A cluster only has a revision here if it lists our only member, or hides its list. It needs no quorum to count.
		mayListMember := other.Revision > member.EmptyRevision || (other.NeedsUser && mayBeAlone) || (other.ListsMember && verdict.Has(health.Stray))
		if mayListMember && !answer.IsChosen {
			return strayFailure(m.Name, m.AnsweredAt, other.ClusterID, other.ClientURL)
		}
	}
	if answer.StrayOf != 0 { // the proxy has seen that cluster before
		return strayFailure(m.Name, m.AnsweredAt, answer.StrayOf, "")
	}
	return nil
}

func strayFailure(name, url string, cluster member.ClusterID, clusterURL string) error {
	return console.UsageError(
		prose.F("for that cluster, add `%s`; for %s, add `%s`; to see which data counts, run `etcdops members`", endpointsFlag(clusterURL), name, endpointsFlag(url)),
		"can't tell which is meant: cluster %s, or %s, which may be a stray member of it", cluster, name)
}

// checkAlone fails a check at a member that has begun a cluster of its own, while the command's other URLs are silent. Those
// may lead to the members that have the data. A restored member and the first one at a new site look the same, and the others
// must stay off after a restore, so the hint never says to start them.
func (t *Target) checkAlone(answer *ask.Members, verdict *health.Verdict) error {
	// A proxy's source and etcd's file usually keep the first members' URLs for good.
	hasOwnURLs := t.agent == nil && (answer.File == nil || t.settings.HasFlag(discover.SourceFlags...))
	isReported := verdict.Has(health.Stray) || verdict.Has(health.Split) // the verdict fails the check, and knows more
	m := preferred(answer)
	if len(answer.Silent) == 0 || !hasOwnURLs || isReported || !isNewFounder(m, answer.ClusterID) {
		return nil
	}
	return console.UsageError(
		prose.F("if %[1]s was restored or is new, keep the others off, and name only %[1]s: `%[2]s`; if it has lost its data, stop it first, and see `etcdops help lost-data`",
			m.Name, endpointsFlag(m.AnsweredAt)),
		"%s runs alone and looks like a new cluster, at revision %d, and nothing answers at %s", m.Name, m.Revision, english.WordSeries(answer.Silent, "or"))
}

// isNewFounder reports whether a member has founded its cluster alone, and has since had no further election, or no key.
// That tells it from the last member of a cluster that was shrunk or recovered.
func isNewFounder(m health.Row, cluster member.ClusterID) bool {
	const firstElection = 2 // a new log begins in term 1
	return member.FoundedBy(m.ID) == cluster && (m.RaftTerm == firstElection || m.Revision == member.EmptyRevision)
}

// checkSplit refuses to save or change one half as if it were the cluster. A backup may name its member, and nobody can
// mean a half that has never stored a key, such as a wiped founder.
func (t *Target) checkSplit(ctx context.Context, answer *ask.Members, verdict *health.Verdict) error {
	if t.purpose == Use || !verdict.Has(health.Split) {
		return nil
	}
	empty := verdict.With(health.OtherHalf).Where(func(m *health.Row) bool { return m.Revision == member.EmptyRevision })
	if t.purpose.saves() && (len(slices.Concat(verdict.Halves[1:]...).Without(empty...)) == 0 || t.NamedMember(ctx, answer) != nil) {
		return nil
	}

	hint := prose.Text("see `etcdops help split`")
	if t.purpose.saves() {
		var flags []string
		for _, half := range verdict.Halves {
			flags = append(flags, endpointsFlag(slices.Concat(half.Answering(), half)[0].ClientURL()))
		}
		hint = prose.F("save each half to a file of its own: one with `%s`, another with `%s`; %s", flags[0], flags[1], hint)
	}
	return console.Fail(console.ExitRefused, fmt.Errorf("can't tell which half of the split cluster is meant: %s", verdict.HalfNames()), hint)
}

// checkEmpty refuses to save a cluster that has never stored a key, if there are signs of one that has. Nobody looks at a
// backup until it is needed.
func (t *Target) checkEmpty(ctx context.Context, answer *ask.Members, verdict *health.Verdict) error {
	m, rows := preferred(answer), verdict.Members
	hasKeys := slices.ContainsFunc(rows, func(m health.Row) bool { return m.Revision > member.EmptyRevision })
	if !t.purpose.saves() || m.Revision != member.EmptyRevision || hasKeys || t.NamedMember(ctx, answer) != nil {
		return nil
	}

	hint := prose.F("to see which data counts, run `etcdops members`; to save %s anyway, add `%s`", m.Name, endpointsFlag(m.AnsweredAt))
	switch {
	case len(answer.Foreign) > 0, slices.ContainsFunc(rows, func(m health.Row) bool { return m.OtherClusterID != 0 }):
		return console.UsageError(hint, "%s has never stored a key, and isn't the only etcd that the settings lead to", m.Name)
	case t.purpose == Replace && len(answer.Silent) > 0: // these may be the real cluster, or members that haven't been added yet
		return console.UsageError(hint, "the file isn't replaced: %s has never stored a key, and %s doesn't answer", m.Name, answer.Silent[0])
	}
	return nil
}

// preferred returns the member that a command would probably use.
func preferred(answer *ask.Members) health.Row {
	return slices.Concat(answer.ByPreference(nil), answer.Evidence.Members, health.Rows{{}})[0]
}

// endpointsFlag returns the flag that chooses a member in a hint. url is "" if it is unknown.
func endpointsFlag(url string) string { return console.Quote("--endpoints", cmp.Or(url, "URL")) }
