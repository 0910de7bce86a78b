//go:build linux

package main

import (
	"context"
	"strings"
)

func (b *bench) machine(ctx context.Context) string {
	var rows [][]string
	for _, row := range [][]string{
		{"date", "date", "-u", "+%F %R UTC"},
		{"cores", "nproc"},
		{"processor", "sed", "-n", "s/^model name.*: //p", "/proc/cpuinfo"},
		{"kernel", "uname", "-srm"},
		{"Go", "go", "version"},
		{"commit", "git", "describe", "--always", "--dirty", "--tags"},
		{"etcdops", b.programs["etcdops"], "version"},
		{"etcd-3.5", b.programs["etcd-3.5"], "--version"},
		{"haproxy", b.programs["haproxy"], "-v"},
	} {
		if row[1] != "" {
			version, _ := output(ctx, row[1], row[2:]...)
			rows = append(rows, []string{row[0], strings.ReplaceAll(version, "\t", " ")})
		}
	}
	return "## Machine\n\n" + table([]string{"machine", ""}, rows)
}

const introduction = `# Benchmarks

` + "`go run ./scripts/bench`" + ` wrote this page. It measures ` + "`etcdops proxy start`" + ` next to its
alternatives in one run on one machine: the clients, the proxy and a cluster of one member
share its cores. So compare only the ratios, not the absolute figures. If other processes used
more than 10 % of the machine's CPU time, the results are not reliable.

- Each load starts new processes. The variants take turns (A B C A B C ...), because the
  speed of the machine changes within seconds. One measurement takes 400 ms, after a warm-up
  of 200 ms. Each figure is the median of all rounds; the ratio to the first column, in
  parentheses, is the median of the ratios of all rounds.
- direct is etcd without a proxy. gateway is ` + "`etcd gateway`" + `, which copies bytes;
  grpc-proxy is ` + "`etcd grpc-proxy`" + `; v2-proxy is ` + "`etcd --proxy on`" + ` of etcd 3.5; haproxy is
  HAProxy with a thread per core, in HTTP/2 mode for gRPC and in HTTP mode for JSON and v2.
- direct-few is like direct, but all streams share one connection per core, at most four. etcdops connects
  to etcd in the same way, and no proxy can save etcd more CPU time than direct-few does.
- In the tls loads, the member and direct clients speak https. Clients speak http to etcdops, and
  https to "etcdops with TLS". The handshakes are complete before a measurement begins.
- CPU is user and system time of all threads per answered request, in µs. Work that the
  kernel does in softirqs is charged to the process that it interrupts.
- The client is grpc-go without clientv3, or plain HTTP/1.1 for v2. It checks every
  response, and a wrong or missing one stops the run. Values have 64 bytes. Each client has its
  own key. etcd runs with ` + "`--unsafe-no-fsync`" + `, so the disk doesn't matter. The exceptions are
  lone-write, write-150, cloud-disk and the four faults of a follower.
- The loads idle-proxies and faults use clusters of three members. In the faults load, each of
  12 clients repeatedly puts a value, reads it and waits for its event on a watch. This fails if
  it takes more than 2 s. The figure is the time from the fault until no client has failures any
  more. clientv3 sends requests to all members in turn, even to one that doesn't answer.
  All clients send a PING after 10 s of silence, and wait 3 s for the answer.
- In lone-write and write-150, three members sync their logs, and all variants use the same follower.
  skip-leader-check is etcdops with that flag. direct-read sends linearizable reads instead of puts.
- In far-member, each of three members has its own network namespace. The round trip to one follower
  takes 80 ms. Each of 12 clients writes a key and reads it, five times. A proxy gets 12 clients at
  its start, and 12 more when it has checked all members.
- Four of the faults last a minute and run at the same time, each with its own cluster, proxy and
  network namespace:
  - lost connections: the packets of all open connections to the members' client ports are
    dropped. New connections work.
  - hanging member: the clients only hold locks with a TTL of 30 s. A follower that both variants
    use is stopped 2 s after a keep-alive, so the next one is due 8 s after the fault.
  - quiet watch: the clients only watch a key, which is written at the end. A load balancer in
    front of each member closes connections after 20 s without data. The history is compacted, so
    a watch that is cut can't be resumed. A missed event counts as 2,000 ms.
  - moved address: the names that the members advertise get new addresses, and the packets to and
    from the old client ports are dropped.
- In failover, the programs of all variants use one cluster of three at the same time, until 18 s after
  its leader is lost. Each has its own clientv3, a lease of 10 s and a watch, and pauses for 0 to 200 ms
  between writes. Its stall is its longest time without a successful write. The election lasts from the
  fault until another member knows a new leader. Here, HAProxy is in TCP mode. It checks /readyz every
  second, and closes a member's connections after two failures.
- In commands, each member has its own network namespace. The base case has three members, 1 MB of
  data and a proxy, and the other columns are named after what differs. etcdctl is the built-in one.
- In keys-small and keys-large, each size is a member of its own, and the sizes take turns too. The
  rival of undelete restores the backup, starts a second etcd, and runs make-mirror until the last
  key has arrived. "get -w json" runs once. A command that takes under a second runs three times
  in each round, and once more for its memory.

`
