package director

import (
	"fmt"
	"sync/atomic"
	"time"

	"etcdops/proxy/director/state"
)

// Defrag is a call's turn to defragment a member: see state.Defrag. The relays keep such a request open even if its
// client leaves or its endpoint is drained, to learn when it ends.
type Defrag struct{ d *Director }

var defragTickets atomic.Uint64

// awaitDefragTurn returns nothing if the call has to choose again. A client that never completes its request must not
// block the others, so it gets no turn before that.
func (c *Call) awaitDefragTurn(e *Endpoint) (*Endpoint, *Failure) {
	c.wait(forever, func(_ *view, client ClientStatus) bool { return !client.IsSending })
	ticket := defragTickets.Add(1)
	var running state.Defrag
	isInTime := c.wait(c.timeLeft(time.Now()), func(v *view, _ ClientStatus) bool {
		if v.Defrag.Ticket == 0 {
			e.d.Report(state.DefragRequested{Endpoint: e.id, Ticket: ticket})
		}
		running = e.d.current().Defrag
		return running.Ticket == ticket || running.Ticket == 0
	})
	switch {
	case running.Ticket == ticket:
		c.history.defrag, c.wasUsable = &Defrag{e.d}, false // the last defragmentation may have failed its check
		return e, nil
	case isInTime:
		return nil, nil
	}
	return nil, &Failure{Code: DefragBusy, Err: fmt.Errorf(
		"etcdops: %s has not finished the defragmentation that began %v ago: try again later, with a longer time limit",
		running.Member, time.Since(running.Began).Round(time.Second))}
}

// TakeDefrag returns the turn that Pick has got, or nil for other calls. The caller must end it.
func (c *Call) TakeDefrag() (turn *Defrag) {
	if h := c.history; h != nil {
		turn, h.defrag = h.defrag, nil
	}
	return turn
}

// End allows the next defragmentation. mayContinue means that the member's response was lost. f may be nil.
func (f *Defrag) End(mayContinue bool) {
	if f != nil {
		f.d.Report(state.DefragEnded{MayContinue: mayContinue})
	}
}
