package sim

import (
	"io"
	"testing"
	"time"

	"etcdops/scripts/testkit/sim/model"
)

// A minute after the preferred member is back, clients return. It lags behind, but they read their own writes.
func TestClientReadsOwnWriteAcrossReturn(t *testing.T) {
	runBoth(t, Config{Prefer: "m3"}, func(w *World, api API) {
		c := w.Client(api)
		crash := w.Crash(w.M3)
		watch := c.Watch("k")
		crash.For(second)
		w.Until("m3 is back", w.Proxy.UsesAll)
		w.SlowDisk(w.M3, harmlessDelay)

		returnIn := w.Proxy.Members.Status().Route.Others[0].ReturnIn
		w.Skip(time.Duration(returnIn*1e9) - 50*ms)
		w.Expect(c.Put("k").Succeeds().Member != w.M3, "the client has returned early")
		w.Sleep(50 * ms)
		c.GetLocal("k").At(w.M3)
		w.Expect(len(watch.Errors()) == 0, "the watch has ended: %v", watch.Errors())
	})
}

// A simple token isn't valid at a member that has restarted, so its client stays where it is.
func TestClientWithSimpleTokenDoesNotReturn(t *testing.T) {
	runBoth(t, Config{Prefer: "m3", Auth: true}, func(w *World, api API) {
		stop := w.Stop(w.M3)
		w.Sleep(second)
		c := w.Client(api)
		other := c.Put("k").Succeeds().Member
		stop.End()
		w.Until("m3 is back", w.Proxy.UsesAll)
		w.Expect(w.Client(GRPC).Get("k").Succeeds().Member != w.M3, "a new client has got m3 at once")

		w.Skip(minute)
		w.Client(GRPC).Get("k").At(w.M3)
		c.Get("k").At(other)
	})
}

// All HTTP/1.1 requests go to one member, although each has a new connection. After its crash, all go to one other.
func TestHTTPClientsShareOneMember(t *testing.T) {
	Run(t, Config{Prefer: "none"}, func(w *World) {
		once := func(call func(*Client, string) *Call) *Call {
			c := w.Client(JSON)
			defer c.Close()
			return call(c, "k").Succeeds()
		}
		for range 2 {
			member := once((*Client).Put).Member
			for range 10 {
				write := once((*Client).Put).At(member)
				w.Expect(once((*Client).GetLocal).At(member).read == write.value, "the read lacks the write")
			}
			w.Crash(member)
			w.Sleep(10 * ms)
		}
	})
}

// gRPC clients are spread over equal members, whose order changes with the refreshes.
func TestGRPCClientsAreSpread(t *testing.T) {
	Run(t, Config{}, func(w *World) {
		clients := map[*model.Member]int{}
		for range 6 {
			clients[w.Client(GRPC).Get("k").Succeeds().Member]++
		}
		w.Expect(clients[w.M1] == 2 && clients[w.M2] == 2, "m1 has %d clients, and m2 has %d", clients[w.M1], clients[w.M2])

		c, orders := w.Client(JSON), map[string]bool{}
		for range 12 {
			if response, err := c.HTTP.Get(w.Proxy.URL + "/v2/config/local/proxy"); err == nil {
				order, _ := io.ReadAll(response.Body)
				orders[string(order)] = true
			}
			w.Skip(refreshInterval)
		}
		w.Expect(len(orders) > 1, "the order is always %v", orders)
	})
}
