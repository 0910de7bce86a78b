package traffic

import (
	"bufio"
	"encoding/binary"
	"io"
	"slices"
	"time"

	"etcdops/discover/remote"
	"etcdops/proxy/socket"
)

// Kind is what a Record is about.
type Kind uint8

// The kinds. A record of the kind WasOpen or IsOpen is about a Stream, or about a connection if Stream is 0.
const (
	Ended     Kind = iota // a request has ended
	Connected             // a program on this machine has connected; the record only has the Peer
	Dropped               // the listener was too slow for some requests; the record only has their Count
	WasOpen               // a connection or a stream was open when the listener began
	IsOpen                // a connection or a stream is open when the listener ends
	Message               // a client has sent a message on a watch or a keep-alive stream
)

// IsRequest reports whether a record of this kind is a line of "proxy requests".
func (k Kind) IsRequest() bool { return k == Ended || k == Message }

// Record is one message from the proxy to a listener. Its texts come from clients and may contain any bytes.
type Record struct {
	Kind        Kind
	Peer        socket.Peer
	Certificate string // the common name in the client's certificate

	Time    int64 // the time of the request's end, in Unix microseconds
	API     string
	Call    string
	Write   bool
	Lasting bool // a watch, a lock or another call whose duration isn't the cluster's latency

	Key, End []byte // the key or range, as in etcd's RangeRequest; empty if there is no key
	Change   Change // what the request has done to Key; 0 if it has failed
	Count    int64  // the number of other keys; for the kind Dropped, the number of dropped requests
	Unread   bool   // Key is empty because the body is compressed, too long or invalid

	Result   string // "OK", a gRPC code or an HTTP status; "sent" for a Message
	Failed   bool
	Duration time.Duration
	Member   string

	RequestBytes, ResponseBytes int64

	Stream      uint64 // the ID of a Stream; if it is 0, the fields below are zero too
	Watches     int64  // the number of watches in that Stream
	HasMessages bool   // the Stream's requests are records of the kind Message
	Finite      bool   // the Stream's messages are the parts of one response, such as a snapshot
	Asks        string // what a Message asks for: "create", "cancel", "progress", "renew", or "" if it can't be read
}

// code writes or reads the fields. A command may meet another release's agent, so new fields go to the end.
func (r *Record) code(c *coder) {
	number(c, &r.Kind)
	text(c, &r.Peer.Address)
	number(c, &r.Peer.UID)
	number(c, &r.Peer.PID)
	number(c, &r.Peer.Inode)
	text(c, &r.Peer.To)
	text(c, &r.Certificate)

	number(c, &r.Time)
	text(c, &r.API)
	text(c, &r.Call)
	c.flag(&r.Write)
	c.flag(&r.Lasting)

	text(c, &r.Key)
	text(c, &r.End)
	number(c, &r.Change)
	number(c, &r.Count)
	c.flag(&r.Unread)

	text(c, &r.Result)
	c.flag(&r.Failed)
	number(c, &r.Duration)
	text(c, &r.Member)
	number(c, &r.RequestBytes)
	number(c, &r.ResponseBytes)

	if r.Stream == 0 && !c.reading {
		return
	}
	number(c, &r.Stream)
	number(c, &r.Watches)
	c.flag(&r.HasMessages)
	c.flag(&r.Finite)
	text(c, &r.Asks)
}

// coder appends to data, or consumes it. Missing fields are read as zero. encoding/json would take several
// times as long as this, and each request has a record.
type coder struct {
	data    []byte
	reading bool
}

func number[T ~uint8 | ~int | ~uint32 | ~int64 | ~uint64](c *coder, field *T) {
	if !c.reading {
		c.data = binary.AppendVarint(c.data, int64(*field))
		return
	}
	value, n := binary.Varint(c.data)
	*field, c.data = T(value), c.data[max(n, 0):]
}

func text[T string | []byte](c *coder, field *T) {
	if !c.reading {
		c.data = append(binary.AppendVarint(c.data, int64(len(*field))), *field...)
		return
	}
	var n int
	number(c, &n)
	n = min(max(n, 0), len(c.data))
	*field, c.data = T(c.data[:n]), c.data[n:]
}

func (c *coder) flag(field *bool) {
	var n uint8
	if *field {
		n = 1
	}
	if !c.reading {
		c.data = binary.AppendVarint(c.data, int64(n))
		return
	}
	number(c, &n)
	*field = n != 0
}

const (
	lengthSize   = 4
	maxRecordLen = 1 << 20
)

// Append appends the record's length and its fields.
func (r *Record) Append(to []byte) []byte {
	c := coder{data: append(to, make([]byte, lengthSize)...)}
	r.code(&c)
	binary.BigEndian.PutUint32(c.data[len(to):], uint32(len(c.data)-len(to)-lengthSize))
	return c.data
}

// Reader reads what Listener.Send has written.
type Reader struct {
	in     *bufio.Reader
	data   []byte
	record Record
}

// NewReader returns a Reader with a buffer.
func NewReader(in io.Reader) *Reader { return &Reader{in: bufio.NewReaderSize(in, 64<<10)} }

// Next returns the next record, which is valid until the next call. After the last record, the error is io.EOF.
func (r *Reader) Next() (*Record, error) {
	if err := r.read(lengthSize); err != nil {
		return nil, err
	}
	length := binary.BigEndian.Uint32(r.data)
	if length > maxRecordLen {
		return nil, &remote.TooLargeError{What: "a record", Limit: maxRecordLen}
	}
	if err := r.read(int(length)); err != nil {
		return nil, err
	}
	r.record.code(&coder{data: r.data, reading: true})
	return &r.record, nil
}

func (r *Reader) read(n int) error {
	r.data = slices.Grow(r.data[:0], n)[:n]
	_, err := io.ReadFull(r.in, r.data)
	return err
}

// Buffered reports whether the next record has already begun to arrive.
func (r *Reader) Buffered() bool { return r.in.Buffered() > 0 }
