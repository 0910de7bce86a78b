// Package traffic tells listeners which client has sent which request, for "proxy clients" and "proxy requests".
//
// A listener calls [Tap.Listen] and [Listener.Send], and the command reads the result with a [Reader].
// While [Tap.Listening] is true, the relays fill in a [Request] with its [Keys], and pass it to [Tap.Add]
// when it ends. Otherwise they read no keys, except those of a [Stream], which may outlast many listeners.
// No value is ever read.
package traffic

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"etcdops/proxy/socket"
)

const (
	maxListeners = 8
	// bufferLimit is how many bytes of records may wait for a listener, about 25,000 requests. The write that is in progress may have as many.
	bufferLimit = 2 << 20
	// sendPause follows each write. Waking up costs far more than a record.
	sendPause = 100 * time.Millisecond
)

// ErrClosed means that no requests pass through this process.
var ErrClosed = errors.New("no proxy is running in this process")

// ErrTooMany means that no further listener is accepted.
var ErrTooMany = fmt.Errorf("%d commands are already listening to this proxy", maxListeners)

// Tap passes the requests of one proxy to its listeners. The zero value is ready to use.
type Tap struct {
	listeners atomic.Pointer[[]*Listener] // nil if there is none; replaced while mu is held
	bodies    atomic.Int64                // bytes in all values of Body

	mu         sync.Mutex
	isClosed   bool
	streams    map[*Stream]bool
	lastStream uint64
}

// Listening reports whether there is a listener.
func (t *Tap) Listening() bool { return t.listeners.Load() != nil }

func (t *Tap) list() []*Listener {
	if list := t.listeners.Load(); list != nil {
		return *list
	}
	return nil
}

// Connected announces a new connection of a local program at once, so that listeners can find the
// program before it ends.
func (t *Tap) Connected(c *socket.Conn) {
	if !t.Listening() || c.Peer().UID < 0 {
		return
	}
	for _, l := range t.list() {
		l.add(&Record{Kind: Connected, Peer: *c.Peer()})
		signal(l.urgent)
	}
}

func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Add passes a request that has ended to the listeners that select it. It never waits for them.
func (t *Tap) Add(r *Request) {
	record := r.record()
	t.pass(r, &record)
}

func (t *Tap) pass(r *Request, record *Record) {
	for _, l := range t.list() {
		if l.filter.apply(r, record) {
			l.add(record)
		}
	}
}

// Clients is the server whose connections a listener reports.
type Clients interface {
	// Clients returns the open connections that have had a request.
	Clients() []*socket.Conn
}

// Listener collects records for one command.
type Listener struct {
	tap     *Tap
	clients Clients
	filter  Filter
	filled  chan struct{} // the buffer is no longer empty
	urgent  chan struct{} // ends sendPause
	closed  chan struct{}

	mu      sync.Mutex
	buffer  []byte
	dropped int64
}

// Listen returns a listener, which the caller must close. The error is ErrTooMany or ErrClosed.
func (t *Tap) Listen(filter Filter, clients Clients) (*Listener, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.isClosed {
		return nil, ErrClosed
	}
	if len(t.list()) == maxListeners {
		return nil, ErrTooMany
	}
	l := &Listener{tap: t, clients: clients, filter: filter, filled: make(chan struct{}, 1), urgent: make(chan struct{}, 1), closed: make(chan struct{})}
	t.listeners.Store(new(append(slices.Clone(t.list()), l)))
	return l, nil
}

// Close closes all listeners, and refuses new ones.
func (t *Tap) Close() {
	t.mu.Lock()
	t.isClosed = true
	t.mu.Unlock()
	for _, l := range t.list() {
		l.Close()
	}
}

// Close stops collecting records. It may be called more than once.
func (l *Listener) Close() {
	t := l.tap
	t.mu.Lock()
	defer t.mu.Unlock()
	i := slices.Index(t.list(), l)
	if i < 0 {
		return
	}
	close(l.closed)
	if rest := slices.Delete(slices.Clone(t.list()), i, i+1); len(rest) > 0 {
		t.listeners.Store(&rest)
	} else {
		t.listeners.Store(nil)
	}
}

func (l *Listener) add(r *Record) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.buffer) == 0 {
		signal(l.filled)
	}
	if len(l.buffer) < bufferLimit {
		l.buffer = r.Append(l.buffer)
	} else if r.Kind.IsRequest() {
		l.dropped++
	}
}

// Send writes the records: first those of the kind WasOpen, then the requests until ctx is done or the listener
// is closed, and then those of the kind IsOpen.
func (l *Listener) Send(ctx context.Context, w io.Writer) error {
	if err := l.sendOpen(w, WasOpen); err != nil {
		return err
	}
	defer context.AfterFunc(ctx, l.Close)()
	var records []byte
	for isLast := false; !isLast; {
		select {
		case <-l.filled:
		case <-l.closed:
			isLast = true
		}
		records = l.take(records[:0])
		if _, err := w.Write(records); err != nil {
			return err
		}
		select {
		case <-time.After(sendPause):
		case <-l.urgent:
		case <-l.closed:
		}
	}
	return l.sendOpen(w, IsOpen)
}

// take returns the collected records, and continues with an empty buffer.
func (l *Listener) take(empty []byte) (records []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	records = l.buffer
	if l.dropped > 0 {
		records = (&Record{Kind: Dropped, Count: l.dropped}).Append(records)
	}
	l.buffer, l.dropped = empty, 0
	return records
}

// sendOpen writes a record for each connection, and for each selected stream. WasOpen is for all streams, because
// a later message may select one, and its earlier bytes must not count then.
func (l *Listener) sendOpen(w io.Writer, kind Kind) (err error) {
	var records []byte
	send := func(r *Record) {
		r.Kind = kind
		if records = r.Append(records); len(records) > 64<<10 && err == nil {
			_, err = w.Write(records)
			records = records[:0]
		}
	}
	for _, c := range l.clients.Clients() {
		send(&Record{Peer: *c.Peer(), Certificate: c.CertName})
	}
	for _, stream := range l.tap.openStreams() {
		r := stream.request()
		if record := r.record(); l.filter.apply(r, &record) || kind == WasOpen {
			send(&record)
		}
	}
	if err == nil {
		_, err = w.Write(records)
	}
	return err
}

func (t *Tap) openStreams() []*Stream {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Collect(maps.Keys(t.streams))
}
