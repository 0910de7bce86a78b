package h2

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"etcdops/proxy/director"
	"etcdops/proxy/director/state"
	"etcdops/proxy/director/timers"
)

type memberConn struct {
	*conn
	rd          *reader
	ep          *director.Endpoint
	pool        *pool
	defrag      *director.Defrag // set if the connection is only for this defragmentation, which ends with it
	gotSettings context.Context  // done once the first SETTINGS have arrived or the connection has failed

	announce context.CancelFunc // cancels gotSettings

	// Guarded by conn.mu.
	maxStreams  int64     // the member's MAX_CONCURRENT_STREAMS
	abandoned   int       // calls reset without a response since the last check, which may still run
	goaway      bool      // the connection accepts no new streams, and closes after its last stream
	cause       error     // why we closed the connection, or nil
	answered    bool      // the member has begun a response
	progress    bool      // a stream has advanced since the last check
	progressAt  time.Time // when a check last saw progress, or found no stream
	debts       debts
	leaderCheck leaderCheck
	liveness

	provoked atomic.Bool // the member closed the connection, perhaps because of a request

	err error // why the connection ended; serve sets it before it calls announce and stream.onLost
}

// memberHeaderBytes is the largest header list that we accept from a member, in bytes.
const memberHeaderBytes = 256 << 10

// dialMember waits for the member's SETTINGS, because even a hanging etcd accepts connections. It takes
// care of ending defrag, which may be nil.
func dialMember(ctx context.Context, p *pool, defrag *director.Defrag) (*memberConn, error) {
	nc, err := p.ep.Dial(ctx, "h2")
	if err != nil {
		defrag.End(false)
		return nil, err
	}

	c := newConn(p.r, nc, memberWindow)
	c.trip.pinged = p.ep.Status().RTT
	m := &memberConn{conn: c, ep: p.ep, pool: p, defrag: defrag, maxStreams: maxWindow, progress: true}
	m.gotSettings, m.announce = context.WithCancel(context.WithoutCancel(ctx))
	c.member, m.pingBackoff = m, &p.r.pool(poolKey{ep: p.ep}).pingBackoff
	m.rd = newReader(c, m, memberHeaderBytes)
	c.sock.NonBlocking(p.r.WriteTimeout, c.onDrain)
	c.out = append(c.out, Preface...)
	c.greet(
		http2.Setting{ID: http2.SettingEnablePush, Val: 0},
		http2.Setting{ID: http2.SettingMaxHeaderListSize, Val: memberHeaderBytes})
	c.onDrain()

	p.r.tasks.Go(m.serve)
	wait := cmp.Or(p.r.DialTimeout, timers.Handshake)
	ctx, cancel := context.WithTimeoutCause(ctx, wait, fmt.Errorf("no SETTINGS within %v", wait))
	defer cancel()

	select {
	case <-m.gotSettings.Done():
		m.mu.Lock()
		defer m.mu.Unlock()
		switch {
		case m.closed || m.goaway:
			err = m.err
		case m.maxStreams == 0:
			m.closeLocked()
			return nil, errNoSlot
		default:
			return m, nil
		}
	case <-ctx.Done():
		err = context.Cause(ctx)
		m.close()
		p.ep.RequestCheck()
	}
	return nil, &state.DialError{URL: p.ep.URL, Step: "HTTP/2 set-up", Err: err}
}

// serve reads until the connection is closed, and then calls stream.onLost for its streams.
func (m *memberConn) serve() {
	defer context.AfterFunc(m.r.ctx, m.close)()
	if m.pool.clientConn != nil {
		m.r.Stats.Private.Add(1)
		defer m.r.Stats.Private.Add(-1)
	}

	err := m.rd.run()
	ce, violated := errors.AsType[connError](err)
	sentGoAway := violated && m.sock.Pending() == 0

	m.mu.Lock()
	m.err = fmt.Errorf("connection lost: %w", err)
	if errors.Is(err, io.EOF) {
		m.err = errors.New("connection closed by the member")
	}
	m.err = cmp.Or(m.cause, m.err)

	given, unanswered := m.given, m.wasOpened(1) && !m.answered
	byMember := (!m.closed || m.lost) && ce.code != http2.ErrCodeEnhanceYourCalm
	m.goaway = true
	if sentGoAway {
		given = m.totalOut() // another goroutine may be writing the output now
		m.finishSoon()
	} else {
		m.closeLocked()
	}

	var lost []*halfStream
	for _, hs := range m.streams {
		hs.detach()
		lost = append(lost, hs)
	}
	m.announce()
	m.mu.Unlock()

	m.pool.remove(m)
	m.defrag.End(unanswered)
	if errors.Is(m.err, errNoPong) || errors.Is(m.err, director.ErrNoAck) {
		m.r.Logger.Warn("connection to a member closed", "endpoint", m.ep.String(), "error", m.err, "open_requests", len(lost))
	}

	if len(lost) > 0 || !m.rd.settled {
		m.ep.RequestCheck()
	}
	if byMember && len(lost) > 0 && !m.ep.ProbeExit(m.r.ctx) {
		m.provoked.Store(true)
	}

	for _, hs := range lost {
		hs.s.onLost(hs, hs.s.mark < given, m.err, &m.rd.b)
	}
	m.rd.flush()

	if sentGoAway {
		m.linger()
		m.close()
	}
}

// usable reports whether the connection accepts new streams when it has a free slot.
func (m *memberConn) usable() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.usableLocked()
}

func (m *memberConn) usableLocked() bool {
	return !m.closed && !m.goaway && !m.isSuspect && !m.isUntested
}

// closeBecause closes the connection. Its clients are told the cause. The caller must hold mu.
func (m *memberConn) closeBecause(cause error) {
	m.cause = cmp.Or(m.cause, cause)
	m.closeLocked()
}

// newStreamID returns the ID for the next stream. The caller must hold mu.
func (m *memberConn) newStreamID() uint32 {
	if m.nextID += 2; m.nextID > maxStreamID-2 {
		m.goaway = true // the IDs are used up: the connection closes after its last stream
	}
	return m.nextID - 2
}

// sendOwnCall sends a gRPC call with a short message, and returns its ID. It has no halfStream, so the reader drops its
// response. The caller must hold mu.
func (m *memberConn) sendOwnCall(method, message string, more ...hpack.HeaderField) uint32 {
	id := m.newStreamID()
	m.appendHeaders(id, append([]hpack.HeaderField{
		{Name: ":method", Value: "POST"},
		{Name: ":path", Value: method},
		{Name: "content-type", Value: "application/grpc"},
		{Name: "te", Value: "trailers"},
		{Name: "via", Value: m.r.via},
	}, more...), "", false)
	data := append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(message))), message...)
	data = data[:max(0, min(int64(len(data)), m.sendWin, m.initWin))] // cut to fit the windows; a cut call fails
	m.sendWin -= int64(len(data))
	m.appendFrame(http2.FrameData, http2.FlagDataEndStream, id, data)
	return id
}

// admit reports whether the connection accepts a new stream now. The caller must hold mu.
func (m *memberConn) admit() bool {
	open := len(m.streams) + m.abandoned + min(len(m.leaderCheck.writes), 1)
	return m.usableLocked() && int64(open) < m.maxStreams && len(m.out) < outLimit
}

// streamGone closes the connection after its last stream if it accepts no new streams; the caller must hold mu.
func (m *memberConn) streamGone() {
	if (m.goaway || m.defrag != nil) && len(m.streams) == 0 {
		m.closeLocked()
	}
}

// After errAboveGoAway, the same member may accept the request on another connection.
var errAboveGoAway = errors.New("stream not processed")

// onGoAway stops new streams. grpc-go's first GOAWAY has the ID 2^31-1, which doesn't show which
// streams were processed. If the ID is lower, the streams above it were not processed.
func (m *memberConn) onGoAway(last uint32, code http2.ErrCode, debug string) {
	m.mu.Lock()
	m.goaway = true
	var above []*halfStream
	if last < maxStreamID {
		for id, hs := range m.streams {
			if id > last {
				hs.detach()
				above = append(above, hs)
			}
		}
	}
	m.streamGone()
	m.mu.Unlock()

	if debug == "too_many_pings" {
		m.pingLessOften()
	} else if code != http2.ErrCodeNo {
		m.provoked.Store(true)
		m.r.Logger.Warn("member closes connection", "endpoint", m.ep.String(), "code", uint32(code), "reason", debug)
	}

	for _, hs := range above {
		hs.s.onLost(hs, false, errAboveGoAway, &m.rd.b)
	}
}
