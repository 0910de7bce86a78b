package h1

import (
	"cmp"
	"errors"
	"net/http"
	"os"
	"sync/atomic"
	"time"

	"etcdops/proxy/director/timers"
	"etcdops/proxy/stats"
)

// A member that is stopping may read a request and close the connection, which looks like a crash after the write. So
// the relay adds "Expect: 100-continue" to JSON writes. Once the member has sent 100 Continue, it finishes the request;
// until then, the member has no body to apply.

// quirks are what the relay has learned about the process behind an endpoint's link.
type quirks struct {
	linksEnded uint64 // see state.Facts

	answersExpect, ignoresExpect, answeredLate atomic.Bool
	refusesOwnHost                             atomic.Bool // see hostFor
}

func (p *pool) loadQuirks() *quirks {
	q, ended := p.learned.Load(), p.ep.Status().LinksEnded
	if q == nil || q.linksEnded < ended {
		p.learned.CompareAndSwap(q, &quirks{linksEnded: ended})
	}
	return p.learned.Load()
}

// farAfter is how many writes must have found a member at the same great distance.
const farAfter = 16

// continueCost finds out whether waiting for 100 Continue is too expensive. Distance delays all answers alike, while a
// busy machine delays each differently. So an answer only counts as far if its delay differs from the
// shortest delay by at most a quarter.
type continueCost struct {
	fastest atomic.Int64 // the shortest wait for 100 Continue, as a time.Duration; 0 before the first answer
	far     atomic.Int32
}

func (c *continueCost) minDelay(rtt time.Duration) time.Duration {
	return min(rtt, cmp.Or(time.Duration(c.fastest.Load()), rtt))
}

func (c *continueCost) isLow(rtt time.Duration) bool {
	return c.minDelay(rtt) <= timers.NearRTT || c.far.Load() < farAfter
}

func (c *continueCost) add(took, rtt time.Duration) {
	if minDelay := c.minDelay(rtt); minDelay > timers.NearRTT {
		c.fastest.Store(int64(min(took, minDelay)))
		if (took - minDelay).Abs() <= minDelay/4 {
			c.far.Add(1)
		}
	}
}

// usesExpect reports whether the relay adds the Expect field to the request.
func (x *exchange) usesExpect(p *pool) bool {
	isJSONWrite := x.class.API == stats.JSON && x.class.IsWrite
	if !isJSONWrite || x.expect || (x.head.length <= 0 && !x.head.chunked) {
		return false
	}
	status := p.ep.Status()
	return status.IsMember && !p.loadQuirks().ignoresExpect.Load() && p.continueCost.isLow(status.RTT)
}

// awaitContinue sends the request's header, and blocks until the body may follow. If the member responds without the
// body, it returns final = true, and the response's header is in a.head. After an error, the request wasn't sent.
func (a *attempt) awaitContinue() (final bool, err error) {
	m, q, began := a.m, a.m.pool.loadQuirks(), time.Now()
	_ = a.buf.Writer.Flush() // after an error, there may still be a response to read
	m.sent.Store(false)

	if !q.answersExpect.Load() { // something in between may ignore Expect (RFC 9110 section 10.1.1)
		_ = m.c.SetReadDeadline(time.Now().Add(timers.Overdue))
		_, err = a.buf.Reader.Peek(1)
		_ = m.c.SetReadDeadline(time.Time{})
		if errors.Is(err, os.ErrDeadlineExceeded) {
			q.ignoresExpect.Store(true)
			return false, nil
		}
	}

	if err = cmp.Or(err, a.readHead()); err != nil {
		return false, err
	}
	switch a.head.status {
	case http.StatusContinue:
		q.answersExpect.Store(true)
		m.pool.continueCost.add(time.Since(began), m.ep.Status().RTT)
	case http.StatusExpectationFailed:
		q.ignoresExpect.Store(true)
		return false, errors.New("the Expect field was refused")
	}
	return a.head.status >= http.StatusOK, nil
}

// noteLateContinue handles a 100 Continue that arrives after the body was sent. The member may just have been slow, so the
// next write asks again. But only once: if something in between waits for the body, each attempt costs timers.Overdue.
func (q *quirks) noteLateContinue() {
	if !q.answeredLate.Swap(true) {
		q.ignoresExpect.Store(false)
	}
}
