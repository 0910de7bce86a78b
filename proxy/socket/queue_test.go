package socket

import (
	"bytes"
	"math/rand/v2"
	"testing"
)

func (q *Queue) allParts() [][]byte {
	if q.rest == nil {
		return [][]byte{q.Bytes()}
	}
	return append([][]byte{q.Bytes()}, q.rest.list...)
}

// Queues that reuse each other's arrays keep their own data, and hold memory in proportion to it.
func TestQueuesKeepTheirData(t *testing.T) {
	source := rand.NewChaCha8([32]byte{})
	random, noise := rand.New(source), make([]byte, 2*maxPooled)
	_, _ = source.Read(noise)
	var queues [6]struct {
		Queue
		want []byte
		peak int // since the queue was last empty
	}
	for step := range 5000 {
		q, n := &queues[random.IntN(len(queues))], random.IntN(maxPooled>>random.IntN(12))
		switch action := random.IntN(20); {
		case action == 0:
			q.Drop()
			q.want = nil
		case action < 10:
			p := noise[random.IntN(maxPooled):][:n]
			q.Add(p)
			q.want = append(q.want, p...)
		default:
			n = min(n, len(q.Bytes()))
			q.Consume(n)
			q.want = q.want[n:]
		}
		all := bytes.Join(q.allParts(), nil)
		if q.Len() != len(q.want) || !bytes.Equal(all, q.want) || (len(q.Bytes()) == 0 && q.Len() > 0) {
			t.Fatalf("step %d: the queue has wrong data", step)
		}
		q.peak = max(q.peak, q.Len())
		if q.Len() == 0 {
			q.peak = 0
		}
		if q.Cap() >= minPooled && q.Cap() > 4*q.peak {
			t.Fatalf("step %d: %d bytes of memory for at most %d bytes of data", step, q.Cap(), q.peak)
		}
	}
}

// A long queue needs hardly more memory than its data, also while it is consumed.
func TestLongQueueReleasesMemory(t *testing.T) {
	var q Queue
	frame := make([]byte, 16<<10)
	for range 500 {
		q.Add(frame)
	}
	for q.Len() > 0 {
		held := 0
		for _, part := range q.allParts() {
			held += cap(part)
		}
		if held > q.Len()+partSize || q.Cap() > partSize {
			t.Fatalf("%d bytes of memory for %d bytes of data", held, q.Len())
		}
		q.Consume(len(frame))
	}
}
