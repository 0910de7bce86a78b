package report

import (
	"slices"
	"strconv"
	"strings"

	"etcdops/commands/console"
	"etcdops/discover/health"
	"etcdops/discover/health/plan"
	"etcdops/discover/member"
	"etcdops/discover/prose"
)

// unstarted is for members that are in the member list, but have never joined. Their etcd may exit at each start.
func (a *adviser) unstarted(members health.Rows) words {
	switch {
	case len(members.Where((*health.Row).IsOnlyAdded)) == 0:
		return say(prose.F("Start etcd on %s, with the same %s or discovery token as the others. If etcd exits there, its log says why:", machines(members), a.setting("initial-cluster")), a.platform.Log)
	case len(members.Voters()) == 0:
		return say(prose.F("%sStart etcd for %s, unless a promotion is running there. Once it runs, this command shows how to make it a voter. %s",
			a.takenName(), newMembers(members), a.firstStart()))
	}
	return say(prose.F("%sStart etcd for %s. The quorum already counts it. %s", a.takenName(), newMembers(members), a.firstStart()))
}

// takenName returns the sentence about a new member on this machine whose name another member has, with a space after
// it. Otherwise, it returns "".
func (a *adviser) takenName() prose.Text {
	taken := a.verdict.Evidence().TakenName
	if taken == "" {
		return ""
	}
	return prose.F("This machine's etcd has the name %s, which is taken: give it another %s. ", taken, a.setting("name"))
}

// howToJoin ends a sentence about an etcd that was started as a new cluster by mistake. For list, see plan.ListToJoin.
func (a *adviser) howToJoin(list []member.Member) prose.Text {
	switch {
	case a.platform.ManagesMembers():
		return prose.F("add that node again %s.", a.platform.Join)
	case list == nil:
		return "stop that etcd, and let it join as a new member, with member remove and member add --learner: see `etcdops help lost-data`"
	}
	return "stop that etcd, move its data directory aside, and start it with " + a.joinSettings(list)
}

// asLearner ends a sentence about adding a member by hand. A new voter would count for the quorum before it runs.
func (a *adviser) asLearner() prose.Text {
	if a.platform.ManagesMembers() {
		return ""
	}
	return ", as a learner (see `etcdops help lost-data`)"
}

// firstStart says what a member needs that is listed as added, but not started.
func (a *adviser) firstStart() prose.Text {
	readLog := prose.F("If etcd exits there, read its log (`%s`). ", a.platform.Log) // below the flags, a command would look like one of them
	if list := plan.ListToJoin(a.verdict); list != nil {
		return readLog + "A new member needs an empty data directory, unless you have just restored a snapshot there. Give it " + a.joinSettings(list)
	}
	return readLog + "If a new member has already run, or was restored, keep its data. Otherwise, use the settings that member add has printed."
}

// joinSettings ends a sentence with the settings for joining a cluster. etcd needs every member in --initial-cluster, each
// under a different name, so a name that is missing or taken gets a placeholder.
func (a *adviser) joinSettings(list []member.Member) prose.Text {
	var entries, placeholders []string
	var note prose.Text
	for n, m := range list {
		if m.Name == "" || slices.ContainsFunc(list[:n], func(earlier member.Member) bool { return earlier.Name == m.Name }) {
			m.Name = "NAME" + strconv.Itoa(n+1)
			placeholders = append(placeholders, m.Name)
			note = prose.F(" (replace %s with the name of the member at that URL, which must be unique)", strings.Join(placeholders, " or "))
		}
		for _, peerURL := range m.PeerURLs {
			entries = append(entries, m.Name+"="+peerURL)
		}
	}

	initialCluster := strings.Join(entries, ",")
	if a.EtcdConfig != "" {
		return prose.F(`these keys in %s, instead of their old values%s: initial-cluster-state: "existing" and initial-cluster: %q`, a.EtcdConfig, note, initialCluster)
	}
	return prose.F("these flags, instead of any ETCD_INITIAL_CLUSTER and ETCD_INITIAL_CLUSTER_STATE variables, or as keys if it reads a config file%s: `%s`",
		note, console.Quote("--initial-cluster-state", "existing", "--initial-cluster", initialCluster))
}
