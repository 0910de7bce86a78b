package director

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"etcdops/discover/member"
	"etcdops/proxy/director/probe"
	"etcdops/proxy/director/state"
	"etcdops/scripts/testkit/peers"
	"etcdops/scripts/testkit/wait"
)

// longTimeout is how long the tests wait for a condition.
const longTimeout = time.Minute

// newDirector runs a director with long timeouts, because the machine may be busy.
func newDirector(t *testing.T, set func(*Director)) *Director {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	d := &Director{Logger: slog.New(slog.DiscardHandler)}
	d.DialTimeout, d.CheckTimeout, d.FailureWait = longTimeout, longTimeout, 10*time.Millisecond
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
		case <-time.After(longTimeout):
			t.Error("the director does not stop")
		}
	})
	return d
}

// relay reports the endpoints that leave the list.
type relay struct {
	Relay
	removed chan<- string
}

func (r relay) RemoveEndpoint(e *Endpoint) { r.removed <- e.URL }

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
		if e.Status().IsUsable {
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
	left := make(chan string, 10)
	d := &Director{Logger: slog.New(slog.DiscardHandler), Relays: []Relay{relay{removed: left}}}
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
	if got, want := sorted(wait.Receive(t, "a removal", left), wait.Receive(t, "another one", left)), sorted(u[0], u[2]); got != want {
		t.Errorf("left: %v, want %v", got, want)
	}
	if got, want := sorted(usable(d)...), sorted(u[0], u[1], u[3]); got != want {
		t.Errorf("available: %v, want %v", got, want)
	}
	for _, e := range before {
		if gone := e.URL == u[0]; e.IsRemoved() != gone || e.Status().IsUsable == gone {
			t.Errorf("%s: left %v, usable %v", e, e.IsRemoved(), e.Status().IsUsable)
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

func TestDialVerifiesTheCluster(t *testing.T) {
	for name, test := range map[string]struct {
		serves, pinned uint64
		err            string
	}{
		"not pinned":         {serves: 8},
		"the pinned cluster": {serves: 7, pinned: 7},
		"another cluster":    {serves: 8, pinned: 7, err: ": a member of cluster 0000000000000008 answered instead of cluster 0000000000000007"},
		"no cluster ID":      {pinned: 7, err: ": the response has no cluster ID"},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMember(t)
			m.ClusterID.Store(test.serves)
			d := newDirector(t, nil)
			d.Update([]member.Member{{ClusterID: member.ClusterID(test.pinned), ID: 1, Name: "m", ClientURLs: []string{m.URL}}})
			e := d.Endpoints()[0]
			c, err := e.Dial(t.Context(), "http/1.1")
			if err == nil {
				_ = c.Close()
			}
			if test.err == "" && err == nil {
				return
			}
			var failed *state.DialError
			if !errors.As(err, &failed) || test.err == "" || !strings.HasSuffix(err.Error(), test.err) {
				t.Fatalf("got %v, want %q", err, test.err)
			}
			var foreign *member.WrongClusterError
			wait.Until(t, "the director has the same error", func() bool {
				return errors.As(e.Status().Reason, &foreign) == errors.As(err, &foreign) && !d.Snapshot().AnyUsable
			})
		})
	}
}

func TestEvidenceOfTwoURLs(t *testing.T) {
	d, list := unchecked(0), members("http://a:2379")
	list[0].ClientURLs = append(list[0].ClientURLs, "http://b:2379")
	d.Update(list)
	a, b, start := find(d, "http://a:2379"), find(d, "http://b:2379"), time.Now().Add(-time.Hour)
	d.record(a, state.SawFailure, start)
	d.record(b, state.SawServing, start.Add(time.Minute))
	if seen := d.Evidence().Members[1]; seen.IsBad() {
		t.Errorf("one URL works, but got %+v", seen)
	}
	d.record(b, state.SawFailure, start.Add(2*time.Minute))
	if since := d.Evidence().Members[1].Since(); since == nil || !since.Equal(start.Add(2*time.Minute)) {
		t.Errorf("got %v, want the time of the second failure", since)
	}
}

// slowNetwork takes a second to notice that a dial was cancelled.
type slowNetwork struct{ open atomic.Int64 }

func (n *slowNetwork) Dial(ctx context.Context, _, _ string, _ time.Duration) (net.Conn, error) {
	n.open.Add(1)
	defer n.open.Add(-1)
	<-ctx.Done()
	time.Sleep(time.Second)
	return nil, ctx.Err()
}

func TestRunOutlastsItsGoroutines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network, ready := &slowNetwork{}, make(chan struct{})
		d := &Director{Options: probe.Options{Network: network}, Logger: slog.New(slog.DiscardHandler)}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		go func() {
			<-ready
			d.Update(members(urls(3)...))
			d.await(nil, forever, func(*view) bool { return false }) // the test can't end unless this does
		}()
		began := time.Now()
		d.Run(ctx, ready)
		if n := network.open.Load(); n != 0 || time.Since(began) != 2*time.Second {
			t.Errorf("Run has returned after %v, with %d open probes", time.Since(began), n)
		}
	})
}
