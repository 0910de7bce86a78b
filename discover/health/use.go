package health

import (
	"slices"

	"etcdops/discover/member"
	"etcdops/discover/prose"
)

// AddUse replaces Used, Why and Failing with what a running proxy reports. The Collector only derives them from the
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

func (r *Row) addUse(endpoints []member.Endpoint) {
	r.Used, r.Failing = false, nil
	var why []prose.Text
	for _, e := range endpoints {
		r.Used = r.Used || (e.Used && e.URL == r.Fallback)
		if e.MemberID != r.ID || (r.ID == 0 && e.MemberName != r.Name) || e.Shared {
			continue
		}

		r.Failing, r.Promoting = append(r.Failing, e.Failing...), r.Promoting || e.Changing
		if e.Defragmenting && !r.Serves {
			r.Problem, r.Reason = Defragmenting, e.Why.String()
		}
		if e.Why != "" && (len(r.ClientURLs) > 1 || e.Fallback) {
			e.Why = prose.F("%s: %s", e.URL, e.Why)
		}

		switch {
		case e.Used:
			r.Used = true
		case r.Status == member.Healthy && r.AnsweredAt == e.URL && e.NoConnection:
			why = append(why, "it has just come back, and the proxy uses it after its next check")
		case e.Reason == member.UnusedUnreachable && r.Reason != "" && r.Fallback == "": // r.Reason says the same
		case e.Foreign != 0 && e.Reason != member.UnusedUnreachable && !e.Fallback:
			r.Reason = "" // the reason is about a member of another cluster
			why = append(why, e.Why)
		case e.Reason == member.UnusedOwnAddress && e.Changing && len(r.ClientURLs) == 1 && r.Role == RoleVoter:
			r.Reason = e.Why.String() // instead of a guess why another member answers there
		case r.Reason != "" && (e.Reason == "" || e.Reason == member.UnusedUnstarted): // r.Reason explains it in more detail
		default:
			why = append(why, e.Why)
		}
	}
	r.Why = prose.Join(why, "; ")
}
