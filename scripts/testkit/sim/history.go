package sim

import (
	"cmp"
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
	applied := map[string]int{} // by value
	for _, event := range events {
		applied[string(event.Kv.Value)]++
	}
	for _, call := range calls {
		switch times := applied[call.value]; {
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
	for key, operations := range operationsByKey(calls, events) {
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

// operationsByKey returns the linearizable operations. Two things keep the search from taking exponential time. The
// cluster's events tell which writes with an unknown outcome were applied, and what each write has replaced. And of
// the reads of one value, only the first to end and the last to start count: if they fit, all others do.
func operationsByKey(calls []*Call, events []*mvccpb.Event) map[string][]porcupine.Operation {
	writes, reads := map[string]*Call{}, map[[2]string][]*Call{} // by value, and by key and value
	for _, call := range calls {
		writes[call.value] = call
		if found := [2]string{call.key, call.read}; call.Err == nil && !call.isStored && call.op != getLocal {
			reads[found] = append(reads[found], call)
		}
	}
	byKey := map[string][]porcupine.Operation{}
	add := func(key string, s step, call *Call) {
		op := porcupine.Operation{Input: s, Return: math.MaxInt64} // a write that no call has made may happen at any time
		if call != nil {
			op.Call = call.start
		}
		if call != nil && call.Err == nil {
			op.Return = call.end
		}
		byKey[key] = append(byKey[key], op)
	}
	for _, e := range events {
		add(string(e.Kv.Key), step{string(e.GetPrevKv().GetValue()), string(e.Kv.Value)}, writes[string(e.Kv.Value)])
	}
	for _, same := range reads {
		first, last := slices.MinFunc(same, func(a, b *Call) int { return cmp.Compare(a.end, b.end) }), same[len(same)-1]
		add(first.key, step{first.read, first.read}, first)
		add(last.key, step{last.read, last.read}, last)
	}
	return byKey
}
