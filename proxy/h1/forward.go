package h1

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"etcdops/discover/member"
	"etcdops/proxy/director"
	"etcdops/proxy/policy"
	"etcdops/proxy/socket"
	"etcdops/proxy/stats"
)

// forward sends the request to one member after another until one answers. A write reaches at most one
// member, unless that one proves that it hasn't applied it. "Sent" means that any byte was passed to write(), not
// counting a header that waits for 100 Continue. After a failure:
//
//	sent       | failure                  | request                     | then
//	-----------+--------------------------+-----------------------------+---------------------------
//	nothing    | dial, TLS handshake, or  | any                         | next member; if none is left,
//	           | pooled connection closed |                             | try all again for up to 2.5 s,
//	           |                          |                             | then 502 with the last cause
//	something  | before a response        | read, short body or none    | one other member; if none is
//	           |                          |                             | left, 502 with the last cause
//	something  | before a response        | read with a streamed body   | 502, not sent again
//	something  | before a response        | anything else               | 502, outcome unknown
//	something  | after a 1xx was relayed  | any                         | 502, as above, not sent again
//	something  | loop: our own refusal    | any, short body or none     | next member; if none is left,
//	           | came back                |                             | 508
//	something  | loop                     | any, streamed body          | 508
//	something  | one of policy.Proofs     | any, short body or none     | again after a pause, until the
//	           |                          |                             | proof's limit
//	anything   | the member has no JSON   | read, or a write whose body | next member that may have it; if
//	           | gateway or no v2 API     | wasn't sent                 | none is left, the member's 404
//	anything   | it refuses its own Host  | the same                    | again, with the client's Host
//	something  | within the response      | any                         | the response is truncated
//	anything   | the client disconnected  | any                         | the member connection is closed
//
// exchange.isRead defines what a read is. After a failure, the director checks the member, unless the client
// caused it. After a loop, the endpoint isn't used for 5 minutes. No member has processed such a request.
func (x *exchange) forward(ctx context.Context) (open bool) {
	var t retryState
	w := x.newWrite()
	defer w.End(false)
	for {
		downs := x.r.downs.Load()
		e, err := x.choose(&t)
		switch {
		case err != nil && x.hold(&t, err):
			continue
		case err != nil && x.cc.closed.Load():
			x.countLeft(false)
			return false
		case err != nil:
			return x.nobodyLeft(&t)
		case !w.Passes(e):
			if err := x.holdWrite(w, e); x.cc.closed.Load() {
				x.countLeft(false)
				return false
			} else if err != nil {
				x.countLost()
				return x.replyJSON(http.StatusServiceUnavailable, err.Error(), true)
			}
			continue
		}
		defrag := x.beginDefrag(e)
		m, err := x.r.pool.take(ctx, e, x.cc)
		left, down := x.cc.closed.Load(), x.r.downs.Load() != downs && !e.Usable() // down since choose
		if left || down || err != nil {
			x.release(m, false)
			defrag.End(false)
		}
		switch {
		case left:
			x.countLeft(false)
			return false
		case err != nil:
			x.notConnected(e, err, &t)
			continue
		case down:
			continue
		case !w.Passes(e): // dialling takes time
			x.release(m, true)
			continue
		case len(t.failed) > 0 || x.resent && t.last != nil:
			x.r.Retries[t.why].Add(1)
		}
		w.End(true)
		a := &x.try
		x.noted.Member = e.Name()
		*a = attempt{x: x, m: m, buf: a.buf, head: a.head}
		if defrag != nil {
			open, err = a.defragment(defrag)
		} else {
			open, err = a.run()
		}
		if err == nil {
			return open
		}
		if open, final := x.failed(a, err, &t); final {
			return open
		}
	}
}

// retryState records which members were tried for a request.
type retryState struct {
	failed   []*director.Endpoint
	onlyGRPC []*director.Endpoint // those in failed that serve no HTTP
	last     error                // why the last member failed, with its name
	why      stats.Cause
	sent     bool      // a member may have received part of the request
	held     time.Time // when hold was first called
}

// add records that a member failed. ErrLoop doesn't replace another error.
func (t *retryState) add(e *director.Endpoint, err error, why stats.Cause) {
	t.failed, t.why = append(t.failed, e), why
	if failed, ok := errors.AsType[*director.DialError](err); ok {
		t.last = fmt.Errorf("%s: %s: %w", e, failed.Step, failed.Err)
	} else if t.last == nil || !errors.Is(err, director.ErrLoop) {
		t.last = fmt.Errorf("%s: %w", e, err)
	}
}

// notConnected records a member that has received nothing.
func (x *exchange) notConnected(e *director.Endpoint, err error, t *retryState) {
	t.add(e, err, stats.NotConnected)
	if errors.Is(err, director.ErrOnlyGRPC) {
		t.onlyGRPC = append(t.onlyGRPC, e)
		e.Lacks(x.kind(), member.OnlyGRPC)
	}
}

func (x *exchange) choose(t *retryState) (*director.Endpoint, error) {
	if err := x.r.Owner.Unavailable(); err != nil {
		return nil, err
	}
	if t.last == nil {
		x.noteToken()
		last := x.r.lastRequest.Swap(x.began.Unix())
		return x.r.session.Endpoint(x.kind(), time.Since(time.Unix(last, 0)) > director.TokenTime)
	}
	return x.r.session.Next(t.failed)
}

// beginDefrag blocks until a defragmentation may be sent. It returns nil for other calls, and if the client has left.
func (x *exchange) beginDefrag(e *director.Endpoint) *director.Defrag {
	if !x.call.Defragments() {
		return nil
	}
	defer x.cc.notifyGone(x.cc.cancelRequest)()
	defrag, _ := e.BeginDefrag(x.cc.closed.Load)
	return defrag
}

// hold reports whether to try all members again, after a short pause.
func (x *exchange) hold(t *retryState, cause error) bool {
	isFinal := t.sent || errors.Is(t.last, director.ErrLoop) || len(t.failed) > 0 && len(t.onlyGRPC) == len(t.failed)
	if x.cc.closed.Load() || isFinal && !errors.Is(cause, director.ErrPaused) {
		return false
	}
	defer x.cc.notifyGone(x.cc.cancelRequest)()
	t.failed, t.onlyGRPC = nil, nil
	return x.r.Director.Hold(&t.held, x.patience())
}

// failed handles a failed attempt. If it returns final = false, the caller tries the next member.
func (x *exchange) failed(a *attempt, err error, t *retryState) (open, final bool) {
	e, streamed := a.m.ep, a.sending != nil
	if errors.Is(err, errNotApplied) {
		x.r.Retries[stats.NotApplied].Add(1)
		*t = retryState{}
		x.sleep(a.pause)
		return false, false
	}
	if errors.Is(err, errAskAgain) {
		x.r.Retries[stats.Unprocessed].Add(1)
		*t = retryState{}
		return false, false
	}
	t.sent = t.sent || a.sent
	no, isRefused := errors.AsType[*refusal](err)
	switch {
	case isRefused && !x.answered:
		return x.refuse(no), true
	case errors.Is(err, errClientLeft) || isRefused || x.cc.closed.Load():
		a.count(0)
		if x.countLeft(a.begun) {
			a.countLatency() // otherwise, the slowest requests would be missing
			e.Failed(x.kind(), x.began, member.NoAnswer)
		}
		return false, true
	case errors.Is(err, director.ErrLoop):
		e.LoopDetected()
		if streamed || x.answered {
			return x.refuse(loop(e.String() + ": " + err.Error())), true
		}
		t.add(e, err, stats.Unprocessed)
		return false, false
	}
	e.RequestCheck()
	if a.sent && !a.begun && !errors.Is(err, director.ErrOverdue) {
		e.Failed(x.kind(), x.began, member.Errors)
	}
	if a.sent && !a.begun && time.Since(x.cc.since) >= stats.Patience {
		a.countLatency() // otherwise, a member that hangs would look fast
	}
	switch {
	case a.begun:
		a.count(0)
		if !errors.Is(err, errStopping) { // the client resumes its watch
			x.countLost()
			x.r.Logger.Warn("response truncated", "endpoint", e.String(), "error", err)
		}
		if a.response.left >= 0 || x.head.minor > 0 {
			return false, true
		}
		// The end of the connection marks the end of the response, so send RST instead of FIN.
		if c, ok := socket.Of(x.cc.c).Conn.(interface{ SetLinger(int) error }); ok {
			_ = c.SetLinger(0)
			_ = socket.Of(x.cc.c).Close() // not TLS's Close, which would end the stream cleanly
		}
		return false, true
	case !a.sent:
		t.add(e, err, stats.Unprocessed)
		return false, false
	case x.isRetryable():
		x.resent = true
		t.add(e, err, stats.Unanswered)
		if errors.Is(err, errLost) { // the same member may answer on a new connection
			t.failed = t.failed[:len(t.failed)-1]
		}
		return false, false
	}
	x.countLost()
	x.r.Logger.Warn("no response to a request", "endpoint", e.String(), "method", x.head.method, "error", err)
	text := fmt.Sprintf("the request was sent to %s, which did not answer: %v", e, err)
	read := x.isRead() || x.r.ReadOnly
	if !read {
		text = "outcome unknown: " + text
	}
	return x.replyJSON(http.StatusBadGateway, text, read || x.call.Kind() == policy.KeepAlive), true
}

// nobodyLeft responds if no member is left to try. None has received the request, or it is a read.
func (x *exchange) nobodyLeft(t *retryState) (open bool) {
	last := t.last
	if errors.Is(last, director.ErrLoop) {
		return x.refuse(loop(last.Error()))
	}
	x.countLost()
	if err := x.r.Owner.Unavailable(); errors.Is(err, director.ErrPaused) {
		return x.replyJSON(http.StatusServiceUnavailable, err.Error(), true)
	} else if err != nil {
		reason := stats.NoCluster
		if _, ok := errors.AsType[*member.WrongClusterError](err); ok {
			reason = stats.WrongCluster
		}
		return x.refuse(&refusal{reason, http.StatusServiceUnavailable, err.Error()})
	}
	if last == nil {
		return x.replyJSON(http.StatusServiceUnavailable, "no member of the cluster is known", true)
	}
	x.r.Logger.Warn("no member answered", "method", x.head.method, "error", last)
	if len(t.onlyGRPC) > 0 && !t.sent {
		return x.replyJSON(http.StatusBadGateway, fmt.Sprintf("the request was not sent to %s: %v", t.onlyGRPC[0], director.ErrOnlyGRPC), true)
	}
	return x.replyJSON(http.StatusBadGateway, fmt.Sprintf("no member answered; the last one tried was %v", last), true)
}

// release returns a member connection to the pool, or closes it if it can't be reused.
func (x *exchange) release(m *memberConn, reusable bool) {
	x.cc.setMember(nil)
	if !reusable {
		m.cancel(errUnused)
	}
	x.r.pool.put(m)
}
