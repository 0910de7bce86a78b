package commands

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"reflect"
	"strings"

	"etcdops/discover"
	"etcdops/discover/member"
	"etcdops/proxy/control"
)

// serveMembers answers requests for membersPath in the proxy's process.
func (p *proxyProcess) serveMembers(w http.ResponseWriter, r *http.Request) {
	p.server.CheckMembers() // runs at the same time as Inspect, so that both results agree
	status := p.server.Status()
	report := membersReport{
		Via:       fmt.Sprintf("proxy process %d (%s)", status.PID, status.DataDir),
		ClusterID: status.ClusterID, RefreshError: cmp.Or(status.RefreshError, status.Waiting),
	}
	if status.ListAt != nil {
		report.ListAt = *status.ListAt
		user, password, _ := r.BasicAuth()
		report.Members = inspectMembers(r.Context(), p.follower, p.follower.Inspector(user, password))
		endpoints := p.server.Status().Endpoints
		markUsed(report.Members, endpoints)
		report.Fallbacks = usedFallbacks(endpoints)
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(report)
}

// inspectMembers refreshes the member list and asks the members at the same time, because both are
// slow if members hang or are far away. If the list has changed, it asks again.
func inspectMembers(ctx context.Context, follower *discover.Follower, inspector *discover.Inspector) []discover.MemberStatus {
	last := follower.Last()
	refreshing, done := context.WithTimeout(ctx, refreshWait)
	go func() {
		defer done()
		_, _ = follower.Refresh(refreshing) // after an error, the last list stays
	}()
	rows := inspector.InspectWithFallbacks(ctx, last.Members, last.Fallbacks)
	<-refreshing.Done()
	if now := follower.Last(); !reflect.DeepEqual(now.Members, last.Members) {
		return inspector.InspectWithFallbacks(ctx, now.Members, now.Fallbacks)
	}
	return rows
}

// markUsed replaces Used and Why with what the running proxy reports. Inspect only derives them from the
// member list.
func markUsed(members []discover.MemberStatus, endpoints []control.Endpoint) {
	for i := range members {
		m := &members[i]
		m.Used, m.Why = false, ""
		var why []string
		for _, e := range endpoints {
			m.Used = m.Used || e.Used && e.URL == m.Fallback
			if e.MemberID != m.ID || m.ID == 0 && e.MemberName != m.Name || e.Why == member.WhyShared {
				continue
			}
			if e.Why != "" && (len(m.ClientURLs) > 1 || e.Fallback) {
				e.Why = e.URL + ": " + e.Why
			}
			switch {
			case e.Used:
				m.Used = true
			case e.Reason == control.Unreachable && m.Reason != "" && m.Fallback == "": // m.Reason says the same
			case e.Foreign != 0 && e.Reason != control.Unreachable && !e.Fallback:
				m.Reason = "" // the reason is about a member of another cluster
				why = append(why, e.Why+"; see: etcdops proxy accept-cluster --help")
			case m.Reason != "" && (e.Reason == "" || e.Reason == control.Unstarted): // m.Reason explains it in more detail
			default:
				why = append(why, e.Why)
			}
		}
		m.Why = strings.Join(why, "; ")
	}
}

func usedFallbacks(endpoints []control.Endpoint) (urls []string) {
	for _, e := range endpoints {
		if e.Fallback && e.Used {
			urls = append(urls, e.URL)
		}
	}
	return urls
}
