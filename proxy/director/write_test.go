package director

import (
	"context"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"etcdops/discover/member"
	"etcdops/discover/remote"
	"etcdops/proxy/stats"
)

type waitingClient struct{}

func (waitingClient) Gone() bool { return false }
func (waitingClient) Full() bool { return false }

// While a member stops, a write is sent after half of its time, but not if the member has in fact crashed.
func TestShortWriteDuringStop(t *testing.T) {
	for name, hasCrashed := range map[string]bool{"stop": false, "crash": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				e := &Endpoint{d: &Director{}}
				e.health.Store(int32(serving))
				never := func(ctx context.Context) { <-ctx.Done() }
				e.d.begin(t.Context(), &hold{probe: never}, stats.MemberStopped)
				want := 100 * time.Millisecond
				if hasCrashed {
					e.d.begin(t.Context(), &hold{at: e, probe: never}, stats.MemberLost)
					want *= 2
				}
				w, began := &Write{Client: waitingClient{}, Patience: 200 * time.Millisecond}, time.Now()
				var err error
				for err == nil && !w.Passes(e) {
					err = w.Hold(e)
				}
				if (err != nil) != hasCrashed || time.Since(began) != want {
					t.Errorf("got %v after %v", err, time.Since(began))
				}
			})
		})
	}
}

// One slow check doesn't make a member far away, and a far member costs only its first writes a round trip.
func TestAskFirstOnlyIfNear(t *testing.T) {
	for trip, wantAsked := range map[time.Duration]int{time.Millisecond: 100, 80 * time.Millisecond: farAfter} {
		e := &Endpoint{}
		e.isMember.Store(true)
		e.measured(80 * time.Millisecond)
		asked := 0
		for ; asked < 100 && e.ShouldAskFirst(); asked++ {
			e.Continued(trip)
		}
		if asked != wantAsked {
			t.Errorf("%v away: %d writes have asked first", trip, asked)
		}
	}
}

// A stopping member keeps its open writes, also if this machine is so busy that another member answers before the refusal.
func TestStoppingMemberKeepsItsCalls(t *testing.T) {
	for reason, want := range map[error]bool{
		&DialError{Step: "dial", Err: syscall.ECONNREFUSED}: false, remote.ErrClosed: false, errOthersAnswer: true,
	} {
		d := newDirector(t, nil)
		e, err := d.newEndpoint(member.Member{ClusterID: 7}, "http://127.0.0.1:1", nil) // no other goroutine checks it
		if err != nil {
			t.Fatal(err)
		}
		d.order = append(d.order, e)
		e.otherAnswered.Store(true)
		e.setHealth(down, reason)
		if e.disconnected != want {
			t.Errorf("%v: disconnected is %v", reason, e.disconnected)
		}
	}
}
