package confine

import (
	"testing"

	"etcdops/discover/dial"
)

func TestConnections(t *testing.T) {
	Connections()
	for address, isRefused := range map[string]bool{
		"127.0.0.1:2379": true, "127.0.1.1:2380": true, "[::1]:7001": true, "[::ffff:127.0.0.1]:2379": true, "0.0.0.0:2379": true,
		":2379": true, "203.0.113.1:40000": true,
		"127.0.0.1:40000": false, "[::1]:40000": false, "127.5.1.1:2379": false, "/run/proxy.sock": false,
	} {
		if err := dial.Control("", address, nil); (err != nil) != isRefused {
			t.Errorf("%s: got %v", address, err)
		}
	}
}
