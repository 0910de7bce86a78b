package director

import (
	"math"
	"slices"
	"sync"
	"time"

	"etcdops/proxy/director/state"
)

// view is a snapshot with the Endpoint for each status.
type view struct {
	*state.Snapshot
	endpoints []*Endpoint // the endpoints, in the order of Snapshot.Endpoints
	isLast    bool        // Run has ended
	// replaced is closed when there is a newer view. Its receivers are the director's only wait queue.
	replaced chan struct{}
	requests sync.Map // the requested events, as a map from state.Event to *sync.Once; see Director.request
}

func (v *view) endpoint(s *state.Status) *Endpoint { return v.endpoints[slices.Index(v.Endpoints, s)] }

func (v *view) status(e *Endpoint) *state.Status { return v.Find(e.id) }

func (d *Director) current() *view {
	if d.view.Load() == nil {
		d.Report(state.Tick{})
	}
	return d.view.Load()
}

// publish replaces the view, and wakes the queue. The caller must hold loop.mu.
func (d *Director) publish(s *state.Snapshot) {
	v := &view{Snapshot: s, isLast: d.loop.isStopped, replaced: make(chan struct{})}
	for _, status := range s.Endpoints {
		v.endpoints = append(v.endpoints, d.loop.endpoints[status.ID])
	}
	if old := d.view.Swap(v); old != nil {
		close(old.replaced)
	}
}

// request is like Report, for an event that adds nothing if it is repeated while the view is the same. Only the first
// call reports it. Otherwise, the results of probes would queue behind a backlog of calls, and members would seem slow.
// If the event's effect depends on the time, the caller must first ask the snapshot whether it is due.
func (d *Director) request(v *view, event state.Event) {
	once, _ := v.requests.LoadOrStore(event, new(sync.Once))
	once.(*sync.Once).Do(func() { d.Report(event) })
}

// WakeCalls makes the waiting calls notice a change that isn't part of a snapshot, such as a new result of
// Owner.Unavailable. Call it only after Run is ready.
func (d *Director) WakeCalls() {
	d.loop.mu.Lock()
	defer d.loop.mu.Unlock()
	d.publish(d.view.Load().Snapshot)
}

const forever time.Duration = math.MaxInt64

// await blocks until isOver reports true. It asks at once, for each new view, and when it receives from wake, which may
// be nil. It returns false after the timeout, or when Run has ended.
func (d *Director) await(wake <-chan struct{}, timeout time.Duration, isOver func(*view) bool) bool {
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	for v := d.current(); !isOver(v); v = d.current() {
		if v.isLast {
			return false
		}
		select {
		case <-v.replaced:
		case <-wake:
		case <-timer.C:
			return false
		}
	}
	return true
}
