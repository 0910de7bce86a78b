package sim

import (
	"fmt"
	"testing"
	"time"

	"etcdops/scripts/testkit/sim/model"
)

// farPrograms is how many programs hold a lease, so that a fault comes at any time between two renewals.
const farPrograms = 8

// holdLeasesAt starts programs that renew at this member. Direct ones learn the other members' URLs afterwards.
func holdLeasesAt(w *World, m *model.Member, api API, ttl time.Duration) {
	for range farPrograms {
		c := w.Client(api)
		all := c.etcd.Endpoints()
		if api == Direct {
			c.etcd.SetEndpoints(m.ClientURL())
			w.Sleep(10 * ms)
		}
		c.HoldLease(ttl)
		w.Sleep(ttl / 3 / farPrograms)
		c.etcd.SetEndpoints(all...)
	}
}

func setRoundTrip(w *World, rtt time.Duration, members ...*model.Member) {
	for _, m := range members {
		w.Delay(m, rtt/2)
	}
}

func killM2(w *World)            { w.PowerOff(w.M2) }
func freezeM2(w *World)          { w.Pause(w.M2) }
func loseM2Connections(w *World) { w.LoseConnections(w.M2) }

// These are the figures in docs/clients.md. After five minutes, only m2 knows the tokens.
func TestLeaseOutlastsFarMember(t *testing.T) {
	type test struct {
		fault               func(*World)
		ttl, rtt, othersRTT time.Duration
		tokenAge            time.Duration
	}
	tests := map[string]test{}
	for _, age := range []time.Duration{minute, 6 * minute} {
		for name, fault := range map[string]func(*World){"dead machine": killM2, "lost connections": loseM2Connections} {
			tests[fmt.Sprintf("%s after %v, all are far", name, age)] = test{fault, 10 * second, 240 * ms, 240 * ms, age}
			tests[fmt.Sprintf("%s after %v, one is far", name, age)] = test{fault, 10 * second, 600 * ms, ms, age}
		}
	}
	tests["frozen"] = test{freezeM2, 20 * second, 600 * ms, ms, 6 * minute}
	tests["dead machine, all are very far"] = test{killM2, 20 * second, 600 * ms, 600 * ms, 6 * minute}

	runEach(t, Config{Prefer: "m2", Auth: true}, tests, func(w *World, test test) {
		holdLeasesAt(w, w.M2, GRPC, test.ttl)
		setRoundTrip(w, test.rtt, w.M2)
		setRoundTrip(w, test.othersRTT, w.M1, w.M3)
		w.Skip(test.tokenAge)
		test.fault(w)
		w.Sleep(2 * test.ttl)
		w.Expect(w.Figures(GRPC).LostLeases == 0, "%d leases are lost", w.Figures(GRPC).LostLeases)
	})
}

// With real etcd, direct clients keep their leases at 200 ms, and lose most at 300 ms. The model has to agree, and the
// law about leases may only excuse a loss that they have, too.
func TestDirectLeasesAtFarMember(t *testing.T) {
	type test struct {
		fault  func(*World)
		rtt    time.Duration
		isLost bool
	}
	runEach(t, Config{Prefer: "m2", Auth: true}, map[string]test{
		"dead machine at 200 ms": {killM2, 200 * ms, false},
		"dead machine at 300 ms": {killM2, 300 * ms, true},
		"frozen at 300 ms":       {freezeM2, 2 * farDelay, true},
		"frozen at 600 ms":       {freezeM2, 600 * ms, true},
	}, func(w *World, test test) {
		holdLeasesAt(w, w.M2, GRPC, 10*second)
		holdLeasesAt(w, w.M2, Direct, 10*second)
		setRoundTrip(w, test.rtt, w.M2)
		w.Skip(minute)
		test.fault(w)
		w.Sleep(20 * second)
		direct, proxied := w.Figures(Direct).LostLeases, w.Figures(GRPC).LostLeases
		w.Expect((direct > farPrograms/2) == test.isLost && proxied <= direct, "direct clients have lost %d leases, and the proxy's %d", direct, proxied)
	})
}

// A program that never logs in again needs its own member. Its stream only leaves that when its lease can't wait.
func TestOldTokenStaysAtFarMember(t *testing.T) {
	type test struct {
		fault func(*World) *Fault
		lasts time.Duration
		ttl   int64
	}
	runEach(t, Config{Prefer: "m2", Auth: true}, map[string]test{
		"pause":            {func(w *World) *Fault { return w.Pause(w.M2) }, 3700 * ms, 10},
		"gap":              {func(w *World) *Fault { return w.Silence(w.M2) }, 5 * second, 30},
		"lost connections": {func(w *World) *Fault { loseM2Connections(w); return nil }, 0, 10},
	}, func(w *World, test test) {
		k := openKeepAlive(w.Client(GRPC), test.ttl)
		setRoundTrip(w, 200*ms, w.M1, w.M2, w.M3)
		for range 105 {
			k.renew(3).at(w.M2)
			w.Skip(3 * second)
		}
		k.renew(3).at(w.M2)

		fault := test.fault(w)
		k.renew(3)
		if fault != nil {
			fault.For(test.lasts)
		}
		k.at(w.M2)
	})
}
