package preflight

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"syscall"

	"etcdops/discover/health"
	"etcdops/discover/health/plan"
	"etcdops/discover/prose"
	"etcdops/discover/quote"
	"etcdops/discover/remote"
	"etcdops/promote"
)

// The ports that IANA has assigned to etcd.
const clientPort, peerPort = "2379", "2380"

// swappedPorts says that the new member uses a port for peers that the others use for clients, or the
// reverse. That works, but firewalls and clients rarely expect it. If the ports are as usual, it returns "".
func (c *check) swappedPorts() prose.Text {
	var forClients, forPeers []string
	for _, m := range c.members {
		forClients, forPeers = append(forClients, portsOf(m.ClientURLs)...), append(forPeers, portsOf(m.PeerURLs)...)
	}
	misplaced := func(urls, right, wrong []string) string {
		for _, port := range portsOf(urls) {
			if slices.Contains(wrong, port) && !slices.Contains(right, port) {
				return port
			}
		}
		return ""
	}
	peer := misplaced(c.Plan.PeerURLs, forPeers, append(forClients, clientPort))
	client := misplaced(c.Plan.AdvertiseClientURLs, forClients, append(forPeers, peerPort))
	switch {
	case peer != "" && client != "":
		return prose.F("the ports look swapped: %s is usually for clients (--advertise-client-urls), and %s for members (--peer-urls)", peer, client)
	case peer != "":
		return prose.F("check --peer-urls: port %s is usually for clients, not for members", peer)
	case client != "":
		return prose.F("check --advertise-client-urls: port %s is usually for members, not for clients", client)
	}
	return ""
}

func portsOf(urls []string) (ports []string) {
	for _, raw := range urls {
		if port := promote.Port(raw); port != "" {
			ports = append(ports, port)
		}
	}
	return ports
}

// loopback looks for addresses of the new member that only work on this machine, although its URLs look public.
func (c *check) loopback(ctx context.Context) {
	if promote.AreLocal(c.members) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	var hosts []string
	for _, raw := range slices.Concat(c.Plan.PeerURLs, c.Plan.AdvertiseClientURLs) {
		host := promote.Host(raw)
		if ip := promote.LoopbackName(ctx, raw); ip != "" && !slices.Contains(hosts, host) {
			hosts = append(hosts, host)
			c.note("%s leads to %s here; on the other machines, it must lead to this one: check that there with `getent hosts %s`", host, ip, quote.Shell(host))
		}
	}
	listen := c.Plan.ListenPeerURLs
	public := slices.IndexFunc(c.Plan.PeerURLs, promote.IsPublic)
	if len(listen) == 0 || public < 0 || slices.ContainsFunc(listen, promote.IsPublic) {
		return
	}
	raw := c.Plan.PeerURLs[public]
	if c.Plan.AddOnly || c.request.Update || promote.Connect(ctx, raw) == nil { // a tunnel may be there, or be started later
		c.note("etcd listens for members only at %s, so something must forward %s to it", strings.Join(listen, ","), raw)
		return
	}
	c.refuse(promote.ListenHint(listen[0]), "--listen-peer-urls %s: other machines can't reach it, and nothing forwards %s to it", strings.Join(listen, ","), raw)
}

// peerHint says what to do if this machine can't connect to a member's peer URL, although the member serves clients.
func (c *check) peerHint(ctx context.Context, m *health.Row, raw string, err error) prose.Text {
	host, port := promote.Host(raw), promote.Port(raw)
	isElsewhere := promote.IsPublic(m.AnsweredAt) && promote.LoopbackName(ctx, m.AnsweredAt) == ""
	address := "ADDRESS"
	if isElsewhere {
		address = promote.Host(m.AnsweredAt)
	}
	correct := prose.F("`%s`", c.etcdctl().Member("update", m, plan.Flag{Name: "peer-urls", Value: promote.Scheme(raw) + "://" + net.JoinHostPort(address, port)}))
	firewall := prose.F("open port %s for this machine in the firewall of %s", port, m.Name)
	if errors.As(err, new(*net.DNSError)) {
		return prose.F("make %s lead to %s on this machine, in DNS or /etc/hosts; or correct the peer URL: %s", host, m.Name, correct)
	}
	switch ip := promote.LoopbackName(ctx, raw); {
	case ip != "" && isElsewhere:
		return prose.F("%s leads to %s on this machine: make it lead to %s, in DNS or /etc/hosts; or correct the peer URL: %s", host, ip, m.Name, correct)
	case errors.Is(err, syscall.ENETUNREACH):
		return prose.F("this machine has no route to %s: connect it to the network that the members use among themselves, or add a route; if the peer URL is wrong, correct it: %s", host, correct)
	case errors.Is(err, syscall.ECONNREFUSED):
		return prose.F("on %s, run: `ss -ltn sport = :%s`; if it shows nothing, or only a loopback address such as 127.0.0.1, correct --listen-peer-urls there; otherwise, %s",
			m.Name, port, firewall)
	case isElsewhere && address != host:
		return prose.F("if %s is an address of %s, check that this machine is in that network, and %s; otherwise, correct the peer URL: %s", host, m.Name, firewall, correct)
	}
	return firewall
}

// refuseUnreached refuses because this machine can't connect to a member's peer URL.
func (c *check) refuseUnreached(ctx context.Context, m *health.Row, raw string, err error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	c.refuseHere(c.peerHint(ctx, m, raw, err), "this machine can't reach %s at its peer URL %s: %s", m.Name, raw, remote.Cause(err))
}
