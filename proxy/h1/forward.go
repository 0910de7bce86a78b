package h1

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"etcdops/proxy/director"
	"etcdops/proxy/director/state"
	"etcdops/proxy/policy"
	"etcdops/proxy/socket"
	"etcdops/proxy/stats"
)

// forward makes the attempts that director.Call asks for. A request is "sent" once any byte was passed to write(), not
// counting a header that waits for 100 Continue. It is replayable if its body is at most replayLimit long, or unread.
func (x *exchange) forward(ctx context.Context) (open bool) {
	x.beginRouting()
	for {
		e, failure := x.routing.Pick()
		if failure != nil {
			return x.fail(failure)
		}

		defrag := x.routing.TakeDefrag()
		m := x.connect(ctx, e)
		if m == nil {
			defrag.End(false)
			continue
		}

		a := &x.try
		x.noted.Member = e.Name()
		*a = attempt{x: x, m: m, buf: a.buf, head: a.head}
		var err error
		if defrag != nil {
			open, err = a.defragment(defrag)
		} else {
			open, err = a.run()
		}

		if err == nil {
			return open
		}
		if open, final := a.handleError(err); final {
			return open
		}
	}
}

func (x *exchange) beginRouting() {
	request := director.Request{Class: x.class, Session: x.r.session, Client: x.cc, Began: x.began, Timeout: x.head.first("Grpc-Timeout")}
	request.Forbidden = socket.Of(x.cc.c).Forbidden
	if token := x.token(); token != "" {
		request.Token = director.TokenOf(token)
		request.Session.UseToken(request.Token, x.began)
	}
	request.DemandsLeader = x.class.IsWrite && x.head.first("Grpc-Metadata-Hasleader") == rpctypes.MetadataHasLeader
	x.routing.Begin(&x.r.RelayOptions, request, 0)
	if policy.IsSerializableJSON(x.call, x.replay) {
		x.routing.MarkSerializable()
	}
}

// token returns the auth token of a JSON call, or "".
func (x *exchange) token() string {
	if x.class.API != stats.JSON {
		return ""
	}
	return x.head.first("Authorization")
}

// connect returns a connection on which the request may be sent now, or nil if a member must be picked again.
func (x *exchange) connect(ctx context.Context, e *director.Endpoint) *memberConn {
	m, err := x.r.pool(e).take(ctx, x)
	if err == nil {
		m.attempt = x.routing.Send(e)
		return m
	}
	if !errors.Is(err, errNotAdmitted) { // includes errClientLeft: the next Pick notices that the client has left
		x.routing.Done(&director.Result{Endpoint: e, End: director.NotConnected, Err: err, IsReplayable: true})
	}
	return nil
}

// errRetry means that the director has read the member's response, and wants another attempt.
var errRetry = errors.New("the request is sent again")

// handleError handles an attempt without a complete response. Unless final is set, another attempt follows.
func (a *attempt) handleError(err error) (open, final bool) {
	x, e := a.x, a.m.ep
	no, isRefused := errors.AsType[*refusal](err)
	switch {
	case errors.Is(err, errRetry):
		return false, false
	case isRefused && !x.answered:
		return x.refuse(no), true
	case errors.Is(err, errClientLeft) || isRefused || x.cc.closed.Load():
		a.count(0)
		x.countLeft()
		if !a.begun && x.body.ended.Load() && !x.aborted.Load() {
			x.routing.Abandon(e, a.latency(time.Now()))
		}
		return false, true
	}

	result := a.interruption(err)
	if result.End != director.Looped && !errors.Is(err, director.ErrOverdue) {
		e.RequestCheck()
	}
	switch {
	case x.routing.Done(&result) == director.Retry:
		return false, false
	case result.End == director.Looped:
		return x.refuse(loop(e.String() + ": " + err.Error())), true
	case a.begun:
		a.truncate(err)
		return false, true
	}

	x.countLost()
	x.r.Logger.Warn("no response to a request", "endpoint", e.String(), "method", x.head.method, "error", err)
	text := fmt.Sprintf("the request was sent to %s, which did not answer: %v", e, err)
	isRead := x.class.IsRead || x.r.ReadOnly
	if !isRead {
		text = "outcome unknown: " + text
	}
	return x.replyJSON(http.StatusBadGateway, text, isRead || x.isRenewal()), true
}

// isRenewal reports whether the request only extends a TTL, which does no harm twice. In the v2 API, a renewal is a
// refresh, or a write of the value that the key must already have. Patroni renews its lock with such a write.
func (x *exchange) isRenewal() bool {
	if x.class.API != stats.V2 || x.head.method != http.MethodPut || x.try.sending != nil {
		return x.class.Shape == policy.KeepAlive
	}
	_, query, _ := strings.Cut(x.head.target, "?")
	if strings.HasPrefix(x.head.first("Content-Type"), "application/x-www-form-urlencoded") {
		query = string(x.replay) + "&" + query // members prefer the body's values
	}
	form, _ := url.ParseQuery(query)
	return form.Has("ttl") && (form.Get("refresh") == "true" || (form.Has("prevValue") && form.Get("prevValue") == form.Get("value")))
}

// truncate ends a response that the member hasn't completed.
func (a *attempt) truncate(err error) {
	x := a.x
	a.count(0)
	if !errors.Is(err, errStopping) { // the client resumes its watch
		x.countLost()
		x.r.Logger.Warn("response truncated", "endpoint", a.m.ep.String(), "error", err)
	}
	if a.response.left < 0 && x.head.minor == 0 {
		x.closeTruncated()
	}
}

// fail responds to a request that gets no further attempt.
func (x *exchange) fail(f *director.Failure) (open bool) {
	switch f.Code {
	case director.ClientGone:
		x.countLeft()
		if x.body.ended.Load() {
			x.routing.Abandon(nil, director.NoLatency)
		}
		return false
	case director.Loop:
		return x.refuse(loop(lastError(f).Error()))
	case director.OpenURL:
		return x.refuse(&refusal{stats.OpenURL, http.StatusForbidden, f.Err.Error()})
	}

	x.countLost()
	switch f.Code {
	case director.Unavailable:
		return x.refuse(&refusal{f.Refusal(), http.StatusServiceUnavailable, f.Err.Error()})
	case director.NoEndpoints:
		return x.replyJSON(http.StatusServiceUnavailable, "no member of the cluster is known", true)
	case director.NoAnswer, director.OnlyGRPC:
		x.r.Logger.Warn("no member answered", "method", x.head.method, "error", lastError(f))
		text := "no member answered; the last one tried was "
		if f.Code == director.OnlyGRPC {
			text = "the request was not sent to "
		}
		return x.replyJSON(http.StatusBadGateway, text+lastError(f).Error(), true)
	}
	return x.replyJSON(http.StatusServiceUnavailable, f.Err.Error(), true)
}

// lastError returns the failure's error with the name of its endpoint.
func lastError(f *director.Failure) error {
	if failed, ok := errors.AsType[*state.DialError](f.Err); ok {
		return fmt.Errorf("%s: %s: %w", f.Endpoint, failed.Step, failed.Err)
	}
	return fmt.Errorf("%s: %w", f.Endpoint, f.Err)
}

// release returns a member connection to its pool, or closes it if it can't be reused.
func (x *exchange) release(m *memberConn, reusable bool) {
	m.attempt.Close()
	x.cc.setMember(nil)
	if !reusable {
		m.cancel(errUnused)
	}
	m.pool.put(m)
}
