package sim

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/anishathalye/porcupine"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

// history is the calls of all clients. This file compares it with what the cluster has applied.
type history struct {
	clock atomic.Int64 // orders the starts and ends of calls, many of which have the same simulated time

	mu    sync.Mutex
	calls []*Call
}

func (h *history) begin(call *Call) {
	h.mu.Lock()
	defer h.mu.Unlock()
	call.start = h.clock.Add(1)
	call.value = fmt.Sprint("v", len(h.calls))
	h.calls = append(h.calls, call)
}

func (h *history) all() []*Call {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.calls
}

// violations returns the laws that calls have broken. All calls and faults must have ended.
func violations(calls []*Call, events []*mvccpb.Event, faults []*Fault) (found []string) {
	applied := map[string][]*mvccpb.Event{} // by value
	for _, event := range events {
		applied[string(event.Kv.Value)] = append(applied[string(event.Kv.Value)], event)
	}
	for _, call := range calls {
		switch times := len(applied[call.value]); {
		case times > 1:
			found = append(found, fmt.Sprintf("a write was applied %d times: %v", times, call))
		case times == 0 && call.isStored:
			found = append(found, fmt.Sprintf("a confirmed write wasn't applied: %v", call))
		case times == 1 && call.isSaidNotApplied():
			found = append(found, fmt.Sprintf("a write was applied, but its client was told otherwise: %v", call))
		case call.missesOwnWrite() && !mayHaveFailedOver(call, faults):
			found = append(found, fmt.Sprintf("a client hasn't read its own write: %v; then %v", call.after, call))
		}
	}
	for key, operations := range operationsByKey(calls, applied) {
		if !porcupine.CheckOperations(register, operations) {
			found = append(found, fmt.Sprintf("the history of %.20s isn't linearizable", key))
		}
	}
	return found
}

// notApplied are parts of the errors after which a client may repeat a write.
var notApplied = []string{"was not sent", "no member answered", "there is no address available", "raft proposal dropped", "etcdserver: no leader"}

func (call *Call) isSaidNotApplied() bool {
	if call.Err == nil {
		return !call.isStored
	}
	return slices.ContainsFunc(notApplied, func(text string) bool { return strings.Contains(call.Err.Error(), text) })
}

// A direct client takes the members in turn, so it has no such guarantee.
func (call *Call) missesOwnWrite() bool {
	return call.client.API != Direct && call.Err == nil && call.after != nil && call.revision < call.after.revision
}

// noticeTime is how long after its end a fault may still force a move: a lost connection is noticed after 25 s.
const noticeTime = 30 * time.Second

// mayHaveFailedOver reports whether a fault may have forced the client to another member since its last write.
// Otherwise, any move was the proxy's choice.
func mayHaveFailedOver(read *Call, faults []*Fault) bool {
	return slices.ContainsFunc(faults, func(f *Fault) bool {
		return !f.isHarmless && !f.began.After(read.began.Add(read.Took)) && f.ended.Add(noticeTime).After(read.after.began)
	})
}

// step is an operation on a key: it has found one value, and left the same or another one.
type step struct{ found, left string }

// register is the specification of one key.
var register = porcupine.Model{
	Init: func() any { return "" },
	Step: func(value, input, _ any) (bool, any) { return input.(step).found == value, input.(step).left },
}

// operationsByKey returns the linearizable operations. The cluster's events tell which writes with an unknown outcome
// were applied, and what each write has replaced. Without that, the search would take exponential time.
func operationsByKey(calls []*Call, applied map[string][]*mvccpb.Event) map[string][]porcupine.Operation {
	byKey := map[string][]porcupine.Operation{}
	for _, call := range calls {
		op := porcupine.Operation{Input: step{call.read, call.read}, Call: call.start, Return: call.end}
		if call.Err != nil {
			op.Return = math.MaxInt64
		}
		if events := applied[call.value]; len(events) > 0 {
			op.Input = step{string(events[0].GetPrevKv().GetValue()), call.value}
		} else if call.Err != nil || call.op == getLocal {
			continue
		}
		byKey[call.key] = append(byKey[call.key], op)
	}
	return byKey
}
