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

// twoSignals returns two contexts. The first SIGINT or SIGTERM cancels drainCtx, and the second one
// cancels killCtx. SIGHUP normally reloads TLS files, but cancels drainCtx if the terminal has been
// closed.
func twoSignals(ctx context.Context, env Env) (drainCtx, killCtx context.Context, stop func()) {
	drainCtx, endDrain := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	go func() {
		for drainCtx.Err() == nil {
			select {
			case <-drainCtx.Done():
			case <-hangups:
				if env.TerminalClosed() {
					endDrain()
				}
			}
		}
	}()
	killCtx, endKill := context.WithCancel(ctx)
	context.AfterFunc(drainCtx, func() {
		time.Sleep(sameSignal)
		second, stop := signal.NotifyContext(killCtx, os.Interrupt, syscall.SIGTERM)
		defer stop()
		<-second.Done()
		endKill()
	})
	return drainCtx, killCtx, func() { endDrain(); endKill() }
}
