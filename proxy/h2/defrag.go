package h2

import (
	"slices"

	"golang.org/x/net/http2/hpack"

	"etcdops/proxy/director"
)

// defragment sends a Defragment call on a connection that is in none of the relay's
// pools. So the call continues while the member is down, see director.Defrag. After an error, nothing was sent.
func (cc *clientConn) defragment(s *stream, ep *director.Endpoint, defrag *director.Defrag, b *batch) error {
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
