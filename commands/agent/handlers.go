package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"reflect"
	"sync"
	"time"

	"etcdops/commands/control"
	"etcdops/commands/maintenance"
	"etcdops/discover/datadir"
	"etcdops/discover/health"
	"etcdops/discover/health/collect"
	"etcdops/discover/health/measure"
	"etcdops/discover/member"
	"etcdops/discover/prose"
	"etcdops/discover/remote"
	"etcdops/promote"
	"etcdops/proxy/admin"
	"etcdops/proxy/traffic"
)

// handlers answer the requests that commands send to the control socket, and those for metrics.
type handlers struct {
	*agent
	collector collect.Collector
	timeline  health.Timeline
	writes    writeChecks
	recovery  lastRecovery
	checking  sync.Mutex // held while a recovery is checked and begun
}

// serve answers requests until stop is called. The agent must hold the data directory's lock.
func (h *handlers) serve(ctx context.Context) (stop func(), err error) {
	mux := http.NewServeMux()
	control.ReportRoute.Handle(mux, h.report)
	control.MembersRoute.Handle(mux, h.evidence)
	control.MaintenanceRoute("").Handle(mux, h.maintain)
	control.MeasureRoute(0).Handle(mux, h.measure)
	control.DiscoveryRoute.Handle(mux, h.discovery)
	control.AcceptRoute.Handle(mux, h.acceptCluster)
	control.StateRoute.Handle(mux, h.state)
	control.HandleRecover(mux, h.recoverMember)
	control.RecoveryRoute.Handle(mux, h.recoveryState)
	control.HandleTraffic(mux, h.traffic)
	for _, action := range []control.Action{control.Preview, control.Propose, control.Start, control.Continue, control.Abort, control.Discard, control.Update} {
		control.ChangeRoute(action).Handle(mux, func(ctx context.Context, r control.ChangeRequest) (control.ChangeAnswer, error) {
			preview, err := h.change(ctx, action, r)
			return changeAnswer(preview, err, r, h.promoter.Phase()), nil
		})
	}

	l, err := control.Listen(ctx, h.conf.DataDir, h.logger)
	if err != nil {
		return nil, err
	}
	closeSocket := admin.Serve(ctx, l, mux, 0, h.logger)

	return func() {
		closeSocket()
		_ = datadir.Delete(control.Socket(h.conf.DataDir))
	}, nil
}

func (h *handlers) report(context.Context, struct{}) (admin.Report, error) {
	return admin.Report{Status: h.Status(), Stats: h.Stats()}, nil
}

func (h *handlers) acceptCluster(ctx context.Context, r control.AcceptRequest) (control.AcceptAnswer, error) {
	state := h.promoter.State()
	switch phase := state.Phase; {
	case r.ClusterID == 0:
		return control.AcceptAnswer{}, errors.New("the request has no cluster ID")
	case phase.IsChanging():
		return control.AcceptAnswer{}, fmt.Errorf("a %s is in progress: finish or undo it first", control.ChangeOf(phase.IsDemotion()).Noun)
	case phase.IsMember() && r.ClusterID != state.Plan.ClusterID:
		return control.AcceptAnswer{}, fmt.Errorf("the data of member %s belongs to cluster %s; restore it too, or %s", state.Plan.Name, state.Plan.ClusterID, promote.LeftBehindHint)
	}

	before, err := h.members.Accept(ctx, r.ClusterID)
	return control.AcceptAnswer{
		Before: before, ClusterID: r.ClusterID, Pinned: h.conf.Sources.ClusterID,
		Members: len(h.follower.Last().Members), Endpoints: h.members.Endpoints(),
	}, err
}

// refreshWait is how long to wait for a new member list. After that, the answer has the last known list.
const refreshWait = 5 * time.Second

func (h *handlers) evidence(ctx context.Context, r control.MembersRequest) (control.Members, error) {
	began, wasRecovering := time.Now(), h.recovery.state().Running
	if s := h.server.Load(); s != nil {
		s.CheckMembers() // runs at the same time as the collector, so that both results agree
	}

	status := h.Status()
	report := control.Members{
		Via:    fmt.Sprintf("proxy process %d (%s)", status.PID, status.DataDir),
		Source: h.follower.Source(), ClusterID: status.ClusterID, RefreshError: cmp.Or(status.RefreshError, prose.Of(status.Waiting)),
		TLS: h.promoter.TLS, TLSFiles: new(h.promoter.TLS.Files()), OwnFailure: h.failure.Load(), OwnTLSFault: h.ownTLSFault(),
	}
	if status.ListAt == nil {
		h.addSearchFailure(&report.Evidence)
		return report, nil
	}

	etcdAnswers := make(chan bool, 1)
	go func() { etcdAnswers <- h.promoter.EtcdAnswers(ctx) }() // ask at once, so that the time limits don't add up
	inspector := h.follower.Inspector(r.Credentials)
	inspector.MetricsURLs, inspector.Endpoints = r.MetricsURLs, status.Endpoints
	evidence, list := h.collect(ctx, inspector, r)
	report.ListAt, report.Evidence = *status.ListAt, evidence

	status = h.Status() // the proxy has checked the members meanwhile, and may have a new list
	h.addSearchFailure(&report.Evidence)
	// Auth may hide the member list from the proxy, while the command's login has shown it. The proxy's endpoints then lack
	// the members' IDs.
	if h.follower.Last().IsHidden && !list.IsHidden {
		report.AddUseByURL(status.Endpoints, list)
	} else {
		report.AddUse(status.Endpoints)
	}
	if own := report.Members.ByID(h.promoter.State().MemberID); own != nil && isWithoutEndpoint(&status) {
		own.Promoting = true // a running proxy reports this itself
	}
	report.Fallbacks = status.UsedFallbacks()

	report.Own = h.own(report.Members)
	if report.Own != nil {
		report.Own.Silent = !<-etcdAnswers
		if wasRecovering || h.recovery.state().Running {
			report.Recovering = report.Own.Name
		}
	}

	// If etcd answers, the failure that we knew of before asking is over. A failure since then stays.
	failureBefore := report.OwnFailure
	if report.OwnAnswers() {
		h.failure.CompareAndSwap(failureBefore, nil)
	}
	report.OwnFailure = h.failure.Load()

	if ctx.Err() == nil && r.Depth != health.DepthNear { // otherwise, members may only seem to be unreachable
		var seen member.ClusterHistory
		if s := h.server.Load(); s != nil {
			seen = s.Evidence()
		}
		h.addWrites(inspector, &report.Evidence, began, seen)
	}
	return report, nil
}

// addSearchFailure records whether another cluster, or only removed members, answer instead of the members.
func (h *handlers) addSearchFailure(e *health.Evidence) {
	e.WrongCluster, _ = errors.AsType[*member.WrongClusterError](h.follower.Failure())
	e.OnlyRemoved, _ = errors.AsType[*member.OnlyRemovedError](h.follower.Failure())
}

// collect refreshes the member list and asks the members at the same time, because both are slow if members hang or are
// far away. If the list has changed, it asks the members again. It also returns the list, and logs in to get it if
// necessary. If the login fails, the list is unconfirmed, and the rows show why.
func (h *handlers) collect(ctx context.Context, inspector *collect.Inspector, r control.MembersRequest) (health.Evidence, member.List) {
	if r.Depth == health.DepthNear { // the list by which the proxy chooses its endpoints is good enough
		return h.collectLast(ctx, inspector, r)
	}

	last, wait := h.follower.Last(), refreshWait
	if r.Depth == health.DepthHeartbeats { // counting heartbeats may take that long anyway
		wait *= 3
	}

	refreshed := make(chan refreshResult, 1)
	refreshing, done := context.WithTimeout(ctx, wait)
	defer done()
	go func() { // after an error, the last list stays
		var result refreshResult
		if r.Depth <= health.DepthStatus {
			result.list, result.err = h.follower.Refresh(refreshing)
		} else {
			result.list, result.err = h.follower.RefreshAll(refreshing, inspector.Login, r.IsQuick)
		}
		refreshed <- result
		done()
	}()

	evidence, list := h.collectLast(ctx, inspector, r)
	<-refreshing.Done() // the refresh has ended, or has run out of time
	result := refreshResult{err: refreshing.Err()}
	if len(refreshed) > 0 {
		result = <-refreshed
	}

	if hasChanged(last, h.follower.Last()) {
		h.refresh(ctx) // otherwise the proxy would report on the old list
		inspector.Endpoints = h.Status().Endpoints
		evidence, list = h.collectLast(ctx, inspector, r)
	} else if result.err != nil {
		// At DepthStatus, only the advice for an unstarted member depends on the list's age.
		evidence.OldList = r.Depth > health.DepthStatus || len(evidence.Members.Where((*health.Row).IsOnlyAdded)) > 0
	}
	if result.err == nil {
		evidence.NotNear = result.list.NotNear
	}
	return evidence, list
}

// refreshResult is what a refresh of the member list has returned.
type refreshResult struct {
	list member.List
	err  error
}

// collectLast asks the members of the last list. All machines may poll at health.DepthStatus, so up to that depth it only
// looks for other clusters if ours may be a stray member.
func (h *handlers) collectLast(ctx context.Context, inspector *collect.Inspector, r control.MembersRequest) (health.Evidence, member.List) {
	list, _ := h.follower.LastFor(ctx, inspector.Login)
	var foreign []member.Foreign
	var asking sync.WaitGroup
	mayBeStray := len(list.Members) == 1 // a member that has lost its data runs as a cluster of one
	if r.Depth > health.DepthStatus || mayBeStray {
		asking.Go(func() { foreign = h.follower.Foreign(ctx, list, inspector.Login, r.IsQuick) })
	}
	evidence := h.collector.Collect(ctx, inspector, list, r.Depth)
	asking.Wait()

	inspector.AddForeign(ctx, &evidence, list.ClusterID, foreign)
	return evidence, list
}

// hasChanged reports whether two lists differ in what the proxy or the judge would do.
func hasChanged(last, now member.List) bool {
	return !reflect.DeepEqual(now.Members, last.Members) || !reflect.DeepEqual(now.Others, last.Others) ||
		len(now.Removed) != len(last.Removed) || now.IsHidden != last.IsHidden || now.StrayOf != last.StrayOf
}

// measure returns a measurement without members if the agent has found no cluster yet.
func (h *handlers) measure(ctx context.Context, r control.MeasureRequest) (measure.Measurement, error) {
	if h.Status().ListAt == nil {
		return measure.Measurement{}, nil
	}

	refreshing, done := context.WithTimeout(ctx, refreshWait)
	defer done()
	_, _ = h.follower.Refresh(refreshing) // after an error, the last list stays
	list, err := h.follower.LastFor(ctx, r.User)
	if err != nil && !errors.Is(err, remote.ErrNeedsUser) {
		return measure.Measurement{}, remote.Explain(nil, err)
	}

	inspector := h.follower.Inspector(remote.Credentials{})
	inspector.MetricsURLs, inspector.Endpoints = r.MetricsURLs, h.Status().Endpoints
	measurement, err := measure.Run(ctx, inspector, list, r.Duration)
	if err != nil { // ctx is done: either the agent is exiting, or the command has ended and gets no answer
		return measurement, control.ErrExiting
	}
	return measurement, nil
}

func (h *handlers) traffic(filter traffic.Filter) (*traffic.Listener, error) {
	s := h.server.Load()
	if s == nil {
		return nil, traffic.ErrClosed
	}
	return s.Listen(filter)
}

func (h *handlers) discovery(ctx context.Context, _ struct{}) (control.Discovery, error) {
	var listenURLs []url.URL
	for _, raw := range h.Status().ListenClientURLs {
		if u, err := url.Parse(raw); err == nil && !h.promoter.Phase().IsMember() { // otherwise etcd listens there
			listenURLs = append(listenURLs, *u)
		}
	}
	return control.Discover(ctx, h.follower.Sources(), listenURLs)
}

// maintain makes a call with the proxy's TLS files. Even a read-only proxy makes such calls: only root and the agent's
// own user can ask for them, and both can read those files.
func (h *handlers) maintain(ctx context.Context, r maintenance.Request) (maintenance.Answer, error) {
	began := time.Now()
	answer, err := maintenance.Direct{Access: h.follower.Inspector(r.User).Access, List: h.follower.Last()}.Call(ctx, r)
	if r.Operation == maintenance.ProbeWrites && err == nil && ctx.Err() == nil {
		h.writes.probe.Store(&timedProbe{answer.Failure, began, time.Now()})
	}
	return answer, err
}
