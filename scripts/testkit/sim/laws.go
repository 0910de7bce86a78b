package sim

import (
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing/synctest"
	"time"
)

// checkLaws ends the faults and the clients, and checks what must hold after any scenario.
func (w *World) checkLaws() {
	w.timeline.add("END", "of the scenario")
	w.recover()
	w.checkWatches()
	w.checkClientsAreServed()
	w.closeClients()
	w.checkLeases()
	w.Skip(3 * time.Minute) // for idle connections to close, and for lost writes to arrive after all
	for _, violation := range violations(w.history.all(), w.Cluster.Events(), w.faults) {
		w.Expect(false, "%s", violation)
	}
	w.checkIdleProxy()
	w.checkLeaks()
}

// recover ends all workloads and faults, and waits until the cluster and the proxy are healthy.
func (w *World) recover() {
	for _, c := range w.clients {
		c.Finish()
	}
	for _, m := range w.Cluster.Members {
		m.Intercept(nil)
		m.InterceptHTTP(nil)
	}
	for _, f := range slices.Backward(w.faults) {
		f.End()
	}
	w.awaitMembers()
	w.Until("all calls have ended", func() bool { return !slices.ContainsFunc(w.history.all(), (*Call).IsOpen) })
	w.Until("the proxy uses all members again", w.Proxy.UsesAll)
}

// checkWatches checks that each watch gets each event once, and in order.
func (w *World) checkWatches() {
	for _, watch := range w.watches {
		var got, want []string
		w.Until("the watch of "+watch.client.Name+" has all events", func() bool {
			got, want = watch.Values(), w.valuesOf(watch.key)
			return len(got) >= len(want) || !slices.Equal(got, want[:len(got)]) || watch.client.ctx.Err() != nil
		})
		w.Expect(slices.Equal(got, want[:min(len(got), len(want))]), "the watch of %s has missed or repeated an event: got %v, want %v", watch.client.Name, got, want)
	}
}

// checkWatchesDuring checks that no watch through the proxy needs the fault's repair, if the cluster works without it.
// A fault that is shorter than a drain says nothing about that.
func (w *World) checkWatchesDuring(f *Fault) {
	if time.Since(f.began) < 10*time.Second || !w.hasReachedLeader(w.newLostLease()) {
		return
	}
	for _, watch := range w.watches {
		want := len(w.valuesOf(watch.key))
		w.Until("the watch of "+watch.client.Name+" continues before the repair", func() bool {
			return watch.client.API == Direct || len(watch.Values()) >= want
		})
	}
}

// valuesOf returns all values that the key has had.
func (w *World) valuesOf(key string) (values []string) {
	for _, event := range w.Cluster.Events() {
		if string(event.Kv.Key) == key {
			values = append(values, string(event.Kv.Value))
		}
	}
	return values
}

// checkClientsAreServed checks that no fault has left a client stuck.
func (w *World) checkClientsAreServed() {
	op := put
	if w.config.ReadOnly {
		op = get
	}
	for _, c := range w.clients {
		if c.API != Direct && c.ctx.Err() == nil {
			w.Until(c.Name+" is served again", func() bool { return c.work(op, "last").Wait().Err == nil })
		}
	}
}

// checkIdleProxy checks that a proxy without clients only asks for the member list, and sends nothing else.
func (w *World) checkIdleProxy() {
	const period = 2 * time.Minute
	sent := func() (bytes int64) {
		for _, count := range w.Proxy.Stats().MemberBytes {
			bytes += count.Sent
		}
		return bytes
	}
	w.timeline.add("IDLE", "from now on")
	probes, bytes, lists := w.Probes(""), sent(), w.Proxy.source.refreshes.Load()
	w.Skip(period)
	probes, bytes, lists = w.Probes("")-probes, sent()-bytes, w.Proxy.source.refreshes.Load()-lists
	w.Expect(probes == 0 && bytes == 0 && lists <= 1+int64(period/(refreshInterval*3/4)),
		"an idle proxy has sent %d probes and %d bytes, and asked for %d member lists, in %v", probes, bytes, lists, period)
}

// checkLeaks checks that an idle proxy only holds what it did at its start and its shared gRPC connections, and that a
// stopped one holds nothing.
func (w *World) checkLeaks() {
	p := w.Proxy
	stats := p.Stats()
	for _, count := range slices.Concat(stats.Open, stats.Connections) {
		w.Expect(count.Count == 0, "leak: %d of the kind %q count as open", count.Count, count.Reason)
	}
	w.Expect(p.Memory.Used() == 0, "leak: %d bytes count as used", p.Memory.Used())
	pools := 1 + min(1, w.Received("Lock.Lock")+w.Received("Maintenance.Snapshot")) // those calls have their own
	pooled := 0                                                                     // connections, each with its reader
	for _, count := range stats.MemberConnections {
		if count.Protocol == "http2" {
			pooled += int(count.Count)
			// A pool has at most one connection for each core. Those that a fault has made silent may recover beside their substitutes.
			w.Expect(int(count.Count) <= pools*runtime.GOMAXPROCS(0)*(1+8*len(w.faults)), "leak: %d connections to %s", count.Count, count.Member)
		}
	}
	w.Expect(len(p.process.Peers()) <= len(w.Cluster.Voters())+pooled, "leak: an idle proxy has connections to %v", p.process.Peers())
	atStart, _ := startGoroutines.Load(w.Cluster.Size)
	running, maximum := proxyGoroutines(), atStart.(int)+pooled
	for waited := 0; len(running) > maximum && waited < 3; waited++ { // failed calls are remembered for a while
		w.Skip(12 * time.Minute)
		running = proxyGoroutines()
	}
	w.Expect(len(running) <= maximum, "leak: an idle proxy has %d goroutines instead of %d:\n%s", len(running), maximum, strings.Join(running, "\n\n"))
	p.stop()
	w.Sleep(time.Second)
	w.Expect(len(p.process.Peers()) == 0, "leak: a stopped proxy has connections to %v", p.process.Peers())
}

// startGoroutines is how many goroutines a new proxy has, by the size of the cluster. Counting them is expensive.
var startGoroutines sync.Map

func (w *World) countStartGoroutines() {
	if _, ok := startGoroutines.Load(w.Cluster.Size); !ok {
		startGoroutines.Store(w.Cluster.Size, len(proxyGoroutines()))
	}
}

var bubbleName = regexp.MustCompile(`synctest bubble \d+\]`)

// proxyGoroutines returns the stacks of this simulation's goroutines that run the proxy's code.
func proxyGoroutines() []string {
	synctest.Wait()
	all := make([]byte, 1<<20)
	n := runtime.Stack(all, true)
	for ; n == len(all); n = runtime.Stack(all, true) {
		all = make([]byte, 4*n)
	}
	stacks := strings.Split(string(all[:n]), "\n\n")
	bubble := bubbleName.FindString(stacks[0]) // the caller's
	return slices.DeleteFunc(stacks, func(stack string) bool {
		return !strings.Contains(stack, bubble) || !strings.Contains(stack, "etcdops/proxy")
	})
}
