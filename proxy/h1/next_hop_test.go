package h1

import (
	"net"
	"net/http"
	"testing"
)

// A request that is sent again has the name of the second member.
func TestRetryIsAddressedToItsMember(t *testing.T) {
	drops := newPeer(t, func(net.Conn, *http.Request) bool { return false })
	answers := newPeer(t, func(c net.Conn, req *http.Request) bool { return respond(ok("http://"+req.Host))(c, req) })
	startAt(t, drops, answers).dial(t).expect("GET /version HTTP/1.1\r\nHost: localhost\r\n\r\n", http.StatusOK, answers.url)
	if drops.hits.Load() != 1 {
		t.Errorf("the first member got %d requests", drops.hits.Load())
	}
}
