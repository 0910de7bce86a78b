package traffic

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"reflect"
	"slices"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	"etcdops/proxy/socket"
	"etcdops/proxy/stats"
)

type clients []*socket.Conn

func (c clients) Clients() []*socket.Conn { return c }

func request(method string, m proto.Message) *Request {
	near, _ := net.Pipe()
	r := &Request{Conn: &socket.Conn{Conn: near}, Began: time.Now(), API: stats.GRPC, Call: callNamed(method)}
	r.Keys.ReadGRPC(r.Call, framed(m))
	return r
}

func listen(t *testing.T, tap *Tap, f Filter) *Listener {
	t.Helper()
	l, err := tap.Listen(f, clients{})
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func each(t *testing.T, in io.Reader, f func(*Record)) {
	t.Helper()
	for reader := NewReader(in); ; {
		r, err := reader.Next()
		if err == io.EOF {
			return
		} else if err != nil {
			t.Fatal(err)
		}
		f(r)
	}
}

func TestFilter(t *testing.T) {
	read := func(key, end string) *Request { return request("Range", get(key, end).GetRequestRange()) }
	txn := func() *Request {
		return request("Txn", &pb.TxnRequest{Compare: compare("/a", ""), Success: ops{put("/b")}, Failure: ops{del("/b", "")}})
	}
	with := func(r *Request, change func(*Request)) *Request { change(r); return r }
	old := func(r *Request) { r.Began = r.Began.Add(-2 * time.Hour) }
	cancelled := func(r *Request) { r.Code = codes.Canceled }
	a, b := []byte("/a"), []byte("/b")
	for name, c := range map[string]struct {
		Filter
		request *Request
		want    string // key, change, other keys, unread; "" if the request isn't selected
	}{
		"key":                 {Filter{Prefix: b}, read("/b1", ""), "/b1 0 0 false"},
		"shorter key":         {Filter{Prefix: b}, read("/", ""), ""},
		"range around":        {Filter{Prefix: b}, read("/a", "/c"), "/a 0 0 false"},
		"range into":          {Filter{Prefix: b}, read("/a", "/b\x00"), "/a 0 0 false"},
		"range before":        {Filter{Prefix: b}, read("/a", "/b"), ""},
		"range after":         {Filter{Prefix: b}, read("/c", noEnd), ""},
		"all keys":            {Filter{Prefix: b}, read("\x00", noEnd), "\x00 0 0 false"},
		"call without keys":   {Filter{Prefix: b}, request("LeaseRevoke", &pb.LeaseRevokeRequest{}), ""},
		"unknown keys":        {Filter{Prefix: b, Writes: true}, with(txn(), func(r *Request) { r.Keys.Reset() }), " 0 0 true"},
		"compared":            {Filter{Prefix: a}, txn(), "/a 0 1 false"},
		"only compared":       {Filter{Prefix: a, Writes: true}, txn(), ""},
		"written":             {Filter{Prefix: b, Writes: true}, txn(), "/b 1 1 false"},
		"else":                {Filter{Prefix: b, Writes: true}, with(txn(), func(r *Request) { r.Else = true }), "/b 2 1 false"},
		"Txn that fails":      {Filter{Prefix: b}, with(txn(), func(r *Request) { r.Code = codes.NotFound }), "/b 0 1 false"},
		"the key itself":      {Filter{Prefix: b}, request("Txn", &pb.TxnRequest{Success: ops{put("/b1"), del("/b", "")}}), "/b 2 1 false"},
		"the branch that ran": {Filter{Prefix: b}, request("Txn", &pb.TxnRequest{Success: ops{get("/b", ""), del("/b1", "")}}), "/b1 2 1 false"},
		"shrunk":              {Filter{Prefix: b}, with(request("Txn", &pb.TxnRequest{Success: ops{put("/1"), put("/2"), put("/3"), put("/4"), put("/b")}}), func(r *Request) { r.Keys.Shrink() }), " 0 0 true"},
		"too many fields":     {Filter{Prefix: b}, request("Txn", &pb.TxnRequest{Success: append(slices.Repeat(ops{put("/a")}, maxFields), put("/b"))}), " 0 0 true"},
		"Txn that reads":      {Filter{Writes: true}, request("Txn", &pb.TxnRequest{Success: ops{get("/a", "")}}), ""},
		"keep-alive":          {Filter{Writes: true}, request("LeaseKeepAlive", &pb.LeaseKeepAliveRequest{}), ""},
		"list alarms":         {Filter{Writes: true}, request("Alarm", &pb.AlarmRequest{}), ""},
		"disarm":              {Filter{Writes: true}, request("Alarm", &pb.AlarmRequest{Action: pb.AlarmRequest_DEACTIVATE}), " 0 0 false"},
		"fast":                {Filter{Slower: time.Hour}, read("/a", ""), ""},
		"slow":                {Filter{Slower: time.Hour}, with(read("/a", ""), old), "/a 0 0 false"},
		"old watch":           {Filter{Slower: time.Hour}, with(request("Watch", create("/a", "")), old), ""},
		"OK":                  {Filter{Failed: true}, read("/a", ""), ""},
		"cancelled read":      {Filter{Failed: true}, with(read("/a", ""), cancelled), "/a 0 0 false"},
		"cancelled watch":     {Filter{Failed: true}, with(request("Watch", create("/a", "")), cancelled), ""},
		"404":                 {Filter{Failed: true}, with(read("/a", ""), func(r *Request) { r.Status = 404 }), "/a 0 0 false"},
	} {
		got := ""
		if r := c.request.record(); c.apply(c.request, &r) {
			got = fmt.Sprintf("%s %d %d %v", r.Key, r.Change, r.Count, r.Unread)
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestRecordEncoding(t *testing.T) {
	peer, key := socket.Peer{Address: "[::1]:1", UID: -1, PID: 2, Inode: 1 << 31}, []byte("\x00\xff")
	// Without field names, so that a new field must be added here.
	full := Record{IsOpen, peer, "cn", 3, "grpc", "Txn", true, true, key, []byte("z"), Delete, 4, true, "OK", true, 5, "m", 6, 1 << 40, 1 << 63, 7, true, true, ""}
	older := full
	older.Finite = false
	fields := full.Append(nil)[lengthSize:]
	var stream []byte
	for _, f := range [][]byte{fields, fields[:len(fields)-2], slices.Concat(fields, []byte("newer")), {}} {
		stream = append(binary.BigEndian.AppendUint32(stream, uint32(len(f))), f...)
	}
	reader := NewReader(bytes.NewReader(stream))
	for i, want := range []Record{full, older, full, {Key: []byte{}, End: []byte{}}} {
		if got, err := reader.Next(); err != nil || !reflect.DeepEqual(*got, want) {
			t.Errorf("record %d: got %+v, %v; want %+v", i, got, err, want)
		}
	}
	if _, err := reader.Next(); err != io.EOF {
		t.Errorf("at the end: %v", err)
	}
	if _, err := NewReader(bytes.NewReader([]byte{0xff, 0, 0, 0})).Next(); err == nil || err == io.EOF {
		t.Errorf("a record of 4 GB: %v", err)
	}
}

func TestListenerThatDoesNotRead(t *testing.T) {
	const sent = 100_000
	var tap Tap
	l, r := listen(t, &tap, Filter{}), request("Range", get("/registry/pods/default/a", "").GetRequestRange())
	in, out := io.Pipe()
	go func() { out.CloseWithError(l.Send(t.Context(), out)) }()
	for range sent {
		tap.Add(r)
	}
	l.mu.Lock()
	if len(l.buffer) > bufferLimit+1000 {
		t.Errorf("%d bytes are waiting", len(l.buffer))
	}
	l.mu.Unlock()
	l.Close()
	var received, dropped int64
	each(t, in, func(r *Record) {
		if dropped += r.Count; r.Kind == Ended {
			received++
		}
	})
	if received == 0 || dropped == 0 || received+dropped != sent {
		t.Errorf("%d received and %d dropped of %d", received, dropped, sent)
	}
}

func TestNinthListener(t *testing.T) {
	var tap Tap
	for range maxListeners {
		listen(t, &tap, Filter{})
	}
	if _, err := tap.Listen(Filter{}, clients{}); err != ErrTooMany {
		t.Fatalf("got %v", err)
	}
	first := tap.list()[0]
	first.Close()
	first.Close()
	listen(t, &tap, Filter{})
	if tap.Close(); tap.Listening() {
		t.Error("a listener is left")
	}
}

func TestValuesAreNotSent(t *testing.T) {
	var tap Tap
	l := listen(t, &tap, Filter{})
	for _, e := range examples {
		r := request(e.method, e.request)
		tap.Add(r)
		r.Keys.ReadHTTP(r.Call, "POST", "/v3/x", asJSON(e.request)[0])
		tap.Add(r)
	}
	tap.Add(request("Authenticate", &pb.AuthenticateRequest{Name: "root", Password: secret}))
	l.Close()
	var sent bytes.Buffer
	if err := l.Send(t.Context(), &sent); err != nil || bytes.Contains(sent.Bytes(), []byte(secret)) || !bytes.Contains(sent.Bytes(), []byte("/e/1")) {
		t.Errorf("sent %q, %v", sent.Bytes(), err)
	}
}

func TestRangeDoesNotAllocate(t *testing.T) {
	var tap Tap
	m := get("/a", "/b").GetRequestRange()
	l, r, body := listen(t, &tap, Filter{}), request("Range", m), framed(m)
	allocations := testing.AllocsPerRun(100, func() {
		l.buffer = l.buffer[:0]
		r.Keys.ReadGRPC(r.Call, body)
		tap.Add(r)
	})
	if allocations != 0 || len(l.buffer) == 0 {
		t.Errorf("%v allocations for %d bytes", allocations, len(l.buffer))
	}
}
