package quote

import (
	"testing"

	"etcdops/proxy/proxytest/watchdog"
)

func TestMain(m *testing.M) {
	watchdog.Start()
	m.Run()
}
