package report

import (
	"cmp"
	"slices"
	"strconv"

	"etcdops/discover/health"
	"etcdops/discover/health/plan"
	"etcdops/discover/prose"
)

// wrongData is for members whose data differs, and for the alarm CORRUPT.
func (a *adviser) wrongData(s plan.Step) words {
	names, voters := s.Members.Names("and"), a.all.Voters().Answering()
	var removals []string
	for _, m := range s.Members.Where(a.all.Has) {
		removals = append(removals, a.ctl.Member("remove", &m))
	}
	switch {
	case s.Action == health.Wait:
		return say(prose.F("Don't stop %s before the command below agrees, or writes fail. Then see `etcdops help data-differs`", s.Members.Names("or")),
			a.members("--may-stop", s.Members[0].ID.String(), "--wait", "30m"))
	case s.Action == health.StopMember:
		return say(prose.F("Stop etcd on %s, and keep a copy of its data.%s Then remove the member, so that nobody starts it again (for a successor, see `etcdops help data-differs`):",
			machines(s.Members), how("stop it", a.platform.Stop)), removals...)
	case s.Action == health.Disarm:
		return say(prose.F("The alarm names %s, which is down. Move its data directory aside, so that it can't return, and keep it: it may have writes that the others lack. Then disarm the alarm (see `etcdops help data-differs`):", names),
			append(removals, a.ctl.Command(voters[:1], []string{"alarm", "disarm"}))...)
	case s.Cause == health.Corrupt:
		oldest := slices.MinFunc(voters, func(a, b health.Row) int { return cmp.Compare(a.Revision, b.Revision) }) // otherwise, each hashes up to its own
		return say(prose.F("The alarm names %s, but etcd may name the wrong member, so compare the hashes with the command below. If only the hash of %s differs, stop etcd there, keep a copy of its data, and replace the member: see `etcdops help data-differs`",
			names, machines(s.Members)), a.ctl.Command(voters, []string{"endpoint", "hashkv", "--rev", strconv.FormatInt(oldest.Revision, 10)}))
	case len(s.Members) > 0:
		return say(prose.F("The revision of %s is the highest, so the others may have lost their data. Compare the keys before you stop or remove any member: see `etcdops help data-differs`", names))
	}
	return say("Find the member whose data is wrong, and replace it: see `etcdops help data-differs`")
}
