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

	text := prose.F("%sStart etcd %s %s%s", a.takenName(), place, whom, a.howToStart())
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
	if served := s.Others.Where(func(m *health.Row) bool { return m.OtherClusterServed }); len(served) > 0 {
		return say(prose.F("etcd on %s was restored or started as a new cluster, and lacks the writes of cluster %s, which runs on %s. To keep those writes, %s",
			machines(s.Members), served[0].OtherClusterID, machines(served), a.howToJoin(plan.OtherListToJoin(s.Members, served))))
	}
	return say(prose.F("The members were started with different settings, so they have different cluster IDs. "+
		"After a restore, keep the data, and restore all members alike: see docs/restore.md. Otherwise, "+
		"stop them, move their data directories aside, and start all with the same %s.", a.setting("initial-cluster", "initial-cluster-token")))
}

// onlyRemoved is for the members that a recovery has removed, if they are back and the survivors aren't.
func (a *adviser) onlyRemoved(s plan.Step) words {
	accept := a.forProxy("accept-cluster", a.report.OnlyRemoved.ClusterID.String())
	switch s.Action {
	case health.StopMember:
		return say(prose.F("If %s, stop etcd on %s, and keep it from starting again.%s Keep their files: clients lose any writes that only they have. If nobody did, stop nothing, and only run: `%s`",
			member.RecoveryCondition, machines(s.Members), how("stop it", a.platform.Stop), accept))
	case health.Start:
		return say(prose.F("After such a recovery, start etcd on %s%s", machines(s.Members), a.howToStart()))
	default:
		return say("If the recovered data is lost, let the removed members run instead, and make the proxy follow them. They lack all writes since the recovery:", accept)
	}
}

// replaced is for a cluster in whose place another cluster answers.
func (a *adviser) replaced(s plan.Step) words {
	if fork := a.verdict.Fork(); fork != "" {
		return a.fork(s, fork)
	}
	ours, other := cmp.Or(a.report.WrongCluster, &member.WrongClusterError{Pinned: a.report.ClusterID}).Pinned, a.verdict.OtherCluster
	var orStray string
	if len(a.all) == 1 {
		orStray = ", or " + a.all[0].Name + " was a stray member that had lost its data"
	}

	switch s.Action {
	case health.AcceptCluster:
		return say(prose.F("Only if somebody has restored cluster %s%s, and you can lose the writes that the other cluster lacks, run this for each proxy:", ours, orStray), a.forProxy("accept-cluster", other.String()))
	case health.Start:
		return say(prose.F("Unless the cluster was restored%s, start etcd on %s%s", orStray, machines(s.Members), a.howToStart()))
	default:
		return say("Unless the cluster was restored, an address leads to the wrong etcd, or a member was started without its data. To see which address or member:",
			a.forCluster([]string{"etcdops", "proxy", "discover"}))
	}
}

// fork is for a member that runs with its old IDs, but without its data.
func (a *adviser) fork(s plan.Step, name string) words {
	switch s.Action {
	case health.AcceptCluster:
		return say(prose.F("Only if %s, and you can lose the newer writes, run this for each proxy instead:", member.ForkOnPurpose),
			a.forProxy("accept-cluster", a.verdict.OtherCluster.String()))
	case health.Start:
		return say(prose.F("Then start etcd on %s%s", cmp.Or(machines(s.Members), "the other members"), a.howToStart()))
	default: // the member must stop
	}

	// If auth hides the member list, the name is one of the proxy's endpoints, which may be a load balancer.
	what := "etcd on " + name
	if len(s.Members) > 0 && s.Members[0].ID == 0 {
		what = "the member that answers at " + name + " (not a load balancer in front of it)"
	}

	// Unless the others serve, the cluster may have gone back on purpose.
	stop := "Stop"
	if s.Cause == health.OtherCluster {
		stop = "If the data was lost by accident, stop"
	}
	return say(prose.F("%s %s, or the cluster may take it back with any keys that were written there. "+
		"Unless its data is only unmounted or moved, see `etcdops help lost-data`", stop, what))
}

// stray is for a command that has asked a stray member's own cluster. Only the operator knows whose data counts.
func (a *adviser) stray(s plan.Step) words {
	other := a.verdict.OtherCluster
	follow := prose.F("ask again with --cluster-id %s", other)
	if a.HasProxy {
		follow = prose.F("run `%s`", a.forProxy("accept-cluster", other.String()))
	}
	keep := prose.Text("stop the other cluster's members, or take their URLs out of the settings")
	if a.verdict.Has(health.NotChosen) {
		keep = prose.F("stop the other cluster's members, and run `%s`", a.forProxy("accept-cluster", a.report.ClusterID.String()))
	}
	name := s.Members.Names("and")
	return say(prose.F("%s and the other cluster each lack the other's newer writes. To keep the cluster's, save any keys that clients have written to %s, %s, and let %s join again, which deletes its data: see `etcdops help lost-data`. "+
		"Only if you want to keep %s instead, as when it has replaced a lost cluster, and lose all writes that it lacks, %s.",
		machines(s.Members), name, follow, name, name, keep))
}

// besideEmpty is for a member that has stored keys, beside a larger cluster that never has. The command may have asked either.
func (a *adviser) besideEmpty(s plan.Step) words {
	m := s.Members[0]
	empty := cmp.Or(a.verdict.OtherCluster, a.report.ClusterID)
	var follow prose.Text
	if m.OtherClusterID != 0 && a.HasProxy {
		follow = prose.F("run `%s`, ", a.forProxy("accept-cluster", m.OtherClusterID.String()))
	}
	return say(prose.F("Keep the data of %s. The members of cluster %s were probably started without `member add`. "+
		"To join them to %s, %sstop them, move their data directories away, and add one learner at a time: see `etcdops help lost-data`", machine(m), empty, m.Name, follow))
}

// inPlaceOf is for members at whose addresses another cluster answers, as after a restore on one member.
func (a *adviser) inPlaceOf(members health.Rows) words {
	const stop = "that etcd, or give it another address. If clients have used it, first save their keys."
	if !a.verdict.HasQuorum() {
		return say(prose.F("Another cluster answers in place of %s. Stop "+stop, machines(members)))
	}
	return say(prose.F("Another cluster answers in place of %s, and each lacks the other's newer writes. To keep those of %s, stop "+stop,
		machines(members), a.all.Voters().Serving().Names("and")))
}

// takeOtherData says how to give up a cluster's data for that of some members, which have left it.
func (a *adviser) takeOtherData(s plan.Step) prose.Text {
	m := s.Members[0]
	opening := prose.F("Only if you want to keep the data of %s instead, and lose all writes that it lacks", machine(m))
	if !m.Stray && !m.OtherClusterServed { // it may have no quorum before the others are restored, too
		return opening + ", restore the whole cluster: see `etcdops help restore`"
	}

	follow := "ask again"
	if a.HasProxy {
		follow = "restart each proxy"
	}
	return prose.F("%s, stop %s, and %s with --cluster-id %s.", opening, a.all.Voters().Serving().Names("and"), follow, m.OtherClusterID)
}
