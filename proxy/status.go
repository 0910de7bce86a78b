package proxy

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"etcdops/discover/access"
	"etcdops/discover/member"
	"etcdops/discover/prose"
	"etcdops/proxy/admin"
	"etcdops/proxy/director"
	"etcdops/proxy/director/state"
)

// After staleIntervals refresh intervals without success, /readyz reports a stale member list.
const staleIntervals = 5

// Status returns what the list and its server know.
func (l *MemberList) Status() admin.Status {
	v, s := l.now.Load(), l.server.Load()
	st := admin.Status{
		ClusterID: v.list.ClusterID, Waiting: v.waiting, NoProxy: s == nil,
		PeerURLs: append([]string{}, v.list.PeerURLs...), Endpoints: []member.Endpoint{}, NotReady: []prose.Text{},
	}
	if v.hasList {
		st.ListAt = &v.list.At
	}
	if v.waiting == "" && v.err != nil {
		st.RefreshError = prose.OfError(v.err)
	}

	problem := v.problem()
	if s == nil {
		for _, e := range v.endpoints {
			e.Used = e.Reason == ""
			st.Endpoints = append(st.Endpoints, e)
		}
	} else {
		problem, st.Health = cmp.Or(s.unavailable(v), s.refusedFork()), s.director.Snapshot().Health
		s.addEndpoints(&st, v)
		st.Route, st.OpenURLs = s.director.Route(), s.Access.Open(s.Ports.URLs()...)
		st.MissingAPIs = s.director.Snapshot().MissingAPIs()
	}

	switch wrong := wrongCluster(problem); {
	case wrong != nil:
		st.WrongCluster, st.NotReady = wrong.Seen, []prose.Text{"wrong cluster: " + reasonOf(problem)}
	case problem != nil:
		st.NotReady = []prose.Text{reasonOf(problem)}
	case s != nil && !s.director.Snapshot().AnyUsable:
		st.NotReady = []prose.Text{"no member answers"}
	}
	if s != nil && !s.director.Access().Serves() {
		st.RefusesAll = len(s.forbidden) == len(s.Ports.URLs())
		st.Refuse(s.forbidden, access.Hint(s.forbidden...))
	}
	if age := time.Since(v.list.At); v.hasList && v.err != nil && age > staleIntervals*l.interval {
		st.NotReady = append(st.NotReady, prose.F("stale list: the member list is %v old, and the last refresh failed: %v", age.Round(time.Second), prose.OfError(v.err)))
	}
	return st
}

// addEndpoints adds the endpoints of the list and the fallbacks in use, with their health.
func (s *Server) addEndpoints(st *admin.Status, v *membership) {
	endpoints, usesFallback := s.director.Endpoints(), s.director.Snapshot().UsesFallback
	for _, e := range v.endpoints {
		i := slices.IndexFunc(endpoints, func(now *director.Endpoint) bool { return now.URL == e.URL })
		switch {
		case e.Reason != "" || i < 0: // the director doesn't have this endpoint, so there is no health to add
		case endpoints[i].MemberID != e.MemberID:
			e.Reason, e.Why = member.UnusedDuplicate, prose.F("member %s has this URL", endpoints[i].MemberName)
		default:
			s.addHealth(&e, endpoints[i])
			if usesFallback {
				e.Reason = cmp.Or(e.Reason, member.UnusedUnreachable)
			}
		}
		st.Endpoints = append(st.Endpoints, e)
	}

	for _, from := range endpoints {
		if from.Fallback && usesFallback {
			e := member.Endpoint{URL: from.URL, MemberID: from.MemberID, MemberName: from.MemberName, Fallback: true}
			s.addHealth(&e, from)
			st.Endpoints = append(st.Endpoints, e)
		}
	}
}

func (s *Server) addHealth(e *member.Endpoint, from *director.Endpoint) {
	status := from.Status()
	reason := status.Reason
	e.Used, e.Failing, e.Defragmenting = status.IsUsable, s.director.Snapshot().FailingCalls(status.ID), errors.Is(reason, state.ErrDefragmenting)
	if status.CertUser.Lookup == state.UserHasRole {
		e.CertUser = status.CertUser.Name
	}
	if reason != nil {
		e.Why = prose.OfError(reason)
	} else if !s.ReadOnly {
		e.NoLeaderCheck = from.WhyNoLeaderCheck()
	}
	if failed, ok := errors.AsType[*state.DialError](reason); ok {
		e.NoConnection = failed.Step == "dial"
	}
	if errors.Is(reason, state.ErrLoop) {
		e.Reason = member.UnusedLoop
	}
	if foreign := wrongCluster(reason); foreign != nil {
		e.Foreign = foreign.Seen
	}
}

// Refreshes returns how many refreshes have succeeded, and how many have failed.
func (l *MemberList) Refreshes() []admin.Count {
	return []admin.Count{{Reason: "ok", Count: l.refreshed.Load()}, {Reason: "failed", Count: l.refreshFailed.Load()}}
}
