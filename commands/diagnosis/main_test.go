package diagnosis

import (
	"testing"

	"etcdops/scripts/testkit/watchdog"
)

func TestMain(m *testing.M) {
	watchdog.Start()
	m.Run()
}
