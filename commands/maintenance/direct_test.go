package maintenance

import (
	"io"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// slowDisk takes five minutes for a write.
type slowDisk struct{}

func (slowDisk) Write(p []byte) (int, error) {
	time.Sleep(5 * time.Minute)
	return len(p), nil
}

func TestOnlyTimeWithoutDataIsAStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var hasStalled atomic.Bool
		var to io.Writer = stallWriter{slowDisk{}, time.AfterFunc(stallTimeout, func() { hasStalled.Store(true) })}
		for range 3 {
			time.Sleep(59 * time.Second)
			_, _ = to.Write([]byte{1})
		}
		if hasStalled.Load() {
			t.Error("a slow link or a slow disk counts as a stall")
		}

		time.Sleep(61 * time.Second)
		if !hasStalled.Load() {
			t.Error("a minute without data is no stall")
		}
	})
}
