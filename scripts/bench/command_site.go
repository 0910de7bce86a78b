//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	siteKey, siteValue = "greeting", "hello"

	// linkSettleTime is how long etcd's own probes of the peers need to report a dead link.
	linkSettleTime = 16 * time.Second
)

// site is a situation that has been set up.
type site struct {
	situation
	lab     *lab
	cluster []*variant       // the members, each on a machine of its own
	client  *clientv3.Client // for m1
	proxies []*variant
	callers []caller
}

// caller is a variant of the commands load.
type caller struct {
	name    string
	program string // the beginning of its command lines, with their variables
}

// start starts and fills the cluster, makes m1 the leader, starts the proxy, and does the damage.
func (s situation) start(ctx context.Context, l *lab) (*site, error) {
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
	_, err := s.client.Put(ctx, siteKey, siteValue)
	return err
}

func (s *site) awaitLeader(ctx context.Context) error {
	return s.lab.until(ctx, func(ctx context.Context) error { return makeLeader(ctx, s.cluster[0], s.cluster) })
}

// addCallers adds etcdctl and each version of etcdops. A version gets a proxy of its own, unless the situation has none.
func (s *site) addCallers(ctx context.Context) error {
	versions := []string{ours}
	if s.lab.programs[before] != "" {
		versions = []string{before, ours}
	}
	endpoint := s.cluster[0]
	for _, version := range versions {
		variables := "PATH=/nonexistent" // so that "etcdops etcdctl" runs the built-in one
		if s.noProxy {
			variables += " ETCD_INITIAL_CLUSTER=" + s.lab.cluster
		} else {
			proxy, err := s.lab.startProxy(ctx, s.cluster[0], version, commands[version]+" --listen-metrics-urls http://HOST:2381")
			if err != nil {
				return err
			}
			s.proxies = append(s.proxies, proxy)
			endpoint = proxy
		}
		// A command finds the machine's only proxy by itself, but must be told which of two it should ask.
		if !s.noProxy && len(versions) > 1 {
			variables += " ETCD_DATA_DIR=" + version + ".etcd"
		}
		s.callers = append(s.callers, caller{version, variables + " " + version})
	}
	s.callers = append(s.callers, caller{etcdctl, "ETCDCTL_ENDPOINTS=" + endpoint.url() + " built-in-etcdctl"})
	return s.lab.linkTools()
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

// dropInput makes a running member's machine drop the arriving packets that match an nftables expression.
func dropInput(ctx context.Context, m *variant, match string) error {
	rules := "table ip bench { chain input { type filter hook input priority 0; " + match + " drop; }; }"
	_, err := output(ctx, "nsenter", "--target", strconv.Itoa(m.etcd.Process.Pid), "--net", "nft", rules)
	return err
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
