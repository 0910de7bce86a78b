package proxy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"etcdops/proxy/admin"
	"etcdops/proxy/control"
	"etcdops/proxy/director"
)

// After staleIntervals refresh intervals without success, /readyz reports a stale member list.
const staleIntervals = 5

// Status returns the proxy's current state.
func (s *Server) Status() control.Status {
	st := control.Status{
		Version: s.Version, PID: os.Getpid(), Mode: "on", DataDir: s.DataDir, Started: s.started,
		PeerURLs: []string{}, Endpoints: []control.Endpoint{}, NotReady: s.notReady(), Health: s.director.Health(),
	}
	if s.ReadOnly {
		st.Mode = "readonly"
	}
	if name := s.Member(); name != "" {
		st.Mode = "member " + name
	}
	for _, u := range s.ListenClientURLs {
		st.ListenClientURLs = append(st.ListenClientURLs, u.String())
	}
	if wrong := wrongCluster(s.unavailable()); wrong != nil {
		st.WrongCluster = wrong.Seen
	}
	v := s.membership.Load()
	if st.Waiting = v.waiting; st.Waiting == "" && v.err != nil {
		st.RefreshError = v.err.Error()
	}
	if !v.hasList {
		return st
	}
	st.ClusterID, st.ListAt = v.list.ClusterID, &v.list.At
	st.PeerURLs = append(st.PeerURLs, v.list.PeerURLs...)
	endpoints, usesFallback := s.director.Endpoints(), s.director.UsesFallback()
	for _, e := range v.endpoints {
		i := slices.IndexFunc(endpoints, func(now *director.Endpoint) bool { return now.URL == e.URL })
		switch {
		case e.Reason != "" || i < 0:
		case endpoints[i].MemberID != e.MemberID:
			e.Reason, e.Why = control.Duplicate, "member "+endpoints[i].MemberName+" has this URL"
		default:
			addHealth(&e, endpoints[i])
			if usesFallback {
				e.Reason = cmp.Or(e.Reason, control.Unreachable)
			}
		}
		st.Endpoints = append(st.Endpoints, e)
	}
	for _, from := range endpoints {
		if from.Fallback && usesFallback {
			e := control.Endpoint{URL: from.URL, MemberID: from.MemberID, MemberName: from.MemberName, Fallback: true}
			addHealth(&e, from)
			st.Endpoints = append(st.Endpoints, e)
		}
	}
	return st
}

func addHealth(e *control.Endpoint, from *director.Endpoint) {
	reason := from.Reason()
	e.Used = from.Usable()
	if reason != nil {
		e.Why = reason.Error()
	}
	if errors.Is(reason, director.ErrLoop) {
		e.Reason = control.Loop
	}
	if foreign := wrongCluster(reason); foreign != nil {
		e.Foreign = foreign.Seen
	}
}

// notReady returns why /readyz fails. The list is empty if it succeeds.
func (s *Server) notReady() []string {
	reasons := []string{}
	if s.draining.Err() != nil && !s.drained.Load() { // after a hand-over, etcd serves
		reasons = append(reasons, "draining: the proxy is stopping")
	}
	switch err := s.unavailable(); {
	case wrongCluster(err) != nil:
		reasons = append(reasons, "wrong cluster: "+strings.TrimPrefix(err.Error(), "etcdops: "))
	case err != nil:
		reasons = append(reasons, strings.TrimPrefix(err.Error(), "etcdops: "))
	case !s.director.AnyUsable():
		reasons = append(reasons, "no member answers")
	}
	if v := s.membership.Load(); v.hasList && v.err != nil {
		if age := time.Since(v.list.At); age > staleIntervals*s.RefreshInterval {
			reasons = append(reasons, fmt.Sprintf("stale list: the member list is %v old, and the last refresh failed: %v", age.Round(time.Second), v.err))
		}
	}
	return reasons
}

// CheckMembers starts to check which members can serve. It doesn't wait for the results.
func (s *Server) CheckMembers() { s.director.Check() }

func (s *Server) controlHandlers() map[string]http.HandlerFunc {
	handlers := map[string]http.HandlerFunc{
		"GET " + control.ReportPath: admin.Answer(func(context.Context, struct{}) (control.Report, error) {
			return control.Report{Status: s.Status(), Stats: s.Stats()}, nil
		}),
		"POST " + control.AcceptPath: admin.Answer(s.acceptCluster),
	}
	maps.Copy(handlers, s.Control)
	return handlers
}

// acceptCluster switches to another cluster, if one of its peers answers.
func (s *Server) acceptCluster(ctx context.Context, r control.AcceptRequest) (control.AcceptAnswer, error) {
	id := r.ClusterID
	a := control.AcceptAnswer{ClusterID: id, Pinned: s.PinnedCluster}
	switch v := s.membership.Load(); {
	case id == 0:
		return a, errors.New("the request has no cluster ID")
	case s.Shared():
		return a, errors.New("a promotion is in progress: finish or undo the promotion first")
	case v.hasList:
		a.Before = v.list.ClusterID
	case wrongCluster(v.err) != nil:
		a.Before = wrongCluster(v.err).Pinned
	}
	if err := s.Members.Accept(ctx, id); err != nil {
		return a, err
	}
	s.refresh(s.running)
	s.RefreshSoon() // after a restore, members may join one by one
	v := s.membership.Load()
	if !v.hasList || v.list.ClusterID != id {
		return a, fmt.Errorf("cluster %s was accepted, but then didn't answer: %w", id, v.err)
	}
	if a.Before != id {
		s.Logger.Warn("following another cluster, as an operator requested", "before", a.Before, "cluster_id", id)
	}
	a.Members, a.Endpoints = len(v.list.Members), len(s.director.Endpoints())
	return a, nil
}
