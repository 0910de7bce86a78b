package health

import (
	"slices"

	"etcdops/discover/member"
	"etcdops/discover/prose"
)

// AddUse replaces Used, Why and Failing with what a running proxy reports. The collector only derives them from the
// member list.
func (e *Evidence) AddUse(endpoints []member.Endpoint) {
	for n := range e.Members {
		e.Members[n].addUse(endpoints)
	}
}

// AddUseByURL is like AddUse, for a list that auth hides from the proxy. The proxy's IDs are then missing or outdated.
func (e *Evidence) AddUseByURL(endpoints []member.Endpoint, list member.List) {
	endpoints, all := slices.Clone(endpoints), slices.Concat(list.Members, list.Fallbacks)
	for n, endpoint := range endpoints {
		if i := slices.IndexFunc(all, func(m member.Member) bool { return m.IsAt(endpoint.URL) }); i >= 0 {
			endpoints[n].MemberID = all[i].ID
		}
	}
	e.AddUse(endpoints)
	for n, m := range e.Members {
		if !m.Used && !slices.ContainsFunc(endpoints, func(e member.Endpoint) bool { return e.MemberID == m.ID }) {
			e.Members[n].Why = "not in the proxy's list, because the member list needs a login; with peer URLs in --initial-cluster, the proxy would follow changes"
		}
	}
}

// addUse sets what the proxy's endpoints say about the member.
func (r *Row) addUse(endpoints []member.Endpoint) {
	r.Used, r.Failing = false, nil
	var whys []prose.Text
	for _, e := range endpoints {
		if e.Used && e.URL == r.Fallback { // a fallback may be a load balancer, whose endpoint names no member
			r.Used = true
		}
		isItsOwn := e.MemberID == r.ID && (r.ID != 0 || e.MemberName == r.Name) && !e.Shared
		if !isItsOwn {
			continue
		}

		r.Used = r.Used || e.Used
		r.Promoting = r.Promoting || e.Changing
		r.Failing = append(r.Failing, e.Failing...)
		if e.Defragmenting && !r.Serves {
			r.Problem, r.Reason = Defragmenting, e.Why.String()
		}
		if !e.Used {
			whys = r.explainUnused(whys, e)
		}
	}
	r.Why = prose.Join(whys, "; ")
}

// explainUnused appends why the proxy doesn't use one of the member's endpoints. People also see r.Reason, which is
// from our own request. So it appends nothing that r.Reason says, and corrects r.Reason if the proxy knows better.
func (r *Row) explainUnused(whys []prose.Text, e member.Endpoint) []prose.Text {
	why := e.Why
	if why != "" && (len(r.ClientURLs) > 1 || e.Fallback) {
		why = prose.F("%s: %s", e.URL, why)
	}

	switch isLocalURL := e.Reason == member.UnusedUnreachable; { // the URL only works on the member's own machine
	// The member has just answered us at the URL at which the proxy last failed.
	case r.Status == member.Healthy && r.AnsweredAt == e.URL && e.NoConnection:
		return append(whys, "it has just come back, and the proxy uses it after its next check")

	// Our request has failed for the same reason.
	case r.IsFork, isLocalURL && r.Reason != "" && r.Fallback == "":
		return whys

	// Another cluster has taken the member's address, so r.Reason is about a member of that cluster. At a local URL or a
	// fallback, another cluster says nothing about this member.
	case e.Foreign != 0 && !isLocalURL && !e.Fallback:
		r.Reason = ""
		return append(whys, why)

	// The proxy serves the only URL of a voter that joins or leaves. So another member has answered our request, and
	// r.Reason is a guess about that.
	case e.Reason == member.UnusedOwnAddress && e.Changing && len(r.ClientURLs) == 1 && r.Role == RoleVoter:
		r.Reason = why.String()
		return whys

	// The member is down, or hasn't started. r.Reason says so in more detail.
	case r.Reason != "" && (e.Reason == "" || e.Reason == member.UnusedUnstarted):
		return whys
	}
	return append(whys, why)
}
