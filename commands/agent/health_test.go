package agent

import (
	"io"
	"testing"
	"testing/synctest"
	"time"

	"etcdops/discover/health"
	"etcdops/discover/remote"
)

// Probes ask the cluster once in each interval, and a failed attempt doesn't clear an alarm.
func TestAlarmCache(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var cache alarmCache
		asked := 0
		for range 60 {
			got, isCurrent := cache.get("", 30*time.Second, func() (*health.AlarmReading, error) {
				asked++
				if asked > 1 {
					return nil, io.EOF
				}
				return &health.AlarmReading{Kind: remote.AlarmNoSpace}, nil
			})
			if got.Kind != remote.AlarmNoSpace || isCurrent != (asked == 1) {
				t.Fatalf("got %v, current: %v", got, isCurrent)
			}
			time.Sleep(time.Second)
		}
		if asked != 2 {
			t.Errorf("asked %d times in a minute", asked)
		}
	})
}
