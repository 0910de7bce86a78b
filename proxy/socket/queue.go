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
	mem  []byte // the first part
	r    int    // how much of mem is consumed
	rest *parts // nil unless there are others
}

// parts is the data of a long Queue after its first part. No part is empty.
type parts struct {
	list   [][]byte
	length int // of all parts
}

// Bytes returns the first part of the data, which is only empty if the queue is. It is valid until the queue changes.
func (q *Queue) Bytes() []byte { return q.mem[q.r:] }

// Len returns the length of all data.
func (q *Queue) Len() int {
	if q.rest != nil {
		return len(q.Bytes()) + q.rest.length
	}
	return len(q.Bytes())
}

// Cap returns how many bytes of memory the first part holds.
func (q *Queue) Cap() int { return cap(q.mem) }

// Add appends a copy of p.
func (q *Queue) Add(p []byte) {
	if len(p) == 0 {
		return
	}
	if q.rest == nil && q.Len() > 0 && q.Len()+len(p) > partSize {
		q.rest = &parts{}
	}
	if q.rest != nil {
		q.rest.add(p)
		return
	}

	if len(q.mem)+len(p) > q.Cap() && q.r >= q.Len() { // moving more than was consumed could take quadratic time
		*q = Queue{mem: append(q.mem[:0], q.Bytes()...)}
	}
	q.mem = Append(q.mem, p)
}

// add appends p to the last part, or to a new one.
func (ps *parts) add(p []byte) {
	if len(ps.list) == 0 || len(ps.list[len(ps.list)-1])+len(p) > partSize {
		ps.list = append(ps.list, nil)
	}
	last := &ps.list[len(ps.list)-1]
	*last = Append(*last, p)
	ps.length += len(p)
}

// Consume removes the first n bytes of Bytes.
func (q *Queue) Consume(n int) {
	q.r += n
	switch {
	case q.r < len(q.mem): // the first part still has data
	case q.rest != nil:
		q.advance()
	case q.Cap() >= minPooled:
		q.Drop()
	}
}

// advance replaces the first part, which is consumed, with the second.
func (q *Queue) advance() {
	Release(q.mem)
	q.mem, q.r = q.rest.list[0], 0
	q.rest.list = slices.Delete(q.rest.list, 0, 1)
	q.rest.length -= len(q.mem)
	if q.rest.length == 0 {
		q.rest = nil
	}
}

// Drop empties the queue and releases its memory.
func (q *Queue) Drop() {
	Release(q.mem)
	*q = Queue{}
}
