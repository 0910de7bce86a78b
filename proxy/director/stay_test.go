package director

import (
	"testing"
	"testing/synctest"
	"time"

	"etcdops/proxy/policy"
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
