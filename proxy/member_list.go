package proxy

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"
	"github.com/dustin/go-humanize/english"

	"etcdops/discover/member"
	"etcdops/discover/prose"
)

// retryInterval is the refresh interval while no member is usable, and after a failure or a change.
const retryInterval = time.Second

// Source finds the cluster's members. discover.Follower implements it.
type Source interface {
	// Refresh returns the current members. Its error wraps a *member.WrongClusterError if all
	// peers that answer belong to another cluster. With an error, it returns the last good list.
	Refresh(ctx context.Context) (member.List, error)
	// Accept switches to another cluster if a peer of that cluster answers.
	Accept(ctx context.Context, id member.ClusterID) error
}

// MemberList follows the cluster's members for as long as the process lives, and passes each list to
// the Server, if one is running.
type MemberList struct {
	Source Source // must be set before Follow

	interval   time.Duration
	logger     *slog.Logger
	soon       chan struct{} // requests a refresh
	refreshing sync.Mutex    // held during a refresh

	refreshed, refreshFailed atomic.Int64

	mu     sync.Mutex // held while the next fields change
	now    atomic.Pointer[membership]
	server atomic.Pointer[Server]
}

// membership is what is known about the cluster. It is immutable: a change replaces it.
type membership struct {
	list      member.List
	hasList   bool              // a refresh has succeeded
	err       error             // why the last refresh failed, or nil
	endpoints []member.Endpoint // the list's client URLs, before any health check
	waiting   string            // what the current refresh is waiting for
}

// NewMemberList returns an empty list that Follow refreshes at this interval.
func NewMemberList(interval time.Duration, logger *slog.Logger) *MemberList {
	l := &MemberList{interval: interval, logger: logger, soon: make(chan struct{}, 1)}
	l.now.Store(&membership{err: errors.New("the first search for the cluster hasn't ended")})
	return l
}

// Follow refreshes the list until ctx is done: regularly, and immediately when a member fails or comes back.
// After a failure or a change, the next refreshes are 1, 2, 4 … s apart.
func (l *MemberList) Follow(ctx context.Context) {
	pause := time.Duration(0)
	for ctx.Err() == nil {
		changed, s := l.Refresh(ctx), l.server.Load()
		pause *= 2
		isUnsettled := changed || pause == 0 || !l.now.Load().hasList
		if isUnsettled || (s != nil && !s.director.Snapshot().AnyUsable) {
			pause = retryInterval
		}
		pause = min(pause, l.interval)
		select {
		case <-ctx.Done():
		case <-time.After(pause - rand.N(pause/4)): // so that proxies don't all refresh at the same time
		case <-l.soon:
			pause = 0
		}
	}
}

// RefreshSoon requests a refresh.
func (l *MemberList) RefreshSoon() {
	select {
	case l.soon <- struct{}{}:
	default:
	}
}

// Refresh asks the Source, and reports whether the members have changed.
func (l *MemberList) Refresh(ctx context.Context) (changed bool) {
	l.refreshing.Lock()
	defer l.refreshing.Unlock()

	list, err := l.Source.Refresh(ctx)
	if ctx.Err() != nil {
		return false
	}

	old, wrong := l.now.Load(), wrongCluster(err)
	if wrong != nil {
		err = withAcceptHint(wrong)
	}
	switch {
	case err == nil:
		l.refreshed.Add(1)
		l.change(func(v *membership) { *v = membership{list: list, hasList: true, endpoints: l.endpoints(list)} })
		if !old.hasList || old.err != nil {
			l.logger.Info("following the cluster", "cluster_id", list.ClusterID, "members", len(list.Members))
		}
		if !old.hasList {
			l.warnOfOneEndpoint(list)
		}
		l.notify(fmt.Sprintf("following cluster %s, %s", list.ClusterID, english.Plural(l.Endpoints(), "endpoint", "")))
		return !reflect.DeepEqual(old.list.Members, list.Members)
	case old.hasList:
		if list.At.After(old.list.At) { // a command has refreshed the Source, which may have banned members
			l.change(func(v *membership) { v.list, v.endpoints = list, l.endpoints(list) })
		}
		age := time.Since(l.now.Load().list.At).Round(time.Second)
		if old.err == nil || (wrongCluster(old.err) == nil) != (wrong == nil) {
			l.logger.Warn("refresh failed, keeping the last member list", "age", age, "error", err)
		}
		l.notify(fmt.Sprintf("member list is %v old: %v", age, err))
	default:
		// Without a server, this process runs a member. Its etcd is still starting, so don't warn.
		if l.server.Load() != nil && old.err.Error() != err.Error() {
			l.logger.Warn("no cluster found yet, trying every second", "error", err, "hint", prose.Text("see each step with: `etcdops proxy discover`"))
		}
		l.notify("no cluster found yet: " + err.Error())
	}

	l.change(func(v *membership) { v.err, v.waiting = err, "" })
	l.refreshFailed.Add(1)
	return false
}

// warnOfOneEndpoint warns if a proxy can't find the other members, and so has no failover.
func (l *MemberList) warnOfOneEndpoint(list member.List) {
	if l.server.Load() != nil && list.IsHidden && len(list.Members) == 1 {
		l.logger.Warn("no failover: auth hides the member list, and only one endpoint is known",
			"hint", prose.Text("unless it is the only member or a load balancer, name all members in --endpoints, or give peer URLs in --initial-cluster"))
	}
}

// Waiting records what the Source is waiting for, for example the remaining members of a new cluster.
func (l *MemberList) Waiting(progress string) {
	if l.now.Load().waiting != progress {
		l.logger.Info("waiting", "progress", progress)
		l.change(func(v *membership) { v.waiting = progress })
		l.notify(progress)
	}
}

// Accept switches to another cluster, if one of its peers answers. It returns the previous cluster's ID, or 0.
func (l *MemberList) Accept(ctx context.Context, id member.ClusterID) (before member.ClusterID, err error) {
	v := l.now.Load()
	before = v.list.ClusterID
	if !v.hasList && wrongCluster(v.err) != nil {
		before = wrongCluster(v.err).Pinned
	}

	if err := l.Source.Accept(ctx, id); err != nil {
		return before, err
	}
	l.Refresh(ctx)
	l.RefreshSoon() // after a restore, members may join one by one

	if v = l.now.Load(); v.list.ClusterID != id {
		return before, fmt.Errorf("cluster %s was accepted, but then didn't answer: %w", id, v.err)
	}
	if before != id {
		l.logger.Warn("following another cluster, as an operator requested", "before", before, "cluster_id", id)
	}
	return before, nil
}

// UsesFallback reports whether requests go to member.List.Fallbacks.
func (l *MemberList) UsesFallback() bool {
	s := l.server.Load()
	return s != nil && l.now.Load().hasList && s.director.Snapshot().UsesFallback
}

// Endpoints returns the number of client URLs that can get requests.
func (l *MemberList) Endpoints() int {
	return len(slices.DeleteFunc(l.Status().Endpoints, func(e member.Endpoint) bool { return e.Reason != "" }))
}

// serve passes the list to a server from now on, or to none if s is nil.
func (l *MemberList) serve(s *Server) {
	l.change(func(v *membership) {
		l.server.Store(s)
		if v.hasList {
			v.endpoints = l.endpoints(v.list)
		}
	})
}

func (l *MemberList) change(f func(*membership)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	next := *l.now.Load()
	f(&next)
	l.now.Store(&next)
	if s := l.server.Load(); s != nil {
		s.director.WakeCalls()
	}
}

// notify sets the service's status (sd_notify(3)). A member's etcd talks to the service manager itself.
func (l *MemberList) notify(status string) {
	if l.server.Load() != nil {
		_, _ = daemon.SdNotify(false, "STATUS="+status)
	}
}

// problem returns why the list is of no use, or nil.
func (v *membership) problem() error {
	switch {
	case wrongCluster(v.err) != nil: // another cluster is a problem even if there is a list
	case v.list.StrayOf != 0:
		return &unavailableError{v.list.WhyStray(), &member.WrongClusterError{Pinned: v.list.ClusterID, Seen: v.list.StrayOf}}
	case v.hasList:
		return nil
	case v.waiting != "":
		return &unavailableError{reason: prose.Of(v.waiting)}
	}
	return &unavailableError{prose.OfError(v.err), v.err}
}
