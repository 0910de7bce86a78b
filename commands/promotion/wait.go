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
func (cmd *command) repeat(ctx context.Context, state *control.State, change attempt) error {
	cmd.deadline = time.Now().Add(cmd.opts.Wait)
	for request := cmd.opts.Request; ; cmd.opts.Request, cmd.lines = request, 0 {
		err := change(cmd, ctx, state)
		if !errors.Is(err, errBusy) {
			return err
		}
		if clock.Sleep(ctx, retryInterval) != nil {
			return ctx.Err()
		}
		if state, err = cmd.state(ctx); err != nil {
			return cmd.proxy.Failure(ctx, err)
		}
	}
}

// waitsFor reports whether --wait has time left for a problem that will end by itself, and tells the operator.
func (cmd *command) waitsFor(problem string) bool {
	hasTime := time.Now().Before(cmd.deadline)
	switch {
	case hasTime && problem != cmd.awaited:
		cmd.awaited = problem
		cmd.sayf("waiting: %s", quote.OneLine(problem))
	case !hasTime && cmd.opts.Wait > 0:
		cmd.sayf("stopped waiting after %v", cmd.opts.Wait)
	}
	return hasTime
}
