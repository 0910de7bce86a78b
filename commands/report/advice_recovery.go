package report

import (
	"fmt"
	"slices"

	"github.com/dustin/go-humanize/english"

	"etcdops/commands/console"
	"etcdops/discover/health"
	"etcdops/discover/health/plan"
	"etcdops/discover/prose"
)

// recovery describes one of the steps that replace another step, if a quorum is lost for good.
func (a *adviser) recovery(step, instead plan.Step) words {
	switch isManaged := a.platform.ManagesMembers(); {
	case instead.Action == health.Recover:
		w := a.withoutSurvivors(step, instead)
		return say(a.askOthersFirst()+w.text, w.commands...)
	case instead.Action == health.DiscardData && isManaged:
		return say(prose.F("After a recovery, move etcd's data aside on %s.", instead.Members.Names("and")))
	case instead.Action == health.DiscardData:
		return say(prose.F("After a recovery, move etcd's data aside on %s, and start a proxy there.", instead.Members.Names("and")))
	case isManaged:
		return say(prose.F("After a recovery, restart the control plane and the kubelets, and add each other node again, %s.", a.platform.Join))
	}
	return say("After a recovery, restart clients, and add members: see `etcdops help no-quorum`")
}

// askOthersFirst returns what precedes a recovery if the member list is unconfirmed, with a space after it. Otherwise, it
// returns "".
func (a *adviser) askOthersFirst() prose.Text {
	if !a.verdict.Evidence().ListUnconfirmed {
		return ""
	}
	return "If the cluster has other members, first run `etcdops members` on their machines. If they serve, don't recover: that would lose their writes. "
}

// withoutSurvivors says from which member to recover if the members of a step are lost.
func (a *adviser) withoutSurvivors(step, instead plan.Step) words {
	opening := "If " + english.PluralWord(len(step.Members), "that member is", "these members are") + " lost for good"
	switch {
	case len(step.Members.Where((*health.Row).IsOnlyAdded)) == len(step.Members):
		opening = "If " + english.PluralWord(len(step.Members), "the new member's URL is", "all new members' URLs are") + " wrong"
	case slices.Concat(instead.Members, instead.Others).Has(&step.Members[0]):
		opening = "If the log names members that aren't listed here, start them. If those members are lost"
	case step.Action != health.Start:
		opening = "If " + step.Members.Names("and") + " can't be brought back"
	}
	if missing := plan.Missing(a.verdict); len(missing) > 0 {
		opening += ", as well as " + machines(missing) + " from the proxy's earlier list"
	}

	silent := instead.Others.Without(instead.Others.Answering()...)
	switch {
	case len(instead.Members) > 0:
		return a.recoverFrom(opening+", recover the cluster from "+newest(instead.Members[0], instead.Others), instead.Members[0])
	case instead.Cause == health.DataDiffers:
		opening += ", recover the cluster from the survivor that you trust, because their data differs:"
	case instead.Cause == plan.Retired:
		opening += ", compare all disks and backups before you recover the cluster. The earlier list lacks " + plan.MayBeRetired(a.verdict).Names("and") + ", which may have been retired long ago:"
	case len(silent) > 0:
		opening += ", recover the cluster from the member with the newest data, which is unknown while " + silent.Names("and") + " can't be asked:"
	default:
		opening += ", recover the cluster:"
	}
	return say(prose.F("%s see `etcdops help no-quorum`", opening))
}

// newest names the survivor to recover from, and says why. The others are sorted, the newest first.
func newest(best health.Row, others health.Rows) string {
	if len(others) == 0 {
		return best.Name + ", which has the newest data that is left"
	}

	survivors, unit := append(health.Rows{best}, others...), "revision"
	if plan.ByEntries(survivors) {
		unit = "entry"
	}

	equal := others.Where(func(m *health.Row) bool { return plan.Lead(survivors, &best, m) == 0 })
	if len(equal) == len(others) {
		return fmt.Sprintf("%s, which has the newest data (the same as %s)", best.Name, equal.Names("and"))
	}
	next := others[len(equal)]
	return fmt.Sprintf("%s, which has the newest data (%s more than %s)", best.Name, console.Counted(plan.Lead(survivors, &best, &next), unit), next.Name)
}

// recoverFrom says how to make a survivor a cluster of one. opening is the first sentence, which has the condition.
func (a *adviser) recoverFrom(opening string, from health.Row) words {
	risk := prose.F("%s. Writes that %s lacks are lost.", opening, from.Name)
	if a.platform.ManagesMembers() {
		return say(prose.F("%s To recover, stop all other members and their API servers, and keep them off. On %s, %s. Watches then miss changes, so restart the programs that watch or log in.", risk, from.Name, a.platform.Recover))
	}
	const first = "To recover, stop all other members and any kube-apiserver, and keep them off"
	if own := a.report.Own; own == nil || own.ID != from.ID {
		return say(prose.F("%s %s. On %s, stop etcd unless etcdops runs it, and run `etcdops member recover`", risk, first, from.Name))
	}
	command := []string{"etcdops", "member", "recover"}
	if a.DataDir != "" {
		command = append(command, "--data-dir", a.DataDir)
	}
	return say(prose.F("%s %s. Then run:", risk, first), console.Quote(command...))
}
