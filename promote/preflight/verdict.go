package preflight

import (
	"context"
	"fmt"
	"os/exec"
	"slices"
	"strings"

	"etcdops/discover/health"
	"etcdops/discover/health/plan"
	"etcdops/discover/member"
	"etcdops/discover/prose"
)

// refuseProblems turns the verdict's objections to a change into refusals, and notes what couldn't be checked.
// leaving is the member that is to be removed, or 0.
func (c *check) refuseProblems(leaving member.MemberID) {
	for _, p := range c.verdict.AgainstChange(leaving) {
		switch p.Code {
		case health.Split:
			c.refuse("first choose one half: see `etcdops help split`", "%s", c.verdict.Describe(p))
		case health.Full, health.Corrupt:
			c.refuseOnce("see what to do with: `etcdops proxy members`", "the cluster has an alarm: "+c.verdict.Alarm)
		case health.DataDiffers, health.NotVoting:
			c.refuse("see what to do with: `etcdops proxy members`", "%s", c.verdict.Describe(p))
		case health.PeerRefused:
			c.refuse("first replace the files in --peer-cert-file and --peer-key-file there", "%s", c.verdict.Describe(p))
		case health.Unlinked, health.Silent:
			c.refuseOnce("fix that first; see: `etcdops proxy members --check --wait 1s`", c.verdict.Describe(p))
		case health.Miscounted:
			first := &p.Members[0]
			c.refuse(prose.F("restart %s to clear that, but only if this command agrees: `etcdops proxy members --may-stop %s --wait 5m`",
				first.Name, c.members.Argument(first)), "%s", c.verdict.Describe(p))
		case health.Unsettled, health.Snapshot:
			if problem := c.verdict.Describe(p); !c.isRefused(problem) {
				c.refuseUntil(nil, "wait for it with: `etcdops proxy members --check --wait 5m`", "%s", problem)
			}
		default:
			for _, m := range p.Members {
				c.refuseMember(&m)
			}
		}
	}

	if gaps := health.NotChecked(c.verdict.Unchecked, health.HeartbeatsNotAsked, health.NoUser); gaps != "" {
		c.note("%s", gaps)
	}
}

// noteStray warns before a stray member's cluster grows, because no check can recognize the stray member
// afterwards. It doesn't refuse, because adding a member is also the next step after a restore.
func (c *check) noteStray(ctx context.Context, members []member.Member) {
	if len(members) != 1 {
		return
	}
	list := member.List{ClusterID: members[0].ClusterID, Members: members, IsHidden: c.isHidden}
	for _, other := range c.promoter.Follower.Foreign(ctx, list, c.user, false) {
		if other.ListsMember && other.Revision != member.EmptyRevision {
			c.note("%s is a stray member of cluster %s, and lacks any newer writes of that cluster; to keep them, see `etcdops help lost-data`; only continue if you want to lose them",
				members[0].Name, other.ClusterID)
		}
	}
}

// refuseMember refuses because of a member that doesn't serve.
func (c *check) refuseMember(m *health.Row) {
	switch {
	case m.IsOnlyAdded() && member.SamePeerURLs(m.PeerURLs, c.request.PeerURLs) && c.ifLost(m) != "": // a learner would have been adopted
		c.refuse("a promotion adds its member as a learner; if that entry is for this machine, "+c.ifLost(m),
			"the voter at %s (%s) was added, but has never started", strings.Join(m.PeerURLs, ","), m.ID)
	case m.IsOnlyAdded() && (m.Role == health.RoleVoter || !c.request.Demote):
		c.refuseUntil(health.Rows{*m}, c.learnerHint(m), "the member at %s (%s) was added, but has never started", strings.Join(m.PeerURLs, ","), m.ID)
	case m.Role == health.RoleVoter: // a learner prevents a promotion anyway, and never a demotion
		c.refuseUntil(health.Rows{*m}, c.lostHint(m), "%s is %s: %s", describe(m), m.Status, m.Reason)
	}
}

// lostHint returns the hint for a member that doesn't serve.
func (c *check) lostHint(m *health.Row) prose.Text {
	if instead := c.ifLost(m); instead != "" {
		return "fix that first; or, if the member is lost, " + instead
	}
	return "fix that first; see: `etcdops proxy members`"
}

// ifLost returns how to get rid of a lost member, or "" if that isn't possible now. A command can replace
// only one member.
func (c *check) ifLost(m *health.Row) prose.Text {
	switch action := plan.IfLost(c.verdict, m); {
	case action == "":
		return ""
	case action == health.Replace && !c.request.Demote && !c.request.AddOnly && c.request.Replace == "":
		return prose.F("replace it: add --replace %s", c.members.Argument(m))
	case plan.MayCountAsConnected(m):
		return prose.F("remove it (if etcd says \"unhealthy cluster\", try again later): `%s`", c.etcdctl().Member("remove", m))
	}
	return prose.F("remove it: `%s`", c.etcdctl().Member("remove", m))
}

// learnerHint returns the hint for a member that another operator may be promoting right now.
func (c *check) learnerHint(m *health.Row) prose.Text {
	isReady := slices.ContainsFunc(plan.For(c.verdict), func(s plan.Step) bool { return s.Action == health.PromoteLearner && s.Members.Has(m) })
	switch {
	case isReady:
		return prose.F("wait until that member has joined; only if no promotion is running on its machine, make it a voter yourself: `%s`", c.etcdctl().Member("promote", m))
	case !c.verdict.HasQuorum():
		return "see what to do with: `etcdops proxy members`"
	}
	return prose.F("wait until it has started and joined; remove it only if nobody is adding it: `%s`", c.etcdctl().Member("remove", m))
}

// etcdctl writes the commands in hints.
func (c *check) etcdctl() plan.Etcdctl {
	_, err := exec.LookPath("etcdctl")
	return plan.Etcdctl{Verdict: c.verdict, Files: new(c.promoter.TLS.Files()), User: c.user.Name, Environ: c.environ, IsMissing: err != nil}
}

func (c *check) refuseOnce(hint prose.Text, problem string) {
	if !c.isRefused(problem) {
		c.refuse(hint, "%s", problem)
	}
}

func (c *check) isRefused(problem string) bool {
	return slices.ContainsFunc(c.Refusals, func(r Refusal) bool { return r.Message == problem })
}

func describe(m *health.Row) string { return fmt.Sprintf("member %s (%s)", m.Name, m.ID) }
