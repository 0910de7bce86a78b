package traffic

import (
	"net/http"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"etcdops/proxy/policy"
	"etcdops/proxy/socket"
	"etcdops/proxy/stats"
)

// Stream is an open request that causes load before it ends: see IsStream. It may outlast many listeners, so it
// follows its client's messages even while nobody listens.
type Stream struct {
	ResponseBytes atomic.Int64

	tap  *Tap
	id   uint64
	conn *socket.Conn
	api  stats.API
	call policy.Call

	mu           sync.Mutex
	splitter     splitter
	requestBytes int64
	hasMessages  bool // the client has sent messages that count as requests of their own
	// A client creates and cancels any number of watches. So that the memory is constant, only their
	// number and a range that contains their keys are kept.
	watches int64
	key     key
}

// IsStream reports whether a call has any number of messages, in either direction.
func IsStream(call policy.Call) bool {
	return call.Kind() != policy.Unary && call.Kind() != policy.Wait
}

// BeginStream registers a call of gRPC or the JSON gateway. The caller passes the body to Receive, and calls End.
func (t *Tap) BeginStream(conn *socket.Conn, api stats.API, call policy.Call) *Stream {
	return t.register(&Stream{conn: conn, api: api, call: call})
}

// BeginPoll registers a long poll of the v2 API. target has the path and the query. The caller must call End.
func (t *Tap) BeginPoll(conn *socket.Conn, target string) *Stream {
	var keys Keys
	keys.ReadHTTP(0, http.MethodGet, target, nil)
	s := &Stream{conn: conn, api: stats.V2, watches: 1}
	s.key.include(&keys)
	return t.register(s)
}

func (t *Tap) register(s *Stream) *Stream {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.streams == nil {
		t.streams = map[*Stream]bool{}
	}
	t.lastStream++
	t.streams[s], s.tap, s.id = true, t, t.lastStream
	return s
}

// End removes the stream from the open ones.
func (s *Stream) End() {
	s.tap.mu.Lock()
	defer s.tap.mu.Unlock()
	delete(s.tap.streams, s)
}

// Watches returns how many watches and long polls are open.
func (t *Tap) Watches() (n int64) {
	for _, s := range t.openStreams() {
		s.mu.Lock()
		n += s.watches
		s.mu.Unlock()
	}
	return n
}

// Receive reads the next part of the request's body. member names the member that has the stream, or is "".
func (s *Stream) Receive(p []byte, member string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.requestBytes += int64(len(p))
	for len(p) > 0 && s.api != stats.V2 {
		var m message
		if s.api == stats.GRPC {
			m, p = s.splitter.nextGRPC(p)
		} else {
			m, p = s.splitter.nextJSON(p)
		}
		if m.size > 0 {
			s.read(m, member)
		}
	}
}

// What a message asks for, as in Record.Asks.
const (
	asksCreate   = "create"
	asksCancel   = "cancel"
	asksProgress = "progress"
	asksRenew    = "renew"
)

// read handles a whole message. On a watch or a keep-alive stream, each message is a request. Other calls have only
// one request.
func (s *Stream) read(m message, member string) {
	switch kind := s.call.Kind(); {
	case kind == policy.KeepAlive:
		s.tell(m, asksRenew, nil, member)
	case kind == policy.Watch:
		s.readWatch(m, member)
	case s.key.start == nil:
		s.key.include(s.keysOf(m))
	}
}

func (s *Stream) readWatch(m message, member string) {
	var keys *Keys
	asks := s.watchRequest(m)
	switch {
	case asks == asksCreate:
		if s.watches++; s.watches == 1 {
			s.key = key{}
		}
		keys = s.keysOf(m)
		s.key.include(keys)
	case asks == asksCancel:
		s.watches = max(s.watches-1, 0)
	case s.api == stats.GRPC && m.start[0] != 0: // compressed
		s.watches = max(s.watches, 1)
	}
	s.tell(m, asks, keys, member)
}

var jsonWatchRequest = regexp.MustCompile(`(?i)"(create|cancel|progress)_?request"\s*:\s*\{`)

// watchRequest returns what a WatchRequest asks for, or "" if it can't be read.
func (s *Stream) watchRequest(m message) string {
	if s.api != stats.GRPC {
		if found := jsonWatchRequest.FindSubmatch(m.start); found != nil {
			return strings.ToLower(string(found[1]))
		}
		return ""
	}
	switch number, _, _, _ := nextField(m.start[messagePrefix:]); {
	case m.start[0] != 0: // the message is compressed, so number means nothing
	case number == watchCreate:
		return asksCreate
	case number == watchCancel:
		return asksCancel
	case number == watchProgress:
		return asksProgress
	}
	return ""
}

func (s *Stream) keysOf(m message) *Keys {
	keys := &Keys{}
	if s.api == stats.GRPC {
		keys.ReadGRPC(s.call, m.start)
	} else {
		keys.readJSONBody(s.call, m.start)
	}
	return keys
}

// tell passes a message to the listeners. If keys is nil, the message gets the keys of the whole stream.
func (s *Stream) tell(m message, asks string, keys *Keys, member string) {
	s.hasMessages = true
	if !s.tap.Listening() {
		return
	}
	r := Request{Conn: s.conn, Began: time.Now(), API: s.api, Call: s.call, Member: member, RequestBytes: m.size}
	if keys != nil {
		r.Keys = *keys
	} else {
		s.copyKey(&r.Keys)
	}
	record := r.record()
	record.Kind = Message
	record.Stream = s.id
	record.Asks = asks
	record.Result = "sent"
	record.Duration = 0
	s.tap.pass(&r, &record)
}

// request returns the open stream as a Request.
func (s *Stream) request() *Request {
	r := &Request{Conn: s.conn, API: s.api, Call: s.call, Stream: s}
	if s.api == stats.V2 {
		r.Method, r.Path = http.MethodGet, stats.V2Keys
	}
	return r
}

// describe sets the record's fields for streams, and the keys unless the relay has read them all.
func (s *Stream) describe(keys *Keys, r *Record) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.call.Kind() == policy.Watch || !keys.complete {
		s.copyKey(keys)
	}
	r.Stream = s.id
	r.Watches = s.watches
	r.HasMessages = s.hasMessages
	r.Finite = s.call.Kind() == policy.Stream
	r.RequestBytes, r.ResponseBytes = s.requestBytes, s.ResponseBytes.Load()
}

func (s *Stream) copyKey(to *Keys) {
	to.Reset()
	to.add(s.key)
	to.complete = s.key.start != nil || (s.call.Kind() == policy.Watch && s.watches == 0)
}
