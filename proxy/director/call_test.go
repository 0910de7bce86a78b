package director

import (
	"crypto/x509"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"etcdops/discover/member"
	"etcdops/proxy/director/state"
	"etcdops/proxy/policy"
	"etcdops/proxy/stats"
	"etcdops/scripts/testkit/wait"
)

// testClient is a client that never leaves, and its proxy.
type testClient struct {
	Owner
	memory       policy.Share
	asked        atomic.Int64
	isSubscribed atomic.Bool
}

func (*testClient) Unavailable() error      { return nil }
func (c *testClient) Memory() *policy.Share { return &c.memory }

func (c *testClient) Subscribe() (<-chan struct{}, func()) {
	c.isSubscribed.Store(true)
	return nil, func() {}
}

func (c *testClient) Status() ClientStatus {
	c.asked.Add(1)
	return ClientStatus{}
}

func newPut(s *Session) *Call {
	client := &testClient{memory: new(policy.Memory).ReplayShare()}
	c := &Call{}
	options := &RelayOptions{Director: s.d, Owner: client, Counters: &stats.Counters{}}
	c.Begin(options, Request{Class: classOf("/kv/put"), Session: s, Client: client, Began: time.Now()}, 0)
	return c
}

// An event would need the loop's lock.
func TestSuccessTakesNoLock(t *testing.T) {
	d := unchecked(3)
	for _, s := range []*Session{d.NewSession(), d.NewSharedSession()} {
		c := newPut(s)
		succeed := func() {
			c.Begin(c.options, c.Request, 0)
			e, _ := c.Pick()
			attempt := c.Send(e)
			attempt.Close()
			c.Respond(e, time.Millisecond)
			c.Served(e, c.Began, time.Millisecond, false)
			c.Done(&Result{Endpoint: e, End: Answered, Outcome: stats.Stored})
		}
		succeed()

		d.loop.mu.Lock()
		s.mu.Lock()
		allocations := make(chan float64)
		go func() { allocations <- testing.AllocsPerRun(100, succeed) }()
		if n := wait.Receive(t, "calls while the locks are held", allocations); n > 0 {
			t.Errorf("a call makes %v allocations", n)
		}
		s.mu.Unlock()
		d.loop.mu.Unlock()
	}
}

// Probes report under the loop's lock. Behind thousands of calls, their results would make healthy members seem stalled.
func TestBacklogTakesNoLock(t *testing.T) {
	const backlog = 10
	for name, cause := range map[string]func(*Endpoint) state.Event{
		"leader check": func(e *Endpoint) state.Event { return state.LeaderCheckRequested{Endpoint: e.id} },
		"link's end":   func(e *Endpoint) state.Event { return state.LinkEnded{Link: e.Status().Link, IsBroken: true} },
	} {
		t.Run(name, func(t *testing.T) {
			d := unchecked(1)
			e := d.Endpoints()[0]
			d.Report(state.Result{Probe: state.ProbeID(e.id + 1), OpenedLink: true}) // of its first check
			d.Report(cause(e))

			var calls sync.WaitGroup
			defer calls.Wait()
			defer d.Update(members("http://other:2379")) // ends the hold
			session := d.NewSession()
			holdWrite := func() {
				c := newPut(session)
				calls.Go(func() {
					e.RequestCheck()
					e.RequestPing()
					_, _ = c.Pick()
				})
				wait.Until(t, "the write waits", c.Client.(*testClient).isSubscribed.Load)
			}
			for before := (*view)(nil); before != d.current(); holdWrite() {
				before = d.current()
			}

			d.loop.mu.Lock()
			defer d.loop.mu.Unlock()
			for range backlog {
				holdWrite()
			}
		})
	}
}

// A waiting call sleeps until the snapshot changes, and then continues at once.
func TestWaitingDoesNotPoll(t *testing.T) {
	for name, block := range map[string]func(*Director) (end func()){
		"no member": func(d *Director) func() {
			d.Update(nil)
			return func() { d.Update(members(urls(1)...)) }
		},
		"pause": func(d *Director) func() {
			d.Report(state.Pause{IsOn: true})
			return func() { d.Report(state.Pause{}) }
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			const blocked = 2345 * time.Millisecond
			d := unchecked(1)
			time.AfterFunc(blocked, block(d))
			c := newPut(d.NewSession())
			_, failure := c.Pick()
			if asked := c.Client.(*testClient).asked.Load(); failure != nil || time.Since(c.Began) != blocked || asked > 5 {
				t.Errorf("%s: got %v after %v and %d looks at the client", name, failure, time.Since(c.Began), asked)
			}
		})
	}
}

// A write that can't wait for a leader any longer must not meet this machine's own hand-over either.
func TestPauseStopsEveryWrite(t *testing.T) {
	d := unchecked(1)
	c := newPut(d.NewSession())
	e, _ := c.Pick()
	c.past().isForced = true
	d.Report(state.Pause{IsOn: true})
	if c.Admit(e, time.Now()) {
		t.Error("the write is admitted")
	}
}

// Only the hold counts as waiting for a leader, not the search for a member after it.
func TestHeldTimeEndsWithHold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := unchecked(1)
		id := d.Endpoints()[0].id
		d.Report(state.Result{Probe: state.ProbeID(id + 1)}) // of its first check
		d.Report(state.LeaderCheckRequested{Endpoint: id})
		time.AfterFunc(time.Second, func() { d.Endpoints()[0].countWrite(time.Now(), 0) })

		c := newPut(d.NewSession())
		e, _ := c.Pick()
		time.Sleep(time.Minute)
		c.Send(e)
		if sent, _, waited, _ := d.HeldWrites.Totals(); sent != 1 || waited != time.Second {
			t.Errorf("%d writes have waited for %v", sent, waited)
		}
	})
}

// A write only waits until its deadline for a cause that may end by itself.
func TestOnlyMissingMembersMayRecover(t *testing.T) {
	for err, want := range map[error]bool{
		&state.DialError{Step: "dial", Err: syscall.ECONNREFUSED}:                  true,
		&state.DialError{Step: "TLS handshake", Err: x509.UnknownAuthorityError{}}: false,
		&state.DialError{Step: "verify", Err: &member.WrongClusterError{}}:         false,
		ErrWrongURLs: false,
	} {
		var c Call
		c.past().addFailure(&Result{Endpoint: &Endpoint{}, End: NotConnected, Err: err})
		if c.mayRecover(&Failure{Code: NoAnswer}) != want || c.mayRecover(&Failure{Code: Unavailable, Err: err}) != want {
			t.Errorf("%v: want %v", err, want)
		}
	}
}
