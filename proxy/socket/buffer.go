package socket

import (
	"net"
	"sync"
)

// BufferSize is the size of a read buffer in bytes. It has room for several full HTTP/2 frames.
const BufferSize = 64 << 10

var buffers = sync.Pool{New: func() any { b := make([]byte, BufferSize); return &b }}

// Buffer contains unread data in memory from a shared pool. The zero value has no memory.
type Buffer struct {
	mem  *[]byte
	r, w int
	one  [1]byte // the byte that Receive reads from a TLS connection, so that it can wait without mem
}

// Bytes returns the data that isn't consumed yet. It is valid until the next read.
func (b *Buffer) Bytes() []byte {
	if b.mem == nil {
		return nil
	}
	return (*b.mem)[b.r:b.w]
}

// Len returns the length of Bytes.
func (b *Buffer) Len() int { return b.w - b.r }

// Consume removes the first n bytes.
func (b *Buffer) Consume(n int) {
	b.r += n
	if b.r >= b.w {
		b.r, b.w = 0, 0
	}
}

// Fill appends as much of p as fits, as if it had been read from the connection.
func (b *Buffer) Fill(p []byte) {
	if len(p) > 0 { // otherwise, don't take memory from the pool
		b.Grew(copy(b.Space(), p))
	}
}

// Receive reads once from c, which is a *Conn or a *tls.Conn. While it waits, an empty b has no memory.
func (b *Buffer) Receive(c net.Conn) error {
	if s, ok := c.(*Conn); ok {
		_, err := s.ReadBorrowed(b)
		return err
	}
	if b.Len() > 0 {
		n, err := c.Read(b.Space())
		b.Grew(n)
		return err
	}
	b.Return()
	n, err := c.Read(b.one[:]) // TLS has its own buffer for the rest
	b.Fill(b.one[:n])
	return err
}

// Space returns the free part of the buffer. If necessary, it first moves the unread data to the front.
func (b *Buffer) Space() []byte {
	if b.mem == nil {
		b.mem = buffers.Get().(*[]byte)
	}
	if b.r > 0 && len(*b.mem)-b.w < BufferSize/2 {
		b.w = copy(*b.mem, (*b.mem)[b.r:b.w])
		b.r = 0
	}
	return (*b.mem)[b.w:]
}

// Grew records that n bytes were read into Space.
func (b *Buffer) Grew(n int) { b.w += n }

// Return returns the memory to the pool if the buffer is empty.
func (b *Buffer) Return() {
	if b.mem != nil && b.r == b.w {
		buffers.Put(b.mem)
		*b = Buffer{}
	}
}

// Drop empties the buffer and returns its memory to the pool.
func (b *Buffer) Drop() {
	b.r = b.w
	b.Return()
}
