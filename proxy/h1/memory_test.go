package h1

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"runtime"
	"testing"

	"etcdops/scripts/testkit/wait"
)

const (
	// hugeBody is much more than the relay may buffer, in bytes. The heap is measured heapSamples times.
	hugeBody, heapSamples = 64 << 20, 8
	// hugeAdds is how much an exchange may add to the heap, in bytes.
	hugeAdds = 1 << 20
)

type zeros struct{}

func (zeros) Read(p []byte) (int, error) {
	clear(p)
	return len(p), nil
}

func liveHeap() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// maxHeap reads a body and returns the maximum size of the heap during that time.
func maxHeap(t *testing.T, body io.Reader) (peak int64) {
	t.Helper()
	for range heapSamples {
		if n, err := io.CopyN(io.Discard, body, hugeBody/heapSamples); err != nil {
			t.Errorf("%d bytes, then %v", n, err)
			return peak
		}
		peak = max(peak, liveHeap())
	}
	if n, err := io.Copy(io.Discard, body); n > 0 || err != nil {
		t.Errorf("%d bytes too many, %v", n, err)
	}
	return peak
}

// A body of 64 MiB adds less than 1 MiB to the heap, in both directions and with any framing.
func TestHugeBodies(t *testing.T) {
	arrived := make(chan int64, 1)
	p := newPeer(t, func(c net.Conn, req *http.Request) bool {
		if req.Method == http.MethodPut {
			arrived <- maxHeap(t, req.Body)
			return respond(ok("x"))(c, req)
		}
		if req.URL.Path == "/length" {
			fmt.Fprintf(c, "HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n", hugeBody)
			_, err := io.CopyN(c, zeros{}, hugeBody)
			return err == nil
		}
		fmt.Fprint(c, "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n")
		return chunks(c) == nil
	})
	g := newRig(t, nil, p.url)
	for _, framing := range []string{"length", "chunked"} {
		t.Run("response by "+framing, func(t *testing.T) {
			c := g.dial(t)
			before := liveHeap()
			c.send("GET /" + framing + " HTTP/1.1\r\nHost: a\r\n\r\n")
			res := c.head(http.MethodGet)
			checkGrowth(t, before, maxHeap(t, res.Body))
		})
		t.Run("request by "+framing, func(t *testing.T) {
			c := g.dial(t)
			before := liveHeap()
			var err error
			if framing == "length" {
				c.send(fmt.Sprintf("PUT / HTTP/1.1\r\nHost: a\r\nContent-Length: %d\r\n\r\n", hugeBody))
				_, err = io.CopyN(c, zeros{}, hugeBody)
			} else {
				c.send("PUT / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n")
				err = chunks(c)
			}
			if err != nil {
				t.Fatal(err)
			}
			checkGrowth(t, before, wait.Receive(t, "the request's body has arrived", arrived))
			if res, body := c.whole(http.MethodPut); res.StatusCode != http.StatusOK || body != "x" {
				t.Errorf("got %d %q", res.StatusCode, body)
			}
		})
	}
}

// chunk is not on the heap, because the test measures the heap.
var chunk [1 << 20]byte

func chunks(c io.Writer) error {
	for range hugeBody / len(chunk) {
		if _, err := fmt.Fprintf(c, "%x\r\n", len(chunk)); err != nil {
			return err
		}
		if _, err := c.Write(chunk[:]); err != nil {
			return err
		}
		if _, err := io.WriteString(c, "\r\n"); err != nil {
			return err
		}
	}
	_, err := io.WriteString(c, "0\r\n\r\n")
	return err
}

func checkGrowth(t *testing.T, before, peak int64) {
	t.Helper()
	t.Logf("%d KiB, with client and member", (peak-before)/1024)
	if peak-before > hugeAdds {
		t.Errorf("the heap grew by %d bytes from %d", peak-before, before)
	}
}
