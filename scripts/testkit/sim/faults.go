package sim

import (
	"fmt"
	"time"

	"etcdops/scripts/testkit/memnet"
	"etcdops/scripts/testkit/sim/model"
)

// harmlessDelay is a delay of the disk with which a member passes all of the proxy's checks.
const harmlessDelay = 200 * time.Millisecond

// Fault is something that is wrong until End is called, or the scenario is over. Faults may overlap.
type Fault struct {
	w            *World
	name         string
	repair       func()
	began, ended time.Time
	isHarmless   bool // it forces no client to move

	member *model.Member // nil unless the fault has an effect
	effect func(*condition)
}

// condition is the sum of a member's faults.
type condition struct {
	isDown, isOff, isPaused, isCutOff bool
	diskDelay                         time.Duration
	toClients                         memnet.Path
}

// Crash kills a member's process, whose connections are closed.
func (w *World) Crash(m *model.Member) *Fault {
	defer m.Kill()
	return w.affect(m, "crashes", func(c *condition) { c.isDown = true })
}

// Stop sends SIGTERM. Its End waits for the exit as long as a service manager might, and then kills the process.
func (w *World) Stop(m *model.Member) *Fault {
	f, exited := w.affect(m, "stops", func(c *condition) { c.isDown = true }), make(chan struct{})
	go func() {
		m.Stop()
		w.timeline.add(m.Name, "has exited")
		close(exited)
	}()
	f.repair = func() {
		defer time.AfterFunc(30*time.Second, m.Kill).Stop()
		<-exited
	}
	return f
}

// Pause freezes a member's process. Its machine still accepts connections and data.
func (w *World) Pause(m *model.Member) *Fault {
	return w.affect(m, "pauses", func(c *condition) { c.isPaused = true })
}

// PowerOff kills a member's machine, so that no connection is closed.
func (w *World) PowerOff(m *model.Member) *Fault {
	defer m.Kill()
	return w.affect(m, "loses power", func(c *condition) { c.isDown, c.isOff = true, true })
}

// Partition cuts a member off from the other members. Clients on other machines still reach it.
func (w *World) Partition(m *model.Member) *Fault {
	return w.affect(m, "is cut off from the other members", func(c *condition) { c.isCutOff = true })
}

// SlowDisk makes each sync of a member's log take longer.
func (w *World) SlowDisk(m *model.Member, delay time.Duration) *Fault {
	f := w.affect(m, fmt.Sprint("syncs in ", delay), func(c *condition) { c.diskDelay = delay })
	f.isHarmless = delay <= harmlessDelay
	return f
}

// SlowDisks is SlowDisk for all members, until the scenario is over.
func (w *World) SlowDisks(delay time.Duration) {
	for _, m := range w.Cluster.Members {
		w.SlowDisk(m, delay)
	}
}

// Remove proposes to remove a member. Without a working leader, nothing happens.
func (w *World) Remove(m *model.Member) { w.event(m.Name+" is removed", m.Remove) }

// MoveLeader asks the leader to hand over, which no proxy can see coming. It returns when that has worked or timed out.
func (w *World) MoveLeader(to *model.Member) { w.event(to.Name+" is asked to lead", to.Lead) }

// Delay sets the time for a packet between a member and the clients' machine.
func (w *World) Delay(m *model.Member, delay time.Duration) *Fault {
	f := w.affect(m, fmt.Sprint("is ", delay, " away"), func(c *condition) { c.toClients.Delay = delay })
	f.isHarmless = 4*delay <= harmlessDelay
	return f
}

// LosePackets drops a share of the packets between a member and the clients' machine.
func (w *World) LosePackets(m *model.Member, share float64) *Fault {
	return w.affect(m, fmt.Sprintf("loses %.0f %% of the clients' packets", 100*share), func(c *condition) { c.toClients.Loss = share })
}

// Silence drops all packets between a member and the clients' machine.
func (w *World) Silence(m *model.Member) *Fault {
	return w.affect(m, "is cut off from the clients", func(c *condition) { c.toClients.Silent = true })
}

// Refuse answers all packets between a member and the clients' machine with a reset.
func (w *World) Refuse(m *model.Member) *Fault {
	return w.affect(m, "refuses the clients", func(c *condition) { c.toClients.Refuses = true })
}

// LoseConnections makes the open connections between a member and the clients' machine silent. New ones work.
func (w *World) LoseConnections(m *model.Member) {
	w.event(m.Name+" loses the clients' connections", func() { w.network.LoseConnections(w.machine, m.Machine) })
}

// ResetConnections resets the open connections between a member and the clients' machine.
func (w *World) ResetConnections(m *model.Member) {
	w.event(m.Name+" has the clients' connections reset", func() { w.network.ResetConnections(w.machine, m.Machine) })
}

// End repairs the fault. A member that has exited starts again, unless another fault keeps it down.
func (f *Fault) End() {
	if !f.ended.IsZero() {
		return
	}
	f.repair()
	f.ended = time.Now()
	f.w.timeline.add("REPAIRED", "%s", f.name)
	if f.member != nil {
		f.w.apply(f.member)
	}
}

// For waits, and then ends the fault.
func (f *Fault) For(d time.Duration) {
	time.Sleep(d)
	f.End()
}

// fault records a fault, and causes it.
func (w *World) fault(what string, cause, repair func()) *Fault {
	f := &Fault{w: w, name: what, repair: repair, began: time.Now()}
	w.faults = append(w.faults, f)
	w.timeline.add("FAULT", "%s", what)
	cause()
	return f
}

// event is a fault that needs no repair.
func (w *World) event(what string, cause func()) {
	f := w.fault(what, cause, nil)
	f.ended = time.Now()
}

// affect begins a fault that changes a member's condition.
func (w *World) affect(m *model.Member, what string, effect func(*condition)) *Fault {
	f := w.fault(m.Name+" "+what, func() {}, func() {})
	f.member, f.effect = m, effect
	w.apply(m)
	return f
}

// conditionOf adds up the faults that last. Of two delays, the later one counts.
func (w *World) conditionOf(m *model.Member) condition {
	c := condition{toClients: memnet.Path{Delay: usualDelay}}
	for _, f := range w.faults {
		if f.member == m && f.ended.IsZero() {
			f.effect(&c)
		}
	}
	return c
}

// apply puts a member and its paths into its condition.
func (w *World) apply(m *model.Member) {
	c := w.conditionOf(m)
	if c.isOff {
		m.Machine.PowerOff()
	} else {
		m.Machine.PowerOn()
	}
	w.network.Change(w.machine, m.Machine, func(p *memnet.Path) { *p = c.toClients })
	for _, other := range w.Cluster.Members {
		o := w.conditionOf(other)
		isSilenced := c.toClients.Silent && other.Machine == w.machine || o.toClients.Silent && m.Machine == w.machine
		if other != m {
			w.network.Change(m.Machine, other.Machine, func(p *memnet.Path) { p.Silent = c.isCutOff || o.isCutOff || isSilenced })
		}
	}
	if !c.isDown {
		m.Start()
	}
	m.SetPaused(c.isPaused)
	m.SetDiskDelay(c.diskDelay)
}
