package agent

import (
	"context"
	"os"
	"os/signal"
	"syscall"
	"time"
)

// sameSignal is the time within which two signals count as one, because GNU's timeout command
// sends a signal to the process and then to its process group.
const sameSignal = 20 * time.Millisecond

// watchSignals returns two contexts. The first SIGINT or SIGTERM cancels drainCtx, and the second one
// cancels killCtx. SIGHUP is passed on to hangups, but cancels drainCtx if the terminal has been closed.
func watchSignals(ctx context.Context, env Env) (drainCtx, killCtx context.Context, hangups chan os.Signal, stop func()) {
	killCtx, kill := context.WithCancel(ctx)
	drainCtx, drain := context.WithCancel(killCtx)
	signals, hangups := make(chan os.Signal, 4), make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	signal.Notify(signals, syscall.SIGHUP, os.Interrupt, syscall.SIGTERM)
	go func() {
		var first time.Time
		for sig := range signals {
			switch {
			case sig == syscall.SIGHUP && (!first.IsZero() || !env.TerminalClosed()):
			case first.IsZero():
				first = time.Now()
				drain()
			case time.Since(first) > sameSignal:
				kill()
			}
		}
	}()
	return drainCtx, killCtx, hangups, func() { signal.Stop(hangups); signal.Stop(signals); close(signals); kill() }
}
