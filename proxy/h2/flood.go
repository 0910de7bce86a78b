package h2

import (
	"time"

	"golang.org/x/net/http2"

	"etcdops/proxy/director/timers"
)

// These are the limits for clients that cause a lot of work with little effort (RFC 9113 section 10.5).
// "Closed with GOAWAY" means with ENHANCE_YOUR_CALM. Other clients on a member connection aren't affected.
//
//	the client …                        | limit                         | above the limit
//	------------------------------------+-------------------------------+---------------------
//	sends a long header list            | Relay.MaxHeaderBytes          | its request is refused
//	  a very long one                   | overLimit × MaxHeaderBytes    | closed with GOAWAY
//	splits it into many CONTINUATIONs   | maxContinuations              | closed with GOAWAY
//	  (CVE-2024-27316)                  |                               |
//	  on many connections               | policy.ReplayLimit            | closed with GOAWAY
//	sends a header list very slowly     | Relay.HeaderTimeout           | closed
//	opens too many streams              | Relay.MaxStreams              | REFUSED_STREAM, which
//	                                    |                               | counts as a reset
//	resets streams before we respond    | resetBurst × MaxStreams, and  | closed with GOAWAY
//	  (CVE-2023-44487), or makes us     | MaxStreams per second         |
//	  reset them (CVE-2025-8671)        |                               |
//	sends PING (CVE-2019-9512), SETTINGS| uselessBurst, uselessRate per | closed with GOAWAY
//	  (9515, at settingsCost),          | second, and more for its      |
//	  PRIORITY (9513), WINDOW_UPDATE    | requests and our responses    |
//	  (9511), frames without content    |                               |
//	  (9518), unknown frames            |                               |
//	doesn't read the replies to them    | outLimit, and one buffer      | we stop reading from it
//	doesn't read, or keeps all windows  | outLimit, and minRead in      | closed with GOAWAY
//	  closed or almost closed           | timers.StalledClient          |
//	  (CVE-2019-9517)                   |                               |
//	reads slowly or only some streams,  | waitingCap for all clients    | the connection with the
//	  or stalls many connections        |                               | most data is closed
//	resets requests that are looking    | Relay.MaxStreams              | UNAVAILABLE
//	  for a member, and sends new ones  |                               |
//
// Normal clients don't reach these limits. For example, even if all calls time out after a second,
// there can't be more timeouts per second than open streams. grpc-go sends a PING for each
// response, and each response allows more PINGs.
const (
	resetBurst   = 2
	minResets    = 1000 // the value that replaces a smaller MaxStreams in the limits on resets
	uselessBurst = 10000
	uselessRate  = 1000
	settingsCost = 100       // the cost of a SETTINGS frame, in useless frames: it may change all streams
	requestEarns = 4         // the additional useless frames that each request allows
	earnPiece    = 8         // the bytes of responses that allow one more useless frame
	minRead      = 1 << 10   // the least progress that counts, in bytes; a smaller window counts as closed
	waitingCap   = 256 << 20 // the limit on waiting bytes, not counting the first outLimit of each connection
)

// allowance limits how often a client may do something useless. Renewing it only when it is used up saves CPU.
type allowance struct {
	left int
	at   time.Time // when it was last renewed
}

// renew adds what the client has earned, and rate for each second since the last renewal, up to
// burst. It reports whether the allowance is sufficient now.
func (a *allowance) renew(rate, burst, earned int) bool {
	now := time.Now()
	a.left += min(burst, int(min(now.Sub(a.at).Seconds()*float64(rate), float64(burst)))+earned)
	a.at = now
	return a.left >= 0
}

// countWasted returns an error if too many streams have ended without a response.
func (cc *clientConn) countWasted() error {
	rate := max(cc.r.MaxStreams, minResets)
	if cc.waste.left--; cc.waste.left >= 0 || cc.waste.renew(rate, resetBurst*rate, 0) {
		return nil
	}
	return connError{http2.ErrCodeEnhanceYourCalm, "too many streams were reset"}
}

// logStreamLimit logs a client that has opened its last free stream. Nothing else would show why its
// next calls wait, because the client doesn't send them.
func (cc *clientConn) logStreamLimit(open int) {
	if open < cc.r.MaxStreams || time.Since(cc.limitLogged) < timers.LimitLogInterval {
		return
	}
	cc.limitLogged = time.Now()
	attrs := []any{"client", cc.nc.RemoteAddr().String()}
	if pid := cc.sock.Peer().PID; pid != 0 { // the client of a unix socket has no address
		attrs = append(attrs, "pid", pid)
	}
	attrs = append(attrs, "streams", open, "hint", "raise --max-concurrent-streams, or let the client use more connections")
	cc.r.Logger.Warn("client has reached the limit on streams, its further calls wait", attrs...)
}

// countUseless returns an error if the client has sent too many useless frames.
func (cc *clientConn) countUseless(cost int) error {
	if cc.noise.left -= cost; cc.noise.left >= 0 {
		return nil
	}
	cc.mu.Lock()
	work := int(cc.nextID/2)*requestEarns + int(cc.taken/earnPiece)
	earned := work - cc.work
	cc.work = work
	cc.mu.Unlock()
	if cc.noise.renew(uselessRate, uselessBurst, earned) {
		return nil
	}
	return connError{http2.ErrCodeEnhanceYourCalm, "too many useless frames"}
}

// cost returns how many useless frames this frame counts as. It is 0 for requests and their data.
func (f *frame) cost() int {
	switch f.typ {
	case http2.FrameHeaders, http2.FrameContinuation:
		return 0
	case http2.FrameData:
		content := len(f.payload)
		if f.flags.Has(http2.FlagDataPadded) && content > 0 {
			content -= 1 + int(f.payload[0])
		}
		if content > 0 || f.flags.Has(http2.FlagDataEndStream) {
			return 0
		}
	case http2.FrameSettings:
		return settingsCost
	}
	return 1
}

// stalled reports whether the connection has made too little progress for timers.StalledClient while it was
// finishing, or while more than outLimit bytes were waiting for the peer.
func (c *conn) stalled(now time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()

	pending := c.sock.Pending()
	gone, minProgress := c.given-min(uint64(pending), c.given), uint64(1)
	isFine := !c.finishing && c.queued+len(c.out)+pending <= outLimit
	if c.queued > outLimit/2 && !c.finishing { // don't count replies to PING as progress
		gone, minProgress = c.taken, minRead
		isFine = isFine || c.caughtUp || (pending == 0 && c.hasOpenWindow())
	}
	c.caughtUp = false

	if isFine || gone < c.moved || gone-c.moved >= minProgress {
		c.moved, c.movedAt = gone, now
		return false
	}
	return now.Sub(c.movedAt) >= timers.StalledClient
}

// hasOpenWindow reports whether the windows let a response through, on an open stream or on a new one. Such a client
// may be reading although nothing is sent for minutes: keep-alives can be rare, and libraries only open a
// stream's window again once much of it has been read. The caller must hold mu.
func (c *conn) hasOpenWindow() bool {
	window := c.initWin
	for _, hs := range c.streams {
		if window >= minRead {
			break
		}
		window = hs.win
	}
	return min(window, c.sendWin) >= minRead
}

// count updates this connection's part of Memory.Waiting. The caller must hold mu.
func (c *conn) count(pending int) {
	n := 0
	if !c.closed {
		n = max(0, c.queued+len(c.out)+pending-outLimit)
	}
	more := n - c.counted
	if more == 0 {
		return
	}
	c.counted = n
	if c.r.Memory.Waiting.Add(int64(more)) > waitingCap && more > 0 && c.r.relieving.TryLock() {
		c.r.tasks.Go(c.r.relieve)
	}
}

// relieve closes the connections with the most waiting data, and unlocks r.relieving.
func (r *Relay) relieve() {
	defer r.relieving.Unlock()
	for r.Memory.Waiting.Load() > waitingCap {
		var largest *conn
		held := 0
		consider := func(c *conn) {
			c.mu.Lock()
			defer c.mu.Unlock()
			if c.counted > held {
				largest, held = c, c.counted
			}
		}
		for _, cc := range r.clientConnList() {
			consider(cc.conn)
		}
		for _, m := range r.memberList() {
			consider(m.conn)
		}

		switch {
		case largest == nil:
			return
		case largest.member != nil:
			r.Logger.Warn("member reads too slowly, connection closed", "endpoint", largest.member.ep.String(), "bytes", held)
			largest.close()
		default:
			r.Logger.Warn("client reads too slowly, connection closed", "client", largest.nc.RemoteAddr().String(), "bytes", held)
			largest.clientConn.enhanceYourCalm("the client reads too slowly")
		}
	}
}

// enhanceYourCalm closes the connection after a GOAWAY with ENHANCE_YOUR_CALM. The reader doesn't call it.
func (cc *clientConn) enhanceYourCalm(reason string) {
	cc.mu.Lock()
	alreadyFinishing := cc.finishing
	if !alreadyFinishing {
		cc.abuse, cc.sentGoAway, cc.sentLastGoAway = reason, true, true
		cc.appendGoAway(cc.lastID, http2.ErrCodeEnhanceYourCalm, reason)
	}
	cc.mu.Unlock()
	if alreadyFinishing {
		cc.close()
		return
	}

	var b batch
	cc.abandon(&b)
	cc.finish()
	b.flush()
	_ = cc.sock.SetReadDeadline(time.Now()) // wakes the reader
}
