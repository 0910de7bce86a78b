package promote_test

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"etcdops/promote"
)

// events records, in one order, the journal's entries ("add begin"), the cluster's changes ("add m3")
// and the calls to the agent and the proxy ("Hold").
type events struct {
	mu      sync.Mutex
	list    []string
	refused string
}

// try records an event and calls apply, unless the test has refused the event.
func (e *events) try(event string, apply func()) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if event == e.refused {
		e.list = append(e.list, event+" refused")
		return status.Error(codes.FailedPrecondition, event+" refused") // a code that isn't retried
	}
	e.list = append(e.list, event)
	apply()
	return nil
}

func (e *events) add(event string) { e.try(event, func() {}) }

// refuse makes an event fail until the next call. "" refuses nothing.
func (e *events) refuse(event string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.refused = event
}

// take returns the events since its last call.
func (e *events) take() string {
	e.mu.Lock()
	defer e.mu.Unlock()
	list := e.list
	e.list = nil
	return strings.Join(list, ", ")
}

// fakeAgent is an Agent and its Proxy. It doesn't record a StartProxy, StopProxy or Hold that changes nothing.
type fakeAgent struct {
	events      *events
	refresh     func()
	paused      func() // may be nil
	runs, holds atomic.Bool
}

func (a *fakeAgent) StartProxy() error {
	if a.runs.Load() {
		return nil
	}
	return a.events.try("StartProxy", func() { a.runs.Store(true) })
}

func (a *fakeAgent) StopProxy(context.Context) int {
	if a.runs.Swap(false) {
		a.events.add("StopProxy")
	}
	return 0
}

func (a *fakeAgent) Proxy() promote.Proxy {
	if !a.runs.Load() {
		return nil
	}
	return a
}

func (a *fakeAgent) RefreshSoon()       { a.refresh() }
func (a *fakeAgent) CanHandOver() error { return nil }
func (a *fakeAgent) Connections() int   { return 0 }

func (a *fakeAgent) Hold(context.Context) error {
	if a.holds.Load() {
		return nil
	}
	return a.events.try("Hold", func() { a.holds.Store(true) })
}

func (a *fakeAgent) Release(context.Context) error {
	return a.events.try("Release", func() { a.holds.Store(false) })
}

func (a *fakeAgent) HandOver(context.Context, ...string) error {
	return a.events.try("HandOver", func() { a.holds.Store(false) })
}

func (a *fakeAgent) Pause(context.Context) func() {
	if a.events.add("Pause"); a.paused != nil {
		a.paused()
	}
	return func() { a.events.add("Unpause") }
}
