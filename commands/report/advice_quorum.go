package report

import (
	"cmp"
	"fmt"

	"github.com/dustin/go-humanize/english"

	"etcdops/discover/health"
	"etcdops/discover/health/plan"
	"etcdops/discover/member"
	"etcdops/discover/prose"
)

// noQuorum says which members to start, or that more steps will follow.
func (a *adviser) noQuorum(s plan.Step) words {
	if s.Action == health.Ask {
		return say("The cluster also has an alarm. When the quorum is back, this command shows how to clear the alarm:", a.members())
	}
	if s.Action == health.Rejoin {
		return a.otherCluster(s)
	}
	if s.Action == health.OpenPeerPorts {
		return say("The member that was asked has never seen a quorum. Start all members, check on each that the others' peer ports can be reached, and read etcd's log:",
			append(portChecks(s.Members), a.platform.Log)...)
	}

	added := s.Members.Where((*health.Row).IsOnlyAdded)
	var names []string
	for _, m := range s.Members.Without(added...) {
		names = append(names, m.Name)
	}
	if len(added) > 0 {
		names = append(names, newMembers(added))
	}

	place := "on"
	if len(added) == len(s.Members) {
		place = "for"
	}
	whom := english.WordSeries(names, "and")
	switch needed := a.verdict.Quorum() - len(a.all.Voters().Where((*health.Row).Runs)); {
	case needed >= len(s.Members) || needed < 1: // there is no choice to offer, so name all the members
	case needed == 1:
		whom = english.WordSeries(names, "or")
	default:
		whom = fmt.Sprintf("%d of %s", needed, whom)
	}

	text := prose.F("Start etcd %s %s%s", place, whom, a.howToStart())
	if a.verdict.Has(health.NoConnection) || a.verdict.Has(health.NoAddress) { // those members may have their own quorum
		text += " If etcd already runs there, fix the network."
	}
	if len(s.Members)-len(added) >= a.verdict.Quorum() { // these members could begin an empty cluster with the same ID
		text += " Don't start a member that has lost its data."
	}
	if len(added) > 0 {
		text += " " + a.firstStart()
	}
	return say(text)
}

// otherCluster is for members that have never had a quorum, because the others have another cluster ID.
func (a *adviser) otherCluster(s plan.Step) words {
	const ifRestored = "After a restore, keep the data, and restore all members alike: see docs/restore.md. Otherwise, "
	if served := s.Others.Where(func(m *health.Row) bool { return m.OtherClusterServed }); len(served) > 0 {
		return say(prose.F("etcd on %s was started as a new cluster, but cluster %s already exists on %s. "+ifRestored+"%s",
			machines(s.Members), served[0].OtherClusterID, served.Names("and"), a.howToJoin(plan.OtherListToJoin(s.Members, served))))
	}
	return say("The members were started with different settings, so they have different cluster IDs. " + ifRestored +
		"stop them, move their data directories aside, and start all with the same --initial-cluster and --initial-cluster-token.")
}

// onlyRemoved is for the members that a recovery has removed, if they are back and the survivors aren't.
func (a *adviser) onlyRemoved(s plan.Step) words {
	accept := a.forProxy("accept-cluster", a.report.OnlyRemoved.ClusterID.String())
	switch s.Action {
	case health.StopMember:
		return say(prose.F("If %s, stop etcd on %s, and keep it from starting again.%s If nobody did, stop nothing, and only run: `%s`",
			member.RecoveryCondition, machines(s.Members), how("stop it", a.platform.Stop), accept))
	case health.Start:
		return say(prose.F("After such a recovery, start etcd on %s%s", machines(s.Members), a.howToStart()))
	default:
		return say("If the recovered data is lost, let the removed members run instead, and make the proxy follow them. They lack all writes since the recovery:", accept)
	}
}

// replaced is for a cluster in whose place another cluster answers.
func (a *adviser) replaced(s plan.Step) words {
	ours, other := cmp.Or(a.report.WrongCluster, &member.WrongClusterError{Pinned: a.report.ClusterID}).Pinned, a.verdict.OtherCluster
	var orStray string
	if len(a.all) == 1 {
		orStray = ", or " + a.all[0].Name + " was a stray member that had lost its data"
	}

	switch s.Action {
	case health.AcceptCluster:
		return say(prose.F("If somebody has restored cluster %s as %s%s, run this for each proxy:", ours, other, orStray), a.forProxy("accept-cluster", other.String()))
	case health.Start:
		return say(prose.F("Unless the cluster was restored%s, start etcd on %s%s", orStray, machines(s.Members), a.howToStart()))
	default:
		return say("Unless the cluster was restored, an address leads to the wrong etcd, or a member was started without its data. To see which address or member:",
			a.forCluster([]string{"etcdops", "proxy", "discover"}))
	}
}

// stray is for a command that has asked a stray member's own cluster. Only the operator knows whose data counts.
func (a *adviser) stray(s plan.Step) words {
	other := a.verdict.OtherCluster
	follow := prose.F("ask again with --cluster-id %s", other)
	if a.HasProxy {
		follow = prose.F("run `%s`", a.forProxy("accept-cluster", other.String()))
	}
	return say(prose.F("If you have restored %s on purpose, stop the members of cluster %s, or take their URLs out of the settings. "+
		"Otherwise, it has lost its data, and its repair deletes the keys that were written there since. In that case, save these keys, %s, and see `etcdops help lost-data`",
		machines(s.Members), other, follow))
}

// howToChoose says how to choose the cluster that answers in a member's place while our cluster serves. It returns ""
// on a promoted member, which can't change its cluster.
func (a *adviser) howToChoose(other member.ClusterID) prose.Text {
	switch {
	case !a.verdict.HasQuorum() || a.report.Own != nil:
		return ""
	case a.HasProxy:
		return prose.F(" If you have restored it on purpose, restart the proxy with --cluster-id %s instead.", other)
	}
	return prose.F(" If you have restored it on purpose, ask again with --cluster-id %s instead.", other)
}
