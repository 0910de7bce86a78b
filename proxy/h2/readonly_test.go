package h2

import (
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/net/http2"
	"google.golang.org/protobuf/proto"

	"etcdops/proxy/stats"
	"etcdops/scripts/testkit/wait"
)

const pathTxn = "/etcdserverpb.KV/Txn"

func txnBody(t *testing.T, op *pb.RequestOp) []byte {
	t.Helper()
	wire, err := proto.Marshal(&pb.TxnRequest{Success: []*pb.RequestOp{op}})
	if err != nil {
		t.Fatal(err)
	}
	return append([]byte{0, 0, 0, 0, byte(len(wire))}, wire...)
}

// A Txn is inspected completely before any of it is sent to a member, regardless of its framing.
func TestReadonlyInspectsATxn(t *testing.T) {
	reads := txnBody(t, &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: []byte("a")}}})
	writes := txnBody(t, &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: []byte("a")}}})
	compressed := append([]byte{1}, reads[1:]...)
	for name, test := range map[string]struct {
		frames [][]byte
		status string
	}{
		"reads in one frame":        {[][]byte{reads}, "0"},
		"reads byte by byte":        {bytesOf(reads), "0"},
		"an empty frame at the end": {[][]byte{reads, nil}, "0"},
		"a write":                   {[][]byte{writes}, "12"},
		"a write byte by byte":      {bytesOf(writes), "12"},
		"a write after reads":       {[][]byte{reads, writes}, "12"},
		"compressed":                {[][]byte{compressed}, "12"},
		"truncated":                 {[][]byte{reads[:len(reads)-1]}, "12"},
		"nothing":                   {[][]byte{nil}, "12"},
	} {
		t.Run(name, func(t *testing.T) {
			m := startMember(t, behave(nil))
			r := startRig(t, m.url)
			r.relay.ReadOnly = true
			c := dialRig(t, r.addr)
			id := c.nextID
			c.nextID += 2
			c.Headers(id, false, ":method", "POST", ":scheme", "http", ":path", pathTxn, ":authority", "x", "content-type", "application/grpc", "te", "trailers")
			for i, frame := range test.frames {
				c.Data(id, i == len(test.frames)-1, frame)
			}
			o := c.wait(id)
			if o.fields["grpc-status"] != test.status || test.status == "12" && !strings.Contains(o.fields["grpc-message"], "read-only") {
				t.Errorf("got %+v", o)
			}
			if reached := m.count(pathTxn) > 0; reached != (test.status == "0") {
				t.Errorf("reached a member: %v", reached)
			}
			if o := c.wait(c.open(pathRange, false)); o.fields["grpc-status"] != "0" {
				t.Errorf("the next request got %+v", o)
			}
		})
	}
}

func bytesOf(text []byte) [][]byte {
	var all [][]byte
	for i := range text {
		all = append(all, text[i:i+1])
	}
	return all
}

func TestReadonlyFreesBufferedRequests(t *testing.T) {
	m := startMember(t, behave(nil))
	r := startRig(t, m.url)
	r.relay.ReadOnly = true
	c := dialRig(t, r.addr)
	id := c.open(pathTxn, true)
	c.Data(id, false, make([]byte, 10_000))
	wait.Until(t, "the request is buffered", func() bool { return r.relay.Memory.Replay.Load() >= 10_000 })
	c.reset(id, http2.ErrCodeCancel)
	wait.Until(t, "the buffer is freed", func() bool { return r.relay.Memory.Replay.Load() == 0 })
	if m.count(pathTxn) > 0 {
		t.Error("the request has reached the member")
	}
}

// If too much is buffered for a client, its next request is refused, but another client's isn't.
func TestReadonlyWithAGreedyClient(t *testing.T) {
	t.Parallel()
	r := startRig(t, startMember(t, behave(nil)).url)
	r.relay.ReadOnly = true
	greedy, other := dialRig(t, r.addr), dialRig(t, r.addr)
	part := make([]byte, 16<<10)
	wait.Until(t, "a request is refused", func() bool {
		id := greedy.open(pathTxn, true)
		for range 64 {
			greedy.Data(id, false, part)
		}
		_ = greedy.fr.WritePing(false, [8]byte{})
		greedy.pong(nil)
		return r.refused(stats.Memory) > 0
	})
	if o := other.wait(other.open(pathTxn, false)); o.fields["grpc-status"] != "0" {
		t.Errorf("another client got %+v", o)
	}
}
