//go:build linux

package main

import (
	"context"
	"os"
	"path/filepath"
	"strings"
)

// balancerConfig sets up HAProxy for a quick failover; a line for each member follows it. /readyz
// makes a linearizable read, so it fails at every member during an election. With "fall 2", a usual
// election ejects no follower, and a silent member is ejected after three to four seconds. Its
// connections are then closed, so that the clients don't have to wait for their PINGs.
const balancerConfig = `global
	maxconn 200
listen etcd
	bind "${ADDRESS}"
	mode tcp
	balance leastconn
	timeout connect 1s
	timeout check 1s
	timeout client 1h
	timeout server 1h
	retries 3
	option redispatch 1
	option httpchk GET /readyz
	default-server check inter 1s fall 2 rise 1 on-marked-down shutdown-sessions
`

// startBalancer starts HAProxy with health checks in front of all members.
func (l *lab) startBalancer(ctx context.Context, members []*variant) (*variant, error) {
	config := balancerConfig + strings.Join(expandAll(members, "\tserver NAME HOST:2379\n"), "")
	if err := os.WriteFile(filepath.Join(l.dir, "balancer.cfg"), []byte(config), 0o600); err != nil {
		return nil, err
	}
	return l.startProxy(ctx, members[0], "haproxy", "ADDRESS=HOST:2379 haproxy -db -f balancer.cfg")
}
