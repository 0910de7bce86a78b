package h1

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"etcdops/scripts/testkit/testnet"
	"etcdops/scripts/testkit/wait"
)

func TestChunkedBothWaysWithTrailers(t *testing.T) {
	type seen struct {
		body    string
		trailer http.Header
	}
	got := make(chan seen, 1)
	p := newPeer(t, func(c net.Conn, req *http.Request) bool {
		body, _ := io.ReadAll(req.Body)
		got <- seen{string(body), req.Trailer}
		_, err := io.WriteString(c, "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\nTrailer: X-Sum\r\n\r\n4;ext=1\r\nabcd\r\n1\r\ne\r\n0\r\nX-Sum: 5\r\nX-More: 6\r\nContent-Length: 7\r\n\r\n")
		return err == nil
	})
	g := newRig(t, nil, p.url)
	c := g.dial(t)
	for range 2 {
		c.send("POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\nTrailer: X-In\r\n\r\n3\r\nabc\r\n2;x\r\nde\r\n0\r\nX-In: 1\r\nVia: evil\r\n\r\n")
		res, body := c.whole("POST")
		if body != "abcde" || fmt.Sprint(res.Trailer) != "map[X-More:[6] X-Sum:[5]]" {
			t.Errorf("%q %v", body, res.Trailer)
		}
		s := wait.Receive(t, "request", got)
		if s.body != "abcde" || fmt.Sprint(s.trailer) != "map[X-In:[1]]" {
			t.Errorf("%q %v", s.body, s.trailer)
		}
		if res.Close {
			t.Error("the connection is closed although the whole body has arrived")
		}
	}
}

func TestLargeBodiesBothWays(t *testing.T) {
	t.Parallel()
	const size = 8<<20 + 1
	p := newPeer(t, func(c net.Conn, req *http.Request) bool {
		fmt.Fprint(c, "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n")
		body, _ := io.ReadAll(req.Body)
		w := bufio.NewWriterSize(c, 10000)
		for rest := body; len(rest) > 0; {
			n := min(len(rest), 77777)
			fmt.Fprintf(w, "%x\r\n%s\r\n", n, rest[:n])
			rest = rest[n:]
		}
		fmt.Fprint(w, "0\r\n\r\n")
		return w.Flush() == nil
	})
	g := newRig(t, nil, p.url)
	body := bytes.Repeat([]byte("0123456789abcdef-"), size/17+1)[:size]
	for name, head := range map[string]string{
		"length":  fmt.Sprintf("Content-Length: %d\r\n", size),
		"chunked": "Transfer-Encoding: chunked\r\n",
	} {
		t.Run(name, func(t *testing.T) {
			c := g.dial(t)
			go func() {
				fmt.Fprintf(c, "PUT / HTTP/1.1\r\nHost: a\r\n%s\r\n", head)
				if name == "chunked" {
					fmt.Fprintf(c, "%x\r\n%s\r\n0\r\n\r\n", size, body)
				} else {
					_, _ = c.Write(body)
				}
			}()
			_, got := c.whole("PUT")
			if got != string(body) {
				t.Errorf("got %d bytes that differ from the body", len(got))
			}
		})
	}
}

func TestExpectContinue(t *testing.T) {
	p := newPeer(t, func(c net.Conn, req *http.Request) bool {
		if req.Header.Get("Expect") != "100-continue" {
			return false
		}
		if req.URL.Path == "/no" {
			return respond("HTTP/1.1 417 No\r\nContent-Length: 0\r\n\r\n")(c, &http.Request{Body: http.NoBody})
		}
		fmt.Fprint(c, "HTTP/1.1 103 Early Hints\r\nLink: x\r\n\r\nHTTP/1.1 100 Continue\r\n\r\n")
		return respond(ok("done"))(c, req)
	})
	g := newRig(t, nil, p.url)
	c := g.dial(t)
	for range 2 {
		c.send("PUT / HTTP/1.1\r\nHost: a\r\nContent-Length: 5\r\nExpect: 100-continue\r\n\r\n")
		if res := c.head("PUT"); res.StatusCode != 103 || res.Header.Get("Link") != "x" {
			t.Fatalf("%v", res)
		}
		if res := c.head("PUT"); res.StatusCode != 100 {
			t.Fatalf("%v", res)
		}
		c.send("hello")
		res, body := c.whole("PUT")
		if body != "done" {
			t.Fatalf("%v %q", res, body)
		}
		if res.Close {
			t.Error("the connection is closed although the whole body has arrived")
		}
	}
	res := c.expect("PUT /no HTTP/1.1\r\nHost: a\r\nContent-Length: 5\r\nExpect: 100-continue\r\n\r\n", 417, "")
	if !res.Close {
		t.Error("the connection stays open although a body may still follow")
	}
	c.ended()
}

func TestEarlyResponse(t *testing.T) {
	t.Parallel()
	for name, stays := range map[string]bool{"member closes": false, "member stops reading": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			over := make(chan struct{})
			p := newPeer(t, func(c net.Conn, _ *http.Request) bool {
				fmt.Fprint(c, "HTTP/1.1 413 Too Large\r\nContent-Length: 3\r\n\r\nbig")
				if stays {
					<-over
				}
				return false
			})
			g := newRig(t, nil, p.url)
			c := g.dial(t)
			sent := make(chan struct{})
			go func() {
				defer close(sent)
				fmt.Fprint(c, "PUT / HTTP/1.1\r\nHost: a\r\nContent-Length: 100000000\r\n\r\n")
				piece := bytes.Repeat([]byte("x"), 1000)
				for range 100000 {
					if _, err := c.Write(piece); err != nil {
						return
					}
				}
			}()
			res, body := c.whole("PUT")
			if res.StatusCode != 413 || body != "big" || !res.Close {
				t.Errorf("%d %q close %v", res.StatusCode, body, res.Close)
			}
			close(over)
			c.ended()
			wait.Receive(t, "the client stops sending", sent)
		})
	}
}

// A chunked request may stay open during its response, as in a JSON watch.
func TestBothDirectionsAtOnce(t *testing.T) {
	p := newPeer(t, func(c net.Conn, req *http.Request) bool {
		fmt.Fprint(c, "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n")
		buf := make([]byte, 100)
		for {
			n, err := req.Body.Read(buf)
			if n > 0 {
				fmt.Fprintf(c, "%x\r\n%s\r\n", n, buf[:n])
			}
			if err != nil {
				fmt.Fprint(c, "0\r\n\r\n")
				return false
			}
		}
	})
	g := newRig(t, nil, p.url)
	c := g.dial(t)
	c.send("POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n")
	res := c.head("POST")
	for i := range 5 {
		c.send(fmt.Sprintf("5\r\nping%d\r\n", i))
		buf := make([]byte, 5)
		if _, err := io.ReadFull(res.Body, buf); err != nil || string(buf) != fmt.Sprintf("ping%d", i) {
			t.Fatalf("%q %v", buf, err)
		}
	}
	c.send("0\r\n\r\n")
	if rest, err := io.ReadAll(res.Body); err != nil || len(rest) > 0 {
		t.Errorf("%q %v", rest, err)
	}
}

func TestStreamIsNotDelayed(t *testing.T) {
	next := make(chan string)
	p := newPeer(t, func(c net.Conn, _ *http.Request) bool {
		for s := range next {
			fmt.Fprint(c, s)
		}
		return false
	})
	g := newRig(t, nil, p.url)
	c := g.dial(t)
	c.send("GET /v2/keys/a?wait=true&stream=true HTTP/1.1\r\nHost: a\r\n\r\n")
	next <- "HTTP/1.1 200 OK\r\nX-Etcd-Index: 7\r\nTransfer-Encoding: chunked\r\n\r\n"
	res := c.head("GET") // before any event
	if res.Header.Get("X-Etcd-Index") != "7" {
		t.Error(res.Header)
	}
	for i := range 3 {
		// The start of the next chunk must not delay the previous one.
		next <- fmt.Sprintf("6\r\nevent%d\r\n6", i)
		buf := make([]byte, 6)
		if _, err := io.ReadFull(res.Body, buf); err != nil || string(buf) != fmt.Sprintf("event%d", i) {
			t.Fatalf("%q %v", buf, err)
		}
		next <- "\r\nsecond\r\n"
		if _, err := io.ReadFull(res.Body, buf); err != nil || string(buf) != "second" {
			t.Fatalf("%q %v", buf, err)
		}
	}
	next <- "0\r\n\r\n"
	if rest, err := io.ReadAll(res.Body); err != nil || len(rest) > 0 {
		t.Errorf("%q %v", rest, err)
	}
	close(next)
}

func TestMalformedBody(t *testing.T) {
	p := newPeer(t, respond(ok("x")))
	g := newRig(t, nil, p.url)
	for name, body := range map[string]string{
		"size not hex":              "zz\r\n",
		"bare line feed":            "1\na\r\n0\r\n\r\n",
		"data longer than the size": "1\r\nab\r\n0\r\n\r\n",
	} {
		t.Run(name, func(t *testing.T) {
			c := g.dial(t)
			c.expect("PUT / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n"+body, 400, "body")
			c.ended()
		})
	}
	if n := g.relay.Stats.Failed.Load(); n != 0 {
		t.Errorf("%d failures were counted, although the client caused them", n)
	}
}

func TestClientDisconnectsWithinBody(t *testing.T) {
	for name, head := range map[string]string{
		"buffered": "Content-Length: 100\r\n",
		"streamed": "Content-Length: 100000\r\n",
		"chunked":  "Transfer-Encoding: chunked\r\n",
	} {
		t.Run(name, func(t *testing.T) {
			ended := make(chan error, 1)
			p := newPeer(t, func(_ net.Conn, req *http.Request) bool {
				_, err := io.Copy(io.Discard, req.Body)
				ended <- err
				return false
			})
			g := newRig(t, nil, p.url)
			c := g.dial(t)
			c.send("PUT / HTTP/1.1\r\nHost: a\r\n" + head + "\r\n2\r\nab\r\n")
			if name != "buffered" {
				wait.Until(t, "the request arrives", func() bool { return p.hits.Load() == 1 })
			}
			_ = c.Close()
			if name != "buffered" {
				if err := wait.Receive(t, "the member notices", ended); err == nil {
					t.Error("the member mistook half a body for a complete one")
				}
			}
			wait.Until(t, "the client is counted as disconnected", func() bool { return g.relay.Stats.Left.Load() == 1 })
			if g.relay.Stats.Failed.Load() != 0 {
				t.Error("a client that disconnected counts as a failure")
			}
			wait.Until(t, "the replay buffer is freed", func() bool { return g.relay.Memory.Replay.Load() == 0 })
		})
	}
}

func bodyOf(src io.Reader) *body {
	b := new(body)
	b.open(bufio.NewReader(src), -1, false)
	return b
}

func TestChunksOfCopiedBody(t *testing.T) {
	for _, n := range []int{1, 15, 16, 255, 256, 4096} {
		var out bytes.Buffer
		w := bufio.NewWriter(&out)
		if err := bodyOf(strings.NewReader(strings.Repeat("x", n))).copyTo(w, true, true); err != nil || w.Flush() != nil {
			t.Error(err)
		}
		if want := fmt.Sprintf("%x\r\n%s\r\n0\r\n\r\n", n, strings.Repeat("x", n)); out.String() != want {
			t.Errorf("%d: %.20q", n, out.String())
		}
	}
}

func TestCopyBodyReturnsOnlyReadErrors(t *testing.T) {
	broken := errors.New("broken")
	r, w := io.Pipe()
	_ = r.CloseWithError(broken)
	dst := bufio.NewWriterSize(w, 16)
	if err := bodyOf(strings.NewReader(strings.Repeat("x", 99))).copyTo(dst, false, true); err != nil || !errors.Is(dst.Flush(), broken) {
		t.Error(err)
	}
	dst = bufio.NewWriter(io.Discard)
	if err := bodyOf(io.MultiReader(strings.NewReader("x"), r)).copyTo(dst, true, true); !errors.Is(err, io.ErrClosedPipe) || dst.Flush() != nil {
		t.Error(err)
	}
}

func TestSlowHeadAndIdleConnection(t *testing.T) {
	const headerTimeout, idleTimeout = 10 * time.Second, 30 * time.Second
	dial := func(t *testing.T) *conversation {
		set := func(r *Relay) { r.HeaderTimeout, r.IdleTimeout = headerTimeout, idleTimeout }
		return newRig(t, set, newPeer(t, respond(ok("x"))).url).dial(t)
	}
	testnet.SimulateCase(t, "half a head", func(t *testing.T) {
		c, began := dial(t), time.Now()
		c.expect("GET / HTTP/1.1\r\n", 408, "too long")
		if took := time.Since(began); took != headerTimeout {
			t.Errorf("refused after %v", took)
		}
		c.ended()
	})
	testnet.SimulateCase(t, "nothing", func(t *testing.T) {
		began := time.Now()
		dial(t).ended()
		if took := time.Since(began); took != idleTimeout {
			t.Errorf("closed after %v", took)
		}
	})
	testnet.SimulateCase(t, "a slow body", func(t *testing.T) {
		c := dial(t)
		c.send("PUT / HTTP/1.1\r\nHost: a\r\nContent-Length: 4\r\n\r\nab")
		time.Sleep(2 * idleTimeout)
		c.send("cd")
		if res, _ := c.whole("PUT"); res.StatusCode != 200 {
			t.Error(res.Status)
		}
		c.ended()
	})
}
