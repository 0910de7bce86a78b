package director

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"testing"
	"time"

	"etcdops/discover/member"
	"etcdops/scripts/testkit/peers"
)

// patience is how long the tests wait for a condition.
const patience = time.Minute

// newDirector runs a director with long timeouts, because the machine may be busy.
func newDirector(t *testing.T, set func(*Director)) *Director {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	d := &Director{DialTimeout: patience, FailureWait: 10 * time.Millisecond, AnswerTimeout: patience, Logger: slog.New(slog.DiscardHandler)}
	if set != nil {
		set(d)
	}
	ready, done := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		d.Run(ctx, ready)
	}()
	<-ready
	t.Cleanup(func() {
		cancel()
		select {
		case <-done:
		case <-time.After(patience):
			t.Error("the director does not stop")
		}
	})
	return d
}

// relay reports the endpoints that leave the list.
type relay struct{ left func(*Endpoint) }

func (r relay) EndpointLeft(e *Endpoint) { r.left(e) }
func (relay) EndCalls(*Endpoint, Stay)   {}
func (relay) Doubt(time.Time)            {}
func (relay) EndpointStopping(*Endpoint) {}
func (relay) Unanswered() (int, int)     { return 0, 0 }

func members(urls ...string) (list []member.Member) {
	for i, u := range urls {
		list = append(list, member.Member{ClusterID: 7, ID: member.MemberID(i + 1), Name: fmt.Sprintf("m%d", i+1), ClientURLs: []string{u}})
	}
	return list
}

// newMember starts a fake member of cluster 7.
func newMember(t *testing.T) *peers.Member {
	t.Helper()
	return peers.NewMember(t, http.NotFound)
}

func find(d *Director, url string) *Endpoint {
	for _, e := range d.Endpoints() {
		if e.URL == url {
			return e
		}
	}
	return nil
}

// unchecked returns a director that doesn't run. It assumes that its members are reachable.
func unchecked(count int) *Director {
	d := &Director{Logger: slog.New(slog.DiscardHandler)}
	d.Update(members(urls(count)...))
	return d
}

func urls(count int) (list []string) {
	for i := range count {
		list = append(list, fmt.Sprintf("http://m%d:2379", i+1))
	}
	return list
}

func usable(d *Director) (urls []string) {
	for _, e := range d.Endpoints() {
		if e.Usable() {
			urls = append(urls, e.URL)
		}
	}
	return urls
}

func sorted(list ...string) string {
	slices.Sort(list)
	return fmt.Sprint(list)
}

func TestUpdate(t *testing.T) {
	var left []string
	d := &Director{Logger: slog.New(slog.DiscardHandler), Relays: []Relay{relay{left: func(e *Endpoint) { left = append(left, e.URL) }}}}
	u := urls(4)
	d.Update(members(u[0], u[1], u[1], "nonsense"))
	before := d.Endpoints()
	if len(before) != 2 {
		t.Fatalf("%v", before)
	}
	d.Update(members(u[0], u[1], u[2]))
	for _, e := range before {
		if find(d, e.URL) != e {
			t.Errorf("%s is a new endpoint", e)
		}
	}
	// Another member can't take over a URL while the first one advertises it.
	d.Update(append([]member.Member{{ClusterID: 7, ID: 9, Name: "m9", ClientURLs: []string{u[0]}}}, members(u[0], u[1], u[2])...))
	for _, e := range before {
		if find(d, e.URL) != e {
			t.Errorf("%s is a new endpoint", e)
		}
	}
	// When the first one no longer advertises the URL, another member can take it over.
	d.Update([]member.Member{{ClusterID: 7, ID: 9, Name: "m1", ClientURLs: []string{u[0]}}, {ClusterID: 7, ID: 2, Name: "m2", ClientURLs: []string{u[1], u[3]}}})
	if got, want := sorted(left...), sorted(u[0], u[2]); got != want {
		t.Errorf("left: %v, want %v", got, want)
	}
	if got, want := sorted(usable(d)...), sorted(u[0], u[1], u[3]); got != want {
		t.Errorf("available: %v, want %v", got, want)
	}
	for _, e := range before {
		if gone := e.URL == u[0]; e.Left() != gone || e.Usable() == gone {
			t.Errorf("%s: left %v, usable %v", e, e.Left(), e.Usable())
		}
	}
}

func TestUpdateShuffles(t *testing.T) {
	d, orders := unchecked(3), map[string]bool{}
	for range 100 {
		d.Update(members(urls(3)...))
		orders[fmt.Sprint(usable(d))] = true
	}
	if len(orders) < 4 {
		t.Errorf("only %d of 6 orders seen", len(orders))
	}
}

func TestConnectionsSpreadEvenly(t *testing.T) {
	d := unchecked(3)
	var sessions []*Session
	for range 300 {
		s := d.NewSession()
		if _, err := s.Endpoint(Kind{}, true); err != nil {
			t.Fatal(err)
		}
		sessions = append(sessions, s)
	}
	for _, e := range d.Endpoints() {
		if n := e.load.Load(); n != 100 {
			t.Errorf("%s has %d sessions, want 100", e, n)
		}
	}
	atOnce := map[*Endpoint]bool{} // chosen before any of the new sessions counts as load
	for range d.Endpoints() {
		e, err := d.choose(nil, nil, false)
		if err != nil {
			t.Fatal(err)
		}
		atOnce[e] = true
	}
	if len(atOnce) != 3 {
		t.Errorf("clients that connect at the same time use %d members, want 3", len(atOnce))
	}
	for _, s := range sessions {
		s.Close()
		s.Close()
	}
	for _, e := range d.Endpoints() {
		if n := e.load.Load(); n != 0 {
			t.Errorf("%s still has %d sessions", e, n)
		}
	}
}

func TestSession(t *testing.T) {
	d := &Director{Logger: slog.New(slog.DiscardHandler)}
	s := d.NewSession()
	if _, err := s.Endpoint(Kind{}, true); !errors.Is(err, ErrNoEndpoints) {
		t.Fatal(err)
	}
	d.Update(members(urls(3)...))
	get := func(idle bool) *Endpoint {
		t.Helper()
		e, err := s.Endpoint(Kind{}, idle)
		if err != nil {
			t.Fatal(err)
		}
		return e
	}
	make := func(h health, list ...*Endpoint) {
		for _, e := range list {
			e.setHealth(h, errSilent)
		}
	}
	first := get(true)
	for range 10 {
		if get(true) != first {
			t.Fatal("the session moved without a reason")
		}
	}
	t.Run("moves if its member can't serve", func(t *testing.T) {
		here := get(true)
		make(down, here)
		if get(false) == here {
			t.Error("the session stayed")
		}
		make(reachable, here)
	})
	t.Run("stays if no member can serve", func(t *testing.T) {
		here := get(true)
		make(down, d.Endpoints()...)
		if get(false) != here {
			t.Error("the session moved")
		}
		make(reachable, d.Endpoints()...)
	})
	t.Run("a failed request is retried on each other member", func(t *testing.T) {
		tried := []*Endpoint{get(true)}
		for len(tried) < 3 {
			e, err := s.Next(tried)
			if err != nil || slices.Contains(tried, e) || s.ep != tried[0] {
				t.Fatal(e, err)
			}
			tried = append(tried, e)
		}
		if _, err := s.Next(tried); !errors.Is(err, ErrNoEndpoints) {
			t.Error(err)
		}
		make(down, tried[0])
		if e, err := s.Next(tried[:1]); err != nil || s.ep != e || e == tried[0] {
			t.Error("the session doesn't move with the request", err)
		}
		if e, err := s.Next(tried[1:]); err != nil || e != tried[0] {
			t.Error("the failed member is not the last resort", err)
		}
		make(reachable, tried[0])
	})
	t.Run("requests that fail at the same time use all other members", func(t *testing.T) {
		here, to := get(true), map[*Endpoint]bool{}
		busy := d.Endpoints()[slices.IndexFunc(d.Endpoints(), func(e *Endpoint) bool { return e != here })]
		busy.load.Add(5)
		defer busy.load.Add(-5)
		for range 6 {
			e, err := s.Next([]*Endpoint{here})
			if err != nil {
				t.Fatal(err)
			}
			to[e] = true
		}
		if len(to) != 2 {
			t.Errorf("%d members got them, want 2", len(to))
		}
	})
	t.Run("moves if its member left the cluster", func(t *testing.T) {
		here := get(true)
		d.Update(members("http://m9:2379"))
		if e := get(false); e == here {
			t.Error("the session stayed")
		}
	})
	s.Close()
	if _, err := s.Endpoint(Kind{}, true); err != nil || d.Endpoints()[0].load.Load() != 0 {
		t.Error("a closed session still counts", err)
	}
}
