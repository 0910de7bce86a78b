package socket

import (
	"math/bits"
	"slices"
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

// partSize is the length at which a Queue begins a new part, in bytes.
const partSize = maxPooled / 2

// Queue contains data that waits to be sent. The zero value is empty, and an empty Queue holds no large array. A long
// queue has several parts, so that it is never copied as a whole, and releases its memory while it is consumed.
type Queue struct {
	mem     []byte   // the first part
	r       int      // how much of mem is consumed
	rest    [][]byte // the other parts
	restLen int      // their total length
}

// Bytes returns the first part of the data, which is only empty if the queue is. It is valid until the queue changes.
func (q *Queue) Bytes() []byte { return q.mem[q.r:] }

// Len returns the length of all data.
func (q *Queue) Len() int { return len(q.mem) - q.r + q.restLen }

// Cap returns how many bytes of memory the queue holds.
func (q *Queue) Cap() int {
	n := cap(q.mem)
	for _, part := range q.rest {
		n += cap(part)
	}
	return n
}

// Add appends a copy of p.
func (q *Queue) Add(p []byte) {
	if len(q.rest) > 0 || (q.Len() > 0 && q.Len()+len(p) > partSize) {
		q.addToRest(p)
		return
	}
	if len(q.mem)+len(p) > cap(q.mem) && q.r >= q.Len() { // moving more than was consumed could take quadratic time
		*q = Queue{mem: append(q.mem[:0], q.Bytes()...)}
	}
	q.mem = Append(q.mem, p)
}

// addToRest appends p to the last part, or to a new one.
func (q *Queue) addToRest(p []byte) {
	if len(p) == 0 { // no part may be empty
		return
	}
	if len(q.rest) == 0 || len(q.rest[len(q.rest)-1])+len(p) > partSize {
		q.rest = append(q.rest, nil)
	}
	last := &q.rest[len(q.rest)-1]
	*last = Append(*last, p)
	q.restLen += len(p)
}

// Consume removes the first n bytes of Bytes.
func (q *Queue) Consume(n int) {
	q.r += n
	switch {
	case q.r < len(q.mem): // the first part still has data
	case q.restLen > 0:
		Release(q.mem)
		q.mem, q.r = q.rest[0], 0
		q.rest = slices.Delete(q.rest, 0, 1)
		q.restLen -= len(q.mem)
	case cap(q.mem) >= minPooled:
		q.Drop()
	}
}

// Drop empties the queue and releases its memory.
func (q *Queue) Drop() {
	Release(q.mem)
	*q = Queue{}
}
