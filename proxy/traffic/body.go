package traffic

import "etcdops/proxy/policy"

const (
	// bodyStart is how much of a JSON body is searched for keys, in bytes.
	bodyStart = 64 << 10
	// bodiesLimit is for all values of Body together, in bytes. They aren't part of policy.Memory, so that a
	// listener can't cause the refusal of a request.
	bodiesLimit = 16 << 20
)

// Body keeps the start of a JSON body that the relay doesn't buffer, for [Keys.ReadHTTP].
type Body struct {
	Start []byte

	tap    *Tap
	isFull bool
}

// BeginBody returns nil if nobody listens, or if the call has no keys. Otherwise, the caller must call End.
func (t *Tap) BeginBody(call policy.Call) *Body {
	if !t.Listening() || (shapes[call] == nil && call != alarmCall) {
		return nil
	}
	return &Body{tap: t}
}

// Receive reads the next part of the body.
func (b *Body) Receive(p []byte) {
	if b.isFull {
		return
	}
	p = p[:min(len(p), bodyStart-len(b.Start))]
	if b.tap.bodies.Add(int64(len(p))) > bodiesLimit {
		b.tap.bodies.Add(-int64(len(p)))
		b.isFull = true
		return
	}
	b.Start = append(b.Start, p...)
}

// End frees the memory.
func (b *Body) End() {
	b.tap.bodies.Add(-int64(len(b.Start)))
	b.Start = nil
}
