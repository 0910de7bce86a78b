package promote

import (
	"context"
	"net"
	"slices"

	"etcdops/discover/member"
	"etcdops/promote/etcd"
)

// etcd can't listen on a name, so listenURLs turns a name in a peer URL into all addresses. But whoever reaches a peer port
// that asks for no certificate controls the cluster. Such a port only listens where the other members arrive.

// The values of Plan.ListenPeerURLsFrom.
const (
	fromName     = "name"     // narrowPeerURLs has made them, and each start makes them again
	fromOperator = "operator" // the operator has asked for all addresses
)

// originOf returns Plan.ListenPeerURLsFrom for the --listen-peer-urls that the operator has given, which may be none.
func originOf(given []string) string {
	if slices.ContainsFunc(given, func(raw string) bool { return scope(raw) == nowhere }) {
		return fromOperator
	}
	return ""
}

// narrowPeerURLs returns the plan with its PeerAddresses in the place of all addresses. A journal up to 1.3.0 doesn't show
// whether the operator has asked for those, so only the service's settings can.
func (p *Promoter) narrowPeerURLs(plan Plan) Plan {
	isDerived := plan.ListenPeerURLsFrom == "" && slices.Equal(plan.ListenPeerURLs, listenURLs(plan.PeerURLs))
	if !isDerived || len(plan.PeerAddresses) == 0 || originOf(splitList(p.Settings[listenPeerURLsFlag])) == fromOperator {
		return plan
	}

	settings := p.givenSettings(&plan)
	hasCA := settings["peer-trusted-ca-file"] != "" || etcd.IsOn(settings["peer-client-cert-auth"])
	asksForCertificate := hasCA && settings["peer-cert-file"] != "" // --peer-auto-tls drops the CA

	var urls []string
	for _, raw := range plan.PeerURLs {
		if !hasName(raw) || (IsSecure(raw) && asksForCertificate) {
			urls = append(urls, raw)
			continue
		}
		for _, address := range plan.PeerAddresses {
			urls = append(urls, withHost(raw, address))
		}
		plan.ListenPeerURLsFrom = fromName
	}
	plan.ListenPeerURLs = listenURLs(urls)
	return plan
}

// FindPeerAddresses returns the addresses of the names in a request's peer URLs on this machine, and the one from which this
// machine reaches the other members. It returns nil if there is no name, and otherwise at least one address.
func FindPeerAddresses(ctx context.Context, r Request, others []string) (addresses []string) {
	var earlier []string // as URLs
	for _, raw := range r.PeerURLs {
		if !hasName(raw) {
			continue
		}
		ips, _ := ownAddresses(ctx, Host(raw)) // a name that fails or leads elsewhere has none
		for _, ip := range slices.DeleteFunc(ips, func(ip net.IP) bool { return !canListen(ctx, ip) }) {
			addresses = member.AppendNew(addresses, ip.String())
		}
		earlier = slices.Concat(earlier, r.ListenPeerURLs, []string{withHost(raw, r.Hosts[Host(raw)].External)})
	}
	if earlier == nil {
		return nil
	}

	// While DNS is down, the route to this member's earlier address stands for the route to the others.
	if source := SourceAddress(ctx, slices.Concat(others, earlier)); source != "" {
		return member.AppendNew(addresses, source)
	}
	// There is no route yet, and no member arrives on loopback. As with an address in its URL, etcd fails at the earlier
	// address until the network is up, and the agent tries again.
	i := slices.IndexFunc(earlier, func(raw string) bool { return scope(raw) == everywhere })
	if i >= 0 && !slices.ContainsFunc(addresses, func(ip string) bool { return net.ParseIP(ip).IsGlobalUnicast() }) {
		return append(addresses, Host(earlier[i]))
	}
	if len(addresses) == 0 {
		return []string{"127.0.0.1"}
	}
	return addresses
}

// canListen reports whether a program can listen at an address. /etc/hosts may have ::1 on a machine without IPv6.
func canListen(ctx context.Context, ip net.IP) bool {
	l, err := new(net.ListenConfig).Listen(context.WithoutCancel(ctx), "tcp", net.JoinHostPort(ip.String(), "0"))
	return err == nil && l.Close() == nil
}
