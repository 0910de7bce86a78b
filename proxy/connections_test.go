package proxy

import (
	"context"
	"io"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"etcdops/proxy/h2"
	"etcdops/proxy/socket"
	"etcdops/scripts/testkit/wait"
)

// The oldest connection is evicted. While it has unread data, the new connection waits.
func TestEviction(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	dial := func() (s *socket.Conn, client net.Conn) {
		client, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { client.Close() })
		nc, err := l.Accept()
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { nc.Close() })
		return socket.New(nc, nil), client
	}
	speak := func(s *socket.Conn, client net.Conn) {
		if _, err := client.Write([]byte("P")); err != nil {
			t.Fatal(err)
		}
		wait.Until(t, "the byte has arrived", s.IsReadable)
	}
	c := &connections{max: 2, private: new(atomic.Int64), pooled: new(atomic.Int64), files: 100}
	try := func(s *socket.Conn, now time.Time, force bool) (evicted *socket.Conn, ok, retry bool) {
		if c.places[s] == nil {
			c.enter(s, "")
		}
		p, _, retry := c.tryEvict(c.places[s], now, force)
		if p != nil {
			evicted = p.Conn
		}
		return evicted, evicted != s && !retry, retry
	}
	now := time.Now()
	taken := func(name string, s *socket.Conn, must bool, want *socket.Conn) {
		t.Helper()
		if evicted, ok, late := try(s, now, must); !ok || late || evicted != want {
			t.Fatalf("%s: evicted %p, ok %t, wait %t; want %p to be evicted", name, evicted, ok, late, want)
		}
	}
	late := func(name string, s *socket.Conn) {
		t.Helper()
		if evicted, ok, late := try(s, now, false); ok || !late || evicted != nil {
			t.Fatalf("%s: evicted %p, ok %t, wait %t; want to wait", name, evicted, ok, late)
		}
	}
	first, client := dial()
	second, _ := dial()
	taken("below the limit", first, false, nil)
	taken("room", second, false, nil)

	speak(first, client)
	third, _ := dial()
	late("unread data", third)
	_, _ = first.Read(make([]byte, 1))
	late("just read", third)
	now = now.Add(readGrace)
	taken("read a while ago", third, false, first)
	fourth, client := dial()
	taken("silent", fourth, false, second)

	_ = third.Close()
	c.remove(third)
	fifth, _ := dial()
	taken("below the limit again", fifth, false, nil)
	speak(fourth, client)
	sixth, _ := dial()
	late("unread data", sixth)
	taken("unread data for too long", sixth, true, fourth)

	for _, s := range []*socket.Conn{first, second, fourth, fifth, sixth} {
		c.remove(s)
	}
	if c.open != 0 || c.fresh.Len() != 0 || len(c.hosts) != 0 || len(c.places) != 0 {
		t.Errorf("%d open, %d new, %d places left", c.open, c.fresh.Len(), len(c.places))
	}
}

func TestStageMakesNewest(t *testing.T) {
	p := startLimited(t, func(s *Server) { s.MaxConnections = 2 })
	first, second := p.dial(t), p.dial(t)
	wait.Until(t, "both clients are connected", func() bool { return p.conns.count() == 2 })
	first.send(h2.Preface)
	if _, err := io.ReadFull(first.in, make([]byte, 9)); err != nil { // the header of our SETTINGS frame
		t.Fatal(err)
	}
	p.dial(t)
	second.ends()
	p.dial(t)
	if _, err := io.Copy(io.Discard, first.in); err != nil {
		t.Errorf("the first connection was not evicted: %v", err)
	}
}

func TestWaitEndsWithLastConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const lifetime = 1001 * time.Millisecond
		c, began := &connections{open: 2}, time.Now()
		time.AfterFunc(lifetime/4, func() { c.remove(nil) })
		time.AfterFunc(lifetime, func() { c.remove(nil) })
		ctx, cancel := context.WithTimeout(t.Context(), lifetime/2)
		defer cancel()
		if c.wait(ctx) {
			t.Error("the wait has ended with an open connection")
		}
		if !c.wait(t.Context()) || time.Since(began) != lifetime {
			t.Errorf("the wait has ended after %v, want %v", time.Since(began), lifetime)
		}
	})
}

// pausing is a client between two calls.
type pausing struct{ since time.Time }

func (p pausing) IdleSince() (time.Time, bool) { return p.since, true }
func (pausing) Evict() bool                    { return true }

// Busy clients only lose a connection to another host, and only if their own host has more than an equal share.
func TestShareOfBusyHost(t *testing.T) {
	for _, test := range []struct {
		hosts    string // one letter for each busy client
		newcomer string
		evicts   bool
	}{
		{"aaaa", "a", false},
		{"aaaa", "b", true},
		{"aaab", "b", true},
		{"aabb", "b", false},
		{"aabbcc", "d", true},
		{"abcd", "e", false},
	} {
		now, newcomer := time.Now(), &place{host: test.newcomer}
		c := &connections{places: map[net.Conn]*place{nil: newcomer}, hosts: map[string]int{newcomer.host: 1}}
		for _, host := range test.hosts {
			c.places[new(socket.Conn)] = &place{host: string(host), relayed: pausing{now}, since: now.Add(-time.Hour)}
			c.hosts[string(host)]++
		}
		if evicted := c.idleToReplace(newcomer, now); (evicted != nil) != test.evicts {
			t.Errorf("%+v: evicted %+v", test, evicted)
		}
	}
}
