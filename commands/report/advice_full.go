package report

import (
	"cmp"
	"slices"

	"github.com/dustin/go-humanize"
	"github.com/dustin/go-humanize/english"

	"etcdops/discover/health"
	"etcdops/discover/health/plan"
	"etcdops/discover/prose"
)

// full is for a database that is full, or nearly.
func (a *adviser) full(s plan.Step) words {
	switch {
	case s.Cause == health.NearlyFull:
		return a.nearlyFull(s)
	case s.Cause == health.AtQuota:
		return say("To see the alarms and the command that makes room, log in:", a.members("--user", "root"))
	case s.Action == health.Ask:
		return say("To see the sizes and the command that makes room, log in:", a.members("--user", "root"))
	case s.Action == health.Remove:
		return say(prose.F("etcd doesn't defragment learners, so %s would raise the alarm again. Remove it, and add it again later:", s.Members[0].Name), a.ctl.Member("remove", &s.Members[0]))
	case s.Defrag == nil:
		return say(prose.F("To make room, run `etcdops defrag` on a machine that also reaches %s, such as a member's: see `etcdops help database-full`", s.Members.Names("and")))
	}

	var w words
	largest := slices.MaxFunc(s.Members, func(a, b health.Row) int { return cmp.Compare(a.DBSize, b.DBSize) })
	switch free := humanize.Bytes(uint64(max(largest.DBSize-largest.DBInUse, 0))); {
	case len(s.Others) > 0:
		w = say(prose.F("To make room before all voters are back, first check that %s %s of free disk space. Otherwise, etcd %s crashes, and the quorum is lost:",
			s.Others.Names("and")+english.PluralWord(len(s.Others), " has", " each have"), s.Others.CopySize(), s.Others[0].Version), a.defrag(s))
	case s.Action == health.Disarm:
		w = say("There is room again, but the alarm stays until you disarm it:", a.defrag(s))
	case largest.DBInUse == 0: // the space in use is unknown
		w = say("Defragment the members, and disarm the alarm:", a.defrag(s))
	case !s.Defrag.Compact:
		w = say(prose.F("%s can be reclaimed. Defragment the members, and disarm the alarm:", free), a.defrag(s))
	case a.all.HaveNoHistory():
		w = a.withoutHistory(s)
	default:
		w = say(prose.F("Only %s can be reclaimed without deleting anything. The command below deletes the keys' history, defragments the members, and disarms the alarm. %s", free, a.afterCompaction()), a.defrag(s))
	}

	if s.Action == health.MakeRoom {
		w = a.withDu(w)
	}
	if largest.DBQuota > 0 && s.Action == health.MakeRoom && s.Cause == health.Full {
		w.text = prose.F("The quota is %s. %s", humanize.Bytes(uint64(largest.DBQuota)), w.text)
	}
	if down := a.verdict.With(health.Full).Where(a.all.Has).Without(a.all.Serving()...); len(down) > 0 {
		w.text = prose.F("%s may raise the alarm again when it is back. %s", down.Names("or"), w.text)
	}
	return w
}

// nearlyFull is for the time before the alarm.
func (a *adviser) nearlyFull(s plan.Step) words {
	switch {
	case s.Defrag == nil:
		return a.withDu(say("Make room before writes stop: see `etcdops help database-full`"))
	case s.Defrag.Compact && a.all.HaveNoHistory():
		return a.withDu(a.withoutHistory(s))
	case s.Defrag.Compact: // if the keys fill the database, a compaction would delete their history for nothing
		return say(prose.F("Make room before writes stop. The command below shows what fills the database, and what helps. %s", a.afterCompaction()), a.asRoot("etcdops", "du"))
	}
	var downtime prose.Text
	if s.Defrag.AllowDowntime {
		downtime = " (clients may wait meanwhile, and leases may expire)"
	}
	return a.withDu(say(prose.F("Before writes stop, reclaim the free space in the database file of %s%s:", s.Members.Voters().Serving().Names("and"), downtime), a.defrag(s)))
}

// withoutHistory is for a database in which a compaction would delete nothing. etcd only counts the space that the last
// one has freed after more writes.
func (a *adviser) withoutHistory(s plan.Step) words {
	return say(prose.F("No history is left: unless it was compacted just now, the keys themselves fill the database. Delete keys that you don't need, or raise %s on all members (see `etcdops help database-full`). Then run:",
		a.setting("quota-backend-bytes")), a.defrag(s))
}

// afterCompaction says what to do if a compaction isn't enough, and how to keep the history from growing again.
func (a *adviser) afterCompaction() prose.Text {
	const more prose.Text = "If that isn't enough, see `etcdops help database-full`."
	if a.platform.ManagesMembers() { // the API server of Kubernetes compacts the history
		return more
	}
	setting := prose.Text("`--auto-compaction-retention 1h` or ETCD_AUTO_COMPACTION_RETENTION=1h (for a config file, see that help)")
	if a.EtcdConfig != "" { // without the mode in that file, etcd 3.4 and 3.5 don't start
		setting = prose.F(`auto-compaction-mode: "periodic" and auto-compaction-retention: "1h" in %s`, a.EtcdConfig)
	}
	if a.all.WereNeverCompacted() {
		return prose.F("%s The history has never been compacted, so also give each member %s, and restart them one at a time.", more, setting)
	}
	return prose.F("%s Unless something compacts the history regularly, also give each member %s, and restart them one at a time.", more, setting)
}

// withDu begins an advice with the command that shows whether it helps.
func (a *adviser) withDu(w words) words {
	w.text = prose.F("Run `%s` to see what fills the database. %s", a.asRoot("etcdops", "du"), w.text)
	return w
}

// defrag returns the step's "etcdops defrag", for the same cluster.
func (a *adviser) defrag(s plan.Step) string {
	words := []string{"etcdops", "defrag"}
	if s.Defrag.Compact {
		words = append(words, "--compact")
	}
	if s.Defrag.AllowDowntime {
		words = append(words, "--allow-downtime")
	}
	return a.asRoot(words...)
}

// asRoot returns one of our commands that pass the gate and need the root role, for the same cluster.
func (a *adviser) asRoot(words ...string) string {
	if a.User != "" || slices.ContainsFunc(a.all, func(m health.Row) bool { return m.Auth }) {
		words = append(words, "--user", cmp.Or(a.User, "root"))
	}
	if a.NeedsEndpoints {
		return a.withEndpoints(words)
	}
	return a.forCluster(words)
}
