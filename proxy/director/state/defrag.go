package state

import (
	"errors"
	"syscall"
	"time"

	"etcdops/proxy/director/timers"
)

// Defrag is the defragmentation that this proxy has sent to a member. There is only one at a time, because the member
// serves nobody meanwhile, and can't cancel it (server/etcdserver/api/v3rpc/maintenance.go). The zero value is none.
type Defrag struct {
	Ticket uint64
	Member string
	Began  time.Time
}

type defrag struct {
	Defrag
	endpoint *endpoint
	probe    ProbeID
	probeAt  time.Time // zero unless the response was lost
}

type (
	// DefragRequested asks for the turn. The call has the turn if Snapshot.Defrag then has the call's ticket, which
	// must be unique.
	DefragRequested struct {
		Endpoint ID
		Ticket   uint64
	}
	// DefragEnded reports the end of that call. MayContinue means that the member's response was lost.
	DefragEnded struct{ MayContinue bool }
)

func (r DefragRequested) apply(m *Machine) {
	if e := m.find(r.Endpoint); e != nil && m.defrag.endpoint == nil {
		m.defrag = defrag{Defrag: Defrag{r.Ticket, e.member.Name, m.now}, endpoint: e}
		m.info("defragmentation requested", "endpoint", e.String())
	}
}

func (d DefragEnded) apply(m *Machine) {
	if d.MayContinue {
		m.defrag.probeAt = m.now.Add(timers.Overdue) // the member may not have begun yet
	} else {
		m.endDefrag()
	}
}

// advanceDefrag ends a defragmentation without a response once its member answers reads, has exited, or has left.
func (m *Machine) advanceDefrag() {
	switch d := &m.defrag; {
	case d.probeAt.IsZero(): // no defragmentation is running, or its response is still expected
	case d.endpoint.state == Removed:
		m.endDefrag()
	case d.probe == 0 && m.dueOrWake(d.probeAt):
		m.start(&d.probe, d.endpoint, Probe{Question: Read, NewConn: true, Timeout: m.checkTimeout(d.endpoint)}, func(r Result) {
			DefragEnded{MayContinue: r.Err != nil && !errors.Is(r.Err, syscall.ECONNREFUSED)}.apply(m)
		})
	}
}

func (m *Machine) endDefrag() {
	d := &m.defrag
	m.info("defragmentation ended", "endpoint", d.endpoint.String(), "took", m.now.Sub(d.Began).Round(time.Millisecond))
	m.cancel(&d.probe)
	d.endpoint.check.isWanted = true // so that the member gets requests again
	*d = defrag{}
}
