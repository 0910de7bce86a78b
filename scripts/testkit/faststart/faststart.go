// Package faststart shortens the start of a test binary that contains etcd, and that scripts run
// thousands of times. A program that runs etcd or an agent calls Finish first. Short commands don't.
//
// etcd registers its metrics while its packages are initialized, and each registration waits for a
// new goroutine. During initialization, the main goroutine is locked to its thread, so the process
// switches threads hundreds of times. On a busy machine, each switch waits for a core. This package
// postpones the registrations, and the first garbage collection. Until Finish, the program uses one core.
//
// It is initialized before etcd's packages, because its import path sorts first and it imports no
// library that they don't import too.
package faststart

import (
	"fmt"
	"runtime"
	"runtime/debug"

	"github.com/prometheus/client_golang/prometheus"

	"etcdops/scripts/testkit/faststart/onecore"
)

// registerer keeps the collectors that are passed to MustRegister.
type registerer struct {
	prometheus.Registerer
	collectors []prometheus.Collector
}

var (
	postponed = &registerer{Registerer: prometheus.DefaultRegisterer}
	gcPercent int // the normal value
)

func init() {
	prometheus.DefaultRegisterer = postponed
	gcPercent = debug.SetGCPercent(400)
}

func (r *registerer) MustRegister(collectors ...prometheus.Collector) {
	r.collectors = append(r.collectors, collectors...)
}

// Finish registers the postponed metrics, and restores the settings of the runtime. The
// process then behaves as it would without this package.
func Finish() {
	prometheus.DefaultRegisterer = postponed.Registerer
	prometheus.MustRegister(postponed.collectors...)
	debug.SetGCPercent(gcPercent)
	runtime.GOMAXPROCS(onecore.Normal)
}

// SaveCPU tunes the runtime of this process. With one thread, it saves the third that threads spend on
// waking each other, and with rarer garbage collections, a fifth of the rest. Call it after Finish.
func SaveCPU() {
	runtime.GOMAXPROCS(1)
	debug.SetGCPercent(400)
}

// OmitGRPCMetrics keeps etcd from serving a counter for each gRPC method and status code. etcdops reads
// none of them, and they take most of the time of a request for /metrics. Call it after Finish.
func OmitGRPCMetrics() {
	prometheus.DefaultRegisterer = withoutGRPC{prometheus.DefaultRegisterer}
}

// withoutGRPC registers all collectors except that of the gRPC server.
type withoutGRPC struct{ prometheus.Registerer }

func (r withoutGRPC) Register(collector prometheus.Collector) error {
	if fmt.Sprintf("%T", collector) == "*prometheus.ServerMetrics" { // an import would initialize this package too late
		return nil
	}
	return r.Registerer.Register(collector)
}
