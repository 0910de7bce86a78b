package h1

import (
	"testing"

	"etcdops/scripts/testkit/testnet"
)

func TestLostConnection(t *testing.T) {
	const get, put = "GET /version HTTP/1.1\r\nHost: x\r\n\r\n", "PUT /v2/keys/a HTTP/1.1\r\nHost: x\r\n\r\n"
	for name, test := range map[string]struct {
		request, body string
		status        int
	}{"read": {get, "fine", 200}, "write": {put, errLost.Error(), 502}} {
		testnet.SimulateCase(t, name, func(t *testing.T) {
			p := newPeer(t, respond(ok("fine")))
			c := startAt(t, p).dial(t)
			c.expect(get, 200, "fine")
			testnet.HostOf(t).LoseConnections(p.l.Addr().String())
			c.expect(test.request, test.status, test.body)
			c.expect(put, 200, "fine")
		})
	}
}
