package socket

import (
	"bytes"
	"crypto/rand"
	"errors"
	"io"
	"os"
	"testing"
	"time"
)

func TestLastReadDeadlineCounts(t *testing.T) {
	for name, first := range map[string]time.Duration{"expired": -time.Second, "earlier": time.Millisecond, "later": time.Hour} {
		t.Run(name, func(t *testing.T) {
			c, far := pair(t, "tcp", nil)
			_ = c.SetReadDeadline(time.Now().Add(first))
			last := time.Now().Add(20 * time.Millisecond)
			_ = c.SetReadDeadline(last)
			if _, err := c.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) || time.Until(last) > 0 {
				t.Errorf("%v, %v before the deadline", err, time.Until(last))
			}
			_ = c.SetDeadline(time.Time{})
			_, _ = far.Write([]byte("x"))
			if _, err := c.Read(make([]byte, 1)); err != nil {
				t.Errorf("without a deadline: %v", err)
			}
		})
	}
}

func TestWriteContinuesAfterEarlierDeadline(t *testing.T) {
	c, far := pair(t, "unix", nil)
	data := make([]byte, 4<<20) // more than the kernel accepts
	_, _ = rand.Read(data)
	_ = c.SetWriteDeadline(time.Now().Add(10 * time.Millisecond))
	_ = c.SetWriteDeadline(time.Now().Add(time.Hour))
	received := make(chan []byte)
	time.AfterFunc(30*time.Millisecond, func() {
		all, _ := io.ReadAll(far)
		received <- all
	})
	n, err := c.Write(data)
	_ = c.Close()
	if got := <-received; n != len(data) || err != nil || !bytes.Equal(got, data) {
		t.Errorf("wrote %d bytes (%v), and %d arrived; want all %d, unchanged", n, err, len(got), len(data))
	}
}
