package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
)

// Figures are what clients have noticed. Calls that a client has cancelled don't count as failed.
type Figures struct {
	Calls, FailedWrites, FailedReads, LostLeases int
	// Stalls has the longest time without a successful write, for each client that keeps writing. It is sorted.
	Stalls []time.Duration
}

// Figures returns the figures of all clients with an API, so far.
func (w *World) Figures(api API) (f Figures) {
	for _, c := range w.clients {
		if c.API == api && !c.isForeign {
			f.Add(c.figures())
		}
	}
	return f
}

func (c *Client) figures() (f Figures) {
	var stall time.Duration
	var last time.Time
	for _, call := range c.w.history.all() {
		if call.client != c {
			continue
		}
		if last.IsZero() {
			last = call.began
		}
		if call.IsOpen() {
			stall = max(stall, time.Since(last))
			continue
		}
		f.Calls++
		ended := call.began.Add(call.Took)
		stall = max(stall, ended.Sub(last))
		switch {
		case call.isStored:
			last = ended
		case call.hasFailed() && call.isWrite():
			f.FailedWrites++
		case call.hasFailed():
			f.FailedReads++
		}
	}
	if c.isLooping {
		f.Stalls = []time.Duration{stall}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	f.LostLeases = len(c.lostLeases)
	return f
}

func (call *Call) hasFailed() bool { return call.Err != nil && !errors.Is(call.Err, context.Canceled) }

// Add adds the figures of more clients.
func (f *Figures) Add(more Figures) {
	f.Calls += more.Calls
	f.FailedWrites += more.FailedWrites
	f.FailedReads += more.FailedReads
	f.LostLeases += more.LostLeases
	f.Stalls = append(f.Stalls, more.Stalls...)
	slices.Sort(f.Stalls)
}

// Failures returns the sum of failed calls and lost leases.
func (f Figures) Failures() int { return f.FailedWrites + f.FailedReads + f.LostLeases }

// MedianStall returns the median of Stalls, or 0.
func (f Figures) MedianStall() time.Duration { return f.stall(len(f.Stalls) / 2) }

// MaxStall returns the longest of Stalls, or 0.
func (f Figures) MaxStall() time.Duration { return f.stall(len(f.Stalls) - 1) }

func (f Figures) stall(i int) time.Duration {
	if len(f.Stalls) == 0 {
		return 0
	}
	return f.Stalls[i]
}

func (f Figures) String() string {
	return fmt.Sprintf("%d calls; failed: %d writes, %d reads; %d leases lost; stalls: median %.1f s, longest %.1f s",
		f.Calls, f.FailedWrites, f.FailedReads, f.LostLeases, f.MedianStall().Seconds(), f.MaxStall().Seconds())
}
