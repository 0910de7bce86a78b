package report

import (
	"slices"

	"etcdops/commands/console"
	"etcdops/discover/health"
	"etcdops/discover/health/plan"
	"etcdops/discover/prose"
)

// beforeStop returns the step for a refusal of --may-stop that no problem of the cluster causes, and whether there is one.
func (a *adviser) beforeStop(m health.Row, stop health.Stop) (console.Step, bool) {
	steps := plan.For(a.verdict)
	obstacle := slices.IndexFunc(steps, isObstacleToGrowth)
	switch {
	case stop.Code == health.TooFewVoters && obstacle >= 0 && a.verdict.State == health.Good:
		step := a.describe(steps[obstacle])
		step.Text = "The cluster needs 3 voters first. " + step.Text
		return step, true
	case stop.Code == health.Forced:
		return newStep(health.RemoveSetting, health.Rows{m}, "Remove that setting, and ask again. After an edit of a unit, run `systemctl daemon-reload`. Before an edit of a manifest, which restarts etcd, solve any other problem."), true
	case stop.Code != health.LinksUnknown:
		return console.Step{}, false
	case slices.ContainsFunc(a.all, func(m health.Row) bool { return m.NeedsUser }):
		text := prose.F("That only matters if %s is the leader. To find out, log in. For a script, export ETCDCTL_USER=root:PASSWORD. Otherwise, run:", m.Name)
		return newStep(health.Ask, health.Rows{m}, text, a.members("--may-stop", a.all.Argument(&m), "--user", "root")), true
	case !m.Answers():
		return newStep(health.Reach, health.Rows{m}, prose.F("%s is the leader, but doesn't answer here. Ask again on its machine.", m.Name)), true
	}

	ctl := a.ctl
	ctl.IsMissing = true // the move-leader of some releases of etcdctl fails if any ETCDCTL_ variable is set
	next := *stop.Successor
	text := prose.F("%s is the leader. Move the leadership to %s, and ask again. If a member then has no leader, it can't reach %s.", m.Name, next.Name, next.Name)
	return newStep(health.MoveLeader, health.Rows{m, next}, text, ctl.Command(health.Rows{m}, []string{"move-leader", next.ID.String()})), true
}

// isObstacleToGrowth reports whether a step solves a problem because of which "proxy promote" refuses.
func isObstacleToGrowth(s plan.Step) bool {
	return slices.Contains([]health.Code{health.Learner, health.SameName, health.LocalPeerURL, health.OtherPeerURL}, s.Cause)
}
