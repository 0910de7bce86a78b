package h1

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httputil"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"etcdops/scripts/testkit/wait"
)

const (
	chunkedHead   = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n"
	streamedWatch = "GET /v2/keys/a?wait=true&stream=true HTTP/1.1\r\nHost: a\r\n\r\n"
)

// receive checks the next bytes on the connection.
func (c *conversation) receive(want string) {
	c.t.Helper()
	got := make([]byte, len(want))
	if n, err := io.ReadFull(c.br, got); err != nil || string(got) != want {
		c.t.Fatalf("got %.100q, %v; want %.100q", got[:n], err, want)
	}
}

func TestResponseKeepsChunksThroughTwoProxies(t *testing.T) {
	response := []byte(chunkedHead)
	for _, size := range []int{1, 1, 200, bufferSize - 1, bufferSize, 1, pieceSize, pieceSize + 1, 1 << 20, 2} {
		response = fmt.Appendf(response, "%x\r\n%s\r\n", size, strings.Repeat("x", size))
	}
	response = append(response, "0\r\nX-Sum: 5\r\n\r\n"...)
	inner := newRig(t, nil, newPeer(t, respond(string(response))).url)
	c := newRig(t, nil, "http://"+inner.addr).dial(t)
	for _, request := range []string{streamedWatch, "POST /v3/watch HTTP/1.1\r\nHost: a\r\nContent-Length: 2\r\n\r\n{}"} {
		c.send(request)
		c.receive(string(response))
	}
}

// The client gets the start of a chunk at once. If the rest never arrives, the proxy adds nothing.
func TestEndWithinChunk(t *testing.T) {
	const start = chunkedHead + "2\r\n{}\r\n10000000000\r\n{\"a\":"
	for name, end := range map[string]func(*Relay, *peer){
		"member crashes": func(_ *Relay, p *peer) { p.stop() },
		"member stops":   func(r *Relay, _ *peer) { r.ReleaseMember(r.Director.Endpoints()[0]) },
		"proxy stops":    func(r *Relay, _ *peer) { r.Drain(); r.EndWaits(false) },
	} {
		t.Run(name, func(t *testing.T) {
			p := newPeer(t, respond(start))
			g := newRig(t, nil, p.url)
			c := g.dial(t)
			c.send(streamedWatch)
			c.receive(start)
			end(g.relay, p)
			c.ended()
		})
	}
}

func TestClientLeavesWithinChunk(t *testing.T) {
	ended := make(chan struct{})
	p := newPeer(t, func(c net.Conn, _ *http.Request) bool {
		defer close(ended)
		_, err := io.WriteString(c, chunkedHead+"10000000000\r\n")
		for err == nil {
			_, err = c.Write(make([]byte, pieceSize))
		}
		return false
	})
	g := newRig(t, nil, p.url)
	c := g.dial(t)
	c.send(streamedWatch)
	c.receive(chunkedHead)
	_ = c.Close()
	wait.Receive(t, "the member notices", ended)
	wait.Until(t, "the client is counted as disconnected", func() bool { return g.relay.Stats.Left.Load() == 1 })
}

// decodeChunks returns the chunks that net/http finds, including a truncated one, and whether it has found the last one.
// It gets single bytes, so that it can't join chunks.
func decodeChunks(raw []byte) (chunks []string, complete bool) {
	r, p := httputil.NewChunkedReader(iotest.OneByteReader(bytes.NewReader(raw))), make([]byte, len(raw)+1)
	for {
		n, err := r.Read(p)
		if n > 0 {
			chunks = append(chunks, string(p[:n]))
		}
		if err != nil {
			return chunks, err == io.EOF
		}
	}
}

// FuzzChunks compares relayChunks with net/http, which body.Read uses.
func FuzzChunks(f *testing.F) {
	for _, seed := range []string{
		"1\r\na\r\n0A;x=\"y\"\r\n0123456789\r\n2 \t\r\n\r\n\r\n0\r\nX: 1\r\nVia: b\r\n\r\nnext",
		"5\r\nab", "1\r\nab\r\n0\r\n\r\n", "1\na\r\n0\r\n\r\n", "1\r\na\n0\r\n\r\n", "1;\r\r\na\r\n", "1 ;x\r\na\r\n",
		"+1\r\na\r\n", "\r\n", "0\r\nX\r\n\r\n", "0\r\n", "00000000000000001\r\na\r\n", "7fffffffffffffff\r\na", "ffffffffffffffff\r\na",
		"1;" + strings.Repeat("x", bufferSize) + "\r\na\r\n0\r\n\r\n",
	} {
		f.Add([]byte(seed), uint8(3))
	}
	tooLarge := regexp.MustCompile(`(?m)^[3-9a-fA-F][[:xdigit:]]{15}`) // net/http doubles the size in an int64, which overflows
	f.Fuzz(func(t *testing.T, raw []byte, readSize uint8) {
		raw = raw[:min(len(raw), 16<<10)] // beyond that, net/http limits the total length of the extensions
		var reads []io.Reader
		for p := range slices.Chunk(raw, int(readSize)+1) {
			reads = append(reads, bytes.NewReader(p))
		}
		var ours, theirs body
		ours.open(bufio.NewReaderSize(io.MultiReader(reads...), bufferSize), -1, true)
		theirs.open(bufio.NewReaderSize(bytes.NewReader(raw), bufferSize), -1, true)
		var out bytes.Buffer
		w := bufio.NewWriter(&out)
		err := ours.relayChunks(w)
		_ = w.Flush()
		_, wantErr := io.Copy(io.Discard, &theirs)
		got, complete := decodeChunks(out.Bytes())
		if complete != (wantErr == nil) || complete != (err == nil) || complete != ours.ended.Load() {
			t.Fatalf("relayed %q with error %v, want error %v", &out, err, wantErr)
		}
		if !complete && tooLarge.Match(raw) {
			return
		}
		if want, _ := decodeChunks(raw); !slices.Equal(got, want) || ours.read != theirs.read {
			t.Fatalf("relayed %q and counted %d bytes, want %q", got, ours.read, want)
		}
		rest, _ := io.ReadAll(ours.br)
		wantRest, _ := io.ReadAll(theirs.br)
		if complete && (!bytes.Equal(rest, wantRest) || !slices.Equal(ours.trailer, theirs.trailer)) {
			t.Fatalf("trailer %q before %q, want %q before %q", ours.trailer, rest, theirs.trailer, wantRest)
		}
	})
}
