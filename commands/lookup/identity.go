package lookup

import (
	"cmp"
	"context"
	"net"
	"slices"

	"etcdops/commands/config"
	"etcdops/commands/console"
	"etcdops/discover"
	"etcdops/discover/health"
	"etcdops/discover/member"
	"etcdops/discover/remote"
)

// identity is what tells a target's cluster from others.
type identity struct {
	id        member.ClusterID // 0 after err
	err       error
	isSilent  bool            // nothing answers at etcdctl's variables, although they are valid
	members   []member.Member // empty after err, and if a missing login hides the list
	addresses []string        // that lead to it: see addressesOf
	file      *etcdFile       // that describes it, or nil

	name, flag string        // how it was found, and what selects it
	dataDir    string        // of its agent, or ""
	tls        config.Values // with which it was asked
}

// relation is the result of compare.
type relation int

const (
	unknown relation = iota
	same
	different
)

// compare reports whether two identities are those of one cluster. It does no I/O.
func compare(a, b identity) relation {
	haveAnswered := a.id != 0 && b.id != 0
	switch {
	case haveAnswered && a.id != b.id:
		return different
	case haveAnswered && a.id != member.StockClusterID && !member.IsStock(a.members...):
		return same
	case b.id == 0 && b.file != nil && b.file.Names(a.members):
		return same
	case b.id == 0 && b.file != nil && b.file.isMember && len(a.members) > 0:
		return different
	case overlap(a.addresses, b.addresses):
		return same
	case len(a.members) > 0 && len(b.members) > 0:
		return different
	}
	return unknown
}

// overlap reports whether two lists have an address in common.
func overlap(a, b []string) bool {
	return slices.ContainsFunc(a, func(address string) bool { return slices.Contains(b, address) })
}

// identify asks the target who it is.
func (t *Target) identify(ctx context.Context) identity {
	who := identity{err: t.err, file: t.file}
	var answer *Members
	if who.err == nil {
		answer, who.err = t.asker.Members(ctx, Question{Depth: health.DepthStatus, login: t.login})
	}
	var urls []string
	switch {
	case who.err == nil && answer.stray != nil: // the same settings may lead etcdctl there
		who = strayOf(answer)
	case who.err == nil:
		urls = who.add(answer)
	case t.cluster != nil:
		conf := t.cluster.conf
		urls, _ = discover.ParseInitialCluster(conf.Sources.InitialCluster)
		urls = slices.DeleteFunc(append(urls, conf.Sources.Endpoints...), member.IsDefaultURL)
		who.tls = config.AgentValues(conf.TLSSettings(), t.cluster.guard())
	}
	if t.agent != nil {
		urls, who.dataDir = append(urls, t.agent.ListenClientURLs...), t.agent.DataDir
	}
	who.addresses = addressesOf(ctx, urls)
	return who
}

// add sets what an answer shows, and returns the URLs that lead to its members from this machine.
func (who *identity) add(answer *Members) (urls []string) {
	who.id, who.name, who.tls = answer.ClusterID, answer.Through, config.AgentValues(answer.TLS, answer.guard)
	for _, row := range answer.Evidence.Members {
		if row.ID != 0 {
			who.members = append(who.members, memberOf(&row))
		}
		if row.Answers() {
			urls, who.flag = append(urls, row.AnsweredAt), console.Quote("--endpoints", row.AnsweredAt)
		}
		if !member.IsStock(memberOf(&row)) {
			urls = append(urls, slices.DeleteFunc(slices.Concat(row.PeerURLs, row.ClientURLs), member.IsDefaultURL)...)
		}
	}
	return urls
}

// strayOf returns the identity of the stray member that has answered first.
func strayOf(answer *Members) identity {
	m := *answer.stray
	return identity{
		id: m.ClusterID, members: []member.Member{m}, name: "the stray member " + m.Name,
		flag: console.Quote("--endpoints", cmp.Or(m.OwnURLs(nil)...)), tls: config.AgentValues(answer.TLS, answer.guard),
	}
}

// addressesOf returns the URLs, and the IP addresses and ports behind them. All addresses of this machine count as one.
func addressesOf(ctx context.Context, urls []string) []string {
	ctx, cancel := context.WithTimeout(ctx, remote.StepTimeout)
	defer cancel()
	for _, raw := range urls {
		host, port := member.HostPort([]string{raw})
		ips, _ := net.DefaultResolver.LookupIP(ctx, "ip", host)
		for _, ip := range ips {
			if ip.IsUnspecified() || member.IsOwnAddress(ip) {
				ip = net.IPv6loopback
			}
			urls = append(urls, net.JoinHostPort(ip.String(), port))
		}
	}
	return urls
}
