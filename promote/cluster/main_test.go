package cluster

import (
	"flag"
	"testing"

	"etcdops/scripts/testkit/watchdog"
)

func TestMain(m *testing.M) {
	watchdog.Start()
	// The parallel tests wait for timers, so the number of CPUs is too low a default.
	flag.Set("test.parallel", "16")
	m.Run()
}
