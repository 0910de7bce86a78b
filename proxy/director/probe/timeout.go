package probe

import (
	"context"
	"runtime"
	"time"

	"etcdops/proxy/director/state"
)

// yields is about how often a check has to wait for a processor: twice to send and twice to receive, for each of two questions.
const yields = 8

// yield lets the proxy's other goroutines run before a member counts as silent. An expired timer overtakes them, so a
// proxy that is short of CPU time would otherwise miss answers that have long arrived. An idle one needs microseconds.
func yield() {
	for range yields {
		runtime.Gosched()
	}
}

// withTimeout sets no deadline, because gRPC would send that to the member, whose error could then come first.
func withTimeout(ctx context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	timer := time.AfterFunc(timeout, func() {
		yield()
		cancel(state.ErrTimeout)
	})
	return ctx, func() {
		timer.Stop()
		cancel(nil)
	}
}
