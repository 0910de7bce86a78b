package director

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"syscall"
	"time"

	"etcdops/discover/prose"
	"etcdops/discover/remote"
)

// health describes what an endpoint can do. Only the endpoints with the best health get requests.
type health int32

const (
	down      health = iota // no member of the cluster answers
	reachable               // a member answers, but may have no leader: only serializable reads work
	serving                 // a member answers linearizable reads
)

const (
	compareAfter = 100 * time.Millisecond // if a check takes longer, we check whether other members answer
	graceTime    = time.Second            // how much longer a member may take once another one has answered
	// These limit FailureWait. Up to half of the wait is added at random, to spread the checks.
	shortestWait, longestWait = 100 * time.Millisecond, 20 * time.Second
	checkInterval             = 45 * time.Second // between two checks of a serving member that has clients
	loopWait                  = 5 * time.Minute  // between two checks after a loop was detected
	requestInterval           = 5 * time.Second  // limits FailureWait for checks that relays request
	checkTrips                = 6                // round trips of a check on a new connection
)

// errOthersAnswer ends a check when other members have answered and this one hasn't.
var errOthersAnswer = fmt.Errorf("%w, while other members answer", errSilent)

// follow checks the endpoint until it is removed from the list: at the start, when its link ends,
// when a relay requests a check, and some time after each failure. Once it knows the distance, it sends
// nothing while the endpoint serves and the proxy has no clients, so that 10,000 idle proxies cost a member almost nothing.
func (e *Endpoint) follow() {
	defer e.setLink(nil)
	for {
		began := time.Now()
		e.d.mu.Lock()
		e.checked = began
		e.d.mu.Unlock()
		l, h, err := e.probe()
		e.setLink(l)
		if e.ctx.Err() != nil {
			return
		}
		wait := e.setHealth(h, err)
		e.recordCheck(began, h, err)
		e.waitForCheck(l, wait)
	}
}

// waitForCheck blocks until the endpoint has to be checked. l is the link of a serving endpoint, or
// nil. If the proxy has clients, waitForCheck tests after each wait whether the member still answers,
// and how far away it is: clients that only watch don't notice a hanging process. While refusesNoUser
// is set, it tests even without clients, to notice when auth is enabled.
func (e *Endpoint) waitForCheck(l *link, wait time.Duration) {
	ended := e.ctx.Done()
	if l != nil {
		ended = l.ctx.Done() // l.ctx is derived from e.ctx
	}
	for {
		next, isUnsure := wait, l != nil && e.isDistanceUnsure()
		if isUnsure {
			next = min(wait, remeasureAfter)
		}
		select {
		case <-ended:
			return
		case <-e.request:
			return
		case <-time.After(next):
			if l == nil || e.is(down) { // only a check brings it back
				return
			}
			if (isUnsure || e.d.hasClients() || e.refusesNoUser.Load()) && !l.stillAnswers() {
				return
			}
			e.lookForRenewal()
		}
	}
}

// probe checks what the endpoint can do. The link is nil unless the endpoint is serving or being defragmented.
func (e *Endpoint) probe() (l *link, h health, err error) {
	e.otherAnswered.Store(false)
	if l = e.link.Load(); l.isDefragmenting() {
		return l, reachable, ErrDefragmenting
	}
	ctx, cancel := context.WithCancelCause(e.ctx)
	defer cancel(nil)
	defer time.AfterFunc(e.answerTimeout(), func() { cancel(errSilent) }).Stop()
	defer time.AfterFunc(compareAfter+e.trips(2), func() { e.compare(ctx, cancel) }).Stop()
	if l, err = e.ask(ctx, nil); err != nil {
		return nil, down, e.checkURL(err)
	}
	if err = l.read(ctx); err == nil && l != e.link.Load() {
		err = l.watchLeader(ctx)
	}
	if err != nil {
		l.close()
		if l.lost.Load() {
			cancel(nil)
			return e.probe()
		}
		return nil, reachable, err
	}
	return l, serving, nil
}

// compare cancels a check if the member is still silent some time after another member has answered
// a linearizable read. If no member answers such a read, there is no quorum, and clients may as
// well stay here. The time depends on the other member's, because on a busy machine all are slow.
func (e *Endpoint) compare(ctx context.Context, cancel context.CancelCauseFunc) {
	e.d.mu.RLock()
	known := e.isEnding
	e.d.mu.RUnlock()
	if known {
		return
	}
	began, wasServing := time.Now(), e.is(serving)
	for _, other := range e.d.Endpoints() {
		go func() {
			var took time.Duration
			var err error
			switch l := other.link.Load(); {
			case other == e:
				return
			case l != nil:
				if took, err = l.timedRead(ctx); err != nil {
					return
				}
			case wasServing && !errors.Is(other.Reason(), ErrLoop) && other.readOnce(ctx) == nil:
				took = time.Since(began)
				other.check() // it has come back since its last check
			default:
				return
			}
			if !e.otherAnswered.Swap(true) {
				e.storedSince.Store(false)
			}
			time.AfterFunc(max(graceTime+e.trips(checkTrips), 4*took), func() { cancel(errOthersAnswer) })
		}()
	}
}

// ask returns a link on which a member of the cluster has just answered. It reuses the open link
// unless address is set and different, for example after a DNS change.
func (e *Endpoint) ask(ctx context.Context, address net.Addr) (*link, error) {
	if l := e.link.Load(); l != nil && l.ctx.Err() == nil && (address == nil || address.String() == l.conn.RemoteAddr().String()) {
		asked, reads := time.Now(), l.conn.reads.Load()
		defer time.AfterFunc(doubtAfter+e.trips(2), func() { l.closeIfLost(asked, reads) }).Stop()
		if err := l.checkCluster(ctx); err == nil || ctx.Err() != nil {
			return l, err
		}
	}
	return e.newLink(ctx)
}

// answerTimeout returns the time limit for a check.
func (e *Endpoint) answerTimeout() time.Duration {
	return cmp.Or(e.d.AnswerTimeout, defaultAnswerTimeout) + e.trips(checkTrips)
}

// Only follow may call setLink.
func (e *Endpoint) setLink(l *link) {
	if old := e.link.Swap(l); old != nil && old != l {
		old.close()
		e.servesHTTP.Store(false)
		e.AnswersExpect.Store(false)
		e.IgnoresExpect.Store(false)
		e.AnsweredLate.Store(false)
		e.RefusesOwnHost.Store(false)
		e.WriteAnswered() // the process that had the writes is gone
	}
	if l == nil {
		return
	}
	e.isMember.Store(l.memberID.Load() != 0)
	if e.d.expectsRequests() {
		l.startGuard()
	}
}

// setHealth records the result of a check and returns the time until the next one. If another
// member answered while this one didn't, setHealth ends the calls, so that clients resume at
// the other member. It doesn't if the member still stores writes: that member has a backlog, and
// the open writes in it would end with an unknown outcome.
func (e *Endpoint) setHealth(h health, reason error) time.Duration {
	d, now := e.d, time.Now()
	d.mu.Lock()
	if e.Left() {
		d.mu.Unlock()
		return 0
	}
	if errors.Is(reason, ErrLoop) {
		e.loopUntil = now.Add(loopWait)
	}
	if now.Before(e.loopUntil) { // even if this check has reached a member, perhaps through a load balancer
		h, reason = down, ErrLoop
	}
	if h == serving && e.link.Load().isDefragmenting() { // it has said so during this check
		h, reason = reachable, ErrDefragmenting
	}
	e.noteChange(h)
	if h == serving && !d.hasQuorum() {
		for _, other := range d.order { // the others may have a leader again, too
			if other != e && (other.is(reachable) || !d.AnyUsable() && silent(other.reason)) {
				other.rechecking.Store(!other.isEnding)
				other.check()
			}
		}
	}
	answeredElsewhere := unanswered(reason) && e.otherAnswered.Load() && !e.storedSince.Load()
	last := e.reason
	e.health.Store(int32(h))
	e.reason, e.isEnding = reason, h < serving && e.isEnding
	changed := d.adjustFallback(false)
	defer d.announce(changed)
	d.updateBest()
	if h == serving || len(e.request) == 0 { // otherwise, this check began during the outage
		e.rechecking.Store(false)
	}
	lost := d.toEnd(e, answeredElsewhere || errors.Is(reason, ErrDefragmenting) && d.hasQuorum())
	if h == serving {
		e.served.Store(true)
	}
	wait := e.nextCheck(now)
	isLogged := e.shouldLog(last)
	outage, wasOutage := d.outage(), d.loggedOutage
	if outage != nil || h == serving {
		d.loggedOutage = outage != nil
	}
	d.mu.Unlock()

	switch {
	case !isLogged:
	case h == serving:
		d.Logger.Info("endpoint up again", "endpoint", e.String())
	case errors.Is(reason, ErrLoop):
		d.Logger.Warn("loop detected, endpoint not used", "member", e.MemberName, "url", e.URL, "hint", e.member.AdvertiseHint(e.URL))
	default:
		d.Logger.Warn("endpoint down", "endpoint", e.String(), "error", reason)
	}
	if outage != nil && !wasOutage {
		d.Logger.Warn("no member can serve writes", "health", d.Health(), "error", outage, "hint", prose.Text("to see the members, run: `etcdops proxy members`"))
	} else if wasOutage && h == serving {
		d.Logger.Info("writes work again", "health", d.Health())
	}
	for e, since := range lost {
		e.endCalls(since)
	}
	return wait
}

// noteChange records if the endpoint stops serving or comes back. The caller must hold d.mu.
func (e *Endpoint) noteChange(to health) {
	switch {
	case e.is(serving) && to < serving:
		e.servedUntil.Store(sinceEpoch())
	case to == serving && e.reason != nil:
		e.beginSteadyTime()
	default:
		return
	}
	select {
	case e.d.Changed <- struct{}{}: // it may have come back as a cluster of its own
	default:
	}
}

// unanswered reports whether a check has waited for the member in vain. One that has failed in another way, such as on a
// refused or closed connection, says nothing about open calls: the process has exited, or is completing them.
func unanswered(reason error) bool {
	return silent(reason) && !errors.Is(reason, syscall.ECONNREFUSED) && !errors.Is(reason, syscall.ECONNRESET) && !errors.Is(reason, remote.ErrClosed)
}

// toEnd returns the endpoints whose calls have to end, and when they were asked in vain. The checked
// endpoint is one of them if another member answered during its check. If there is no quorum, the
// list also contains the endpoints that hang while others answer. The caller must hold d.mu.
func (d *Director) toEnd(checked *Endpoint, answeredElsewhere bool) map[*Endpoint]time.Time {
	list := map[*Endpoint]time.Time{}
	answered := slices.ContainsFunc(d.order, func(e *Endpoint) bool { return e.is(reachable) && e.reason != nil })
	for _, e := range d.order {
		hangs := e.is(down) && errors.Is(e.reason, errSilent)
		if !e.isEnding && (e == checked && answeredElsewhere || hangs && answered) {
			e.isEnding = true
			e.rechecking.Store(false)
			list[e] = e.checked
		}
	}
	return list
}

// shouldLog reports whether the log needs a line about the last check. The caller must hold d.mu.
func (e *Endpoint) shouldLog(last error) bool {
	wasDown := e.loggedDown
	switch {
	case e.is(serving):
		e.loggedDown = false
		return wasDown
	case e.Usable() || wasDown && (silent(e.reason) || last != nil && last.Error() == e.reason.Error()):
		return false
	}
	e.loggedDown = true
	return true
}

// silent reports whether a check failed only because the endpoint didn't respond. A process that is
// exiting can cause any of these errors, and each would otherwise be logged as a new reason.
func silent(reason error) bool {
	failed, ok := errors.AsType[*DialError](reason)
	return ok && failed.Step == "dial" || errors.Is(reason, errSilent) || errors.Is(reason, remote.ErrClosed)
}

// outage returns why no member answers linearizable reads, or nil if one may. The caller must hold d.mu.
func (d *Director) outage() (reason error) {
	for _, e := range d.order {
		if e.reason == nil {
			return nil
		}
		if reason == nil || e.is(reachable) {
			reason = e.reason
		}
	}
	return reason
}

// nextCheck returns the time until the next check. The caller must hold d.mu.
func (e *Endpoint) nextCheck(now time.Time) time.Duration {
	switch {
	case e.is(serving):
		e.failed = time.Time{}
		return checkInterval
	case now.Before(e.loopUntil):
		return e.loopUntil.Sub(now)
	case e.failed.IsZero() || !e.d.AnyUsable():
		e.failed = now
	}
	wait := min(max(now.Sub(e.failed), e.d.FailureWait, shortestWait), max(longestWait, e.d.FailureWait))
	return wait + rand.N(wait/2) // so that proxies don't all check at the same time
}

// updateBest updates the best health. The caller must hold d.mu.
func (d *Director) updateBest() {
	best := down
	for _, e := range d.order {
		best = max(best, health(e.health.Load()))
	}
	d.best.Store(int32(best))
	d.reconsider()
}

func (e *Endpoint) is(h health) bool { return health(e.health.Load()) == h }

// Usable reports whether the endpoint may get new requests: no other endpoint has better health.
func (e *Endpoint) Usable() bool {
	h := e.health.Load()
	return !e.Left() && h > int32(down) && h >= e.d.best.Load()
}

// RequestCheck requests a check because a request failed or has been waiting for a second. It
// causes at most one check per FailureWait, or one per 5 s if FailureWait is longer. It does
// nothing for endpoints that aren't in use, because follow keeps checking those on its own.
func (e *Endpoint) RequestCheck() {
	e.d.mu.Lock()
	defer e.d.mu.Unlock()
	now := time.Now()
	if now.Before(e.requested) || !e.Usable() && e.d.AnyUsable() {
		return
	}
	wait := e.requested.Add(min(e.d.FailureWait, requestInterval)).Sub(now)
	e.requested = now.Add(max(wait, 0))
	time.AfterFunc(wait, e.check)
}

// LoopDetected takes the endpoint out of use, because a request came back from it.
func (e *Endpoint) LoopDetected() {
	if !errors.Is(e.Reason(), ErrLoop) {
		e.setHealth(down, ErrLoop)
		e.check() // after this check, follow waits for loopWait
	}
}

func (e *Endpoint) check() {
	select {
	case e.request <- struct{}{}:
	default:
	}
}
