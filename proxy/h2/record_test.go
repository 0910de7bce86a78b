package h2

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/net/http2"
	"google.golang.org/protobuf/proto"

	"etcdops/proxy/director/timers"
	"etcdops/proxy/stats"
	"etcdops/scripts/testkit/records"
	"etcdops/scripts/testkit/testnet"
	"etcdops/scripts/testkit/wait"
)

func framed(m proto.Message) []byte {
	wire, _ := proto.Marshal(m)
	return append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(wire))), wire...)
}

// ask sends a request for a key. A Txn puts or else deletes it. A watch stays open.
func (c *testClient) ask(path, name string) uint32 {
	key, id := []byte(name), c.nextID
	c.nextID += 2
	c.Headers(id, false, ":method", "POST", ":scheme", "http", ":path", path, ":authority", "x", "content-type", "application/grpc")
	c.Data(id, path != pathWatch, framed(map[string]proto.Message{
		pathRange: &pb.RangeRequest{Key: key},
		pathPut:   &pb.PutRequest{Key: key},
		pathWatch: &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: key}}},
		pathTxn: &pb.TxnRequest{
			Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: key}}}},
			Failure: []*pb.RequestOp{{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: &pb.DeleteRangeRequest{Key: key}}}},
		},
	}[path]))
	return id
}

// startAnswering starts a member that calls answer with the first data of each request.
func startAnswering(t *testing.T, answer func(p *peer, id uint32, data []byte)) *fakeMember {
	t.Helper()
	return startMember(t, func(_ *fakeMember, p *peer) {
		for f := p.next(); f != nil; f = p.next() {
			if d, ok := f.(*http2.DataFrame); ok && len(d.Data()) > 0 {
				answer(p, d.StreamID, d.Data())
			}
		}
	})
}

func (p *peer) begin(id uint32) {
	p.Headers(id, false, ":status", "200", "content-type", "application/grpc")
}

func (p *peer) respondToTxn(id uint32, succeeded bool) {
	p.begin(id)
	p.Data(id, false, framed(&pb.TxnResponse{Header: &pb.ResponseHeader{Revision: 1}, Succeeded: succeeded}))
	p.Headers(id, true, "grpc-status", "0")
}

// hangUp closes the only client's connection, and blocks until the relay has noticed that.
func (g *rig) hangUp(c *testClient) {
	c.t.Helper()
	c.nc.Close()
	wait.Until(c.t, "the connection has ended", func() bool { return g.relay.Stats.Connections.Load() == 0 })
}

func TestEachEndHasOneRecord(t *testing.T) {
	silent := func(*peer, uint32) {}
	reset := func(code http2.ErrCode) func(*peer, uint32) {
		return func(p *peer, id uint32) { p.reset(id, code) }
	}
	for name, c := range map[string]struct {
		member func(p *peer, id uint32)
		then   string // what happens after the member has received the request
		want   string
	}{
		"response":       {(*peer).respond, "", "OK"},
		"error":          {func(p *peer, id uint32) { p.Headers(id, true, ":status", "200", "grpc-status", "7") }, "", "PermissionDenied"},
		"no status":      {func(p *peer, id uint32) { p.Headers(id, true, ":status", "404") }, "", "Unknown"},
		"no trailers":    {func(p *peer, id uint32) { p.begin(id); p.Data(id, true, nil) }, "", "Internal"},
		"member resets":  {reset(http2.ErrCodeInternal), "", "Internal"},
		"member cancels": {reset(http2.ErrCodeCancel), "", "DeadlineExceeded"},
		"member lost":    {func(p *peer, id uint32) { p.begin(id); p.nc.(interface{ CloseWrite() error }).CloseWrite() }, "", "Unavailable"},
		"client cancels": {silent, "cancel", "Canceled"},
		"client leaves":  {(*peer).begin, "leave", "Canceled"},
		"drain":          {silent, "drain", "Unavailable"},
	} {
		for path, call := range map[string]string{pathPut: "Put [/a] ", pathWatch: "Watch [/a] "} {
			if path == pathPut && c.want == "OK" {
				call = "Put [/a=put] "
			}
			t.Run(name+path, func(t *testing.T) {
				arrived := make(chan bool, 1)
				r := startRig(t, startAnswering(t, func(p *peer, id uint32, _ []byte) { c.member(p, id); arrived <- true }).url)
				stop, client := records.Listen(t, r.relay.Tap), dialRig(t, r.addr)
				id := client.ask(path, "/a")
				wait.Receive(t, "the request", arrived)
				if n := r.relay.Tap.Watches(); c.then != "" && (n == 1) != (path == pathWatch) {
					t.Errorf("%d watches are open", n)
				}
				switch c.then {
				case "cancel":
					client.reset(id, http2.ErrCodeCancel)
				case "leave":
					client.nc.Close()
				case "drain":
					r.relay.Drain()
					if r.relay.EndWatches("stopping"); path != pathWatch {
						r.relay.Abort("stopping")
					}
					fallthrough
				default:
					client.wait(id)
				}
				wait.Until(t, "no watch is open", func() bool { return r.relay.Tap.Watches() == 0 })
				r.hangUp(client)
				if got, want := stop(), call+c.want+" [m1]"; !slices.Equal(got, []string{want}) {
					t.Errorf("got %q, want %q", got, want)
				}
			})
		}
	}
}

func TestRecordsOfRefusals(t *testing.T) {
	r := startRigWith(t, func(r *Relay) { r.ReadOnly = true }, startMember(t, behave(nil)).url)
	stop, c := records.Listen(t, r.relay.Tap), dialRig(t, r.addr)
	c.wait(c.ask(pathPut, "/a")) // refused before its message arrives
	c.wait(c.ask(pathTxn, "/b"))
	r.hangUp(c)
	if got, want := stop(), []string{"Put [] Unimplemented []", "Txn [/b] Unimplemented []"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// The member's answer depends on the key, so a key with another request's result would show.
func TestReusedStreamsKeepTheirKeys(t *testing.T) {
	hangs := make(chan struct{}, 100)
	r := startRig(t, startAnswering(t, func(p *peer, id uint32, data []byte) {
		switch text := string(data); {
		case strings.Contains(text, "/reset"):
			p.reset(id, http2.ErrCodeInternal)
		case strings.Contains(text, "/hang"):
			hangs <- struct{}{}
		default:
			p.respondToTxn(id, strings.Contains(text, "/then"))
		}
	}).url)
	stop, c := records.Listen(t, r.relay.Tap), dialRig(t, r.addr)
	var want []string
	for i := range 100 {
		n := fmt.Sprint(i)
		hung := c.ask(pathWatch, "/hang"+n)
		c.ask(pathTxn, "/else"+n)
		c.ask(pathTxn, "/then"+n)
		c.ask(pathRange, "/reset"+n)
		c.open(pathRange, false)
		for ended := 0; ended < 4; {
			switch f := c.next().(type) {
			case nil:
				t.Fatal("the connection was closed")
			case *http2.RSTStreamFrame:
				ended++
			case *http2.MetaHeadersFrame:
				if f.StreamEnded() {
					ended++
				}
			}
		}
		<-hangs // later requests can overtake one that waits for the first connection
		c.reset(hung, http2.ErrCodeCancel)
		want = append(want, "Watch [/hang"+n+"] Canceled [m1]", "Txn [/else"+n+"=delete] OK [m1]", "Txn [/then"+n+"=put] OK [m1]",
			"Range [/reset"+n+"] Internal [m1]", "Range [] OK [m1]")
	}
	r.hangUp(c)
	got := stop()
	slices.Sort(got)
	if slices.Sort(want); !slices.Equal(got, want) || r.relay.Tap.Watches() != 0 {
		t.Errorf("got %d watches and %q, want %q", r.relay.Tap.Watches(), got, want)
	}
}

// The streams are older than the listener. The member answers each message with 1 kB.
func TestLoadOnOpenStreams(t *testing.T) {
	key := framed(&pb.RangeRequest{Key: []byte("/a")}) // also the name of an election
	renew := framed(&pb.LeaseKeepAliveRequest{ID: 7})
	create := framed(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: []byte("/a")}}})
	cancel := framed(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CancelRequest{CancelRequest: &pb.WatchCancelRequest{}}})
	for path, c := range map[string]struct {
		messages [][]byte
		want     string
	}{
		pathKeepAlive:                        {[][]byte{renew, renew, renew}, "renew []; renew []; LeaseKeepAlive [] has received 3 kB"},
		pathWatch:                            {[][]byte{create, cancel, create}, "cancel [/a]; create [/a]; Watch [/a] has received 3 kB"},
		"/v3electionpb.Election/Observe":     {[][]byte{key}, "Observe [/a/] has received 1 kB"},
		"/etcdserverpb.KV/RangeStream":       {[][]byte{key}, "RangeStream [/a] has received 1 kB"},
		"/etcdserverpb.Maintenance/Snapshot": {[][]byte{framed(&pb.SnapshotRequest{})}, "Snapshot [] has received 1 kB"},
	} {
		t.Run(path, func(t *testing.T) {
			begun := false
			r := startRig(t, startAnswering(t, func(p *peer, id uint32, _ []byte) {
				if !begun {
					p.begin(id)
				}
				begun = true
				p.Data(id, false, make([]byte, 1000))
			}).url)
			client := dialRig(t, r.addr)
			client.Headers(1, false, ":method", "POST", ":scheme", "http", ":path", path, ":authority", "x", "content-type", "application/grpc")
			var stop func() []string
			for i, message := range c.messages {
				client.Data(1, false, message)
				for f := client.next(); f == nil || f.Header().Type != http2.FrameData; f = client.next() {
					if f == nil {
						t.Fatal("the connection was closed")
					}
				}
				if i == 0 {
					stop = records.ListenToStreams(t, r.relay.Tap)
				}
			}
			if got := strings.Join(stop(), "; "); got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
			r.hangUp(client)
			if open := records.ListenToStreams(t, r.relay.Tap)(); open != nil {
				t.Errorf("after the end: %q", open)
			}
		})
	}
}

func TestLongPutKeepsItsKey(t *testing.T) {
	m := startMember(t, behave(func(p *peer, id uint32) { takeAll(p, id); p.respond(id) }))
	m.armed.Store(true)
	r := startRig(t, m.url)
	stop, c := records.Listen(t, r.relay.Tap), newClient(t, r.addr)
	for _, key := range []string{"/dialling", "/connected"} {
		if _, err := c.Put(t.Context(), key, strings.Repeat("v", 4*replayLimit)); err != nil {
			t.Fatal(err)
		}
	}
	if got, want := stop(), []string{"Put [/dialling=put] OK [m1]", "Put [/connected=put] OK [m1]"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestLatencyOfAMemberThatHangs(t *testing.T) {
	testnet.Simulate(t, func(t *testing.T) {
		r := startRig(t, startAnswering(t, func(p *peer, _ uint32, _ []byte) { time.Sleep(timers.ClientTimeout); p.nc.Close() }).url)
		c := dialRig(t, r.addr)
		o := c.wait(c.ask(pathPut, "/a"))
		writes := &r.director.Endpoints()[0].Latency[stats.Write]
		if n, sum := total(writes.Buckets[:]), time.Duration(writes.Sum.Load()); o.fields["grpc-status"] != "14" || n != 1 || sum != timers.ClientTimeout {
			t.Errorf("%d writes took %v; the client got %+v", n, sum, o)
		}
	})
}
