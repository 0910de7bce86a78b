package probe

import (
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"etcdops/proxy/director/state"
)

// overtaken returns how many goroutines still wait for the only processor when report returns. It begins when they all
// have become runnable, as in a proxy that has just been throttled.
func overtaken(t *testing.T, report func(t *testing.T)) (n int64) {
	t.Helper()
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	synctest.Test(t, func(t *testing.T) {
		var waiting atomic.Int64
		var backlog sync.WaitGroup
		resume := make(chan struct{})
		for range 100 {
			waiting.Add(1)
			backlog.Go(func() {
				<-resume
				runtime.Gosched()
				waiting.Add(-1)
			})
		}
		synctest.Wait()
		close(resume)
		report(t)
		n = waiting.Load()
		backlog.Wait()
	})
	return n
}

func TestSilenceDoesNotOvertakeBacklog(t *testing.T) {
	for name, report := range map[string]func(t *testing.T){
		"timeout": func(t *testing.T) {
			ctx, cancel := withTimeout(t.Context(), 0)
			defer cancel()
			<-ctx.Done()
		},
		"comparison": func(t *testing.T) {
			onClosedLink := state.Probe{Question: state.Read, Link: 1, IsComparison: true, Timeout: time.Minute}
			newTarget(t, "http://127.0.0.1:2379", nil).Run(t.Context(), onClosedLink)
		},
	} {
		if n := overtaken(t, report); n > 0 {
			t.Errorf("the %s has overtaken %d goroutines", name, n)
		}
	}
}
