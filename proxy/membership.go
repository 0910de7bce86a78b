package proxy

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize/english"

	"etcdops/discover/member"
	"etcdops/proxy/control"
	"etcdops/proxy/director"
)

// membership is what the proxy knows about its cluster. It is immutable: a change replaces it.
type membership struct {
	list      member.List
	hasList   bool               // a refresh has succeeded
	err       error              // why the last refresh failed, or nil
	endpoints []control.Endpoint // the list's client URLs, before any health check
	waiting   string             // what the current refresh is waiting for
}

// follow refreshes the member list every RefreshInterval, and immediately when a member fails.
// After a failure or a change, the next refreshes are 1, 2, 4 … s apart.
func (s *Server) follow(ctx context.Context) {
	pause := time.Duration(0)
	for ctx.Err() == nil {
		changed := s.refresh(ctx)
		if pause *= 2; changed || pause == 0 || !s.director.AnyUsable() {
			pause = retryInterval
		}
		pause = min(pause, s.RefreshInterval)
		select {
		case <-ctx.Done():
		case <-time.After(pause - rand.N(pause/4)): // so that proxies don't all refresh at the same time
		case <-s.memberFailed:
			pause = 0
		}
	}
}

func (s *Server) refresh(ctx context.Context) (changed bool) {
	s.refreshing.Lock()
	defer s.refreshing.Unlock()
	list, err := s.Members.Refresh(ctx)
	if ctx.Err() != nil {
		return false
	}
	old, wrong := s.membership.Load(), wrongCluster(err)
	if wrong != nil {
		err = withAcceptHint(wrong)
	}
	switch {
	case err == nil:
		s.refreshed.Add(1)
		s.adopt(list)
		if !old.hasList {
			s.warnOpen()
		}
		if !old.hasList || old.err != nil {
			s.Logger.Info("following the cluster", "cluster_id", list.ClusterID, "members", len(list.Members))
		}
		s.notify(fmt.Sprintf("STATUS=following cluster %s, %s", list.ClusterID, english.Plural(len(s.director.Endpoints()), "endpoint", "")))
		return !reflect.DeepEqual(old.list.Members, list.Members)
	case old.hasList:
		next := *old
		next.err, next.waiting = err, ""
		s.membership.Store(&next)
		if old.err == nil || (wrongCluster(old.err) == nil) != (wrong == nil) {
			s.Logger.Warn("refresh failed, keeping the last member list", "age", time.Since(old.list.At).Round(time.Second), "error", err)
		}
		s.notify(fmt.Sprintf("STATUS=member list is %v old: %v", time.Since(old.list.At).Round(time.Second), err))
	default:
		// Without listeners, this process runs a member. Its etcd is still starting, so don't warn.
		if len(s.Listeners) > 0 && (old.err == nil || old.err.Error() != err.Error()) {
			s.Logger.Warn("no cluster found yet, trying every second", "error", err, "hint", "to see each step, run etcdops proxy discover with the flags of this proxy")
		}
		s.membership.Store(&membership{err: err})
		s.notify("STATUS=no cluster found yet: " + err.Error())
	}
	s.refreshFailed.Add(1)
	return false
}

// warnOpen logs a warning if clients without a certificate can use the proxy's certificate.
func (s *Server) warnOpen() {
	conf := s.memberTLS.Load()
	if conf == nil || len(conf.Certificates) == 0 || !slices.ContainsFunc(s.director.Endpoints(), func(e *director.Endpoint) bool { return e.TLS }) {
		return
	}
	var open []string
	for _, l := range s.Listeners {
		checksClients := l.Secure && s.listenTLS.Load().ClientAuth == tls.RequireAndVerifyClientCert
		if !checksClients && l.IsOpen() {
			open = append(open, l.URL)
		}
	}
	if len(open) == 0 {
		return
	}
	why := "unless auth is enabled, members accept every request that has the proxy's certificate"
	if s.AllowClientCertCN {
		why = "clients can do everything that the user in the proxy's certificate may do"
	}
	s.Logger.Warn("anybody who can connect here may use the cluster", "urls", strings.Join(open, ","),
		"certificate", conf.Certificates[0].Leaf.Subject.String(), "reason", why,
		"hint", "to let only some users connect, use a unix socket with --unix-socket-mode and --unix-socket-owner; see docs/security.md")
}

// Waiting records what Members is waiting for, for example the remaining members of a new cluster.
func (s *Server) Waiting(progress string) {
	next := *s.membership.Load()
	if next.waiting == progress {
		return
	}
	s.Logger.Info("waiting", "progress", progress)
	next.waiting = progress
	s.membership.Store(&next)
	s.notify("STATUS=" + progress)
}

func (s *Server) adopt(list member.List) {
	next := &membership{list: list, hasList: true}
	var members []member.Member
	for _, m := range list.Members {
		dm := member.Member{ClusterID: list.ClusterID, ID: m.ID, Name: m.Name, PeerURLs: m.PeerURLs, ServerName: m.ServerName}
		for _, raw := range m.ClientURLs {
			e := control.Endpoint{URL: raw, MemberID: m.ID, MemberName: m.Name}
			_, err := member.ParseURL(raw)
			switch {
			case m.IsLearner:
				e.Reason, e.Why = control.Learner, "learner"
			case err != nil:
				e.Reason, e.Why = control.Unreadable, err.Error()
			case !slices.Contains(m.OwnURLs(list.Members), raw):
				e.Reason, e.Why = control.Duplicate, member.WhyShared
			case s.isOwnURL(raw) && !s.drained.Load(): // after that, etcd is listening there
				e.Reason, e.Why = control.OwnAddress, control.WhyOwnAddress
				handingOver := s.Shared()
				if handingOver {
					e.Why = "the URL is this proxy's own address, which will be handed over to " + m.Name
				}
				s.logOwnAddress(e, m.AdvertiseHint(raw), handingOver)
			default:
				dm.ClientURLs = append(dm.ClientURLs, raw)
			}
			next.endpoints = append(next.endpoints, e)
		}
		if len(m.ClientURLs) == 0 {
			next.endpoints = append(next.endpoints, control.Endpoint{MemberID: m.ID, MemberName: m.Name, Reason: control.Unstarted, Why: control.Unstarted})
		}
		if !m.IsLearner {
			members = append(members, dm)
		}
	}
	fallbacks := slices.DeleteFunc(slices.Clone(list.Fallbacks), func(m member.Member) bool { return s.isOwnURL(m.ClientURLs[0]) })
	s.director.Update(members, fallbacks...)
	s.membership.Store(next)
}

// UsesFallback reports whether requests go to member.List.Fallbacks. It may be called before Start.
func (s *Server) UsesFallback() bool {
	v := s.membership.Load()
	return v != nil && v.hasList && s.director.UsesFallback()
}

// logOwnAddress logs an address, unless the last member list had the same one. Only the new member that
// takes over the ports may advertise one of this proxy's addresses. For any other member, this is a
// mistake.
func (s *Server) logOwnAddress(e control.Endpoint, hint string, handingOver bool) {
	switch {
	case slices.Contains(s.membership.Load().endpoints, e):
	case handingOver:
		s.Logger.Info("new member advertises this port, which will be handed over to it", "member", e.MemberName, "url", e.URL)
	default:
		s.Logger.Warn("member advertises this proxy, endpoint dropped", "member", e.MemberName, "url", e.URL, "hint", hint)
	}
}

// unavailable returns the reason why no request can be served now, or nil.
func (s *Server) unavailable() error {
	v := s.membership.Load() // it has no list until the director has decided whether it needs fallbacks
	if v.hasList && s.director.AnyUsable() {
		return nil
	}
	var foreign *member.WrongClusterError
	endpoints := s.director.Endpoints()
	for _, e := range endpoints {
		wrong := wrongCluster(e.Reason())
		if wrong == nil && v.hasList && !e.Fallback {
			return nil // a request may still succeed there
		}
		foreign = cmp.Or(wrong, foreign)
	}
	reason := cmp.Or(v.err, errors.New("no member reached yet"))
	switch {
	case foreign != nil:
		return withAcceptHint(foreign)
	case v.hasList && len(endpoints) > 0: // or at a fallback
		return nil
	case wrongCluster(v.err) != nil:
		return v.err
	case v.hasList:
		return errors.New("etcdops: no member has a usable client URL; to see why, run: etcdops proxy members")
	case v.waiting != "":
		reason = errors.New(v.waiting)
	}
	return fmt.Errorf("etcdops: %w", reason)
}

// wrongCluster returns the *member.WrongClusterError in err, or nil.
func wrongCluster(err error) *member.WrongClusterError {
	wrong, _ := errors.AsType[*member.WrongClusterError](err)
	return wrong
}

// withAcceptHint adds the command that makes the proxy follow the other cluster.
func withAcceptHint(wrong *member.WrongClusterError) error {
	return fmt.Errorf("etcdops: %w; if this is expected, for example after a restore, run: etcdops proxy accept-cluster %s", wrong, wrong.Seen)
}

// relayOwner implements h1.Proxy and h2.Proxy.
type relayOwner struct{ s *Server }

// Unavailable implements h1.Proxy and h2.Proxy.
func (o relayOwner) Unavailable() error {
	if o.s.director.Paused() {
		return errPaused
	}
	return o.s.unavailable()
}

// FirstRequest implements h1.Proxy and h2.Proxy.
func (o relayOwner) FirstRequest(c net.Conn, cl director.ClientConn) { o.s.conns.noteRequest(c, cl) }

// ClusterID implements h2.Proxy.
func (o relayOwner) ClusterID() member.ClusterID {
	m := o.s.membership.Load()
	if !m.hasList || o.s.unavailable() != nil {
		return 0
	}
	return m.list.ClusterID
}
