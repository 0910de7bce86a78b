package lookup

import (
	"cmp"
	"context"
	"net"
	"slices"

	"etcdops/commands/config"
	"etcdops/commands/console"
	"etcdops/commands/platform"
	"etcdops/discover/health"
	"etcdops/discover/member"
	"etcdops/discover/remote"
	"etcdops/discover/source"
)

// This file answers one question: do two sets of settings lead to the same cluster? Commands ask it before a change,
// and before they send etcdctl's password. identify gathers the facts about each side, and compare decides.
//
// The cluster ID usually settles the question, with two exceptions. A cluster that doesn't answer shows no ID. And a
// stock etcd, a single member with the default peer URL, has the same ID on every machine (see member.IsStock). In
// these cases, etcd's settings file or the addresses have to decide.

// identity is what is known about a target's cluster, to tell it from other clusters.
type identity struct {
	id        member.ClusterID // 0 if err is set
	err       error            // why the cluster couldn't be asked, or nil
	isSilent  bool             // nothing answers at etcdctl's variables, although they are valid
	members   []member.Member  // the member list; empty if err is set, or if the list needs a login
	addresses []string         // the URLs and IP addresses that lead to the cluster: see addressesOf
	file      *platform.Etcd   // etcd's settings file that describes the cluster, or nil

	// compare ignores these fields. They are for messages, and for asking the other side.
	name, flag string        // how the cluster was found, and the flag that selects it
	dataDir    string        // the data directory of the target's agent, or ""
	tls        config.Values // the TLS settings with which the cluster was asked
}

// relation is the result of compare.
type relation int

const (
	unknown relation = iota
	same
	different
)

// compare reports whether two identities belong to the same cluster. It does no I/O. The strongest evidence comes
// first. The order of the arguments matters: a is the cluster that was asked, and only b's file is considered.
func compare(a, b identity) relation {
	haveAnswered := a.id != 0 && b.id != 0
	switch {
	case haveAnswered && a.id != b.id:
		return different
	case haveAnswered && a.id != member.StockClusterID && !member.IsStock(a.members...): // the ID is unique
		return same
	case b.id == 0 && b.file != nil && b.file.Names(a.members): // b hasn't answered, but its file describes a's cluster
		return same
	case b.id == 0 && b.file != nil && b.file.IsMember() && len(a.members) > 0: // b's file describes a member that a lacks
		return different
	case overlap(a.addresses, b.addresses):
		return same
	case len(a.members) > 0 && len(b.members) > 0: // two stock etcds with the same ID, at different addresses
		return different
	}
	return unknown
}

// overlap reports whether two lists have an address in common.
func overlap(a, b []string) bool {
	return slices.ContainsFunc(a, func(address string) bool { return slices.Contains(b, address) })
}

// identify asks the target for its cluster's identity. If that fails, the result has the error, and the addresses
// that are known without an answer.
func (t *Target) identify(ctx context.Context) identity {
	who := identity{err: t.err, file: t.file}
	var answer *Members
	if who.err == nil {
		answer, who.err = t.asker.Members(ctx, Question{Depth: health.DepthStatus, IsQuick: true, login: t.login})
	}

	var urls []string
	switch {
	case who.err == nil && answer.stray != nil: // the same settings may lead etcdctl to the stray member
		who = strayOf(answer)
	case who.err == nil:
		urls = who.add(answer)
	case t.cluster != nil: // without an answer, only the settings have URLs; the default ones fit any cluster
		conf := t.cluster.conf
		urls, _ = source.ParseInitialCluster(conf.Sources.InitialCluster)
		urls = slices.DeleteFunc(append(urls, conf.Sources.Endpoints...), member.IsDefaultURL)
		who.tls = config.AgentValues(conf.TLSSettings(), t.cluster.guard())
	}
	if t.agent != nil {
		urls, who.dataDir = append(urls, t.agent.ListenClientURLs...), t.agent.DataDir
	}

	who.addresses = addressesOf(ctx, urls)
	return who
}

// add fills in the identity from a cluster's answer. It returns the URLs that lead to the members from this machine:
// those at which they have answered, and those that they advertise, except for etcd's default URLs and the URLs of a
// stock member, which don't identify a cluster.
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

// strayOf returns the identity of the stray member in an answer: a member that runs as a cluster of one, although a
// larger cluster lists it. answer.stray must not be nil.
func strayOf(answer *Members) identity {
	m := *answer.stray
	return identity{
		id: m.ClusterID, members: []member.Member{m}, name: "the stray member " + m.Name,
		flag: console.Quote("--endpoints", cmp.Or(m.OwnURLs(nil)...)), tls: config.AgentValues(answer.TLS, answer.guard),
	}
}

// addressesOf returns the URLs, followed by each IP:port to which they resolve, so that two names for one server
// match. For the same reason, all addresses of this machine are replaced with ::1.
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
