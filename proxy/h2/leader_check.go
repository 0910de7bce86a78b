package h2

import (
	"slices"
	"strconv"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"etcdops/proxy/director"
	"etcdops/proxy/director/state"
	"etcdops/proxy/director/timers"
)

// leaderCheck is the read for director.Call.InlineCheck, and the writes that wait for it. The readers do all the work,
// because handing it to other goroutines would wake more threads. The member connection's mu guards it.
type leaderCheck struct {
	id      uint32 // its stream; 0 while none is running
	status  string // the grpc-status that shows a leader
	began   time.Time
	timeout *time.Timer
	writes  []*stream
}

// checkLeader reports whether the request now waits for an inline check. All clients use the first free connection for
// that, so that they share the read.
func (cc *clientConn) checkLeader(s *stream) bool {
	ep, read := s.routing.InlineCheck()
	return ep != nil && slices.ContainsFunc(cc.r.pool(poolKey{ep: ep}).list(), func(m *memberConn) bool {
		return m.joinLeaderCheck(s, read, &cc.rd.b)
	})
}

func (m *memberConn) joinLeaderCheck(s *stream, read state.LeaderRead, b *batch) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	c := &m.leaderCheck
	if (c.id == 0 && !m.admit()) || len(c.writes) >= m.r.MaxStreams {
		return false
	}
	if c.id == 0 {
		id := m.sendOwnCall(read.Method, read.Message,
			hpack.HeaderField{Name: director.ClusterIDField, Value: "?"},
			hpack.HeaderField{Name: rpctypes.MetadataRequireLeaderKey, Value: rpctypes.MetadataHasLeader})
		c.id, c.status, c.began = id, strconv.Itoa(int(read.Code)), time.Now()
		c.timeout = time.AfterFunc(timers.CheapLeaderCheck, func() {
			var b batch
			m.endLeaderCheck(id, "", &b)
			b.flush()
		})
		m.expect()
		m.r.tasks.Add(1)
		b.add(m.conn)
	}
	c.writes = append(c.writes, s)
	return true
}

// endLeaderCheck dispatches the writes again, if the stream is that of the check. status is "" without an answer.
func (m *memberConn) endLeaderCheck(id uint32, status string, b *batch) {
	m.mu.Lock()
	c := m.leaderCheck
	if c.id != id {
		m.mu.Unlock()
		return
	}
	m.leaderCheck = leaderCheck{}
	if status == "" {
		m.abandoned++
		m.appendUint32(http2.FrameRSTStream, id, uint32(http2.ErrCodeCancel))
		b.add(m.conn)
	}
	m.mu.Unlock()

	defer m.r.tasks.Done()
	c.timeout.Stop()
	m.ep.CountInlineCheck(c.began, status == c.status)
	for _, s := range c.writes {
		s.startAttempt()
		if cc := s.client.c.clientConn; !cc.tryPlace(s, b) {
			cc.find(s)
		}
		s.holders.Add(-1) // see dispatch
	}
}
