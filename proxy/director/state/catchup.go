package state

import "etcdops/proxy/director/timers"

// A client that moves by choice must not go back in time: the new member may not have applied its last write yet. The
// member has all of the client's writes once it has answered a linearizable read that began after the client's last
// response. These reads are numbered across all endpoints, so Snapshot.CatchUps tells which reads begin later.

// Progress has the results of an endpoint's catch-up reads.
type Progress struct {
	CaughtUp uint64 // the number of the last read that has succeeded
	Failures uint64 // how many reads have failed in total
}

type catchUp struct {
	Progress
	wanted uint64 // the lowest number that satisfies all waiting calls
	probe  ProbeID
}

// CatchUpRequested asks for a read with a higher number than After. Calls that wait at the same time share one read.
type CatchUpRequested struct {
	Endpoint ID
	After    uint64
}

func (r CatchUpRequested) apply(m *Machine) {
	if e := m.find(r.Endpoint); e != nil {
		e.catchUp.wanted = max(e.catchUp.wanted, r.After+1)
	}
}

func (m *Machine) advanceCatchUp(e *endpoint) {
	switch c := &e.catchUp; {
	case c.probe != 0 || c.CaughtUp >= c.wanted: // a read is already running, or no call waits for one
	case e.link == nil:
		m.failCatchUp(e)
	default:
		m.catchUps++
		number := m.catchUps
		m.start(&c.probe, e, m.promptProbe(Read), func(r Result) {
			if r.Err != nil {
				m.failCatchUp(e)
			} else {
				c.CaughtUp = number
			}
		})
	}
}

// failCatchUp ends all moves to the endpoint, and keeps other clients from trying the same. In a cluster that is
// slow everywhere, such a failure is usual, so the check depends on the budget.
func (m *Machine) failCatchUp(e *endpoint) {
	e.catchUp.wanted = 0
	e.catchUp.Failures++
	e.warmAt = m.now.Add(timers.WarmUp)
	if !m.isOverBudget() {
		m.requestCheck(e)
	}
}

// promptProbe returns a probe on the link that a working member answers in time, with the leader's help.
func (m *Machine) promptProbe(q Question) Probe {
	return Probe{Question: q, Timeout: m.viaLeader(timers.PromptOnLink)}
}
