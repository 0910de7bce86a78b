package traffic

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"google.golang.org/protobuf/proto"

	"etcdops/proxy/socket"
	"etcdops/proxy/stats"
)

// frame returns a client's WebSocket frame.
func frame(first byte, payload []byte) []byte {
	header, mask := []byte{first, masked | byte(len(payload))}, []byte{1, 2, 3, 4}
	if len(payload) > 0xffff {
		header = binary.BigEndian.AppendUint64([]byte{first, masked | 127}, uint64(len(payload)))
	} else if len(payload) > 125 {
		header = binary.BigEndian.AppendUint16([]byte{first, masked | 126}, uint16(len(payload)))
	}
	header = append(header, mask...)
	for i, c := range payload {
		header = append(header, c^mask[i%len(mask)])
	}
	return header
}

// encodings returns a message as each protocol sends it. The WebSocket has a ping between two fragments.
var encodings = map[string]func(proto.Message) []byte{
	"gRPC": framed,
	"JSON": func(m proto.Message) []byte { return append(asJSON(m)[0], " \n"...) },
	"WebSocket": func(m proto.Message) []byte {
		text := asJSON(m)[1]
		return slices.Concat(frame(0x01, text[:1]), frame(0x89, []byte("{}")), frame(0x89, nil), frame(0x80, text[1:]))
	},
}

// heard sends a body on a stream, and returns what a listener learns that begins after the first part.
func heard(t *testing.T, protocol, method string, filter Filter, unheard []byte, parts ...[]byte) string {
	t.Helper()
	var tap Tap
	near, _ := net.Pipe()
	api := stats.JSON
	if protocol == "gRPC" {
		api = stats.GRPC
	}
	s := tap.BeginStream(&socket.Conn{Conn: near}, api, callNamed(method))
	receive := func(p []byte) { s.Receive(p, "m1") }
	if tunnel := (&WebSocket{Stream: s, Member: "m1"}); protocol == "WebSocket" {
		receive = func(p []byte) { tunnel.Write(p) }
	}
	receive(unheard)
	l := listen(t, &tap, filter)
	for _, p := range parts {
		receive(p)
	}
	l.Close()
	var sent bytes.Buffer
	if err := l.Send(t.Context(), &sent); err != nil {
		t.Fatal(err)
	}
	var words []string
	each(t, &sent, func(r *Record) {
		key := string(r.Key)
		if r.Unread {
			key = "?"
		}
		if r.Kind == Message && r.Member == "m1" && r.RequestBytes > 0 {
			words = append(words, fmt.Sprintf("%s[%s]", r.Asks, key))
		} else if r.Kind == IsOpen {
			words = append(words, fmt.Sprintf("open[%s]%d", key, r.Watches))
		}
	})
	return strings.Join(words, " ")
}

// A listener may begin anywhere in the first message, and the others may be split anywhere.
func TestMessagesOnStreams(t *testing.T) {
	renew := &pb.LeaseKeepAliveRequest{ID: 7}
	cancel := &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CancelRequest{CancelRequest: &pb.WatchCancelRequest{}}}
	progress := &pb.WatchRequest{RequestUnion: &pb.WatchRequest_ProgressRequest{ProgressRequest: &pb.WatchProgressRequest{}}}
	for _, c := range []struct {
		method   string
		filter   Filter
		messages []proto.Message
		want     string
	}{
		{"LeaseKeepAlive", Filter{}, []proto.Message{renew, &pb.LeaseKeepAliveRequest{}, renew}, "renew[] renew[] renew[] open[]0"},
		{"LeaseKeepAlive", Filter{Writes: true}, []proto.Message{renew}, ""},
		{"LeaseKeepAlive", Filter{Prefix: []byte("/")}, []proto.Message{renew}, ""},
		{"Watch", Filter{}, []proto.Message{create("/a/1", ""), progress, create("/a/2", ""), cancel}, "create[/a/1] progress[/a/1] create[/a/2] cancel[/a/] open[/a/]1"},
		{"Watch", Filter{Prefix: []byte("/b")}, []proto.Message{create("/a", ""), create("/b", "")}, "create[/b] open[/]2"},
		{"Observe", Filter{}, []proto.Message{&v3electionpb.LeaderRequest{Name: []byte("/e")}}, "open[/e/]0"},
		{"RangeStream", Filter{}, []proto.Message{get("/a", "/b").GetRequestRange()}, "open[/a]0"},
		{"Snapshot", Filter{}, []proto.Message{&pb.SnapshotRequest{}}, "open[]0"},
	} {
		for protocol, encode := range encodings {
			var body []byte
			for _, m := range c.messages {
				body = append(body, encode(m)...)
			}
			for n := range body {
				early := min(n, len(encode(c.messages[0]))-len("} \n"))
				if got := heard(t, protocol, c.method, c.filter, body[:early], body[early:n], body[n:]); got != c.want {
					t.Fatalf("%s in %s, split at %d: got %q, want %q", c.method, protocol, n, got, c.want)
				}
			}
		}
	}
}

func TestOddMessages(t *testing.T) {
	for protocol, encode := range encodings {
		long := encode(create(strings.Repeat("k", 100_000), ""))
		if got := heard(t, protocol, "Watch", Filter{}, nil, long, encode(create("/a", ""))); got != "create[?] create[/a] open[/a]2" {
			t.Errorf("a long message in %s: got %q", protocol, got)
		}
	}
	if got := heard(t, "JSON", "LeaseKeepAlive", Filter{}, nil, []byte(`} {"a":"}\"{","b":{}}{"c":"\\"}`)); got != "renew[] renew[] open[]0" {
		t.Errorf("braces in strings: got %q", got)
	}
	if got := heard(t, "gRPC", "Watch", Filter{Prefix: []byte("/")}, nil, []byte{1, 0, 0, 0, 2, 0x1f, 0x8b}); got != "[?] open[?]1" {
		t.Errorf("compressed: got %q", got)
	}
}

func TestUnheardRenewalDoesNotAllocate(t *testing.T) {
	s, body := new(Tap).BeginStream(nil, stats.GRPC, callNamed("LeaseKeepAlive")), framed(&pb.LeaseKeepAliveRequest{ID: 7})
	if n := testing.AllocsPerRun(100, func() { s.Receive(body, "") }); n != 0 {
		t.Errorf("%v allocations", n)
	}
}

func TestBodiesAreBounded(t *testing.T) {
	var tap Tap
	call, part := callNamed("Put"), make([]byte, bodyStart-1)
	if tap.BeginBody(call) != nil {
		t.Error("a body is kept while nobody listens")
	}
	listen(t, &tap, Filter{})
	var bodies []*Body
	for range 2 * bodiesLimit / bodyStart {
		b := tap.BeginBody(call)
		b.Receive(part)
		b.Receive(part)
		bodies = append(bodies, b)
	}
	if first, last := len(bodies[0].Start), len(bodies[len(bodies)-1].Start); first != bodyStart || last != 0 {
		t.Errorf("the first body has %d bytes, and the last one %d", first, last)
	}
	for _, b := range bodies {
		b.End()
	}
	if n := tap.bodies.Load(); n != 0 {
		t.Errorf("%d bytes are left", n)
	}
}

// A filter may select a stream only later, and the bytes that it had before must be known then.
func TestEachStreamWasOpen(t *testing.T) {
	var tap Tap
	near, _ := net.Pipe()
	watch := &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: []byte("/other")}}}
	s := tap.BeginStream(&socket.Conn{Conn: near}, stats.GRPC, callNamed("Watch"))
	s.Receive(framed(watch), "m1")
	s.ResponseBytes.Add(1000)
	l := listen(t, &tap, Filter{Prefix: []byte("/jobs/")})
	l.Close()
	var sent bytes.Buffer
	if err := l.Send(t.Context(), &sent); err != nil {
		t.Fatal(err)
	}
	var got []string
	each(t, &sent, func(r *Record) { got = append(got, fmt.Sprint(r.Kind == WasOpen, r.ResponseBytes)) })
	if !slices.Equal(got, []string{"true 1000"}) {
		t.Errorf("got %q", got)
	}
}

// A single renewal in JSON has a duration, like other calls with one response.
func TestOneRenewalCanBeSlow(t *testing.T) {
	r := request("LeaseKeepAlive", &pb.LeaseKeepAliveRequest{})
	if r.API = stats.JSON; r.record().Lasting {
		t.Error("--slower would leave it out")
	}
}
