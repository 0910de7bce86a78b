package ask

import (
	"testing"

	"etcdops/scripts/testkit/confine"
	"etcdops/scripts/testkit/watchdog"
)

func TestMain(m *testing.M) {
	confine.Connections()
	watchdog.Start()
	m.Run()
}
