package preflight

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"maps"
	"net"
	"net/url"
	"runtime"
	"slices"
	"strings"
	"syscall"

	"etcdops/discover/prose"
	"etcdops/discover/userfile"
	"etcdops/promote"
	"etcdops/promote/etcd"
)

// urls checks that other machines can reach the addresses that the new member advertises.
func (c *check) urls() {
	for _, list := range []struct {
		flag string
		urls []string
	}{{"--peer-urls", c.Plan.PeerURLs}, {"--advertise-client-urls", c.Plan.AdvertiseClientURLs}} {
		for _, raw := range list.urls {
			if !promote.IsReachable(raw, c.members) {
				c.refuse("use the address of this machine", "%s %s: other machines can't reach it", list.flag, raw)
			}
		}
	}

	for _, raw := range c.Plan.AdvertiseClientURLs {
		// An update of a stopped member doesn't know the proxy's URLs.
		if len(c.promoter.ClientURLs) > 0 && promote.IsReachable(raw, c.members) {
			c.clientURL(raw)
		}
	}
	for _, raw := range c.promoter.MoreClientURLs(c.Plan) { // with SO_REUSEPORT, etcd would start, and mix up its connections
		if slices.ContainsFunc(c.Plan.ListenPeerURLs, func(peer string) bool { return sameSocket(peer, raw) }) {
			c.refuse("use two ports, such as 2380 in the peer URL and 2379 in the client URL", "members and clients would both use port %s", promote.Port(raw))
			break
		}
	}

	for _, bad := range c.badNames {
		if bad.Lookup != nil { // a name that leads elsewhere may be a NAT's or a load balancer's
			c.note("%v; the other members and the clients must be able to resolve it", bad)
		}
	}
	if swapped := c.swappedPorts(); swapped != "" {
		c.note("%s", swapped)
	}
	if urls := c.promoter.HTTPURLs(c.Plan); len(urls) > 0 {
		c.note("clients that use HTTP or JSON must change to %s: with --listen-client-http-urls, the other URLs serve only gRPC", strings.Join(urls, ","))
		open := c.promoter.MoreClientURLs(c.Plan)
		isNew := slices.ContainsFunc(open, isPlain) && !slices.ContainsFunc(c.promoter.ClientURLs, isPlain)
		if isNew && c.settings["trusted-ca-file"] != "" && len(c.promoter.ForbiddenURLs(c.Plan)) == 0 {
			c.note("unlike the proxy, etcd will take writes without a client certificate at the http URLs in --listen-client-http-urls")
		}
	}
}

// sameSocket reports whether a connection could arrive at either of two listeners.
func sameSocket(a, b string) bool {
	isWildcard := func(raw string) bool { return net.ParseIP(promote.Host(raw)).IsUnspecified() }
	return promote.Port(a) == promote.Port(b) && (promote.Host(a) == promote.Host(b) || isWildcard(a) || isWildcard(b))
}

func isPlain(raw string) bool { return !strings.HasSuffix(promote.Scheme(raw), "s") }

// clientURL checks that etcd will listen for an advertised client URL.
func (c *check) clientURL(raw string) {
	for _, m := range c.members {
		switch isTheirs := slices.ContainsFunc(m.PeerURLs, func(peer string) bool { return promote.Host(peer) == promote.Host(raw) }); {
		case !slices.Contains(m.ClientURLs, raw) || (c.Plan.Old.IsLost() && m.ID == c.Plan.Old.ID):
			// No conflict: the member doesn't advertise this URL, or is removed before the new member is added.
		case isTheirs:
			c.refuse("use this machine's own address", "member %s (%s) already has the client URL %s", m.Name, m.ID, raw)
			return
		default:
			return // a load balancer
		}
	}

	scheme, port := promote.Scheme(raw), promote.Port(raw)
	listeners := promote.Listeners(c.promoter.GRPCURLs(c.Plan), raw)
	bad := slices.IndexFunc(c.badNames, func(bad *promote.NameError) bool { return bad.Name == promote.Host(raw) })
	switch {
	case len(listeners) == 0 && bad >= 0:
		behindNAT := prose.F("behind a NAT or a load balancer, start the proxy with --listen-client-urls %s://0.0.0.0:%s", scheme, port)
		c.refuseHere(c.badNames[bad].Hint()+"; but "+behindNAT, "%v, so etcd has no address at which to listen for clients", c.badNames[bad])
	case len(listeners) == 0:
		c.refuseHere(prose.F("use an address of this machine; behind a NAT, start the proxy with --listen-client-urls %s://0.0.0.0:%s", scheme, port),
			"etcd wouldn't listen for %s: port %s would only be open at %s", raw, port, strings.Join(c.promoter.GRPCURLs(c.Plan), ","))
	case !slices.ContainsFunc(listeners, func(one string) bool { return promote.Scheme(one) == scheme || promote.Port(one) != port }):
		c.refuseHere("advertise the same scheme, or another port; or change the proxy's --listen-client-urls",
			"etcd wouldn't listen for %s: like the proxy, it would serve %s on port %s", raw, promote.Scheme(listeners[0]), port)
	}
}

// ports checks that etcd can listen on the ports that it doesn't share with the proxy. etcd is started
// with SO_REUSEPORT, so it wouldn't notice another program that uses the same port with this option.
func (c *check) ports(ctx context.Context) {
	try := func(urls []string, hint prose.Text) {
		for _, raw := range urls {
			u, err := url.Parse(raw)
			if err != nil || u.Port() == "" {
				continue // etcd reports this error when it starts
			}
			listener, err := new(net.ListenConfig).Listen(ctx, "tcp", u.Host)
			if err != nil {
				hint := hint
				if errors.Is(err, syscall.EADDRINUSE) && !slices.ContainsFunc(c.promoter.ClientURLs, func(own string) bool { return promote.Port(own) == u.Port() }) {
					hint += "; or " + etcd.PortInUseHint
				}
				c.refuseHere(cmp.Or(c.swappedPorts(), hint), "etcd can't listen on %s: %v", raw, etcd.Cause(err))
				continue
			}
			defer listener.Close() // not earlier, so that URLs that conflict with each other are found
		}
	}
	try(c.Plan.ListenPeerURLs, "use an address of this machine and a free port")
	if c.proposal() != nil { // the proposal may change the client URLs
		return
	}
	try(c.promoter.MoreClientURLs(c.Plan), "advertise this machine's IP address, or add the URL to the proxy's --listen-client-urls")
}

// handOver checks that etcd can take the proxy's place.
func (c *check) handOver() {
	if c.Plan.AddOnly {
		return
	}
	stageHint := prose.Text("use --stage env, and start etcd yourself with the printed variables")
	if c.Plan.Old != nil {
		stageHint = "remove the old member yourself, leave out --replace, " + stageHint
	}
	if err := c.proxy.CanHandOver(); err != nil && c.Plan.Binary.SharesPorts() {
		c.refuse(stageHint, "%v", err)
	}
	if c.promoter.Settings["proxy"] == "readonly" {
		c.refuse("to allow writes, restart the proxy with --proxy=on first", "this proxy is read-only, but the member would accept writes")
	}
	if runtime.GOOS != "linux" {
		c.refuse(stageHint, "promotion requires Linux")
	}
}

// withoutSharing checks that etcd 3.4 can listen at the client URLs, and that the agent can ask it there.
func (c *check) withoutSharing(ctx context.Context) {
	if c.Plan.Binary.SharesPorts() {
		return
	}
	for _, raw := range c.promoter.ClientURLs {
		if promote.Port(raw) == "" {
			c.refuseHere("restart the proxy without that URL, or upgrade the cluster first", "etcd 3.4 can't listen on the unix socket %s", raw)
		}
	}
	if urls := c.promoter.HTTPURLs(c.Plan); len(urls) > 0 && c.Plan.Binary.CheckFlags(ctx, []string{"--listen-client-http-urls=" + urls[0]}) != nil {
		c.refuseHere("remove that setting, or use a newer etcd", "etcd %s has no --listen-client-http-urls", c.Plan.Binary.Version)
	}
	if ca := readChain(c.settings["trusted-ca-file"]); len(ca) > 0 && !c.request.Update && !c.Plan.AddOnly && len(c.promoter.OpenURLs(c.Plan)) == 0 {
		if own := readChain(c.promoter.TLS.Files().Cert); len(own) == 0 || verify(own, userfile.CertPool(ca), x509.ExtKeyUsageClientAuth) != nil {
			c.refuse("restart the proxy with --cert and --key from that CA", "etcd 3.4 is asked at its client URL, which needs a certificate from the CA in %s", c.file("trusted-ca-file"))
		}
	}
}

// flags checks the flags after --.
func (c *check) flags(ctx context.Context) {
	if flags := c.Plan.EtcdFlags; c.Plan.Binary.Path != "" && (len(flags) > 0 || c.request.Update) {
		if err := c.Plan.Program().CheckFlags(ctx, flags); err != nil {
			c.refuseHere("correct the flag after --, or choose another etcd with --etcd PATH; put flags of etcdops, such as --dry-run, before --", "etcd wouldn't start: %v", err)
		}
	}
	for _, flag := range slices.Sorted(maps.Keys(promote.NotForMembers)) {
		if etcd.HasFlag(c.Plan.EtcdFlags, flag) {
			hint := prose.Text("remove this flag")
			switch flag {
			case "force-new-cluster":
				hint = promote.ForceNewClusterHint
			case "wal-dir":
				hint = "remove this flag; the member gets the --wal-dir of `etcdops proxy start`"
			}
			c.refuse(hint, "--%s can't be set for the new member", flag)
		}
	}
}
