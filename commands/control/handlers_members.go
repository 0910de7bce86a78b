package control

import (
	"cmp"
	"context"
	"fmt"
	"reflect"
	"strings"
	"time"

	"etcdops/discover"
	"etcdops/discover/member"
	"etcdops/promote"
	"etcdops/proxy/admin"
)

// refreshWait is how long to wait for a new member list. After that, the answer has the last one.
const refreshWait = 5 * time.Second

func (h *Handlers) members(ctx context.Context, user promote.User) (Members, error) {
	h.Members.CheckMembers() // runs at the same time as Inspect, so that both results agree
	status, follower := h.Status(), h.Promoter.Follower
	report := Members{
		Via:       fmt.Sprintf("proxy process %d (%s)", status.PID, status.DataDir),
		ClusterID: status.ClusterID, RefreshError: cmp.Or(status.RefreshError, status.Waiting),
	}
	if status.ListAt != nil {
		report.ListAt = *status.ListAt
		report.Members = inspectMembers(ctx, follower, follower.Inspector(user.Name, user.Password))
		status = h.Status()
		markUsed(report.Members, status.Endpoints)
		report.Fallbacks = status.UsedFallbacks()
	}
	return report, nil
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
func markUsed(members []discover.MemberStatus, endpoints []admin.Endpoint) {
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
			case e.Reason == admin.Unreachable && m.Reason != "" && m.Fallback == "": // m.Reason says the same
			case e.Foreign != 0 && e.Reason != admin.Unreachable && !e.Fallback:
				m.Reason = "" // the reason is about a member of another cluster
				why = append(why, e.Why+"; see: etcdops proxy accept-cluster --help")
			case m.Reason != "" && (e.Reason == "" || e.Reason == admin.Unstarted): // m.Reason explains it in more detail
			default:
				why = append(why, e.Why)
			}
		}
		m.Why = strings.Join(why, "; ")
	}
}
