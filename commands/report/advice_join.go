package report

import (
	"slices"
	"strconv"
	"strings"

	"etcdops/commands/console"
	"etcdops/discover/health/plan"
	"etcdops/discover/member"
	"etcdops/discover/prose"
)

// howToJoin ends a sentence about an etcd that was started as a new cluster by mistake. For list, see plan.ListToJoin.
func (a *adviser) howToJoin(list []member.Member) prose.Text {
	switch {
	case a.platform.ManagesMembers():
		return prose.F("add that node again %s.", a.platform.Join)
	case list == nil:
		return "stop that etcd, and let it join as a new member, with member remove and member add: see `etcdops help lost-data`"
	}
	return "stop that etcd, move its data directory aside, and start it with " + joinFlags(list)
}

// firstStart says what a member needs that is listed as added, but not started.
func (a *adviser) firstStart() prose.Text {
	if list := plan.ListToJoin(a.verdict); list != nil {
		return "A new member needs an empty data directory, unless you have just restored a snapshot there. Give it " + joinFlags(list)
	}
	return "If a new member has already run, or was restored, keep its data. Otherwise, use the settings that member add has printed."
}

// joinFlags ends a sentence with the flags for joining a cluster. etcd needs every member in --initial-cluster, each
// under a different name, so a name that is missing or taken gets a placeholder.
func joinFlags(list []member.Member) prose.Text {
	var entries, placeholders []string
	var note prose.Text
	for n, m := range list {
		if m.Name == "" || slices.ContainsFunc(list[:n], func(earlier member.Member) bool { return earlier.Name == m.Name }) {
			m.Name = "NAME" + strconv.Itoa(n+1)
			placeholders = append(placeholders, m.Name)
			note = prose.F(" (replace %s with the --name of the member at that URL)", strings.Join(placeholders, " or "))
		}
		for _, peerURL := range m.PeerURLs {
			entries = append(entries, m.Name+"="+peerURL)
		}
	}
	return prose.F("these flags, instead of any ETCD_INITIAL_CLUSTER and ETCD_INITIAL_CLUSTER_STATE variables%s: `%s`", note, console.Quote("--initial-cluster-state", "existing", "--initial-cluster", strings.Join(entries, ",")))
}
