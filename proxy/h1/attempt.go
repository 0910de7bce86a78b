package h1

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"syscall"
	"time"

	"etcdops/proxy/director"
	"etcdops/proxy/director/state"
	"etcdops/proxy/director/timers"
	"etcdops/proxy/policy"
	"etcdops/proxy/traffic"
)

// attempt sends a request on one member connection.
type attempt struct {
	x   *exchange
	m   *memberConn
	buf *bufio.ReadWriter

	host     string        // the Host field that the member gets
	head     responseHead  // the header of the last response, which may be a 1xx
	response body          // the body of the final response
	sending  chan struct{} // closed when sendBody has returned; nil if it wasn't started
	begun    bool          // the client has received the header of the final response
	asked    bool          // the proxy has asked for 100 Continue itself
	waiting  time.Time     // when the last read from the member began
	sent     bool          // a copy of m.sent from the end of run; after run, m may belong to another request
}

// run sends the request and relays the response, and reports whether the client's connection stays
// open. After an error, the response isn't complete; handleError decides what happens next.
func (a *attempt) run() (open bool, err error) {
	x, r, w := a.x, a.buf.Reader, a.buf.Writer
	r.Reset(a)
	w.Reset(a.m)

	if err = a.send(); err == nil {
		open, err = a.receive()
	}
	a.stopBody()
	if err != nil {
		err = a.cause(err)
	}

	isIdle := !a.m.defrag.Load() && x.body.ended.Load() && a.response.ended.Load()
	reusable := isIdle && !a.head.last && r.Buffered() == 0 && w.Flush() == nil
	a.sent = a.m.sent.Load()
	x.release(a.m, reusable)
	return open, err
}

// send sends the request, and reads the header of the final response.
func (a *attempt) send() error {
	x, w := a.x, a.buf.Writer
	a.asked = x.usesExpect(a.m.pool)
	a.host = hostFor(a.m.ep, a.m.pool.loadQuirks(), x.head.host)
	x.writeRequest(w, a.m, a.host, a.asked)
	if a.asked {
		if final, err := a.awaitContinue(); final || err != nil {
			a.head.last = true // the member still expects the body
			return err
		}
	}

	a.m.setProgress(&x.class, x.body.ended.Load() && x.routing.MayResend(), false)
	if x.body.ended.Load() {
		_, _ = w.Write(x.replay)
		_ = w.Flush() // after an error, there may still be a response to read
	} else {
		a.m.sent.Store(true) // the body can't be read a second time
		a.sending = make(chan struct{})
		go a.sendBody()
	}
	return a.readResponse()
}

// defragment is like run, but keeps the member connection until the response, and then ends defrag.
func (a *attempt) defragment(defrag *director.Defrag) (open bool, err error) {
	x, m := a.x, a.m
	if !x.body.ended.Load() { // a client that never completes its request must not block the others
		x.cc.readWithin(x.r.HeaderTimeout)
	}
	m.defrag.Store(true)
	_ = m.c.SetReadDeadline(time.Time{})
	open, err = a.run()
	defrag.End(!a.begun || a.head.status != http.StatusOK)
	return open, err
}

// sendBody has its own goroutine, because the response may begin before the request is complete.
func (a *attempt) sendBody() {
	defer close(a.sending)
	x, w := a.x, a.buf.Writer
	if w.Flush() != nil { // sends the header without waiting for the body
		return
	}
	a.m.asked.Store(nil) // the header isn't a keep-alive yet
	if err := x.body.copyTo(w, x.head.chunked, true); err != nil {
		a.m.cancel(clientFault(err))
	}
	_ = w.Flush()
}

// clientFault returns errClientLeft or, if the body is invalid, a *refusal.
func clientFault(err error) error {
	if _, ok := errors.AsType[net.Error](err); ok || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, net.ErrClosed) {
		return errClientLeft
	}
	return bad("the request's body is invalid: " + err.Error())
}

// stopBody waits for sendBody, and interrupts it if the client is still sending.
func (a *attempt) stopBody() {
	switch {
	case a.sending == nil:
		return
	case a.x.body.ended.Load():
		m := a.m
		late := time.AfterFunc(timers.Overdue, func() { m.cancel(errUnused) })
		<-a.sending
		if !late.Stop() {
			m.cancel(errUnused) // before another request gets the connection
		}
	default:
		a.m.cancel(errUnused)
		_ = a.x.cc.c.SetReadDeadline(time.Unix(1, 0))
	}
	<-a.sending
}

// cause returns the reason why the attempt failed. err may be just a consequence of that reason.
func (a *attempt) cause(err error) error {
	why := context.Cause(a.m.ctx)
	isClosed := errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
	switch idle := time.Since(a.waiting); {
	case errors.Is(err, errClientLeft) || errors.Is(err, state.ErrLoop) || errors.Is(err, errRetry):
		return err
	case errors.Is(why, context.Canceled): // the proxy is closing all connections
		return errClientLeft
	case why != nil && !errors.Is(why, errUnused):
		return why
	case (isClosed || errors.Is(err, syscall.ECONNRESET)) && !a.waiting.IsZero() && idle >= timers.LongSilence:
		return fmt.Errorf("the connection was closed after %v without data; unless the member has stopped, a load balancer or firewall closes idle connections", idle.Round(time.Second))
	case isClosed:
		return errors.New("the connection was closed")
	}

	if op, ok := errors.AsType[*net.OpError](err); ok {
		return op.Err
	}
	if _, ok := errors.AsType[*refusal](err); ok {
		return errBadResponse // invalid trailers
	}
	return err
}

// receive handles the final response, whose header has been read.
func (a *attempt) receive() (open bool, err error) {
	x, h := a.x, &a.head
	a.m.due.Store(false)
	a.m.setProgress(&x.class, false, true)
	a.m.attempt.Close()

	switch {
	case h.status == http.StatusSwitchingProtocols && x.upgrade:
		a.relayTunnel()
		return false, nil
	case h.status == http.StatusSwitchingProtocols:
		return false, errors.New("unexpected response 101")
	case h.hasNoBody(x.head.method):
		a.response.open(a.buf.Reader, 0, false)
	default:
		a.response.open(a.buf.Reader, h.length, h.chunked)
		h.last = h.last || (h.length < 0 && !h.chunked)
	}

	if x.r.Instance.Refused(h.joined("Proxy-Status", "")) {
		_, _ = io.CopyN(io.Discard, &a.response, replayLimit) // so that the connection can be reused
		return false, state.ErrLoop
	}

	result := a.answer()
	if result.End == director.Misdirected {
		a.m.pool.loadQuirks().refusesOwnHost.Store(true)
	}
	if x.routing.Done(&result) == director.Retry {
		if result.End == director.Answered {
			_, _ = io.CopyN(io.Discard, &a.response, replayLimit)
		}
		return false, errRetry
	}

	now := time.Now()
	x.routing.Respond(a.m.ep, a.latency(now))
	if h.status < http.StatusBadRequest {
		x.routing.Served(a.m.ep, now, a.latency(now), false)
	}
	return a.relay()
}

// readResponse reads the header of the final response. It relays any 1xx responses that come first.
func (a *attempt) readResponse() error {
	for {
		if err := a.readHead(); err != nil || a.head.status >= 200 || a.head.status == http.StatusSwitchingProtocols {
			return err
		}
		if a.asked && a.head.status == http.StatusContinue {
			a.m.pool.loadQuirks().noteLateContinue()
			continue
		}
		if a.x.head.minor == 0 {
			continue // HTTP/1.0 has no 1xx
		}
		w := a.x.buf.Writer
		a.x.answered = true
		a.x.writeResponse(w, &a.head)
		put(w, "\r\n")
	}
}

func (a *attempt) readHead() error {
	raw, err := readHead(a.buf.Reader, headLimit)
	if err != nil {
		return err
	}
	return a.head.parse(raw)
}

// Read implements io.Reader for buf. Before it waits, it flushes the client's buffer.
func (a *attempt) Read(p []byte) (int, error) {
	if a.x.buf.Writer.Flush() != nil {
		return 0, errClientLeft
	}
	a.waiting = time.Now()
	if limit := a.x.r.ReadTimeout; limit > 0 && !a.m.defrag.Load() {
		_ = a.m.c.SetReadDeadline(a.waiting.Add(limit)) // if this fails, the read fails too
	}
	n, err := memberReader{a}.Read(p)
	if w := a.x.noted.Stream; w != nil {
		w.ResponseBytes.Add(int64(n))
	}
	return n, err
}

// memberReader reads from an attempt's connection, and notices the answers to a keep-alive's later messages.
type memberReader struct{ a *attempt }

func (r memberReader) Read(p []byte) (int, error) {
	m := r.a.m
	n, err := m.c.Read(p)
	if m.renews.Load() && m.asked.Swap(nil) != nil && err == nil && !m.due.Load() {
		r.a.x.routing.Served(m.ep, time.Now(), director.NoLatency, false)
	}
	return n, err
}

// relay sends a member's final response to the client.
func (a *attempt) relay() (open bool, err error) {
	x, w, h := a.x, a.x.buf.Writer, &a.head
	chunked := a.response.left < 0 && x.head.minor > 0 && x.cc.stream == nil
	open = x.staysOpen()

	a.begun, x.answered = true, true
	x.writeResponse(w, h)
	h.writeFraming(w, chunked)
	if !open {
		put(w, "Connection: close\r\n")
	}
	put(w, "\r\n")

	start, _ := a.buf.Peek(a.buf.Reader.Buffered()) // members send a short body together with the header
	x.noted.Else = h.status == http.StatusOK && traffic.JSONElse(x.call, start)
	if chunked && h.chunked {
		err = a.response.relayChunks(w)
	} else {
		err = a.response.copyTo(w, chunked, false)
	}
	if w.Flush() != nil { // even if the response is truncated
		return false, errClientLeft
	}

	if x.complete = err == nil; x.complete {
		a.count(h.status)
		x.noted.Status = h.status
	}
	return open, err
}

// count counts the member's response. Status 0 means that the response is incomplete.
func (a *attempt) count(status int) {
	a.m.ep.Answers.HTTP(a.x.class.API, a.x.call, a.x.head.method, status)
}

// relayTunnel sends the 101 response, and then copies data until both sides have closed.
func (a *attempt) relayTunnel() {
	x, cc, w := a.x, a.x.cc, a.x.buf.Writer
	cc.ignoreGone()
	x.routing.Respond(a.m.ep, director.NoLatency)
	if x.class.Shape != policy.KeepAlive {
		x.routing.Served(a.m.ep, time.Now(), director.NoLatency, false)
	}

	_ = a.m.c.SetReadDeadline(time.Time{})
	a.begun = true
	a.count(a.head.status)
	x.noted.Status = a.head.status
	x.writeResponse(w, &a.head)
	put(w, "Connection: Upgrade\r\nUpgrade: ", a.head.joined("Upgrade", ""), "\r\n\r\n")
	_, _ = io.CopyN(w, a.buf.Reader, int64(a.buf.Reader.Buffered()))

	sent := make(chan struct{})
	go func() {
		defer close(sent)
		if _, err := io.Copy(a.m, x.tunnelRequest()); err != nil || closeWrite(a.m.c) != nil {
			a.m.cancel(errClientLeft)
		}
	}()

	err := w.Flush()
	if err == nil {
		_, err = io.Copy(cc.c, x.tunnelResponse(memberReader{a}))
	}
	if err != nil || closeWrite(cc.c) != nil {
		cc.close()
		a.m.cancel(errClientLeft)
	}
	<-sent
}
