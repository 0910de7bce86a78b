//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"etcdops/scripts/testkit/peers"
)

const (
	servedAfterLoss = "lost connections: ms until served"
	servedAfterMove = "moved address: ms until served"
)

// networkFault is a fault that a direct client survives because it sends PINGs. Its run function is
// called in a network namespace: see faultVariable.
type networkFault struct {
	name   string
	run    func(ctx context.Context, l *lab, r *result) error
	delay  string   // the metric for the time until clients are served
	losses []string // the metrics that must be 0, as they are for direct clients
}

func allNetworkFaults() []networkFault {
	return []networkFault{
		{"lost-connections", lostConnections, servedAfterLoss, nil},
		{"hanging-member", hangingMember, keepAliveDelay, []string{lostLocks}},
		{"quiet-watch", quietWatch, quietDelay, []string{quietCuts, quietMissed}},
		{"moved-address", movedAddress, servedAfterMove, nil},
	}
}

func networkFaultLimits() (limits []limit) {
	for _, f := range allNetworkFaults() {
		limits = append(limits, limit{metric: f.delay, atMost: 1, of: withoutProxy, plus: milliseconds(workerPause)})
		for _, metric := range f.losses {
			limits = append(limits, limit{metric: metric, atMost: 0})
		}
	}
	return limits
}

// networkFaults is the part of the faults load that runs in network namespaces.
func networkFaults(ctx context.Context, l *lab, r *result) error {
	for r.round = range r.rounds {
		if err := l.inLab(ctx, r.measureNetworkFaults); err != nil {
			return err
		}
	}
	return nil
}

// lostConnections acts like a NAT that forgets all connections to the members' client ports. New
// connections work.
func lostConnections(ctx context.Context, l *lab, r *result) error {
	members, err := l.startMembers(ctx, 3, "etcdops etcd", "")
	if err != nil {
		return err
	}
	routes, _, err := l.startRoutes(ctx, members, "HOST:2379")
	if err != nil {
		return err
	}
	return r.measureWorkers(ctx, servedAfterLoss, routes, func() error {
		return dropPackets(ctx, members, "2379", "tcp flags & (syn | ack) == syn ct mark set 1; ct mark 1 accept;")
	})
}

// movedAddress gives the members' names new addresses, and drops the packets of the old ones. All
// names move, because otherwise clients would be served without looking up a name again.
func movedAddress(ctx context.Context, l *lab, r *result) error {
	const name = "NAME.etcd.test"
	const flags = "--listen-client-urls http://HOST:2379,http://SPARE:2379 --advertise-client-urls http://" + name + ":2379"
	members, err := l.startMembers(ctx, 3, "etcdops etcd", flags)
	if err != nil {
		return err
	}
	zone := filepath.Join(l.dir, "zone")
	publish := func(address string) error {
		records := strings.Join(expandAll(members, name+". 0 A "+address), "\n")
		return errors.Join(os.WriteFile(zone+".new", []byte(records), 0o600), os.Rename(zone+".new", zone))
	}
	if err := publish("HOST"); err != nil {
		return err
	}
	if err := l.serveNames(ctx, zone, expandAll(members, name)[0]); err != nil {
		return err
	}
	routes, _, err := l.startRoutes(ctx, members, name+":2379")
	if err != nil {
		return err
	}
	return r.measureWorkers(ctx, servedAfterMove, routes, func() error {
		return errors.Join(publish("SPARE"), dropPackets(ctx, members, "2379", ""))
	})
}

// dropPackets drops the packets to and from these ports of the members, unless the nftables rules in
// exceptions accept them. It drops them on arrival, so that the sender's kernel sees no error.
func dropPackets(ctx context.Context, members []*variant, ports, exceptions string) error {
	const rules = `table ip bench { chain input {
		type filter hook input priority 0; %s
		ip daddr { %[2]s } tcp dport { %[3]s } drop
		ip saddr { %[2]s } tcp sport { %[3]s } drop
	}; }`
	if _, err := output(ctx, "nft", fmt.Sprintf(rules, exceptions, strings.Join(expandAll(members, "HOST"), ","), ports)); err != nil {
		return fmt.Errorf("nft: %w", err)
	}
	return nil
}

// serveNames makes this process the namespace's name server, with the records in the file zone. It
// blocks until the given name can be resolved.
func (l *lab) serveNames(ctx context.Context, zone, name string) error {
	config := filepath.Join(l.dir, "resolv.conf")
	if err := os.WriteFile(config, []byte("nameserver 127.0.0.1\n"), 0o600); err != nil {
		return err
	}
	if err := syscall.Mount(config, "/etc/resolv.conf", "", syscall.MS_BIND, ""); err != nil {
		return fmt.Errorf("mount resolv.conf: %w", err)
	}
	go func() { fmt.Fprintln(os.Stderr, "name server:", peers.DNS([]string{"127.0.0.1:53", zone})) }()
	return l.until(ctx, func(ctx context.Context) error {
		_, err := net.DefaultResolver.LookupHost(ctx, name)
		return err
	})
}
