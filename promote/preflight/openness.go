package preflight

import (
	"slices"
	"strings"

	"etcdops/discover/access"
	"etcdops/discover/health"
	"etcdops/promote"
	"etcdops/promote/etcd"
)

// openness refuses the URLs that make the member more open than the others. For an update, before is the current plan,
// whose URLs aren't held against the new one. Otherwise, it is nil.
func (c *check) openness(before *promote.Plan) {
	added := func(find func(*promote.Plan) []string) []string {
		return slices.DeleteFunc(find(c.Plan), func(raw string) bool { return before != nil && slices.Contains(find(before), raw) })
	}

	forbidden := added(c.promoter.ForbiddenURLs)
	if c.Plan.AddOnly && c.settings["cert-file"] == "" && !etcd.IsOn(c.settings["auto-tls"]) { // the operator's tools add all TLS settings
		forbidden = slices.DeleteFunc(forbidden, promote.IsSecure)
	}
	if len(forbidden) > 0 {
		c.refuse(c.promoter.ForbiddenHint(c.Plan), "%s", access.Problem(forbidden...))
	} else if clear := slices.Concat(added(c.clearClientURLs), added(c.clearPeerURLs)); len(clear) > 0 {
		c.refuse("use https there, also in the proxy's --listen-client-urls unless only this machine can connect; or restart the proxy with --open-to anyone",
			"the other members use TLS, but other machines could connect to %s without it", strings.Join(clear, " and "))
	}
}

// certificatesTurnedOn checks an update that turns client-cert-auth on beside an open URL. If the other members follow
// later, nothing restarts this one, and that URL would stay the only way in without a key. So the operator decides now.
func (c *check) certificatesTurnedOn(before *promote.Plan) {
	isTurnedOn := etcd.IsOn(c.settings["client-cert-auth"]) && !etcd.IsOn(c.promoter.MemberSettings(before)["client-cert-auth"])
	strict := requiring(c.Plan, new(true))
	open := slices.DeleteFunc(c.promoter.ForbiddenURLs(strict), func(raw string) bool { return slices.Contains(c.promoter.ForbiddenURLs(before), raw) })
	switch {
	case !isTurnedOn || len(open) == 0: // nothing is left open
	case slices.ContainsFunc(c.members, func(m health.Row) bool { return m.WantsCertificate }):
		c.note("the restart closes %s, because the other members require a client certificate; to serve its clients, first see docs/security.md", strings.Join(open, " and "))
	default:
		c.refuse("first restart this member with other settings: "+c.promoter.ForbiddenHint(strict),
			"%s would require a client certificate, but still ask for none at %s", c.Plan.Name, strings.Join(open, " and "))
	}
}

// requiring returns a copy of a plan with another value of OthersRequireCertificates.
func requiring(plan *promote.Plan, others *bool) *promote.Plan {
	changed := *plan
	changed.OthersRequireCertificates = others
	return &changed
}

// clearClientURLs returns the member's http URLs for other machines' clients, if the other members have none.
func (c *check) clearClientURLs(plan *promote.Plan) []string {
	return c.clearURLs(slices.Concat(c.promoter.ListenURLs(plan), plan.AdvertiseClientURLs), func(m health.Row) []string { return m.ClientURLs })
}

// clearPeerURLs is like clearClientURLs, for members.
func (c *check) clearPeerURLs(plan *promote.Plan) []string {
	return c.clearURLs(slices.Concat(plan.ListenPeerURLs, plan.PeerURLs), func(m health.Row) []string { return m.PeerURLs })
}

func (c *check) clearURLs(own []string, urlsOf func(health.Row) []string) []string {
	var others []string
	for _, m := range c.members {
		others = append(others, urlsOf(m)...)
	}
	if c.promoter.Access.OpenTo == access.Anyone || !hasHTTPS(others) || slices.ContainsFunc(others, isClear) {
		return nil
	}
	return slices.Compact(slices.Sorted(slices.Values(slices.DeleteFunc(own, func(raw string) bool { return !isClear(raw) }))))
}

// isClear reports whether other machines can connect to a URL without TLS.
func isClear(raw string) bool { return promote.Scheme(raw) == "http" && promote.IsPublic(raw) }

// proxyAccess refuses a demotion after which the proxy would refuse the clients at all its URLs, and not start again.
func (c *check) proxyAccess() {
	var others access.Answers
	for _, m := range c.members.Voters() {
		if m.ID != c.MemberID {
			others.AddVoter(m.WantsCertificate, false, m.Answers())
		}
	}
	urls := c.promoter.ClientURLs
	if forbidden := c.promoter.Access.Forbidden(urls...); len(forbidden) == len(urls) && !others.Verdict(c.promoter.AllowClientCertCN).Serves() {
		c.refuse("first restart this member with other settings: "+access.Hint(forbidden...), "the proxy would serve nobody: %s", access.Problem(forbidden...))
	}
}
