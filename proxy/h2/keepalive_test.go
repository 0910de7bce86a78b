package h2

import (
	"sync/atomic"
	"testing"

	"golang.org/x/net/http2"

	"etcdops/scripts/testkit/testnet"
)

// The first member is lost in the middle of its second answer. The client sees one header, and two whole answers.
func TestKeepAliveMovesBetweenAnswers(t *testing.T) {
	const one, two = "\x00\x00\x00\x00\x02\x10\x01", "\x00\x00\x00\x00\x02\x10\x02"
	for name, test := range map[string]struct {
		end  func(p *peer, id uint32)
		want string
	}{
		"closed":      {func(p *peer, _ uint32) { p.nc.Close() }, one + two},
		"no trailers": {func(p *peer, id uint32) { p.Data(id, true, nil) }, one + two},
		"reset":       {func(p *peer, id uint32) { p.reset(id, http2.ErrCodeInternal) }, one + two},
		"trailers":    {func(p *peer, id uint32) { p.Headers(id, true, "grpc-status", "0") }, one + two[:6]},
	} {
		t.Run(name, func(t *testing.T) {
			testnet.Simulate(t, func(t *testing.T) {
				var attempts atomic.Int64
				serve := behave(func(p *peer, id uint32) {
					requests := ""
					for isEnd := false; !isEnd; {
						data := p.next().(*http2.DataFrame)
						requests, isEnd = requests+string(data.Data()), data.StreamEnded()
					}
					p.Headers(id, false, ":status", "200")
					if attempts.Add(1) == 1 {
						p.Data(id, false, []byte(one+two[:6]))
						test.end(p, id)
						return
					}
					p.Data(id, false, []byte(requests))
					p.Headers(id, true, "grpc-status", "0")
				})
				arm := func(m *fakeMember) { m.armed.Store(true) }
				c := dialRig(t, startRig(t, startMember(t, serve, arm).url, startMember(t, serve, arm).url).addr)
				id := c.open("/etcdserverpb.Lease/LeaseKeepAlive", true)
				c.Data(id, true, []byte(two))
				if o := c.wait(id); o.text != test.want || o.blocks != 2 || o.fields["grpc-status"] != "0" {
					t.Errorf("got %#v", o)
				}
			})
		})
	}
}
