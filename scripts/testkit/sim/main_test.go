package sim

import (
	"io"
	"os"
	"runtime/debug"
	"testing"
	"time"

	"google.golang.org/grpc/grpclog"
)

const ms, second, minute = time.Millisecond, time.Second, time.Minute

func TestMain(m *testing.M) {
	debug.SetGCPercent(400) // a simulation has little data, and much garbage
	grpclog.SetLoggerV2(grpclog.NewLoggerV2(io.Discard, io.Discard, io.Discard))
	os.Exit(m.Run())
}

// runBoth plays a scenario once for each relay.
func runBoth(t *testing.T, config Config, scenario func(w *World, api API)) {
	t.Helper()
	t.Parallel()
	for _, api := range []API{GRPC, JSON} {
		t.Run(string(api), func(t *testing.T) { Run(t, config, func(w *World) { scenario(w, api) }) })
	}
}

// watchAllMembers opens a watch without the proxy at each member. clientv3 takes its connections in turn.
func watchAllMembers(w *World) {
	w.awaitMembers()
	c := w.Client(Direct)
	c.Get("k").Succeeds()
	w.Sleep(100 * ms)
	for range w.Cluster.Voters() {
		c.Watch("k")
		w.Sleep(10 * ms)
	}
}

func isBetween(d, minimum, maximum time.Duration) bool { return minimum <= d && d <= maximum }
