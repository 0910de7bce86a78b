package proxy

import (
	"cmp"
	"errors"
	"net"
	"slices"
	"strings"

	"etcdops/discover/member"
	"etcdops/discover/prose"
	"etcdops/proxy/director"
)

// endpoints returns the client URLs of a list, with the reasons why some are never used. It passes the usable URLs to
// the server, if there is one. The caller must hold l.mu.
func (l *MemberList) endpoints(list member.List) (endpoints []member.Endpoint) {
	s := l.server.Load()

	var voters []member.Member
	for _, m := range list.Members {
		dm := member.Member{ClusterID: list.ClusterID, ID: m.ID, Name: m.Name, PeerURLs: m.PeerURLs, ServerName: m.ServerName}
		for _, raw := range m.ClientURLs {
			e := member.Endpoint{URL: raw, MemberID: m.ID, MemberName: m.Name}
			_, err := member.ParseURL(raw)
			isLocal := m.Endpoint != "" || (m.IsElsewhere && member.OnlyLocal(raw)) // another stock etcd may answer there
			switch {
			case list.StrayOf != 0:
				e.Reason, e.Why = member.UnusedStray, member.WhyNotChosen
			case m.IsLearner:
				e.Reason, e.Why = member.UnusedLearner, "learner"
			case list.IsInOtherHalf(raw):
				e.Reason, e.Why = member.UnusedOtherHalf, member.WhyOtherHalf
			case err != nil:
				e.Reason, e.Why = member.UnusedUnreadable, prose.OfError(err)
			case !isLocal && !slices.Contains(m.OwnURLs(list.Members), raw):
				e.Reason, e.Shared, e.Why = member.UnusedDuplicate, true, member.WhyShared
			case s != nil && s.isOwnURL(raw):
				s.dropOwnAddress(&e, m)
			case isLocal:
				e.Reason, e.Why = member.UnusedUnreachable, member.WhyLocal
			case list.OnlyTLS && !member.UsesTLS(raw):
				e.Reason, e.Why = member.UnusedNoTLS, member.WhyNoTLS
			case s != nil && s.Leaving == m.ID && m.ID != 0:
				e.Reason, e.Changing, e.Why = member.UnusedOwnAddress, true, prose.F("%s is this machine's member, which leaves the cluster", m.Name)
			default:
				dm.ClientURLs = append(dm.ClientURLs, raw)
			}
			endpoints = append(endpoints, e)
		}

		if len(m.ClientURLs) == 0 {
			endpoints = append(endpoints, member.Endpoint{MemberID: m.ID, MemberName: m.Name, Reason: member.UnusedUnstarted, Why: member.Unstarted})
		}
		if !m.IsLearner && list.StrayOf == 0 {
			voters = append(voters, dm)
		}
	}

	if s != nil {
		s.removed.Store(&list.Removed)
		s.director.Update(voters, slices.DeleteFunc(slices.Clone(list.Fallbacks), func(m member.Member) bool {
			return list.StrayOf != 0 || s.isOwnURL(m.ClientURLs[0]) || (list.OnlyTLS && !member.UsesTLS(m.ClientURLs[0]))
		})...)
		s.firstList.Do(func() {
			s.warnUnknownNames()
			s.director.AwaitChecks()
		})
	}
	return endpoints
}

// dropOwnAddress marks one of this proxy's addresses as unused, and logs it unless the last list had the same entry.
// Only a member that shares the ports may advertise such an address. For any other member, it is a mistake.
func (s *Server) dropOwnAddress(e *member.Endpoint, m member.Member) {
	e.Reason, e.Why = member.UnusedOwnAddress, member.WhyOwnAddress
	e.Changing = s.Ports.Shared()
	if e.Changing {
		e.Why = prose.F("this proxy serves the URL while %s joins or leaves the cluster", m.Name)
	}

	switch {
	case slices.ContainsFunc(s.Members.now.Load().endpoints, func(last member.Endpoint) bool {
		return last.URL == e.URL && last.MemberID == e.MemberID && last.Why == e.Why
	}):
		// This was already logged for the last list.
	case e.Changing:
		s.Logger.Info("a member that joins or leaves shares this port", "member", m.Name, "url", e.URL)
	default:
		s.Logger.Warn("member advertises this proxy, endpoint dropped", "member", m.Name, "url", e.URL, "hint", m.AdvertiseHint(e.URL))
	}
}

func (s *Server) warnUnknownNames() {
	if unknown := s.director.Snapshot().UnknownNames(); len(unknown) > 0 {
		s.Logger.Warn("--prefer names no known voter", "names", strings.Join(unknown, ","), "hint", prose.Text("to see the names, run: `etcdops proxy members`"))
	}
}

// unavailable returns the reason why no request can be served now, or nil. v has no list until the director has
// decided whether it needs fallbacks. The caller loads v, so that everything the caller reports is about the same list.
func (s *Server) unavailable(v *membership) error {
	if v.hasList && s.director.Snapshot().AnyUsable {
		return nil
	}

	var foreign *member.WrongClusterError
	endpoints := s.director.Endpoints()
	for _, e := range endpoints {
		wrong := wrongCluster(e.Status().Reason)
		if wrong == nil && v.hasList && !e.Fallback {
			return nil // a request may still succeed there
		}
		foreign = cmp.Or(wrong, foreign)
	}
	switch {
	case foreign != nil:
		return &unavailableError{withAcceptHint(foreign).Text, foreign}
	case v.hasList && len(endpoints) > 0: // a request may still succeed at a fallback
		return nil
	}

	cause := director.ErrWrongURLs
	if slices.ContainsFunc(v.endpoints, func(e member.Endpoint) bool { return e.Reason == member.UnusedUnstarted || e.Changing }) {
		cause = nil
	}
	return cmp.Or(v.problem(), error(&unavailableError{"no member has a usable client URL; to see why, run: `etcdops proxy members`", cause}))
}

// refusedFork returns the error of a fork if no other member is usable, or else nil. Unlike those of unavailable, it stops no
// request, because the first one that reaches a real member ends the outage.
func (s *Server) refusedFork() error {
	for _, e := range s.director.Endpoints() {
		if wrong := wrongCluster(e.Status().Reason); wrong != nil && wrong.Fork != "" && !s.director.Snapshot().AnyUsable {
			return withAcceptHint(wrong)
		}
	}
	return nil
}

// wrongCluster returns the *member.WrongClusterError in err, or nil.
func wrongCluster(err error) *member.WrongClusterError {
	wrong, _ := errors.AsType[*member.WrongClusterError](err)
	return wrong
}

// withAcceptHint adds the command that makes the proxy follow the other cluster.
func withAcceptHint(wrong *member.WrongClusterError) *prose.Error {
	return &prose.Error{Text: prose.F("%v; %s", wrong, wrong.Hint("")), Err: wrong}
}

// unavailableError says why no request can be forwarded. Clients get its text, which therefore names etcdops.
type unavailableError struct {
	reason prose.Text
	err    error // may be nil
}

func (e *unavailableError) Error() string { return e.Prose().String() }
func (e *unavailableError) Unwrap() error { return e.err }

// Prose returns the text, for prose.OfError.
func (e *unavailableError) Prose() prose.Text { return "etcdops: " + e.reason }

// reasonOf returns the text of an error for operators, who know that it is from etcdops.
func reasonOf(err error) prose.Text {
	if unavailable, ok := errors.AsType[*unavailableError](err); ok {
		return unavailable.reason
	}
	return prose.OfError(err)
}

// relayOwner implements director.Owner.
type relayOwner struct{ s *Server }

// Unavailable implements director.Owner.
func (o relayOwner) Unavailable() error {
	return o.s.unavailable(o.s.Members.now.Load())
}

// FirstRequest implements director.Owner.
func (o relayOwner) FirstRequest(c net.Conn, conn director.ClientConn) {
	o.s.conns.noteRequest(c, conn)
}

// ClusterID implements director.Owner.
func (o relayOwner) ClusterID() member.ClusterID {
	m := o.s.Members.now.Load()
	if !m.hasList || o.s.unavailable(m) != nil {
		return 0
	}
	return m.list.ClusterID
}
