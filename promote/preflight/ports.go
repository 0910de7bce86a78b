package preflight

import (
	"context"
	"maps"
	"net"
	"net/url"
	"runtime"
	"slices"
	"strings"

	"etcdops/promote"
	"etcdops/promote/etcd"
)

// urls checks that other machines can reach the addresses that the new member advertises.
func (c *check) urls() {
	if len(c.plan.AdvertiseClientURLs) == 0 {
		c.refuse("add --advertise-client-urls with the address of this machine", "other machines can't reach %s", strings.Join(c.promoter.ClientURLs, ","))
	}
	for _, list := range []struct {
		flag string
		urls []string
	}{{"--initial-advertise-peer-urls", c.plan.PeerURLs}, {"--advertise-client-urls", c.plan.AdvertiseClientURLs}} {
		for _, raw := range list.urls {
			if !promote.IsReachable(raw, c.members) {
				c.refuse("use the address of this machine", "%s %s: other machines can't reach it", list.flag, raw)
			}
		}
	}
}

// ports checks that etcd can listen on the ports that it doesn't share with the proxy. etcd is started
// with SO_REUSEPORT, so it wouldn't notice another program that uses the same port with this option.
func (c *check) ports(ctx context.Context) {
	try := func(urls []string, hint string) {
		for _, raw := range urls {
			u, err := url.Parse(raw)
			if err != nil {
				continue // etcd reports this error when it starts
			}
			listener, err := new(net.ListenConfig).Listen(ctx, "tcp", u.Host)
			if err != nil {
				c.refuseHere(hint, "etcd can't listen on %s: %v", raw, etcd.Cause(err))
				continue
			}
			defer listener.Close() // not earlier, so that URLs that conflict with each other are found
		}
	}
	// Without a certificate, etcd can't listen on https URLs (newTLSListener in
	// client/pkg/transport/listener_tls.go).
	hasCert := slices.ContainsFunc([]string{"peer-cert-file", "peer-auto-tls"}, func(flag string) bool {
		value := c.promoter.Settings[flag]
		return value != "" && value != "false" || etcd.HasFlag(c.plan.EtcdFlags, flag)
	})
	if !hasCert && strings.Contains(strings.Join(c.plan.ListenPeerURLs, ","), "https://") {
		c.refuseHere("for example, add: -- --peer-cert-file FILE --peer-key-file FILE --peer-trusted-ca-file FILE", "etcd can't listen on %s without a certificate", strings.Join(c.plan.ListenPeerURLs, ","))
	}
	try(c.plan.ListenPeerURLs, "use an address of this machine and a free port")
	try(c.plan.MoreClientURLs, "advertise this machine's IP address, or start the proxy with --listen-client-urls http://0.0.0.0:2379")
}

func (c *check) handOver() {
	const hint = "use --stage env, and start etcd yourself with the printed variables"
	if etcd.Minor(c.plan.Binary.Version) == "3.4" {
		c.refuseHere(hint, "etcd 3.4 can't listen on the proxy's ports while the proxy is running")
	} else if err := c.proxy.CanHandOver(); err != nil {
		c.refuseHere(hint, "%v", err)
	}
	if c.promoter.Settings["proxy"] == "readonly" {
		c.refuseHere("to allow writes, restart the proxy with --proxy=on first", "this proxy is read-only, but the member would accept writes")
	}
	for _, flag := range slices.Sorted(maps.Keys(promote.NotForMembers)) {
		if etcd.HasFlag(c.plan.EtcdFlags, flag) {
			c.refuseHere("remove this flag", "--%s can't be set for the new member", flag)
		}
	}
	if runtime.GOOS != "linux" {
		c.refuseHere(hint, "promotion requires Linux")
	}
}
