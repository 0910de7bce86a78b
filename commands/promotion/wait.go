package promotion

import (
	"context"
	"errors"
	"time"

	"etcdops/commands/control"
	"etcdops/discover/clock"
	"etcdops/discover/quote"
)

// retryInterval is the time between two attempts with --wait.
const retryInterval = time.Second

// errBusy ends an attempt that has changed nothing, and will be repeated.
var errBusy = errors.New("another change is in the way")

// attempt promotes or demotes, beginning in a state.
type attempt func(*command, context.Context, *control.State) error

// repeat makes attempts until one doesn't return errBusy. Each has its own plan, because the members have changed.
func (d *command) repeat(ctx context.Context, state *control.State, change attempt) error {
	d.deadline = time.Now().Add(d.opts.Wait)
	for request := d.opts.Request; ; d.opts.Request, d.lines = request, 0 {
		err := change(d, ctx, state)
		if !errors.Is(err, errBusy) {
			return err
		}
		if clock.Sleep(ctx, retryInterval) != nil {
			return ctx.Err()
		}
		if state, err = d.state(ctx); err != nil {
			return d.proxy.Failure(ctx, err)
		}
	}
}

// waitsFor reports whether --wait has time left for a problem that will end by itself, and tells the operator.
func (d *command) waitsFor(problem string) bool {
	hasTime := time.Now().Before(d.deadline)
	switch {
	case hasTime && problem != d.awaited:
		d.awaited = problem
		d.sayf("waiting: %s", quote.OneLine(problem))
	case !hasTime && d.opts.Wait > 0:
		d.sayf("stopped waiting after %v", d.opts.Wait)
	}
	return hasTime
}
