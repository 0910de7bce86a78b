package h1

import (
	"net"
	"net/http"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"etcdops/proxy/director/timers"
	"etcdops/scripts/testkit/wait"
)

func TestIdleConnectionsHoldNoBuffers(t *testing.T) {
	p := newPeer(t, respond(ok("x")))
	g := newRig(t, nil, p.url)
	g.dial(t).expect(get, 200, "x")
	wait.Until(t, "the buffers are returned", func() bool {
		for key := range g.relay.clientConns.Range {
			cc := key.(*clientConn)
			cc.mu.Lock()
			idle := !cc.idleAt.IsZero()
			cc.mu.Unlock()
			if !idle || cc.x != nil {
				return false
			}
		}
		return true
	})
}

func TestPoolIsBounded(t *testing.T) {
	const n = idlePerEndpoint + 20
	var arrived sync.WaitGroup
	arrived.Add(n)
	p := newPeer(t, func(c net.Conn, req *http.Request) bool {
		arrived.Done()
		arrived.Wait()
		return respond(ok("x"))(c, req)
	})
	g := newRig(t, nil, p.url)
	var clients sync.WaitGroup
	for range n {
		c := g.dial(t)
		clients.Go(func() {
			c.send(get)
			c.whole("GET")
		})
	}
	clients.Wait()
	wait.Until(t, "the pool has its maximum size", func() bool {
		g.pool().mu.Lock()
		defer g.pool().mu.Unlock()
		return len(g.pool().idle) == idlePerEndpoint && len(g.pool().all) == idlePerEndpoint
	})
}

func TestIdleConnectionsExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := new(Relay).pool(endpointOf(t))
		pop := func() *memberConn {
			p.mu.Lock()
			defer p.mu.Unlock()
			return p.pop()
		}
		m := p.add(t.Context(), p.ep.Address)
		p.put(m)
		time.Sleep(timers.IdleMemberConn / 2)
		if pop() != m {
			t.Fatal("the connection expired too early")
		}
		time.Sleep(timers.IdleMemberConn)
		if m.ctx.Err() != nil {
			t.Fatal("a connection expired while it was in use")
		}
		p.put(m)
		time.Sleep(timers.IdleMemberConn + 1)
		if pop() != nil || len(p.all) > 0 || m.ctx.Err() == nil {
			t.Error("the idle connection did not expire")
		}
	})
}
