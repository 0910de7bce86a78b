package h2

// The streams of finished requests are reused for the client's next requests, which saves a tenth
// of the proxy's CPU for small calls. If a stream were reused while something still refers to it,
// two requests would get mixed up. So only the client's reader reuses streams, between two frames,
// and only if stream.holders is 0. stream.holders counts these references:
//
//	reference                           | held until
//	------------------------------------|--------------------------------------------------
//	the member half, from the member's  | the response is complete; if the stream ends in
//	  reader and its connection's queue |   any other way, the reference is never released
//	a credit                            | the credit is applied
//	a request that isn't placed at once | it is placed, or its search begins
//	a search for a member               | the search ends
//	clientConn.collect                  | never released
//
// Streams that can't be reused are left to the garbage collector.
const (
	// freeLimit is the maximum length of a client connection's free list. The list is dropped every
	// second, so that an idle connection uses no memory for it.
	freeLimit = 64
	freeData  = 1 << 10 // the maximum length of a replay buffer that is reused with its stream, in bytes
)

// recycle adds s, unless its call is unknown: such paths can be very long. The caller must hold mu.
func (cc *clientConn) recycle(s *stream) {
	if s.call != 0 && len(cc.free) < freeLimit {
		cc.free = append(cc.free, s)
	}
}

// blank returns an empty stream. Only the connection's reader may call it, with mu held.
func (cc *clientConn) blank() *stream {
	last := len(cc.free) - 1
	if last < 0 {
		return &stream{}
	}
	s := cc.free[last]
	cc.free[last] = nil
	cc.free = cc.free[:last]
	if s.holders.Load() != 0 || s.client.listed {
		return &stream{}
	}
	*s = stream{data: s.data, first: halfStream{kept: s.first.kept}, noted: noted{request: s.request}}
	return s
}
