//go:build linux

package main

import (
	"context"
	"slices"
	"time"
)

// workload is a way to use the cluster, with the limits that the proxy must meet.
type workload struct {
	name, summary string
	run           func(ctx context.Context, l *lab, r *result) error
	table         func(r *result) string // if set, it replaces the table with a column for each variant
	limits        []limit
	rounds        int           // number of measurements of each variant; 0 means 35
	time          time.Duration // length of one measurement; 0 means 400 ms
	extra         bool          // not part of a run of all loads
	keepLimits    bool          // -against doesn't replace its limits
	keepRivals    bool          // -against doesn't drop the gateway and HAProxy
	quick         *rate         // its requests, if -quick can run it
}

func loads() []*workload {
	range10, put10 := &rate{conns: 10, streams: 10}, &rate{conns: 10, streams: 10, put: true}
	range100, jsonPut := &rate{conns: 100, streams: 1}, &rate{conns: 64, streams: 1, put: true, json: true}
	tls10, tls100 := &rate{conns: 10, streams: 10, tls: true}, &rate{conns: 100, streams: 1, tls: true}
	range1000, put1000 := &rate{conns: 1000, streams: 1}, &rate{conns: 1000, streams: 1, put: true}
	tls1000 := &rate{conns: 1000, streams: 1, tls: true}
	jsonRange := &rate{conns: 64, streams: 1, json: true}
	putLarge, list := &rate{conns: 4, streams: 1, put: true, valueSize: 200_000}, &rate{conns: 4, streams: 1, list: true}
	lone, write150 := &moderate{perSecond: 20, minGap: 25 * time.Millisecond}, &moderate{perSecond: 150}
	all := []*workload{
		{
			name: "range-10", summary: "v3 range, 100 streams on 10 connections, closed loop",
			run: range10.run, quick: range10, limits: fewConnections,
		},
		{
			name: "put-10", summary: "v3 put, 100 streams on 10 connections, closed loop",
			run: put10.run, quick: put10, limits: fewConnections,
		},
		{
			name: "range-100", summary: "v3 range, 100 streams on 100 connections, closed loop",
			run: range100.run, quick: range100,
			limits: []limit{
				{metric: throughput, atLeast: 0.9, of: "direct"},
				{metric: proxyCPU, atMost: 1.15, of: "gateway"},
				{metric: etcdCPU, atMost: 0.85, of: "direct"},
			},
		},
		{
			name: "range-1000", summary: "v3 range, 1,000 streams on 1,000 connections, closed loop",
			run: range1000.run, quick: range1000, time: 400 * time.Millisecond,
			limits: []limit{
				{metric: throughput, atLeast: 0.9, of: "direct"},
				{metric: proxyCPU, atMost: 1.1, of: "gateway"},
				{metric: etcdCPU, atMost: 0.7, of: "direct"},
			},
		},
		{
			name: "put-1000", summary: "v3 put, 1,000 streams on 1,000 connections, closed loop",
			run: put1000.run, quick: put1000, time: 400 * time.Millisecond,
			limits: []limit{
				{metric: throughput, atLeast: 0.9, of: "direct"},
				{metric: proxyCPU, atMost: 1.15, of: "gateway"},
				{metric: etcdCPU, atMost: 0.85, of: "direct"},
			},
		},
		{
			name: "tls-10", summary: "v3 range, 100 streams on 10 connections, closed loop, https to the member",
			run: tls10.runTLS, quick: tls10, limits: tlsLimits(0.95, 0.9, 1.05),
		},
		{
			name: "tls-100", summary: "v3 range, 100 streams on 100 connections, closed loop, https to the member",
			run: tls100.runTLS, quick: tls100, limits: tlsLimits(0.9, 0.85, 0.9),
		},
		{
			name: "tls-1000", summary: "v3 range, 1,000 streams on 1,000 connections, closed loop, https to the member",
			run: tls1000.runTLS, quick: tls1000, limits: tlsLimits(1, 0.85, 0.85),
			rounds: 15, time: time.Second, // a request takes too long for shorter measurements
		},
		{
			name: "v2-get", summary: "v2 GET, 64 connections, closed loop, etcd 3.5",
			run: rate{conns: 64, streams: 1, v2: true}.run, limits: v2Limits, keepRivals: true,
		},
		{
			name: "v2-put", summary: "v2 PUT, 64 connections, closed loop, etcd 3.5",
			run: rate{conns: 64, streams: 1, v2: true, put: true}.run, limits: v2Limits,
		},
		{
			name: "put-large", summary: "v3 put of 200 kB, 4 connections, closed loop",
			run: putLarge.runBesideRivals, quick: putLarge, rounds: 25, keepRivals: true, extra: true,
		},
		{
			name: "list", summary: "v3 range of 500 values of 4 kB, 4 connections, closed loop",
			run: list.runBesideRivals, quick: list, rounds: 25, keepRivals: true, extra: true,
		},
		{
			name: "json-range", summary: "v3 range through the JSON gateway, 64 connections, closed loop",
			run: jsonRange.runBesideRivals, quick: jsonRange, rounds: 25, keepRivals: true, extra: true,
		},
		{
			name: "json-put", summary: "v3 put through the JSON gateway, 64 connections, closed loop",
			run: jsonPut.runBesideRivals, quick: jsonPut, rounds: 25, keepRivals: true, extra: true,
		},
		{
			name: "json-single", summary: "v3 put through the JSON gateway, 1 connection, closed loop",
			run: rate{conns: 1, streams: 1, put: true, json: true}.runBesideRivals, extra: true,
		},
		{
			name: "single", summary: "v3 range, 1 stream on 1 connection, closed loop",
			run:    rate{conns: 1, streams: 1}.run,
			limits: []limit{{metric: addedLatency, atMost: 2, of: "gateway", plus: 0.001}},
		},
		{
			name: "open", summary: "v3 range, 100 connections, open loop at half the highest rate that the direct variant reaches",
			run: rate{conns: 100, streams: 1, open: true}.run,
			limits: []limit{
				{metric: latency99, atMost: 1.3, of: "direct"},
				{metric: proxyCPU, atMost: 1.5, of: "gateway"},
			},
		},
		{
			name: "watch", summary: "10,000 watches of one key on 100 connections, one write a second; a request is one event",
			run: watch, rounds: 11, quick: &rate{watches: true},
			limits: []limit{{metric: latency99, atMost: 1.3, of: "direct"}},
		},
		{
			name: "memory", summary: "Resident memory of the idle proxy, and what clients add to it",
			run: memory, rounds: 5, limits: memoryLimits(),
		},
		{
			name: "idle-proxies", summary: "What 100 idle proxies cost each of three members, and the CPU time of one in a second",
			run: idleProxies, rounds: 3, time: time.Minute,
			limits: []limit{{metric: memberCPU, atMost: 2.5}},
		},
		{
			name: "backup-100mb", summary: "\"etcdops backup\" beside etcdctl's \"snapshot save\" and etcdutl's \"snapshot status\", with 100 MB in values of 1 kB",
			run: backup{keys: 75_000, valueSize: 1000}.run, rounds: 15, limits: backupLimits, keepLimits: true,
		},
		{
			name: "backup-1gb", summary: "The same with 1 GB",
			run: backup{keys: 750_000, valueSize: 1000}.run, rounds: 5, limits: backupLimits, keepLimits: true,
		},
		{
			name: "backup-1gb-large", summary: "The same with 1 GB in values of 100 kB, for which the checksum is most of the work",
			run: backup{keys: 10_000, valueSize: 100_000}.run, rounds: 5, limits: backupLimits, keepLimits: true,
		},
		{
			name: "promotion", summary: "A proxy becomes the second member of its cluster while some clients use its port and others use the first member directly",
			run: promotion, rounds: 3,
			limits: []limit{
				{metric: failedRequests, atMost: 0},
				{metric: missedEvents, atMost: 0},
				{metric: maxRequestTime, atMost: 2, of: "direct", or: 500},
			},
		},
		{
			name: "faults", summary: "The network or one of three members has a fault. Clients use etcdops or, with clientv3, all members directly. 60,000 ms or 18,000 ms means that clients fail until the end",
			run: faults, rounds: 10, time: 18 * time.Second,
			limits: faultLimits(),
		},
		{
			name: "leader-faults", summary: "The leader's faults of the faults load. Each client sends 150 writes and 50 reads a second",
			run: leaderFaults, extra: true, rounds: 10,
			limits: leaderFaultLimits(),
		},
		{
			name: "network-faults", summary: "The first four faults of the faults load. 60,000 ms means that clients fail until the end",
			run: networkFaults, extra: true, rounds: 10, time: time.Minute,
			limits: networkFaultLimits(),
		},
		{
			name: farLoad, summary: "The members are on three other machines, and a follower is 80 ms away. Each round starts a new proxy; the figures are those of all rounds' requests",
			run: farMember, rounds: 10,
			limits: []limit{
				{metric: reads + latency99, atMost: 0.1, of: withoutProxy},
				{metric: writes + latency99, atMost: 0.1, of: withoutProxy},
			},
		},
		{
			name: transfersLoad, summary: "Long responses from a member that is 40 ms away, beside 100 idle watches that have each received 400 kB",
			run: farTransfers, rounds: 7, keepLimits: true,
			limits: []limit{
				{metric: listTime, atMost: 2, of: "direct"},
				{metric: snapshotTime, atMost: 2, of: "direct"},
				{metric: catchUpTime, atMost: 2, of: "direct"},
				{metric: valueTime, atMost: 1, of: "direct", plus: 60}, // one more round trip, for the window
			},
		},
		{
			name: "slow-readers", summary: "Programs start at once, and each lists 8 MB from a far member. They freeze, or read 400 kB a second. The memory is resident memory",
			run: slowReaders, rounds: 1, keepLimits: true, limits: slowReaderLimits(),
		},
		{
			name: "lone-write", summary: "v3 put, 20 a second and at least 25 ms apart" + atFollower,
			run: lone.run, quick: &rate{moderate: lone}, rounds: 30, time: 500 * time.Millisecond, keepLimits: true,
			limits: []limit{{metric: proxyCPU, atMost: 2, of: unchecked}, {metric: checkLatency, atMost: 1.2}},
		},
		{
			name: "write-150", summary: "v3 put, 150 a second at random times" + atFollower,
			run: write150.run, quick: &rate{moderate: write150}, rounds: 15, time: 500 * time.Millisecond, keepLimits: true,
			limits: []limit{{metric: proxyCPU, atMost: 1.5, of: unchecked}},
		},
		{
			name: "cloud-disk", summary: "v3 put at random times, at a follower of three members whose syncs take 8 ms longer, while the other follower gets 100 puts a second",
			run: cloudDisk, rounds: 7, time: 4 * time.Second, keepLimits: true, extra: true,
		},
		{
			name: "aborting-clients", summary: "1,000 clients with an open JSON watch disconnect at the same time",
			run: abortingClients, rounds: 5,
			limits: []limit{{metric: watchesGone, atMost: 1, of: "direct", plus: 1000}},
		},
		{
			name: "stalled-clients", summary: "100 gRPC clients read 300 times a second; etcdops-stalled also has clients that have stopped reading or sending",
			run: stalledClients, rounds: 7, time: time.Second,
			limits: []limit{
				{variant: besideStalled, metric: latencyMedian, atMost: 2, of: ours},
				{variant: besideStalled, metric: latency99, atMost: 5, of: ours},
			},
		},
		{
			name: "soak", summary: "Clients of all kinds work while members are killed and started again",
			run: soak, extra: true, time: 10 * time.Minute,
			limits: []limit{
				{variant: "fifth 5", metric: residentMemory, atMost: 1.1, of: "fifth 2", plus: 4 * mib},
				{variant: "fifth 5", metric: nextGC, atMost: 1.25, of: "fifth 2", plus: 4 * mib},
				{variant: "fifth 5", metric: goroutines, atMost: 1.25, of: "fifth 2", plus: 30},
				{variant: "fifth 5", metric: openFiles, atMost: 1.25, of: "fifth 2", plus: 30},
				{metric: failedRequests, atMost: 1},
				{metric: missedEvents, atMost: 0},
				{variant: overTLS, metric: failedRequests, atMost: 1},
				{variant: overTLS, metric: missedEvents, atMost: 0},
			},
		},
	}
	return slices.Concat(all, keysLoads(), failoverLoads(), commandLoads())
}

// atFollower ends the summaries of the moderate loads.
const atFollower = ", at a follower of three members that sync their logs to TMPDIR. The figures are those of all rounds' requests;" +
	" etcd's CPU time is that of all members, heartbeats included"

var (
	// listenedLoads have the variant "listened" if -against is given.
	listenedLoads = []string{"range-10", "put-10", "range-100", "watch"}

	fewConnections = []limit{
		{metric: throughput, atLeast: 0.85, of: "direct"},
		{metric: proxyCPU, atMost: 1.8, of: "gateway"},
		{metric: proxyCPU, atMost: 0.2, of: "grpc-proxy"},
		{metric: etcdCPU, atMost: 1.05, of: "direct"},
	}
	// HAProxy needs less CPU time for v2, where it makes about five system calls per request, and etcdops seven. Go tries
	// a read before it waits for one, and etcdops checks whether a member has closed an idle connection before using it.
	v2Limits = []limit{
		{metric: throughput, atLeast: 1.5, of: "v2-proxy"},
		{metric: proxyCPU, atMost: 0.4, of: "v2-proxy"},
		{metric: proxyCPU, atMost: 1.4, of: "haproxy"},
	}
)
