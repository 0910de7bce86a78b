package socket

import (
	"math/bits"
	"sync"
)

// Arrays between these sizes, in bytes, come from a pool. Smaller ones are cheap to allocate, and larger ones are rare.
const minPooled, maxPooled = 16 << 10, 512 << 10

// arrays[n] contains empty slices with a capacity of 2^n bytes, up to maxPooled.
var arrays [20]sync.Pool

// Append is like append, but reuses large arrays. It may release b, so nothing else may refer to b's array.
func Append(b, p []byte) []byte {
	size := len(b) + len(p)
	if size <= cap(b) || size < minPooled || size > maxPooled {
		return append(b, p...)
	}
	n := bits.Len(uint(size - 1))
	larger, ok := arrays[n].Get().(*[]byte)
	if !ok {
		larger = new(make([]byte, 0, 1<<n))
	}
	defer Release(b)
	return append(append(*larger, b...), p...)
}

// Release lets Append reuse the array of b, for any connection. Nothing may refer to the array afterwards.
func Release(b []byte) {
	if size := uint(cap(b)); size >= minPooled && size <= maxPooled && bits.OnesCount(size) == 1 {
		arrays[bits.Len(size-1)].Put(new(b[:0]))
	}
}

// Queue contains data that waits to be sent. The zero value is empty, and an empty Queue holds no large array.
type Queue struct {
	mem []byte
	r   int // how much of mem is consumed
}

// Bytes returns the data. It is valid until the queue changes.
func (q *Queue) Bytes() []byte { return q.mem[q.r:] }

// Len returns the length of Bytes.
func (q *Queue) Len() int { return len(q.mem) - q.r }

// Cap returns how many bytes of memory the queue holds.
func (q *Queue) Cap() int { return cap(q.mem) }

// Add appends a copy of p.
func (q *Queue) Add(p []byte) {
	if len(q.mem)+len(p) > q.Cap() && q.r >= q.Len() { // moving more than was consumed could take quadratic time
		*q = Queue{mem: append(q.mem[:0], q.Bytes()...)}
	}
	q.mem = Append(q.mem, p)
}

// Consume removes the first n bytes.
func (q *Queue) Consume(n int) {
	q.r += n
	if q.Len() == 0 && q.Cap() >= minPooled {
		q.Drop()
	}
}

// Drop empties the queue and releases its memory.
func (q *Queue) Drop() {
	Release(q.mem)
	*q = Queue{}
}
