package director

import (
	"context"
	"io"
	"log/slog"
	"net"
	"os"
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

// A member with a backlog answers a read late, but stores writes all the time. After a crash, these are old ones.
func TestStoredWriteEndsDoubt(t *testing.T) {
	for cause, want := range map[stats.HoldCause]bool{stats.NoAnswer: true, stats.MemberLost: false} {
		e, options := &Endpoint{d: &Director{}}, RelayOptions{Counters: new(stats.Counters)}
		e.health.Store(int32(serving))
		e.d.begin(t.Context(), &hold{at: e}, cause)
		if options.Record(e, Kind{}, stats.TimedOut, time.Now()); e.TakesWrite(time.Now()) {
			t.Errorf("%s: a time-out has ended the hold", cause)
		}
		if options.Record(e, Kind{}, stats.Stored, time.Now()); e.TakesWrite(time.Now()) != want {
			t.Errorf("%s: after a stored write, TakesWrite isn't %v", cause, want)
		}
	}
}

// Only the hold counts as waiting for a leader, not the search for a member after it.
func TestHeldTimeEndsWithHold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := &Endpoint{d: &Director{Logger: slog.New(slog.DiscardHandler)}}
		e.health.Store(int32(serving))
		e.d.begin(t.Context(), &hold{at: e, probe: func(context.Context) { time.Sleep(time.Second) }}, stats.MemberLost)
		w := &Write{Client: waitingClient{}, Patience: time.Hour}
		if err := w.Hold(e); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		w.End(true)
		if _, _, waited, _ := e.d.HeldWrites.Totals(); waited != time.Second {
			t.Errorf("got %v", waited)
		}
	})
}

// A write that can't wait for a leader any longer must not meet this machine's own hand-over either.
func TestPauseStopsEveryWrite(t *testing.T) {
	e := &Endpoint{d: &Director{}}
	defer e.d.Pause()()
	for _, w := range []*Write{{}, {forced: true}, {skipsStops: true}} {
		if w.Passes(e) {
			t.Errorf("%+v passes", w)
		}
	}
}

// A far member costs only its first writes a round trip. Neither a slow check nor a busy machine makes a member far.
func TestAskFirstOnlyIfNear(t *testing.T) {
	for name, c := range map[string]struct {
		millis    []time.Duration // the times of 100 Continue, repeated
		wantAsked int
	}{
		"near":               {[]time.Duration{1}, 100},
		"far":                {[]time.Duration{80, 95, 78}, farAfter},
		"far, at times busy": {[]time.Duration{300, 80}, 2 * farAfter},
		"near, but busy":     {[]time.Duration{40, 130, 25, 60, 210, 14, 90, 33, 55, 20}, 100},
	} {
		e := &Endpoint{}
		e.isMember.Store(true)
		e.addTrip(80 * time.Millisecond)
		asked := 0
		for ; asked < 100 && e.ShouldAskFirst(); asked++ {
			e.Continued(c.millis[asked%len(c.millis)] * time.Millisecond)
		}
		if asked != c.wantAsked {
			t.Errorf("%s: %d writes have asked first, want %d", name, asked, c.wantAsked)
		}
	}
}

// outrunEndpoint returns an endpoint during whose check another member has answered.
func outrunEndpoint(t *testing.T) *Endpoint {
	t.Helper()
	d := newDirector(t, nil)
	e, err := d.newEndpoint(member.Member{ClusterID: 7}, "http://127.0.0.1:1", nil) // no other goroutine checks it
	if err != nil {
		t.Fatal(err)
	}
	d.order = append(d.order, e)
	e.otherAnswered.Store(true)
	return e
}

// A stopping member keeps its open writes, also if this machine is so busy that another member answers before the refusal.
func TestStoppingMemberKeepsItsCalls(t *testing.T) {
	for reason, want := range map[error]bool{
		&DialError{Step: "dial", Err: syscall.ECONNREFUSED}: false, remote.ErrClosed: false, net.ErrClosed: false, errGone: false,
		&DialError{Step: "dial", Err: syscall.ECONNRESET}: false, &DialError{Step: "TLS handshake", Err: io.EOF}: false,
		&DialError{Step: "dial", Err: os.ErrDeadlineExceeded}: true, errOthersAnswer: true,
	} {
		for _, peerURLs := range [][]string{nil, {"http://192.0.2.1:2380"}} { // the second adds a hint to the reason
			e := outrunEndpoint(t)
			e.member.PeerURLs = peerURLs
			if e.setHealth(down, e.checkURL(reason)); e.isEnding != want {
				t.Errorf("%v: disconnected is %v", e.reason, e.isEnding)
			}
		}
	}
}

// A member with a backlog gets no new requests, but its open writes would succeed.
func TestSlowMemberKeepsItsCalls(t *testing.T) {
	e := outrunEndpoint(t)
	(&RelayOptions{Counters: new(stats.Counters)}).Record(e, Kind{}, stats.Stored, time.Now())
	if e.setHealth(reachable, errOthersAnswer); e.isEnding {
		t.Error("the clients were disconnected")
	}
}
