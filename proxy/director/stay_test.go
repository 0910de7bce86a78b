package director

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"etcdops/proxy/policy"
	"etcdops/scripts/testkit/peers"
	"etcdops/scripts/testkit/wait"
)

func TestStayOf(t *testing.T) {
	for path, want := range map[string][2]Stay{ // before and after the response has begun
		"/kv/range": {Moves, Waits}, "/lease/keepalive": {Moves, Moves}, "/watch": {Moves, Resumes},
		"/maintenance/snapshot": {Moves, Waits}, "/election/observe": {Moves, Waits},
		"/kv/put": {Waits, Waits}, "/kv/txn": {Waits, Waits}, "/lock/lock": {Waits, Waits}, "/election/campaign": {Waits, Waits},
	} {
		call := policy.CallAt("/v3" + path)
		if got := [2]Stay{StayOf(call.Kind(), call.ChangesNothing(), false), StayOf(call.Kind(), call.ChangesNothing(), true)}; got != want {
			t.Errorf("%s: got %v, want %v", path, got, want)
		}
	}
}

func TestSilence(t *testing.T) {
	for name, test := range map[string]struct {
		answersAt int // on another connection, in seconds; 0 means never
		want      [3]int
	}{"the member hangs": {0, [3]int{3, 5, 13}}, "the connection is lost": {1, [3]int{3, 4, 4}}} {
		synctest.Test(t, func(t *testing.T) {
			e, s, got := unchecked(1).Endpoints()[0], Silence{Since: time.Now()}, [3]int{}
			e.measured(time.Now().Add(-time.Second))
			for second := 1; second < 20; second++ {
				if time.Sleep(time.Second); second == test.answersAt {
					e.measured(time.Now())
				}
				over, ends := s.Ends(e, time.Now(), AnswerTime)
				for stay := range got {
					if ends && Stay(stay) <= over && got[stay] == 0 {
						got[stay] = second
					}
				}
			}
			if got != test.want {
				t.Errorf("%s: the stays end after %v s, want %v", name, got, test.want)
			}
		})
	}
}

// At a member that stays silent, calls end in the order of their stays, and none early.
func TestCallsEndAfterTheirStay(t *testing.T) {
	t.Parallel()
	ended := make(chan Stay, 10)
	p := newPair(t, func(d *Director) { d.GraceTime, d.Relays = 0, []Relay{relay{ended: ended}} }, nil)
	p.m1.State.Store(peers.NoQuorum)
	began := time.Now()
	p.e1.check()
	for _, want := range []Stay{Moves, Resumes, Waits} {
		if got := wait.Receive(t, "calls end", ended); got != want || time.Since(began) < want.Time() {
			t.Fatalf("after %v: got %v, want %v", time.Since(began), got, want)
		}
	}
}

// After a pause, the member keeps its watches, although its next regular check is far away.
func TestPauseEndsNoWatch(t *testing.T) {
	t.Parallel()
	ended := make(chan Stay, 10)
	p := newPair(t, func(d *Director) { d.FailureWait, d.Relays = time.Hour, []Relay{relay{ended: ended}} }, nil)
	p.m1.State.Store(peers.Hangs)
	p.e1.check()
	wait.Receive(t, "reads move", ended)
	p.m1.State.Store(peers.Serves)
	wait.Until(t, "the member serves again", func() bool { return p.e1.is(serving) })
	for len(ended) > 0 {
		if stay := <-ended; stay != Moves {
			t.Errorf("calls with the stay %v have ended", stay)
		}
	}
}

// The notice counts at once, although the member would pass a check, and so does its end.
func TestAnnouncedDefragmentation(t *testing.T) {
	ended := make(chan Stay, 10)
	p := newPair(t, func(d *Director) { d.FailureWait, d.Relays = time.Hour, []Relay{relay{ended: ended}} }, nil)
	p.m1.Defragmenting.Store(true)
	if stay := wait.Receive(t, "reads move", ended); stay != Moves || p.e1.Usable() || !errors.Is(p.e1.Reason(), ErrDefragmenting) {
		t.Errorf("stay %v, usable %v, reason %v", stay, p.e1.Usable(), p.e1.Reason())
	}
	if _, _, err := p.e1.probe(); !errors.Is(err, ErrDefragmenting) {
		t.Errorf("a check says %v", err)
	}
	p.m1.Defragmenting.Store(false)
	wait.Until(t, "the member serves again", p.e1.Usable)
}
