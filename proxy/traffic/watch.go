package traffic

import (
	"bytes"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"

	"etcdops/proxy/policy"
	"etcdops/proxy/socket"
	"etcdops/proxy/stats"
)

const (
	longestWatched = 200                // of a watch's key, in bytes
	watchMessage   = 3 * longestWatched // how much of a WatchRequest is read
)

// Watch is an open request that watches keys. On a gRPC stream, a client creates and cancels any number of
// watches. So that the memory is constant, only their number and their keys' common prefix are kept.
type Watch struct {
	ResponseBytes atomic.Int64

	tap  *Tap
	id   uint64
	conn *socket.Conn
	api  stats.API
	call policy.Call

	mu      sync.Mutex
	count   int64
	key     key
	message []byte // the start of the next gRPC message
	skip    int64  // the rest of the last one
}

// BeginWatch registers a watch or a long poll, which the caller must end. keys are those of an HTTP
// request. For gRPC, they are nil, and the caller passes the body to Receive.
func (t *Tap) BeginWatch(conn *socket.Conn, api stats.API, call policy.Call, keys *Keys) *Watch {
	w := &Watch{tap: t, conn: conn, api: api, call: call}
	if keys != nil {
		w.count = int64(max(keys.messages, 1))
		w.addKeys(keys)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.watches == nil {
		t.watches = map[*Watch]bool{}
	}
	t.lastWatch++
	t.watches[w], w.id = true, t.lastWatch
	return w
}

// End removes the watch from the open ones.
func (w *Watch) End() {
	w.tap.mu.Lock()
	defer w.tap.mu.Unlock()
	delete(w.tap.watches, w)
}

// Watches returns how many watches and long polls are open.
func (t *Tap) Watches() (n int64) {
	for _, w := range t.openWatches() {
		w.mu.Lock()
		n += w.count
		w.mu.Unlock()
	}
	return n
}

// Receive reads the next part of a gRPC request's body.
func (w *Watch) Receive(p []byte) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for len(p) > 0 {
		skipped := min(w.skip, int64(len(p)))
		w.skip, p = w.skip-skipped, p[skipped:]
		n := min(w.missing(), len(p))
		w.message, p = append(w.message, p[:n]...), p[n:]
		if w.missing() == 0 {
			w.readMessage()
			w.message, w.skip = nil, max(messageLength(w.message)-watchMessage, 0)
		}
	}
}

// missing returns how many bytes of the next message, or of its prefix, are still needed.
func (w *Watch) missing() int {
	if len(w.message) < messagePrefix {
		return messagePrefix - len(w.message)
	}
	return messagePrefix + int(min(messageLength(w.message), watchMessage)) - len(w.message)
}

func (w *Watch) readMessage() {
	switch number, _, _, _ := nextField(w.message[messagePrefix:]); {
	case w.message[0] != 0: // compressed
		w.count = max(w.count, 1)
	case number == watchCreate:
		if w.count++; w.count == 1 {
			w.key = key{}
		}
		var keys Keys
		keys.ReadGRPC(w.call, w.message)
		w.addKeys(&keys)
	case number == watchCancel:
		w.count = max(w.count-1, 0)
	}
}

// addKeys makes w.key a range that contains these keys, too.
func (w *Watch) addKeys(keys *Keys) {
	for _, k := range keys.list {
		switch {
		case w.key.start == nil && len(k.start) <= longestWatched && len(k.end) <= longestWatched:
			w.key = key{start: slices.Clone(k.start), end: slices.Clone(k.end)}
		case w.key.start == nil:
			w.widen(k, k)
		case !bytes.Equal(w.key.start, k.start) || !bytes.Equal(w.key.end, k.end):
			w.widen(w.key, k)
		}
	}
}

// widen sets w.key to the longest prefix that contains both keys or ranges.
func (w *Watch) widen(a, b key) {
	n := min(commonLength(a.start, b.start), a.prefixLength(), b.prefixLength(), longestWatched)
	if w.key = (key{start: slices.Clone(a.start[:n]), end: PrefixEnd(a.start[:n])}); n == 0 || a.start[0] == 0 {
		w.key = key{start: []byte{0}, end: []byte(noEnd)} // all keys
	}
}

// prefixLength returns the length of the prefix that all keys in the range have.
func (k *key) prefixLength() int {
	n := commonLength(k.start, k.end)
	switch {
	case len(k.end) == 0:
		return len(k.start)
	case len(k.end) == n+1 && len(k.start) > n && k.start[n] < 0xff && k.end[n] == k.start[n]+1:
		return n + 1
	}
	return n
}

func commonLength(a, b []byte) (n int) {
	for n < min(len(a), len(b)) && a[n] == b[n] {
		n++
	}
	return n
}

// request returns the open watch as a Request.
func (w *Watch) request() *Request {
	r := &Request{Conn: w.conn, API: w.api, Call: w.call, Watch: w}
	if w.api == stats.V2 {
		r.Method, r.Path = http.MethodGet, stats.V2Keys
	}
	return r
}

// describe sets the keys, and the record's fields for watches.
func (w *Watch) describe(keys *Keys, r *Record) {
	w.mu.Lock()
	defer w.mu.Unlock()
	keys.Reset()
	keys.add(w.key)
	keys.complete = w.key.start != nil || w.count == 0
	r.Watch, r.Watches, r.ResponseBytes = w.id, w.count, w.ResponseBytes.Load()
}
