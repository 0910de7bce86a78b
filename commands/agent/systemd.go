package agent

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"

	"etcdops/discover/clock"
	"etcdops/promote"
)

const (
	// stopMargin is how long a stop may take in addition to --drain-timeout.
	stopMargin = 10 * time.Second
	// etcdStop is how long the Promoter waits for etcd to stop.
	etcdStop = time.Minute
)

// notify tells the service manager about the proxy (sd_notify(3)). A member's etcd does that itself.
func (a *agent) notify(state string) {
	if a.server.Load() != nil {
		_, _ = daemon.SdNotify(false, state)
	}
}

// extendStop asks the service manager for the time that a stop may need, even if TimeoutStopSec= is
// shorter. It repeats this until done is called, because "systemctl daemon-reload" resets the timeout.
func (a *agent) extendStop() (done func()) {
	deadline := time.Now().Add(a.conf.DrainTimeout).Add(stopMargin)
	if a.promoter.Phase() != promote.PhaseProxy {
		deadline = deadline.Add(etcdStop)
	}
	ctx, cancel := context.WithDeadline(a.kill, deadline)
	var asking sync.WaitGroup
	asking.Go(func() {
		for more := true; more; more = clock.Sleep(ctx, time.Second) == nil {
			_, _ = daemon.SdNotify(false, fmt.Sprintf("EXTEND_TIMEOUT_USEC=%d", max(time.Until(deadline), 0).Microseconds()))
		}
	})
	return func() { cancel(); asking.Wait() }
}
