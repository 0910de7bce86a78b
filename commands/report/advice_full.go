package report

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/dustin/go-humanize"

	"etcdops/discover/health"
	"etcdops/discover/health/plan"
	"etcdops/discover/prose"
)

// full is for a database that is full, or nearly.
func (a *adviser) full(s plan.Step) words {
	switch {
	case s.Cause == health.NearlyFull && s.Action == health.MakeRoom && (a.report.TLSFiles != nil || !plan.UsesTLS(s.Members)) && !plan.SkipsVerifying(s.Members):
		w := a.defragment(s)
		w.text = prose.F("Much of the file is free space. Before writes stop, %s:", w.text)
		return w
	case s.Cause == health.NearlyFull:
		return say("Make room before writes stop: see `etcdops help database-full`")
	case s.Action == health.Ask:
		return say("To see the sizes and the commands that make room, log in:", a.members("--user", "root"))
	case s.Action == health.Remove:
		return say(prose.F("etcd doesn't defragment learners, so %s would raise the alarm again. Remove it, and add it again later:", s.Members[0].Name), a.ctl.Member("remove", &s.Members[0]))
	case a.report.TLSFiles == nil && plan.UsesTLS(s.Members), s.Members[0].DBInUse == 0: // the agent is an earlier release
		return say("Compact, defragment the members, and disarm the alarm: see `etcdops help database-full`")
	}
	w := say("There is room again, but the alarm stays until you disarm it:")
	if s.Action == health.MakeRoom {
		w = a.makeRoom(s)
	}
	asked := s.Members[:1]
	if len(s.Others) > 0 { // a follower may not reach the new leader, if their link drops packets unnoticed
		asked = s.Others
	}
	w.commands = append(w.commands, a.ctl.Command(asked, []string{"alarm", "disarm"}))
	if plan.SkipsVerifying(s.Members) {
		w.text = "The members' certificates aren't valid for their URLs, so these commands don't verify them. Only use them in a network that you trust. " + w.text
	}
	if down := a.verdict.With(health.Full).Where(a.all.Has).Without(a.all.Serving()...); len(down) > 0 {
		w.text = prose.F("%s may raise the alarm again when it is back. %s", down.Names("or"), w.text)
	}
	return w
}

// patient lets etcdctl wait for a large database.
var patient = plan.Flag{Name: "command-timeout", Value: "10m"}

// defragment returns the commands that make the files smaller, and a part of a sentence. etcdctl follows the order
// of its endpoints.
func (a *adviser) defragment(s plan.Step) words {
	defrag := func(members health.Rows) string { return a.ctl.Command(members, []string{"defrag"}, patient) }
	last := len(s.Members) - 1
	followers, leader := s.Members[:last], s.Members[last:]
	if len(s.Others) == 0 {
		w := say(prose.F("defragment %s", s.Members.Names("and")), defrag(s.Members))
		if leader[0].Leader {
			w.text += " (the leader renews no leases meanwhile, so they may expire)"
		}
		return w
	}
	after := prose.F("%s after %s has become the leader", leader[0].Name, s.Others[0].Name)
	handOver := a.ctl.Command(leader, []string{"move-leader", s.Others[0].ID.String()}) + " && " + defrag(leader)
	if len(followers) == 0 {
		return say("defragment "+after, handOver)
	}
	return say(prose.F("defragment %s, and %s", followers.Names("and"), after), defrag(followers), handOver)
}

// makeRoom returns the commands before the alarm is disarmed. Compacting frees space in the file, and defragmenting
// makes the file smaller.
func (a *adviser) makeRoom(s plan.Step) words {
	w := a.defragment(s)
	largest := slices.MaxFunc(s.Members, func(a, b health.Row) int { return cmp.Compare(a.DBSize, b.DBSize) })
	free := max(largest.DBSize-largest.DBInUse, 0)
	if largest.OnlyNeedsDefrag() {
		w.text = prose.F("%s of it is free space. To return that, %s; then disarm the alarm:", humanize.Bytes(uint64(free)), w.text)
		return w
	}
	w.text = prose.F("Only %s is free space. Compact (this deletes the keys' history), %s; then disarm the alarm. If that isn't enough, see `etcdops help database-full`",
		humanize.Bytes(uint64(free)), w.text)
	if largest.DBQuota == 0 {
		w.text = "If you have already made room, only run the last command. " + w.text
	}
	// The member that is defragmented first must have finished.
	compact := a.ctl.Command(s.Members[:1], []string{"compact", strconv.FormatInt(largest.Revision, 10), "--physical"}, patient)
	w.commands = slices.Insert(w.commands, 0, compact)
	return w
}
