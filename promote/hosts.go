package promote

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"time"

	"etcdops/discover/member"
	"etcdops/discover/prose"
	"etcdops/discover/remote"
	"etcdops/discover/source"
	"etcdops/promote/etcd"
)

// lookupTimeout is the time limit for resolving one name.
const lookupTimeout = 10 * time.Second

// Hosts maps this machine's host names to their addresses, because etcd can't listen on a name.
type Hosts map[string]Addresses

// Addresses are where connections to one of this machine's names arrive. They differ on Debian and Ubuntu, whose
// /etc/hosts has 127.0.1.1 for the machine's own name.
type Addresses struct {
	Local    string `json:"local"`              // the address for connections from this machine
	External string `json:"external,omitempty"` // the address for connections from other machines; "" if unknown
}

// NameError says why a name in the member's URLs doesn't lead to this machine.
type NameError struct {
	Name      string
	Lookup    error  // why the name doesn't resolve; nil if it does
	Elsewhere net.IP // an address of the name, if it resolves
}

func (e *NameError) Error() string {
	if e.Lookup == nil {
		return fmt.Sprintf("%s leads to %s, which isn't an address of this machine", e.Name, e.Elsewhere)
	}
	return "the member's host name doesn't resolve: " + remote.Cause(e.Lookup)
}

// Hint says how to make the name lead to this machine.
func (e *NameError) Hint() prose.Text {
	return prose.F("wait until %s leads to this machine, or correct DNS or /etc/hosts; a pod's name needs a headless Service with publishNotReadyAddresses", e.Name)
}

// LookUpHosts resolves the names in a request and in the proxy's URLs. It returns those that lead to this machine, and
// why the others don't. If a name only leads to loopback, its external address is the one in r.Hosts, as long as this
// machine still has that address. Otherwise it is the source address from which this machine reaches the members.
func (p *Promoter) LookUpHosts(ctx context.Context, r Request, memberURLs []string) (hosts Hosts, failed []*NameError) {
	var names []string
	for _, raw := range slices.Concat(r.PeerURLs, r.AdvertiseClientURLs, p.ClientURLs) {
		if hasName(raw) {
			names = member.AppendNew(names, Host(raw))
		}
	}

	for _, name := range names {
		ips, err := ownAddresses(ctx, name)
		if err != nil {
			failed = append(failed, err)
			continue
		}
		at := Addresses{Local: ips[0].String(), External: r.Hosts[name].External}
		if i := slices.IndexFunc(ips, net.IP.IsGlobalUnicast); i >= 0 {
			at.External = ips[i].String()
		} else if !member.IsOwnAddress(net.ParseIP(at.External)) {
			at.External = cmp.Or(SourceAddress(ctx, memberURLs), at.External)
		}
		if hosts == nil {
			hosts = Hosts{}
		}
		hosts[name] = at
	}
	return hosts, failed
}

// refreshHosts looks up the member's names, because a machine may get another address at each boot. A name that
// doesn't lead to this machine keeps its addresses in the journal.
func (p *Promoter) refreshHosts(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	r := p.journal.Plan.Request
	hosts, failed := p.LookUpHosts(ctx, r, p.MemberURLs())

	joined, _ := source.ParseInitialCluster(p.journal.InitialCluster) // the promotion has written it
	r.ListenPeerURLs = p.journal.stored.ListenPeerURLs
	peerAddresses := FindPeerAddresses(ctx, r, without(joined, r.PeerURLs))
	p.locked(func() {
		p.hosts, p.badNames, p.peerAddresses = hosts, failed, peerAddresses
		p.readChanges()
	})
}

// withBadName adds the cause to etcd's error if etcd couldn't listen at the address that a name had in the journal.
func (p *Promoter) withBadName(err error) error {
	exit, ok := errors.AsType[*etcd.ExitError](err)
	if !ok || !exit.BadAddress() {
		return err
	}
	for _, bad := range p.badNames {
		was := p.journal.Plan.Hosts[bad.Name].External
		if was != "" && strings.Contains(exit.Text, net.JoinHostPort(was, "")) {
			return fmt.Errorf("%w; with the name's earlier address, %w", bad, err)
		}
	}
	return err
}

// ownAddresses returns the addresses of a name that belong to this machine. IPv4 comes first, as in net.Listen.
func ownAddresses(ctx context.Context, name string) ([]net.IP, *NameError) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	ips, err := net.DefaultResolver.LookupIP(ctx, "ip", name)
	if err != nil {
		return nil, &NameError{Name: name, Lookup: err}
	}

	slices.SortStableFunc(ips, func(a, b net.IP) int { return len(b.To4()) - len(a.To4()) })
	own := slices.DeleteFunc(slices.Clone(ips), func(ip net.IP) bool { return !ip.IsLoopback() && !member.IsOwnAddress(ip) })
	if len(own) == 0 {
		return nil, &NameError{Name: name, Elsewhere: ips[0]}
	}
	return own, nil
}

// SourceAddress returns this machine's source address for the first URL whose route doesn't use loopback, or "".
func SourceAddress(ctx context.Context, urls []string) string {
	dialer := net.Dialer{Timeout: lookupTimeout}
	for _, raw := range urls {
		if scope(raw) != everywhere {
			continue
		}
		ctx := ctx
		if !hasName(raw) { // this takes no time, so it may follow lookups that have used up all of it
			ctx = context.WithoutCancel(ctx)
		}
		conn, err := dialer.DialContext(ctx, "udp", net.JoinHostPort(Host(raw), Port(raw))) // this sends nothing
		if err != nil {
			continue
		}
		ip := conn.LocalAddr().(*net.UDPAddr).IP
		_ = conn.Close()
		if ip.IsGlobalUnicast() {
			return ip.String()
		}
	}
	return ""
}

// IsLoopbackAlias reports whether a URL has the loopback address to which one of the names leads.
func (h Hosts) IsLoopbackAlias(raw string) bool {
	for _, at := range h {
		if at.Local == Host(raw) {
			return scope(raw) == thisMachine
		}
	}
	return false
}

// with merges h and newer. For a name that both have, the newer addresses count.
func (h Hosts) with(newer Hosts) Hosts {
	if len(newer) == 0 {
		return h
	}
	all := maps.Collect(maps.All(h))
	maps.Copy(all, newer)
	return all
}

// resolve returns the URLs with their local addresses instead of names.
func (h Hosts) resolve(urls []string) (resolved []string) {
	for _, raw := range urls {
		if at, ok := h[Host(raw)]; ok {
			raw = withHost(raw, at.Local)
		}
		if !slices.Contains(resolved, raw) {
			resolved = append(resolved, raw)
		}
	}
	return resolved
}

func withHost(raw, host string) string {
	return Scheme(raw) + "://" + net.JoinHostPort(host, Port(raw))
}
