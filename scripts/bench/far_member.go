//go:build linux

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sys/unix"
)

const (
	farLoad      = "far-member"
	farRoundTrip = 80 * time.Millisecond
	farClients   = 12                   // in a group, each with its own connections
	farRequests  = 5                    // writes of a client in a round, and as many reads
	farGap       = 8 * time.Millisecond // between two requests, so that they don't wait for the CPU

	reads, writes = "reads: ", "writes: " // the beginnings of the metrics
)

// farMember measures latencies in a cluster on three other machines, of which one is far away.
func farMember(ctx context.Context, l *lab, r *result) error {
	r.round = r.rounds - 1 // the figures are those of all rounds together
	return r.measureInNamespaces(ctx, l, r.time, farLoad)
}

// measureFarMember runs in a network namespace, which is the machine of the proxy and the clients.
// Each round starts a new proxy. The percentiles are those of all rounds' requests, because the
// median of the rounds would hide a proxy that only sometimes picks the far member.
func measureFarMember(ctx context.Context, l *lab, r *result) error {
	members, err := l.startOnMachines(ctx, 0, 0, farRoundTrip)
	if err != nil {
		return err
	}
	direct, err := connectClientv3(ctx, expandAll(members, "HOST:2379"))
	if err != nil {
		return err
	}
	leader := members[0]
	if err := l.until(ctx, func(ctx context.Context) error { return makeLeader(ctx, leader, members) }); err != nil {
		return err
	}
	var without, with latencies
	for range r.rounds {
		if err := without.measure(ctx, direct); err != nil {
			return fmt.Errorf("%s: %w", withoutProxy, err)
		}
		if err := l.inLab(ctx, func(ctx context.Context, round *lab) error {
			round.cluster = l.cluster
			return with.measureNewProxy(ctx, round, leader)
		}); err != nil {
			return fmt.Errorf("%s: %w", ours, err)
		}
		if now, err := metrics(ctx, leader.url()); now["etcd_server_is_leader"] != 1 {
			return errors.Join(errors.New("the leader has changed"), err)
		}
	}
	without.addTo(r, withoutProxy)
	with.addTo(r, ours)
	return nil
}

// makeLeader returns nil if a member is the leader. Otherwise, it asks the leader to hand over to it.
func makeLeader(ctx context.Context, m *variant, members []*variant) error {
	c, err := newClientv3(ctx, expandAll(members, "HOST:2379"))
	if err != nil {
		return err
	}
	status, err := c.Status(ctx, m.address)
	if err != nil || status.Leader == status.Header.MemberId {
		return err
	}
	// Only the leader accepts the call, so each attempt tries all members.
	for _, other := range members {
		if c, err = newClientv3(ctx, []string{other.address}); err == nil {
			_, _ = c.MoveLeader(ctx, status.Header.MemberId)
		}
	}
	return fmt.Errorf("%s isn't the leader", m.etcd.name)
}

// connectClientv3 returns farClients clients, each of which has made a request.
func connectClientv3(ctx context.Context, endpoints []string) (clients []*clientv3.Client, err error) {
	limited, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for range farClients {
		c, err := newClientv3(ctx, endpoints)
		if err != nil {
			return nil, err
		}
		if _, err := c.Get(limited, "first"); err != nil {
			return nil, err
		}
		clients = append(clients, c)
	}
	return clients, nil
}

// latencies collects how long the requests of a variant take.
type latencies struct {
	mu     sync.Mutex
	byKind map[string][]time.Duration // reads or writes
}

// measureNewProxy starts a proxy, and measures two groups of new clients: one as soon as the proxy
// serves, and one after the far member has passed its first check. Any proxy avoids it until then.
func (all *latencies) measureNewProxy(ctx context.Context, l *lab, direct *variant) error {
	proxy, err := l.startProxy(ctx, direct, ours, commands[ours]+" --listen-metrics-urls http://HOST:2381")
	if err != nil {
		return err
	}
	for _, isDue := range []func(context.Context) error{proxy.ready, proxy.usesAllMembers} {
		if err := l.until(ctx, isDue); err != nil {
			return err
		}
		clients, err := connectClientv3(ctx, []string{proxy.address})
		if err != nil {
			return err
		}
		if err := all.measure(ctx, clients); err != nil {
			return err
		}
	}
	return nil
}

// measure lets the clients take turns to write a key and to read it. A request is sent every farGap,
// even if earlier ones are open, so the clients of the far member send as many as the others.
func (all *latencies) measure(ctx context.Context, clients []*clientv3.Client) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	errs := make([]error, 2*farRequests*len(clients))
	var open sync.WaitGroup
	for n := range errs {
		i, turn := n%len(clients), n/len(clients)
		key := fmt.Sprint("far/", i)
		kind, op := writes, clientv3.OpPut(key, "x")
		if turn%2 == 1 {
			kind, op = reads, clientv3.OpGet(key)
		}
		open.Go(func() {
			began := time.Now()
			_, errs[n] = clients[i].Do(ctx, op)
			all.add(kind, time.Since(began))
		})
		_ = pause(ctx, farGap)
	}
	open.Wait()
	return cmp.Or(errs...)
}

func (all *latencies) add(kind string, took time.Duration) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.byKind == nil {
		all.byKind = map[string][]time.Duration{}
	}
	all.byKind[kind] = append(all.byKind[kind], took)
}

func (all *latencies) addTo(r *result, variant string) {
	for _, kind := range []string{reads, writes} {
		sorted := slices.Sorted(slices.Values(all.byKind[kind]))
		r.add(variant, kind+latencyMedian, percentile(sorted, 50))
		r.add(variant, kind+latency99, percentile(sorted, 99))
	}
}

// startOnMachines starts a cluster with a member for each round trip, each on a machine of its own.
// This process's namespace routes the packets between them.
func (l *lab) startOnMachines(ctx context.Context, roundTrips ...time.Duration) (members []*variant, err error) {
	if err := os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("1"), 0o600); err != nil {
		return nil, err
	}
	var machines []machine
	var cluster []string
	for i, roundTrip := range roundTrips {
		m, err := l.startMachine(ctx, i+1, roundTrip)
		if err != nil {
			return nil, fmt.Errorf("machine %d: %w", i+1, err)
		}
		machines = append(machines, m)
		cluster = append(cluster, fmt.Sprintf("m%d=http://%s:2380", i+1, m.host))
	}
	l.cluster = strings.Join(cluster, ",")
	for i, m := range machines {
		name := fmt.Sprintf("m%d", i+1)
		command := fmt.Sprintf("%s %s etcd %s --listen-peer-urls http://HOST:2380 --initial-cluster %s %s",
			m.enter, l.programs["etcdops"], memberFlags, l.cluster, l.machineFlags)
		p, err := l.start(ctx, name, expand(command, name, m.host))
		if err != nil {
			return nil, err
		}
		members = append(members, &variant{address: m.host + ":2379", etcd: p, machine: m})
	}
	return members, l.awaitAll(ctx, members)
}

// machine is a network namespace with a link to that of this process.
type machine struct {
	host  string // its IP address
	enter string // the command that runs a program on it
}

// machineHost returns the IP address of machine n.
func machineHost(n int) string { return fmt.Sprintf("10.56.%d.2", n) }

// startMachine makes machine n. This end of its link has the address 10.56.n.1.
func (l *lab) startMachine(ctx context.Context, n int, roundTrip time.Duration) (m machine, err error) {
	here, there, subnet := fmt.Sprint("to", n), fmt.Sprint("from", n), fmt.Sprintf("10.56.%d.", n)
	holder, err := l.start(ctx, fmt.Sprint("machine", n), "unshare --net sleep infinity")
	if err != nil {
		return m, err
	}
	pid := holder.Process.Pid
	if err := l.until(ctx, func(context.Context) error { return hasOwnNetwork(pid) }); err != nil {
		return m, err
	}
	if roundTrip == 0 {
		err = runAll(ctx, "ip link add "+here+" type veth peer name "+there)
	} else {
		err = addSlowLink(ctx, here, there, roundTrip/2)
	}
	if err != nil {
		return m, err
	}
	m = machine{host: machineHost(n), enter: fmt.Sprintf("nsenter --target %d --net", pid)}
	return m, runAll(ctx,
		fmt.Sprintf("ip link set %s netns %d", there, pid),
		"ip address add "+subnet+"1/24 dev "+here,
		"ip link set "+here+" up",
		m.enter+" ip address add "+m.host+"/24 dev "+there,
		m.enter+" ip link set "+there+" up",
		m.enter+" ip link set lo up",
		m.enter+" ip route add default via "+subnet+"1")
}

// hasOwnNetwork returns nil if a process has left this process's network namespace.
func hasOwnNetwork(pid int) error {
	own, ownErr := os.Readlink("/proc/self/ns/net")
	other, otherErr := os.Readlink(fmt.Sprintf("/proc/%d/ns/net", pid))
	if own == other {
		return errors.New("the machine has no network namespace")
	}
	return errors.Join(ownErr, otherErr)
}

// runAll runs commands one after another, until one fails.
func runAll(ctx context.Context, lines ...string) error {
	for _, line := range lines {
		words := strings.Fields(line)
		if _, err := output(ctx, words[0], words[1:]...); err != nil {
			return fmt.Errorf("%s: %w", line, err)
		}
	}
	return nil
}

// addSlowLink adds two interfaces. Until ctx is cancelled, a packet that is sent to one arrives at the
// other after a delay. They are TUN devices, because not every kernel has netem.
func addSlowLink(ctx context.Context, here, there string, delay time.Duration) error {
	a, errA := openTUN(ctx, here)
	b, errB := openTUN(ctx, there)
	if err := errors.Join(errA, errB); err != nil {
		return err
	}
	go delayPackets(a, b, delay)
	go delayPackets(b, a, delay)
	return nil
}

// openTUN adds a TUN device, which is deleted when ctx is cancelled.
func openTUN(ctx context.Context, name string) (*os.File, error) {
	request, err := unix.NewIfreq(name)
	if err != nil {
		return nil, err
	}
	request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI)
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("open /dev/net/tun: %w", err)
	}
	if err := unix.IoctlIfreq(fd, unix.TUNSETIFF, request); err != nil {
		_ = unix.Close(fd)
		return nil, fmt.Errorf("add %s: %w", name, err)
	}
	device := os.NewFile(uintptr(fd), name) // only now, because polling fails for a file without a device
	context.AfterFunc(ctx, func() { _ = device.Close() })
	return device, nil
}

// delayPackets copies packets in their order until from is closed.
func delayPackets(from, to *os.File, delay time.Duration) {
	type packet struct {
		data []byte
		due  time.Time
	}
	queue := make(chan packet, 4096)
	defer close(queue)
	go func() {
		for p := range queue {
			time.Sleep(time.Until(p.due))
			_, _ = to.Write(p.data) // the packet is lost if the interface is down
		}
	}()
	buffer := make([]byte, 1<<16)
	for {
		n, err := from.Read(buffer)
		if err != nil {
			return
		}
		queue <- packet{slices.Clone(buffer[:n]), time.Now().Add(delay)}
	}
}
