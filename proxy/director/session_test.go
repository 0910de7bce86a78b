package director

import (
	"slices"
	"testing"
	"time"

	"etcdops/proxy/director/state"
	"etcdops/proxy/director/timers"
)

// showStates publishes a snapshot in which some endpoints have other states. It lasts until the next event.
func showStates(d *Director, to state.State, list ...*Endpoint) {
	editSnapshot(d, func(s *state.Status) {
		if slices.ContainsFunc(list, func(e *Endpoint) bool { return e.id == s.ID }) {
			s.State, s.IsUsable, s.IsRechecking = to, to != state.Down, false
		}
	})
}

func editSnapshot(d *Director, edit func(*state.Status)) {
	s := *d.Snapshot()
	s.Generation++
	s.Endpoints, s.AnyUsable = slices.Clone(s.Endpoints), false
	for i, old := range s.Endpoints {
		s.Endpoints[i] = new(*old)
		edit(s.Endpoints[i])
		s.AnyUsable = s.AnyUsable || s.Endpoints[i].IsUsable
	}
	d.publish(&s)
}

func TestConnectionsSpreadEvenly(t *testing.T) {
	d := unchecked(3)
	expectEach := func(want int64) {
		t.Helper()
		for _, e := range d.Endpoints() {
			if n := e.sessions.Load(); n != want {
				t.Errorf("%s has %d sessions, want %d", e, n, want)
			}
		}
	}
	var sessions []*Session
	for i := range 300 {
		sessions = append(sessions, d.NewSession())
		sessions[i].pick(state.Kind{})
	}
	expectEach(100)

	atOnce := map[*Endpoint]bool{} // chosen before any of the new sessions counts
	for range 3 {
		atOnce[d.NewSession().leastLoaded(d.current(), d.Snapshot().Endpoints)] = true
	}
	if len(atOnce) != 3 {
		t.Errorf("clients that connect at the same time use %d members, want 3", len(atOnce))
	}

	for _, s := range sessions {
		s.Close()
	}
	expectEach(0)
	d.Update(members("http://m9:2379"))
	sessions[0].pick(state.Kind{})
	expectEach(0)
}

func TestSession(t *testing.T) {
	if e := unchecked(0).NewSession().pick(state.Kind{}); e != nil {
		t.Errorf("got %s without a member", e)
	}
	for name, test := range map[string]struct {
		change func(d *Director, own *Endpoint)
		moves  bool
	}{
		"no reason":           {func(*Director, *Endpoint) {}, false},
		"its member is down":  {func(d *Director, own *Endpoint) { showStates(d, state.Down, own) }, true},
		"all members are":     {func(d *Director, _ *Endpoint) { showStates(d, state.Down, d.Endpoints()...) }, false},
		"its member has left": {func(d *Director, _ *Endpoint) { d.Update(members("http://m9:2379")) }, true},
	} {
		d := unchecked(3)
		s := d.NewSession()
		own := s.tryPick(d.current(), state.Kind{}, false)
		test.change(d, own)
		for _, isIdle := range []bool{false, true, true} {
			if e := s.tryPick(d.current(), state.Kind{}, isIdle); e == nil || (e != own) != test.moves {
				t.Errorf("%s: got %v after %v", name, e, own)
			}
		}
	}
}

func TestFailedCallTriesEachMember(t *testing.T) {
	d := unchecked(3)
	s := d.NewSession()
	tried := []*Endpoint{s.pick(state.Kind{})}
	for len(tried) < 3 {
		e := s.pickOther(tried)
		if e == nil || slices.Contains(tried, e) || s.ep != tried[0] {
			t.Fatalf("got %v after %v", e, tried)
		}
		tried = append(tried, e)
	}
	if e := s.pickOther(tried); e != nil {
		t.Errorf("got %s again", e)
	}
	tried[1].sessions.Add(5)
	if one, other := s.pickOther(tried[:1]), s.pickOther(tried[:1]); one == other {
		t.Error("calls that fail at the same time all get the least loaded member")
	}

	showStates(d, state.Down, tried[0])
	if e := s.pickOther(tried[:1]); s.ep != e || e == tried[0] {
		t.Error("the session doesn't move with the call")
	}
	if s.pickOther(tried[1:]) != tried[0] {
		t.Error("the failed member is not the last resort")
	}
}

// After an outage of all members, a client with a token doesn't move to the one that is checked first. If it has
// to move, it returns only if its token is refused.
func TestTokenAfterOutage(t *testing.T) {
	for _, newSession := range []func(*Director) *Session{(*Director).NewSession, (*Director).NewSharedSession} {
		d := unchecked(3)
		s := newSession(d)
		expectAt := func(want *Endpoint, when string) {
			t.Helper()
			if got := s.tryPick(d.current(), state.Kind{}, false); got != want {
				t.Errorf("shared: %v; %s: got %v, want %v", s.isShared, when, got, want)
			}
		}
		s.UseToken(TokenOf("a.1"), time.Now())
		own := s.pick(state.Kind{})
		showStates(d, state.Down, d.Endpoints()...)
		other := s.pickOther([]*Endpoint{own})

		showStates(d, state.Serving, other)
		editSnapshot(d, func(e *state.Status) { e.IsRechecking = !e.IsUsable })
		expectAt(own, "during its member's check")
		showStates(d, state.Down, own)
		expectAt(other, "after that check")
		showStates(d, state.Serving, own)
		expectAt(other, "while its token works")
		s.noteRefusedToken(refusedCall{token: TokenOf("a.1")})
		expectAt(own, "after a refusal")
	}
}

// When a fallback or another URL ends, a client with a token waits for the check of its member's other URL.
func TestTokenKeepsItsMember(t *testing.T) {
	d := unchecked(0)
	d.Update(members("http://tunnel:2379"))
	s := d.NewSession()
	s.UseToken(TokenOf("a.1"), time.Now())
	s.pick(state.Kind{})

	d.Update(members(urls(2)...))
	d.NewSession().pick(state.Kind{})
	m1 := find(d, urls(2)[0])
	showStates(d, state.Down, m1)
	editSnapshot(d, func(e *state.Status) { e.IsRechecking = !e.IsUsable })
	if e := s.pick(state.Kind{}); e != m1 {
		t.Errorf("got %s, want %s", e, m1)
	}
}

func TestIdleTime(t *testing.T) {
	for name, test := range map[string]struct {
		isShared, hasToken bool
		want               time.Duration
	}{"gRPC": {want: timers.ClientIdle}, "with a token": {false, true, timers.TokenTTL}, "HTTP": {true, false, timers.TokenTTL}} {
		s, now := &Session{d: unchecked(1), isShared: test.isShared}, time.Now()
		if test.hasToken {
			s.UseToken(TokenOf("a.1"), now)
		}
		s.beginCall(now, 0)
		for _, idleFor := range []time.Duration{test.want - time.Second, test.want + time.Second} {
			now = now.Add(idleFor)
			if got := s.beginCall(now, idleFor); got != (idleFor > test.want) {
				t.Errorf("%s, after %v: idle is %v", name, idleFor, got)
			}
		}
	}
}

func TestSharedSessionForgetsTokens(t *testing.T) {
	s, now := unchecked(1).NewSharedSession(), time.Now()
	s.UseToken(TokenOf("a.1"), now)
	s.UseToken(TokenOf("another.client's.JWT"), now.Add(time.Minute))
	for _, age := range []time.Duration{timers.TokenTTL - time.Second, timers.TokenTTL + time.Second} {
		s.beginCall(now.Add(age), 0)
		if s.auth.isSticky != (age < timers.TokenTTL) {
			t.Errorf("after %v: sticky is %v", age, s.auth.isSticky)
		}
	}
}
