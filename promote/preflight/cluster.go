package preflight

import (
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/dustin/go-humanize/english"

	"etcdops/discover/health"
	"etcdops/discover/health/plan"
	"etcdops/discover/member"
	"etcdops/discover/prose"
	"etcdops/promote"
)

// cluster checks that the verdict allows a change, and that the new member collides with no other.
func (c *check) cluster() {
	members, old := c.members, c.Plan.Old
	namesakes := members.Where(func(m *health.Row) bool { return m.Name == c.Plan.Replace })
	var leaving member.MemberID
	switch {
	case c.verdict.Has(health.NoQuorum) && c.verdict.Answering > 0: // so --replace can't work either
		hint := promote.NoQuorumHint
		if slices.ContainsFunc(members.Voters(), func(m health.Row) bool { return m.IsOnlyAdded() && slices.Equal(m.PeerURLs, c.Plan.PeerURLs) }) {
			hint = "this machine was already added as a voter: stop the proxy, and start etcd here in an empty directory, with the variables that `etcdctl member add` printed"
		}
		c.refuseUntil(members.Voters(), hint, "no member can be added or replaced now: %s", c.verdict)
		return
	case c.Plan.Replace == "": // without --replace, no member leaves
	case old == nil:
		c.refuse("see the members with: `etcdops proxy members`", "no member has the name or ID %s", c.Plan.Replace)
	case len(namesakes) > 1 && old.Name == c.Plan.Replace && old.Name != old.ID.String():
		var choices []string
		for _, m := range namesakes {
			choices = append(choices, fmt.Sprintf("%s (%s, at %s)", m.ID, m.Status, strings.Join(m.PeerURLs, ",")))
		}
		c.refuse(prose.F("use --replace with the ID: %s", english.WordSeries(choices, "or")), "%d members have the name %s", len(namesakes), old.Name)
		return
	case old.Status == member.Unknown:
		c.refuse("see the reason with: `etcdops proxy members`", "it is unknown whether %s is lost", old.Name)
	case old.Status == member.Unstarted && !members.ByID(old.ID).IsOnlyAdded() && c.verdict.MayRun(members.ByID(old.ID)):
		c.refuse("see its progress with: `etcdops proxy members`", "%s isn't lost: it has started, and is joining", old.Name)
		return
	case !c.verdict.Writes():
		c.refuse("see the reason with: `etcdops proxy members`", "no member can be replaced now: %s", c.verdict)
		return
	default:
		leaving = old.ID
		if wrong := c.verdict.With(health.DataDiffers).ByID(old.ID); wrong != nil && wrong.Leader {
			c.refuse(prose.F("stop etcd on %s, and run this command again; see `etcdops help data-differs`", old.Name),
				"%s is the leader, so %s would copy its data, which differs from the others'", old.Name, c.Plan.Name)
		}
		if old.IsLost() { // a healthy member is removed last, so it can still collide
			members = members.Where(func(m *health.Row) bool { return m.ID != old.ID })
		}
	}
	c.refuseProblems(leaving)

	for i, m := range members {
		switch {
		case m.Role == health.RoleVoter || m.Status == member.Unstarted: // refuseProblems has covered these members
		case m.Runs():
			c.refuseUntil(health.Rows{m}, c.learnerHint(&m), "%s is still joining, as a learner", describe(&m))
		default:
			c.refuse(c.lostHint(&m), "%s is a learner, and is %s: %s", describe(&m), m.Status, m.Reason)
		}

		if c.hasLocalPeerURL(&m) {
			own := m.ReachablePeerURL()
			c.refuse(prose.F("let %s listen at %s (--listen-peer-urls), and run: `%s`", m.Name, own, c.etcdctl().Member("update", &m, plan.Flag{Name: "peer-urls", Value: own})),
				"this machine can't use the peer URL of %s, %s", m.Name, strings.Join(m.PeerURLs, ","))
		}

		// Both must answer, because otherwise one of the two may be lost.
		if i > 0 && m.Name == members[i-1].Name && m.Answers() && members[i-1].Answers() {
			c.refuse("one of them needs another --name; see: `etcdops proxy members`", "two members have the name %s, so etcd's --initial-cluster can't list them", m.Name)
		}
		if m.Name == c.Plan.Name {
			c.refuse("choose another name", "%s already has that name", describe(&m))
		}
		if slices.ContainsFunc(c.Plan.PeerURLs, func(u string) bool { return slices.Contains(m.PeerURLs, u) }) {
			hint := prose.Text("use this machine's own address")
			if instead := c.ifLost(&m); m.Status != member.Healthy && instead != "" {
				hint += "; or, if that member is lost, " + instead
			}
			c.refuse(hint, "%s already has that peer URL", describe(&m))
		}
	}
}

// hasLocalPeerURL reports whether a member on another machine has a peer URL such as localhost, etcd's default.
func (c *check) hasLocalPeerURL(m *health.Row) bool {
	host, _ := member.HostPort([]string{m.AnsweredAt})
	return c.verdict.With(health.LocalPeerURL).Has(m) && m.ReachablePeerURL() != "" && !member.IsOwnAddress(net.ParseIP(host))
}
