package agent

import (
	"sync"
	"sync/atomic"
	"time"

	"etcdops/commands/control"
	"etcdops/commands/maintenance"
	"etcdops/discover/health"
	"etcdops/discover/health/collect"
	"etcdops/discover/member"
	"etcdops/proxy/admin"
)

// This file finds out whether writes work where a read doesn't show it. Many machines may ask every few seconds, so each
// question to the cluster needs a reason, and its answer holds for a refresh interval.

// idleAlarmIntervals is the number of refresh intervals after which a scrape asks for the alarms although no request has failed.
const idleAlarmIntervals = 10

// writeChecks has the results of these questions.
type writeChecks struct {
	probing sync.Mutex // held while the agent decides on a probe, and makes it
	triedAt time.Time  // when its last attempt has ended
	probe   atomic.Pointer[timedProbe]

	fail      atomic.Bool  // by the last verdict, writes fail although there is a quorum
	scrapedAt atomic.Int64 // when a scrape has last begun a check, in Unix nanoseconds
}

// timedProbe is the last write probe that was done, by the agent or for a command.
type timedProbe struct {
	failure      string // see health.WriteProbe
	began, ended time.Time
}

// addWrites adds what only the agent knows about writes to the evidence. seen is empty if no proxy is running.
func (h *handlers) addWrites(inspector *collect.Inspector, e *health.Evidence, began time.Time, seen member.ClusterHistory) {
	if at := collect.HiddenAlarms(e.Members); at != nil {
		var maxAge time.Duration // an operator who is about to act needs a new answer
		if e.Depth <= health.DepthStatus {
			maxAge = h.conf.RefreshInterval
		}
		if reading, isCurrent := h.alarm(at, "", maxAge); isCurrent {
			e.Alarm = &reading
		}
		h.collector.AddSizes(h.ctx, inspector, e, maxAge) // not the caller's context: others get this answer too
	}
	h.timeline.Mark(e, began, seen)
	h.addProbe(e, seen.Writes)

	h.writes.fail.Store(health.Judge(*e).RefusesWrites())
}

// addProbe adds a write probe if the proxy's last writes have timed out. The timeouts alone prove nothing, because a
// program may have set too short a deadline.
func (h *handlers) addProbe(e *health.Evidence, writes member.History) {
	w := &h.writes
	w.probing.Lock()
	defer w.probing.Unlock()
	if last := w.probe.Load(); !writes.IsBad() || (last != nil && last.failure == "" && last.began.After(writes.LastBad)) {
		return
	}

	e.TimedOut = &writes.LastBad
	if leader := health.Judge(*e).ToProbeAfterTimeouts(); leader != nil && time.Since(w.triedAt) >= h.conf.RefreshInterval {
		// The result is for all who ask, so it must not depend on how long this caller waits.
		_, _ = h.maintain(h.ctx, maintenance.Request{
			Operation: maintenance.ProbeWrites, ByDeletion: true, ClusterID: h.follower.Last().ClusterID, Member: leader.ID, URL: leader.AnsweredAt,
		})
		w.triedAt = time.Now()
	}

	last := w.probe.Load()
	isCurrent := last != nil && time.Since(last.ended) < h.conf.RefreshInterval
	if isCurrent && (last.failure == "" || last.began.After(writes.Good)) { // a later write disproves a failure
		e.Probe = &health.WriteProbe{Done: true, Failure: last.failure}
	}
}

// WritesFail implements admin.Reporter. It returns the last verdict, so that a scrape never waits for a member. It begins the
// next check if that verdict was bad, or if requests have failed since then. Otherwise, it rarely asks one member for the alarms.
func (h *handlers) WritesFail(status *admin.Status, stats *admin.Stats) bool {
	last := time.Unix(0, h.writes.scrapedAt.Load())
	hasQuorum := status.NoProxy || status.Health.Healthy > 0 // without one, the cluster has other alerts, and needs no more questions
	if hasQuorum && time.Since(last) >= h.conf.RefreshInterval && h.writes.scrapedAt.CompareAndSwap(last.UnixNano(), time.Now().UnixNano()) {
		haveFailed := stats.Failures.Last != nil && stats.Failures.Last.After(last)
		go func() {
			reading, _ := h.alarm(h.anyEndpoint(), "", idleAlarmIntervals*h.conf.RefreshInterval)
			if reading.Kind != "" || haveFailed || h.writes.fail.Load() {
				_, _ = h.evidence(h.ctx, control.MembersRequest{Depth: health.DepthStatus})
			}
		}()
	}
	return hasQuorum && h.writes.fail.Load()
}
