package h2

import (
	"slices"
	"time"

	"golang.org/x/net/http2/hpack"

	"etcdops/proxy/director"
)

// defragment sends a Defragment call, when its turn has come, on a connection that is in none of the relay's
// pools. So the call continues while the member is down, see director.Defrag. After an error, nothing was sent.
func (cc *clientConn) defragment(s *stream, ep *director.Endpoint, b *batch) error {
	began, patience := time.Now(), s.patience()
	for !s.isComplete() { // a client that never completes its request must not block the others
		if s.cancelled.Load() {
			return nil
		}
		time.Sleep(50 * time.Millisecond)
	}
	defrag, err := ep.BeginDefrag(func() bool { return s.cancelled.Load() || time.Since(began) > patience })
	if err != nil {
		s.count(grpcFailedPrecondition) // after UNAVAILABLE, clientv3 would retry and never show the message
		s.fail(grpcFailedPrecondition, err.Error(), b)
		return nil
	}
	m, err := dialMember(cc.r.ctx, &pool{r: cc.r, poolKey: poolKey{ep: ep}}, defrag)
	if err != nil {
		return err
	}
	s.mu.Lock() // at the deadline, the member would end the stream, but not its work
	s.head = slices.DeleteFunc(slices.Clone(s.head), func(f hpack.HeaderField) bool { return f.Name == timeoutField })
	s.mu.Unlock()
	if !s.place(m, b) {
		err = errNoSlot
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.streamGone() // if the request wasn't placed
	return err
}

func (s *stream) isComplete() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.end
}
