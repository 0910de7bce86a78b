package sim

import (
	"fmt"
	"time"

	"etcdops/scripts/testkit/memnet"
	"etcdops/scripts/testkit/sim/model"
)

// harmlessDelay is a delay of the disk with which a member passes all of the proxy's checks.
const harmlessDelay = 200 * time.Millisecond

// Fault is something that is wrong until End is called, or the scenario is over.
type Fault struct {
	w            *World
	name         string
	repair       func()
	began, ended time.Time
	isHarmless   bool // it forces no client to move
}

// fault calls set with true now, and with false when the fault ends.
func (w *World) fault(what string, set func(isBroken bool)) *Fault {
	f := &Fault{w: w, name: what, repair: func() { set(false) }, began: time.Now()}
	w.faults = append(w.faults, f)
	w.timeline.add("FAULT", "%s", f.name)
	set(true)
	return f
}

// event is a fault that needs no repair.
func (w *World) event(what string, cause func()) {
	w.fault(what, func(bool) { cause() }).ended = time.Now()
}

// End repairs the fault, and starts the member again if it has exited.
func (f *Fault) End() {
	if f.ended.IsZero() {
		f.repair()
		f.ended = time.Now()
		f.w.timeline.add("REPAIRED", "%s", f.name)
	}
}

// For waits, and then ends the fault.
func (f *Fault) For(d time.Duration) {
	time.Sleep(d)
	f.End()
}

// Crash kills a member's process, whose connections are closed.
func (w *World) Crash(m *model.Member) *Fault {
	return w.fault(m.Name+" crashes", either(m.Kill, m.Start))
}

// Stop sends SIGTERM. Its End waits for the exit as long as a service manager might, and then kills the process.
func (w *World) Stop(m *model.Member) *Fault {
	exited := make(chan struct{})
	return w.fault(m.Name+" stops", either(func() {
		go func() {
			m.Stop()
			w.timeline.add(m.Name, "has exited")
			close(exited)
		}()
	}, func() {
		defer time.AfterFunc(30*time.Second, m.Kill).Stop()
		<-exited
		m.Start()
	}))
}

// Pause freezes a member's process. Its machine still accepts connections and data.
func (w *World) Pause(m *model.Member) *Fault { return w.fault(m.Name+" pauses", m.SetPaused) }

// PowerOff kills a member's machine, so that no connection is closed.
func (w *World) PowerOff(m *model.Member) *Fault {
	return w.fault(m.Name+" loses power", either(func() { m.Machine.PowerOff(); m.Kill() }, func() { m.Machine.PowerOn(); m.Start() }))
}

// Partition cuts a member off from the other members. Clients on other machines still reach it.
func (w *World) Partition(m *model.Member) *Fault {
	return w.fault(m.Name+" is cut off from the other members", func(isBroken bool) {
		for _, other := range w.Cluster.Members {
			if other != m {
				w.network.Change(m.Machine, other.Machine, func(p *memnet.Path) { p.Silent = isBroken })
			}
		}
	})
}

// SlowDisk makes each sync of a member's log take longer.
func (w *World) SlowDisk(m *model.Member, delay time.Duration) *Fault {
	f := w.fault(fmt.Sprint(m.Name, " syncs in ", delay), either(func() { m.SetDiskDelay(delay) }, func() { m.SetDiskDelay(0) }))
	f.isHarmless = delay <= harmlessDelay
	return f
}

// Remove removes a running member from the cluster.
func (w *World) Remove(m *model.Member) { w.event(m.Name+" is removed", m.Remove) }

// MoveLeader makes a member the leader, which no proxy can see coming.
func (w *World) MoveLeader(to *model.Member) { w.event(to.Name+" is made the leader", to.Lead) }

// The next faults are between a member and the machine of the proxy and the clients.

// Delay sets the time that a packet needs in each direction.
func (w *World) Delay(m *model.Member, delay time.Duration) *Fault {
	f := w.changePath(m, fmt.Sprint("is ", delay, " away"), memnet.Path{Delay: delay})
	f.isHarmless = 4*delay <= harmlessDelay
	return f
}

// LosePackets drops a share of the packets.
func (w *World) LosePackets(m *model.Member, share float64) *Fault {
	return w.changePath(m, fmt.Sprintf("loses %.0f %% of the clients' packets", 100*share), memnet.Path{Delay: usualDelay, Loss: share})
}

// Silence drops all packets.
func (w *World) Silence(m *model.Member) *Fault {
	return w.changePath(m, "is cut off from the clients", memnet.Path{Delay: usualDelay, Silent: true})
}

// Refuse answers all packets with a reset.
func (w *World) Refuse(m *model.Member) *Fault {
	return w.changePath(m, "refuses the clients", memnet.Path{Delay: usualDelay, Refuses: true})
}

// LoseConnections makes the open connections silent, while new ones work.
func (w *World) LoseConnections(m *model.Member) {
	w.event(m.Name+" loses the clients' connections", func() { w.network.LoseConnections(w.machine, m.Machine) })
}

// ResetConnections resets the open connections.
func (w *World) ResetConnections(m *model.Member) {
	w.event(m.Name+" has the clients' connections reset", func() { w.network.ResetConnections(w.machine, m.Machine) })
}

// changePath replaces any earlier fault of the same path.
func (w *World) changePath(m *model.Member, what string, broken memnet.Path) *Fault {
	set := func(to memnet.Path) func() {
		return func() { w.network.Change(w.machine, m.Machine, func(p *memnet.Path) { *p = to }) }
	}
	return w.fault(m.Name+" "+what, either(set(broken), set(memnet.Path{Delay: usualDelay})))
}

func either(cause, repair func()) func(isBroken bool) {
	return func(isBroken bool) {
		if isBroken {
			cause()
		} else {
			repair()
		}
	}
}
