package h2

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/net/http2"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"etcdops/discover/member"
	"etcdops/scripts/testkit/testnet"
	"etcdops/scripts/testkit/wait"
)

// untilData waits for the request's message, so that the request is complete.
func untilData(p *peer, id uint32) {
	for f := p.next(); f != nil; f = p.next() {
		if d, ok := f.(*http2.DataFrame); ok && d.StreamID == id && d.StreamEnded() {
			return
		}
	}
}

func members(list ...*fakeMember) []member.Member {
	var out []member.Member
	for i, m := range list {
		out = append(out, member.Member{ID: member.MemberID(i + 1), Name: fmt.Sprintf("m%d", i+1), ClientURLs: []string{m.url}})
	}
	return out
}

// stickTo opens a watch at the first member, so that the client's other requests stay there too.
func stickTo(t *testing.T, r *rig, first *fakeMember, others ...*fakeMember) *testClient {
	t.Helper()
	c := dialRig(t, r.addr)
	c.open(pathWatch, true)
	wait.Until(t, "the watch has arrived", func() bool { return first.count(pathWatch) == 1 })
	r.director.Update(members(append([]*fakeMember{first}, others...)...))
	return c
}

// TestLawOne tests the table in doc.go. The first member fails, and the second one works.
func TestLawOne(t *testing.T) {
	drop := func(p *peer, id uint32) { untilData(p, id); p.nc.Close() }
	refuse := func(p *peer, id uint32) { p.reset(id, http2.ErrCodeRefusedStream) }
	goAway := func(p *peer, id uint32) {
		_ = p.fr.WriteGoAway(maxStreamID, http2.ErrCodeNo, nil)
		_ = p.fr.WriteGoAway(id-1, http2.ErrCodeNo, nil)
	}
	begun := func(p *peer, id uint32) {
		untilData(p, id)
		p.Headers(id, false, ":status", "200", "content-type", "application/grpc")
		p.Data(id, false, make([]byte, 10))
		p.nc.Close()
	}
	graceful := func(p *peer, id uint32) {
		_ = p.fr.WriteGoAway(maxStreamID, http2.ErrCodeNo, nil)
		p.respond(id)
	}
	reset := func(p *peer, id uint32) { p.reset(id, http2.ErrCodeEnhanceYourCalm) }
	trailersOnly := func(p *peer, id uint32) {
		p.Headers(id, true, ":status", "200", "content-type", "application/grpc", "grpc-status", "14", "grpc-message", "etcdserver: request timed out")
	}

	cases := []struct {
		name   string
		first  func(p *peer, id uint32)
		path   string
		status string // expected grpc-status; "" if the client gets RST_STREAM
		text   string // expected part of grpc-message, or the code of RST_STREAM
		second int    // how many requests the good member gets
	}{
		{"read, lost before the response", drop, pathRange, "0", "", 1},
		{"write, lost before the response", drop, pathPut, "14", "outcome unknown", 0},
		{"read refused", refuse, pathRange, "0", "", 1},
		{"write refused", refuse, pathPut, "0", "", 1},
		{"read above the final GOAWAY", goAway, pathRange, "0", "", 1},
		{"write above the final GOAWAY", goAway, pathPut, "0", "", 1},
		{"read, lost during the response", begun, pathRange, "", "REFUSED_STREAM", 0},
		{"write, lost during the response", begun, pathPut, "14", "outcome unknown", 0},
		{"read during a graceful GOAWAY", graceful, pathRange, "0", "", 0},
		{"write during a graceful GOAWAY", graceful, pathPut, "0", "", 0},
		{"read reset by the member", reset, pathRange, "", "ENHANCE_YOUR_CALM", 0},
		{"write reset by the member", reset, pathPut, "", "ENHANCE_YOUR_CALM", 0},
		{"the member's own UNAVAILABLE", trailersOnly, pathPut, "14", "etcdserver: request timed out", 0},
	}
	for _, tc := range cases {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			bad, good := startMember(t, behave(tc.first)), startMember(t, behave(nil))
			r := startRig(t, bad.url)
			c := stickTo(t, r, bad, good)
			bad.armed.Store(true)
			o := c.wait(c.open(tc.path, false))
			switch {
			case o.gone:
				t.Fatal("the connection was closed")
			case tc.status == "":
				if !o.wasRST || o.reset.String() != tc.text {
					t.Fatalf("got %+v, want RST_STREAM with %s", o, tc.text)
				}
			case o.wasRST, o.fields["grpc-status"] != tc.status, !strings.Contains(o.fields["grpc-message"], tc.text):
				t.Fatalf("got %+v, want status %s with %q", o, tc.status, tc.text)
			case o.fields["grpc-message"] == safeToRetry:
				t.Fatal("a request that was sent is reported as safe to retry")
			}
			if bad.count(tc.path) != 1 || good.count(tc.path) != tc.second {
				t.Fatalf("members saw %d and %d requests, want 1 and %d", bad.count(tc.path), good.count(tc.path), tc.second)
			}
		})
	}
}

// A client with a retry policy doesn't retry a write whose outcome is unknown.
func TestRetryPolicy(t *testing.T) {
	for name, lose := range map[string]func(r *rig, p *peer){
		"the member is lost": func(_ *rig, p *peer) { p.nc.Close() },
		"the proxy stops":    func(r *rig, _ *peer) { r.relay.Abort("end") },
	} {
		t.Run(name, func(t *testing.T) {
			var r *rig
			m := startMember(t, behave(func(p *peer, id uint32) { untilData(p, id); lose(r, p) }))
			r = startRig(t, m.url)
			m.armed.Store(true)
			c, err := grpc.NewClient(r.addr, grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithDefaultServiceConfig(`{"methodConfig": [{"name": [{}],
				"retryPolicy": {"maxAttempts": 3, "initialBackoff": "0.01s", "maxBackoff": "0.01s", "backoffMultiplier": 1, "retryableStatusCodes": ["UNAVAILABLE"]}}]}`))
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			if _, err = pb.NewKVClient(c).Put(t.Context(), &pb.PutRequest{Key: []byte("k")}); err == nil || m.count(pathPut) != 1 {
				t.Fatalf("%d requests reached the member: %v", m.count(pathPut), err)
			}
		})
	}
}

func TestTrailersOnlyStaysOneFrame(t *testing.T) {
	m := startMember(t, behave(func(p *peer, id uint32) {
		p.Headers(id, true, ":status", "200", "content-type", "application/grpc", "grpc-status", "3", "grpc-message", "x")
	}))
	m.armed.Store(true)
	c := dialRig(t, startRig(t, m.url).addr)
	if o := c.wait(c.open(pathPut, false)); o.blocks != 1 || o.data != 0 || o.wasRST || o.fields["grpc-status"] != "3" {
		t.Fatalf("got %+v", o)
	}
}

// usualDialTimeout sets the default of --proxy-dial-timeout.
func usualDialTimeout(r *Relay) { r.DialTimeout = time.Second }

// startFull starts a member that allows no streams, and returns its URL. The test fails if it gets a request.
func startFull(t *testing.T) string {
	t.Helper()
	refuse := behave(func(*peer, uint32) { t.Error("a member that allows no streams got a request") })
	m := startMember(t, refuse, first(http2.Setting{ID: http2.SettingMaxConcurrentStreams, Val: 0}))
	m.armed.Store(true)
	return m.url
}

func TestNobodyLeft(t *testing.T) {
	for _, tc := range []struct {
		name, cause string
		start       func(t *testing.T) (url string)
	}{
		{"no member is known", "no member left to try", nil},
		{"nothing listens", "connection refused", unreachable},
		{"no SETTINGS arrive", "no SETTINGS within", startMute},
		{"no streams are allowed", "no stream slot is free", startFull},
	} {
		testnet.SimulateCase(t, tc.name, func(t *testing.T) {
			r := startRigWith(t, usualDialTimeout)
			if tc.start != nil {
				r.director.Update(members(&fakeMember{url: tc.start(t)}))
			}
			c := dialRig(t, r.addr)
			o := c.wait(c.open(pathPut, false))
			if o.fields["grpc-status"] != "14" || !strings.Contains(o.fields["grpc-message"], tc.cause) {
				t.Fatalf("got %+v", o)
			}
		})
	}
}

// A request that no member has received waits until a member is available.
func TestHeldRequest(t *testing.T) {
	testnet.Simulate(t, func(t *testing.T) {
		url := unreachable(t)
		r := startRig(t, url)
		c := dialRig(t, r.addr)
		put := c.open(pathPut, false)
		time.Sleep(2 * time.Second)
		m := startMember(t, behave(nil), func(m *fakeMember) {
			_ = m.l.Close()
			m.l = testnet.ListenAt(t, strings.TrimPrefix(url, "http://"))
		})
		if o := c.wait(put); o.fields["grpc-status"] != "0" || m.count(pathPut) != 1 {
			t.Fatalf("the member got %d requests, the client got %+v", m.count(pathPut), o)
		}
	})
}

type unavailableOwner struct{ readyOwner }

func (unavailableOwner) Unavailable() error { return errors.New("no member list") }

func TestHeldRequestOfDisconnectedClient(t *testing.T) {
	testnet.Simulate(t, func(t *testing.T) {
		r := startRigWith(t, func(r *Relay) {
			r.Director.NoMemberWait = time.Hour
			r.Owner = unavailableOwner{}
		})
		c := dialRig(t, r.addr)
		c.open(pathPut, false)
		var cc *clientConn
		wait.Until(t, "the request is held", func() bool {
			for _, cc = range r.relay.clientConnList() {
				return cc.searching.Load() == 1
			}
			return false
		})
		_ = c.nc.Close()
		wait.Until(t, "the search ends", func() bool { return cc.searching.Load() == 0 })
	})
}

// If a member can't be dialled, sends no SETTINGS or has no free slot, the next member gets the
// request, once, even if it is a write.
func TestNoConnectionNoRequest(t *testing.T) {
	for name, startBad := range map[string]func(*testing.T) string{
		"nothing listens": unreachable, "no SETTINGS arrive": startMute, "no streams are allowed": startFull,
	} {
		testnet.SimulateCase(t, name, func(t *testing.T) {
			good := startMember(t, behave(nil))
			r := startRigWith(t, usualDialTimeout, good.url)
			c := dialRig(t, r.addr)
			if o := c.wait(c.open(pathRange, false)); o.fields["grpc-status"] != "0" {
				t.Fatalf("got %+v", o)
			}
			r.director.Update(members(good, &fakeMember{url: startBad(t)}))
			for range 4 { // two of them try the bad member first
				c := dialRig(t, r.addr)
				if o := c.wait(c.open(pathPut, false)); o.fields["grpc-status"] != "0" {
					t.Fatalf("got %+v", o)
				}
			}
			if good.count(pathPut) != 4 {
				t.Fatalf("the good member saw %d of 4 writes", good.count(pathPut))
			}
		})
	}
}

// A request that was never passed to write() may be sent to another member, even if it changes data.
// If the request was too long to be buffered, the client is told that a retry is safe.
func TestUnsentWriteTriesNextMember(t *testing.T) {
	t.Run("buffered", func(t *testing.T) { unsentWrite(t, true) })
	t.Run("not buffered", func(t *testing.T) { unsentWrite(t, false) })
}

func unsentWrite(t *testing.T, kept bool) {
	old, good := startMember(t, behave(nil)), startMember(t, behave(nil))
	r := startRig(t, old.url)
	c := stickTo(t, r, old, good)
	for _, m := range r.relay.poolList()[0].list() {
		wait.Until(t, "no goroutine is writing to the member", func() bool {
			m.mu.Lock()
			defer m.mu.Unlock()
			if m.flushing {
				return false
			}
			m.flushing = true // as if another goroutine were still writing older output
			return true
		})
	}
	if !kept {
		fillKept(r.clientOf(c))
	}
	id := c.open(pathPut, false)
	_ = c.fr.WritePing(false, [8]byte{})
	c.pong(nil)
	old.hangUp()
	o := c.wait(id)
	if want := map[bool]string{true: "0", false: "14"}[kept]; o.fields["grpc-status"] != want || !kept && o.fields["grpc-message"] != safeToRetry {
		t.Fatalf("got %+v", o)
	}
	if want := map[bool]int{true: 1, false: 0}[kept]; old.count(pathPut) != 0 || good.count(pathPut) != want {
		t.Fatalf("the members saw %d and %d writes", old.count(pathPut), good.count(pathPut))
	}
}

// A member that leaves the cluster finishes its open requests, and then its connection closes.
func TestMemberThatLeft(t *testing.T) {
	testnet.Simulate(t, func(t *testing.T) {
		held := make(chan func(), 1) // answers the request that arrived
		old := startMember(t, behave(func(p *peer, id uint32) { held <- func() { p.respond(id) } }))
		good := startMember(t, behave(nil))
		r := startRig(t, old.url)
		c := stickTo(t, r, old, good)
		old.armed.Store(true)
		open := c.open(pathPut, false)
		finish := wait.Receive(t, "the request", held)
		r.director.Update(members(good))
		if o := c.wait(c.open(pathPut, false)); o.fields["grpc-status"] != "0" || good.count(pathPut) != 1 {
			t.Fatalf("got %+v", o)
		}
		finish()
		if o := c.wait(open); o.fields["grpc-status"] != "0" {
			t.Fatalf("the open request got %+v", o)
		}
		connections := func() (n int) {
			for e, count := range r.relay.MemberConnections() {
				if e.URL == old.url {
					n += count
				}
			}
			return n
		}
		wait.Until(t, "all connections except the one with the open watch are closed", func() bool { return connections() == 1 })
		if n := memberStreams(r.relay); n != 1 {
			t.Fatalf("%d streams, want the watch", n)
		}
		const watch = 1 // the stream that stickTo has opened
		c.reset(watch, http2.ErrCodeCancel)
		wait.Until(t, "the connection closes after its last stream", func() bool { return connections() == 0 })
	})
}
