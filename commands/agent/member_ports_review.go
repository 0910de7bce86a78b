package agent

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"reflect"
	"slices"
	"time"

	"etcdops/commands/control"
	"etcdops/discover"
	"etcdops/discover/datadir"
	"etcdops/discover/health"
	"etcdops/discover/health/collect"
	"etcdops/discover/member"
	"etcdops/proxy/ports"
)

// reviewTimeout limits the requests that review the record in one attempt to start. It is well below startTime.
const reviewTimeout = 30 * time.Second

// membership is what was just seen of the proxy's cluster. The zero value means that none was found.
type membership struct {
	member.List
	isCurrent bool              // the list is from a voter that had just served a quorum read
	answering []member.MemberID // the members that answer; they run, so they have all the ports that they need
	local     []member.MemberID // the members that may have a URL on this machine
}

// reviewMemberPorts updates the entries whose ports are in use, and removes those whose members have left.
func (a *agent) reviewMemberPorts(record control.MemberPorts) control.MemberPorts {
	ctx, cancel := context.WithTimeout(a.ctx, reviewTimeout)
	defer cancel()

	reviewed := slices.Clone(record)
	var free control.MemberPorts
	for n, p := range record {
		if inodes := ports.Inodes(p.Address); len(inodes) > 0 {
			reviewed[n] = a.withHolder(ctx, p, inodes)
		} else if p.HasIDs() {
			free = append(free, p)
		}
	}

	if len(free) > 0 {
		now := a.askMembership(ctx, free)
		reviewed = slices.DeleteFunc(reviewed, func(p control.MemberPort) bool {
			hasEnded := now.ends(p) && len(ports.Inodes(p.Address)) == 0 // a member may have started meanwhile
			if hasEnded {
				a.logger.Info("the member that had this port has left its cluster", "address", p.Address, "member_id", p.MemberID, "cluster_id", p.ClusterID)
			}
			return hasEnded
		})
	}

	if !reflect.DeepEqual(reviewed, record) {
		if err := saveMemberPorts(a.promoter.DataDir, reviewed); err != nil {
			a.logger.Warn("record of members' ports not updated", "error", err, "hint", datadir.Hint(err, a.promoter.DataDir))
		}
	}
	return reviewed
}

// ends reports whether the entry for a free port can be removed: its cluster lists neither the entry's member, nor a
// member that may have been added in its place. The list of a cluster that is split or has no quorum may be outdated,
// so it ends no entry. The method does no I/O.
func (now membership) ends(p control.MemberPort) bool {
	if !now.lacks(p) || !now.isCurrent || len(now.Others) > 0 {
		return false
	}

	// A member on this machine that doesn't run may be the replacement, which needs the port when it starts.
	mayNeedPort := func(m member.Member) bool {
		isHere := slices.Contains(now.local, m.ID) || slices.ContainsFunc(p.PeerURLs, m.IsAt)
		return isHere && !slices.Contains(now.answering, m.ID)
	}
	return !slices.ContainsFunc(now.Members, mayNeedPort)
}

// lacks reports whether this is a list of the entry's cluster without its member. If auth hides the list, the
// members have no IDs.
func (now membership) lacks(p control.MemberPort) bool {
	mayBeIt := func(m member.Member) bool { return m.ID == 0 || m.ID == p.MemberID }
	return p.HasIDs() && now.ClusterID == p.ClusterID && len(now.Members) > 0 && !slices.ContainsFunc(now.Members, mayBeIt)
}

// withHolder returns the entry for the member that has the port now, at one of the sockets with these inodes.
func (a *agent) withHolder(ctx context.Context, p control.MemberPort, inodes []uint32) control.MemberPort {
	// A service tries to start every second, so don't ask a socket again that has answered. If the entry has no IDs, the
	// socket has demanded a certificate. Asking again only helps if the proxy has one.
	hasAnswered := slices.Contains(inodes, p.Inode)
	mayTellMore := !p.HasIDs() && a.conf.MemberFiles().Cert != ""
	if hasAnswered && !mayTellMore {
		return p
	}
	if held := ports.HeldByMember(ctx, p.Address, a.peerPorts()); len(held) > 0 {
		return a.withIDs(ctx, p, held[0])
	}
	return p
}

// withIDs returns the entry with the IDs of the member at a socket. A member that is starting or stopping leaves the
// entry unchanged. A member that refuses the proxy's certificate can't be identified, so the entry loses its IDs.
func (a *agent) withIDs(ctx context.Context, p control.MemberPort, socket ports.MemberSocket) control.MemberPort {
	m, err := socket.Identify(ctx, a.follower.Sources().Members.TLS)
	if err == nil || errors.Is(err, ports.ErrCertificateRefused) {
		p.ClusterID, p.MemberID, p.PeerURLs = m.ClusterID, m.ID, m.PeerURLs
		p.Inode = socket.Inode
	}
	return p
}

// askMembership asks the proxy's sources for the member list, without pinning or saving their cluster. It only asks the
// members themselves if the list lacks the member of an entry.
func (a *agent) askMembership(ctx context.Context, entries control.MemberPorts) (now membership) {
	sources := a.follower.Sources()
	sources.BootstrapWait, sources.CompareLists = -1, true
	found, err := discover.Resolve(ctx, sources)
	if err != nil {
		return now
	}
	now.List = found.List()
	if !slices.ContainsFunc(entries, now.lacks) {
		return now
	}

	rows := new(collect.Collector).Collect(ctx, sources.Inspector(), now.List, health.DepthStatus).Members
	for _, m := range rows.Answering() {
		now.answering = append(now.answering, m.ID)
	}
	for _, voter := range rows.Voters().Serving() {
		if members := listOf(ctx, &voter, found, sources); members != nil {
			now.Members, now.isCurrent = members, true
			break
		}
	}

	for _, m := range now.Members {
		if slices.ContainsFunc(slices.Concat(m.PeerURLs, m.ClientURLs), func(u string) bool { return mayBeLocal(ctx, u, entries) }) {
			now.local = append(now.local, m.ID)
		}
	}
	return now
}

// listOf returns one voter's member list, or nil. If auth hides it at the client URL, a peer URL still shows it.
func listOf(ctx context.Context, voter *health.Row, found *discover.Resolution, sources discover.Config) []member.Member {
	base := discover.Config{ClusterID: found.ClusterID, Members: sources.Members, PeerTLS: sources.PeerTLS, DialTimeout: sources.DialTimeout}
	atClient, atPeer := base, base
	atClient.Endpoints = []string{voter.AnsweredAt}
	atClient.Members.TLS = sources.Members.Dialer(found.Members[0].ServerName).TLS
	ways := []discover.Config{atClient}
	for _, peerURL := range voter.PeerURLs {
		atPeer.InitialCluster = peerURL
		ways = append(ways, atPeer)
	}

	for _, way := range ways {
		if r, err := discover.Resolve(ctx, way); err == nil && slices.ContainsFunc(r.Members, func(m member.Member) bool { return m.ID == voter.ID }) {
			return r.Members
		}
	}
	return nil
}

// mayBeLocal reports whether the host of a URL is an address of this machine or of an entry, or can't be looked up.
func mayBeLocal(ctx context.Context, rawURL string, entries control.MemberPorts) bool {
	host, _ := member.HostPort([]string{rawURL})
	ips, lookupErr := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	interfaces, err := net.InterfaceAddrs()
	if lookupErr != nil || err != nil {
		return true
	}

	var own []netip.Addr
	for _, address := range interfaces {
		if prefix, err := netip.ParsePrefix(address.String()); err == nil {
			own = append(own, prefix.Addr())
		}
	}
	for _, p := range entries {
		own = append(own, p.Address.Addr())
	}

	isName := net.ParseIP(host) == nil // Debian gives a machine's own name the address 127.0.1.1
	return slices.ContainsFunc(ips, func(ip netip.Addr) bool {
		return slices.Contains(own, ip.Unmap().WithZone("")) || (isName && ip.IsLoopback())
	})
}
