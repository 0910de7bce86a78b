package director

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"sync"
	"time"

	"etcdops/proxy/director/state"
)

// loop feeds the state machine one event at a time, and performs its actions. The goroutine that reports an event also
// runs the step. So that goroutine sees the effect in the next snapshot that it reads, and no queue of events can grow.
type loop struct {
	// mu is the last lock in any order: its holder never blocks, logs, or calls a relay.
	mu        sync.Mutex
	machine   *state.Machine
	timer     *time.Timer // the timer that fires at state.Output.WakeAt
	endpoints map[state.ID]*Endpoint
	probes    map[state.ProbeID]context.CancelCauseFunc
	ctx       context.Context // the context of Run; no probe starts before Run
	isStopped bool

	tasks sync.WaitGroup
}

// Run lets time pass for the state machine. It closes ready once Update may be called. When ctx is done, it ends all
// waiting, and returns after the director's last goroutine.
func (d *Director) Run(ctx context.Context, ready chan<- struct{}) {
	l := &d.loop
	d.Report(state.Tick{})
	l.mu.Lock()
	l.ctx = ctx
	l.mu.Unlock()
	close(ready)

	for ctx.Err() == nil {
		select {
		case <-l.timer.C:
			d.Report(state.Tick{})
		case <-ctx.Done():
		}
	}

	l.mu.Lock()
	l.isStopped = true
	d.publish(d.view.Load().Snapshot)
	l.mu.Unlock()
	l.tasks.Wait()
}

// Report passes an event to the state machine. When it returns, the snapshot shows the result.
func (d *Director) Report(event state.Event) {
	for _, effect := range d.step(event) {
		effect()
	}
}

// step returns the parts of the actions that have to happen without the lock.
func (d *Director) step(event state.Event) (effects []func()) {
	l := &d.loop
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.machine == nil {
		l.machine = state.New(d.Config, rand.New(rand.NewPCG(rand.Uint64(), rand.Uint64())))
		l.timer = time.NewTimer(forever)
		l.endpoints, l.probes = map[state.ID]*Endpoint{}, map[state.ProbeID]context.CancelCauseFunc{}
	}

	for l.ctx == nil || l.ctx.Err() == nil {
		usage := make(map[state.ID]state.Usage, len(l.endpoints))
		for id, e := range l.endpoints {
			usage[id] = e.usage()
		}
		out := l.machine.Step(time.Now(), usage, event)
		for _, action := range out.Actions {
			if effect := d.perform(action); effect != nil {
				effects = append(effects, effect)
			}
		}

		if v := d.view.Load(); v != nil && v.Snapshot == out.Snapshot {
			if !out.WakeAt.IsZero() {
				l.timer.Reset(time.Until(out.WakeAt))
			}
			break
		}
		d.publish(out.Snapshot)
		event = state.Tick{} // a counter may have changed while the old snapshot didn't ask for a Tick
	}
	return effects
}

// perform does an action, or returns a function that completes it.
func (d *Director) perform(action state.Action) (effect func()) {
	l := &d.loop
	switch a := action.(type) {
	case state.Probe:
		return d.startProbe(a)
	case state.CancelProbe:
		if cancel := l.probes[a.ID]; cancel != nil {
			return func() { cancel(a.Cause) }
		}
	case state.AddEndpoint:
		l.endpoints[a.Endpoint] = d.newEndpoint(a)
	case state.ForgetEndpoint:
		delete(l.endpoints, a.Endpoint)
	case state.RemoveEndpoint:
		return d.tellRelays(a.Endpoint, Relay.RemoveEndpoint)
	case state.ReleaseMember:
		return d.tellRelays(a.Endpoint, Relay.ReleaseMember)
	case state.EndExposedWatches:
		return d.tellRelays(a.Endpoint, Relay.EndExposedWatches)
	case state.DrainCalls:
		return d.tellRelays(a.Endpoint, func(r Relay, e *Endpoint) { r.DrainCalls(e, a.Class, a.Cause) })
	case state.ProbeConnections:
		return d.tellRelays(0, func(r Relay, _ *Endpoint) { r.ProbeConnections(a.Since) })
	case state.RefreshList:
		select {
		case d.Changed <- struct{}{}:
		default:
		}
	case state.Record:
		d.record(l.endpoints[a.Endpoint], a.Observation, a.At)
	case state.RecordRead:
		l.endpoints[a.Endpoint].countRead(time.Now(), a.Took)
	case state.Log:
		log := d.Logger.Info
		if a.Level == slog.LevelWarn {
			log = d.Logger.Warn
		}
		return func() { log(a.Message, a.Args...) }
	}
	return nil
}

func (d *Director) startProbe(p state.Probe) (effect func()) {
	l := &d.loop
	if l.ctx == nil {
		return nil
	}
	ctx, cancel := context.WithCancelCause(l.ctx)
	l.probes[p.ID] = cancel
	target := l.endpoints[p.Endpoint].target
	return l.task(func() {
		target.Run(ctx, p)
		cancel(nil)
		l.mu.Lock()
		defer l.mu.Unlock()
		delete(l.probes, p.ID)
	})
}

// tellRelays uses a goroutine, because the event's reporter may hold a relay's lock.
func (d *Director) tellRelays(id state.ID, tell func(Relay, *Endpoint)) (effect func()) {
	e := d.loop.endpoints[id]
	return d.loop.task(func() {
		for _, r := range d.Relays {
			tell(r, e)
		}
	})
}

// inBackground runs f in a goroutine, unless Run has ended.
func (d *Director) inBackground(f func()) {
	d.loop.mu.Lock()
	defer d.loop.mu.Unlock()
	if !d.loop.isStopped {
		d.loop.task(f)()
	}
}

// task returns a function that runs f in a goroutine, for which Run waits.
func (l *loop) task(f func()) (start func()) {
	l.tasks.Add(1)
	return func() {
		go func() {
			defer l.tasks.Done()
			f()
		}()
	}
}
