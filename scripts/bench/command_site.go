//go:build linux

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	siteKey, siteValue = "greeting", "hello"

	// linkSettleTime is how long etcd's own probes of the peers need to report a dead link.
	linkSettleTime = 16 * time.Second

	// tlsPort is where the members of a situation with TLS speak https. This program still uses http, at 2379.
	tlsPort  = ":3379"
	tlsFlags = "--listen-client-urls http://HOST:2379,https://HOST" + tlsPort + " --advertise-client-urls https://HOST" + tlsPort + serveTLS
)

// site is a situation that has been set up.
type site struct {
	situation
	lab     *lab
	cluster []*variant       // the members, each on a machine of its own
	client  *clientv3.Client // for m1
	proxies []*variant
	callers []caller
	figures map[cell][]float64 // of the rounds of the current command
}

// caller is a variant of the commands load.
type caller struct {
	name      string
	machine   machine // where it runs
	variables string
	program   string // the path
}

// isByHand reports whether the caller uses etcd's own tools.
func (c caller) isByHand() bool { return c.name == etcdctl }

// command returns a command line for the lab. HOST in args is the address of the caller's machine.
func (c caller) command(args string) string {
	return strings.Join([]string{c.variables, c.machine.enter, c.program, strings.ReplaceAll(args, "HOST", c.machine.host)}, " ")
}

// start starts and fills the cluster, makes m1 the leader, starts the proxy, and does the damage.
func (s situation) start(ctx context.Context, l *lab) (*site, error) {
	if s.tls {
		var hosts []string
		for n := range s.members {
			hosts = append(hosts, machineHost(n+1))
		}
		if _, err := l.makeCerts(hosts); err != nil {
			return nil, err
		}
		l.machineFlags = tlsFlags
	}
	members, err := l.startOnMachines(ctx, make([]time.Duration, s.members)...)
	if err != nil {
		return nil, err
	}
	client, err := newClientv3(ctx, []string{members[0].address})
	if err != nil {
		return nil, err
	}
	site := &site{situation: s, lab: l, cluster: members, client: client}
	for _, step := range []struct {
		name string
		run  func(context.Context) error
	}{
		{"fill the cluster", site.fill},
		{"move the leadership", site.awaitLeader},
		{"start the proxy", site.addCallers},
		{"damage the cluster", site.doDamage},
		{"wait for the proxy", site.awaitProxies},
	} {
		if err := step.run(ctx); err != nil {
			return nil, fmt.Errorf("%s: %w", step.name, err)
		}
	}
	return site, nil
}

func (s *site) fill(ctx context.Context) error {
	if err := s.data.fill(ctx, s.cluster[0]); err != nil {
		return err
	}
	if s.rows&changes != 0 {
		if err := s.outgrowLog(ctx); err != nil {
			return err
		}
	}
	_, err := s.client.Put(ctx, siteKey, siteValue)
	return err
}

// outgrowLog writes more entries than etcd's --snapshot-count, which is 10,000. As in any cluster that has been in use,
// a new member then gets a snapshot, and a start doesn't read the whole log.
func (s *site) outgrowLog(ctx context.Context) error {
	const writers, putsEach = 50, 210
	errs := make([]error, writers)
	var all sync.WaitGroup
	for i := range errs {
		all.Go(func() {
			for n := 0; n < putsEach && errs[i] == nil; n++ {
				_, errs[i] = s.client.Put(ctx, siteKey, siteValue)
			}
		})
	}
	all.Wait()
	return cmp.Or(errs...)
}

func (s *site) awaitLeader(ctx context.Context) error {
	return s.lab.until(ctx, func(ctx context.Context) error { return makeLeader(ctx, s.cluster[0], s.cluster) })
}

// addCallers adds each version of etcdops, on a machine of its own, and etcdctl on the last of these.
// A version gets a proxy, unless the situation has none.
func (s *site) addCallers(ctx context.Context) (err error) {
	if err := s.lab.linkTools(); err != nil {
		return err
	}
	versions := []string{ours}
	if s.lab.programs[before] != "" {
		versions = []string{before, ours}
	}
	var c caller
	endpoint := s.cluster[0]
	for i, version := range versions {
		// Without a PATH, "etcdops etcdctl" runs the built-in one.
		c = caller{name: version, variables: "PATH=/nonexistent", program: s.lab.programs[version]}
		if c.machine, err = s.lab.startMachine(ctx, s.members+1+i, s.roundTrip); err != nil {
			return err
		}
		switch {
		case s.tls: // the command lines name a member
		case s.noProxy:
			c.variables += " ETCD_INITIAL_CLUSTER=" + s.lab.cluster
		default:
			args := strings.TrimPrefix(commands[ours], ours) + " --listen-metrics-urls http://HOST:2381"
			if endpoint, err = s.lab.startProxyAt(ctx, c.machine.host, s.cluster[0], version, c.command(args)); err != nil {
				return err
			}
			s.proxies = append(s.proxies, endpoint)
		}
		// The machines share their files. A command finds the only proxy by itself, but must be told which of two it should ask.
		if !s.noProxy && len(versions) > 1 {
			c.variables += " ETCD_DATA_DIR=" + version + ".etcd"
		}
		s.callers = append(s.callers, c)
	}
	s.callers = append(s.callers, caller{etcdctl, c.machine, "ETCDCTL_ENDPOINTS=" + endpoint.url(), s.lab.programs["built-in-etcdctl"]})
	return nil
}

func (s *site) doDamage(ctx context.Context) error {
	last := s.cluster[len(s.cluster)-1]
	switch s.damage {
	case deadMachine:
		return s.switchOff(ctx, last)
	case replacedMachine:
		status, err := s.client.Status(ctx, last.address)
		if err != nil {
			return err
		}
		if err := s.switchOff(ctx, last); err != nil {
			return err
		}
		// etcd refuses a removal until the members have been connected for five seconds.
		return s.lab.until(ctx, func(ctx context.Context) error {
			_, err := s.client.MemberRemove(ctx, status.Header.MemberId)
			return err
		})
	case deadLink:
		return s.cutLink(ctx, s.cluster[0], last)
	case noDamage:
	}
	return nil
}

// switchOff ends a member, and makes its machine silent.
func (s *site) switchOff(ctx context.Context, m *variant) error {
	err := dropInput(ctx, m, "")
	s.lab.kill(m.etcd)
	return err
}

// cutLink keeps the leader from a member's peer port. The member restarts, so that it has no older connection.
func (s *site) cutLink(ctx context.Context, leader, m *variant) error {
	err := dropInput(ctx, m, "ip saddr "+strings.TrimSuffix(leader.address, ":2379")+" tcp dport 2380")
	if err != nil {
		return err
	}
	s.lab.kill(m.etcd)
	if m.etcd, err = s.lab.start(ctx, m.etcd.name, m.etcd.command); err != nil {
		return err
	}
	if err := errors.Join(s.lab.awaitAll(ctx, s.cluster), pause(ctx, linkSettleTime)); err != nil {
		return err
	}
	return s.awaitLeader(ctx)
}

// dropInput makes a member's machine drop the arriving packets that match an nftables expression.
func dropInput(ctx context.Context, m *variant, match string) error {
	rules := "table ip bench { chain input { type filter hook input priority 0; " + match + " drop; }; }"
	return runAll(ctx, m.machine.enter+" nft "+rules)
}

// awaitProxies blocks until each proxy uses exactly the members that run.
func (s *site) awaitProxies(ctx context.Context) error {
	running := s.members
	if s.damage == deadMachine || s.damage == replacedMachine {
		running--
	}
	return s.lab.until(ctx, func(ctx context.Context) error {
		for _, proxy := range s.proxies {
			now, err := metrics(ctx, proxy.port("2381"))
			if used := now["etcdops_proxy_endpoint_up"]; used != float64(running) {
				return errors.Join(fmt.Errorf("the proxy uses %v members, want %d", used, running), err)
			}
		}
		return nil
	})
}

// wasteSpace leaves 5 MB of free pages in each member's database.
func (s *site) wasteSpace(ctx context.Context) error {
	value := strings.Repeat("x", 1_000_000)
	for range 5 {
		if _, err := s.client.Put(ctx, "waste", value); err != nil {
			return err
		}
	}
	deleted, err := s.client.Delete(ctx, "waste")
	if err != nil {
		return err
	}
	_, err = s.client.Compact(ctx, deleted.Header.Revision, clientv3.WithCompactPhysical())
	return err
}

// remove deletes files and directories of the lab.
func (s *site) remove(names ...string) (err error) {
	for _, name := range names {
		err = errors.Join(err, os.RemoveAll(filepath.Join(s.lab.dir, name)))
	}
	return err
}
