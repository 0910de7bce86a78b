package preflight

import (
	"cmp"
	"context"
	"crypto/x509"
	"net"
	"path/filepath"
	"slices"
	"strings"

	"github.com/dustin/go-humanize/english"

	"etcdops/discover/prose"
	"etcdops/discover/quote"
	"etcdops/promote"
	"etcdops/promote/etcd"
)

// missingSettings finds everything that a member needs and the proxy doesn't have, and proposes a complete request.
func (c *check) missingSettings(ctx context.Context) (isComplete bool) {
	var clientURL, peerURL string // of another member
	if members := c.healthy(); len(members) > 0 {
		clientURL, peerURL = members[0].AnsweredAt, cmp.Or(members[0].PeerURLs...)
	}

	p, plan := &Proposal{Request: c.request, needs: c.lacks}, c.Plan
	if len(plan.AdvertiseClientURLs) == 0 {
		p.needs, p.AdvertiseClientURLs = append(p.needs, "a client URL that other machines can reach"), []string{c.proposeClientURL(clientURL)}
	}

	onlyNotes := plan.AddOnly && len(p.needs) == 0 // the operator's own tools may add the certificates
	clients, peers := probe(ctx, clientURL), probe(ctx, peerURL)
	if !onlyNotes {
		c.missingHTTPS(p, peers)
	}
	if len(p.needs) > 0 {
		plan = c.promoter.Plan(p.Request, plan.Binary, c.members)
	}
	c.missingForClients(p, plan, clients)
	c.missingForPeers(p, plan, peers)

	if onlyNotes && len(p.needs) > 0 {
		c.note("the variables lack %s; give them to etcd yourself, or repeat this command with flags like these after --: `%s`",
			english.OxfordWordSeries(p.needs, "and"), quote.Shell(p.EtcdFlags[len(c.request.EtcdFlags):]...))
		p.needs = nil
	}
	if p.NeedsUser = len(p.needs) > 0 && c.loginErr != nil && c.user.Name == ""; p.NeedsUser {
		p.needs = append(p.needs, "an etcd user that has the root role")
	} else {
		c.refuseLogin()
	}

	if len(p.needs) == 0 {
		return true
	}
	c.propose(p)
	return false
}

// propose adds the refusal for a proposal. The first refusal is shown last, next to the prompt.
func (c *check) propose(p *Proposal) {
	who, hint := c.Plan.Name, prose.Text("run this command with them")
	if len(c.lacks) > 0 {
		who, hint = "the new member", "check these values, and run"
	} else if len(p.needs) == 1 {
		hint = "run this command with it"
	}
	if len(p.create) > 0 {
		hint = prose.F("create %s for %s, signed by the members' CA, for serverAuth and clientAuth; then %s", english.WordSeries(p.create, "and"), promote.Host(cmp.Or(c.Plan.PeerURLs...)), hint)
	}
	if address := readContainer().unstableAddress(c.Plan); address != "" && !c.Plan.AddOnly {
		hint = prose.F("%s %s; %s", address, addressWarning, hint)
	}
	problem := prose.Problem{Message: who + " needs " + english.OxfordWordSeries(p.needs, "and"), Hint: hint}
	c.Refusals = slices.Insert(c.Refusals, 0, Refusal{Problem: problem, Proposal: p})
}

// proposal returns the proposal that propose has added, or nil.
func (c *check) proposal() *Proposal {
	if len(c.Refusals) == 0 {
		return nil
	}
	return c.Refusals[0].Proposal
}

// proposeClientURL returns a client URL with the host of the peer URL. The scheme and the port are those of the
// proxy's listener on all addresses, if it has one, or else of like, which is another member's client URL.
func (c *check) proposeClientURL(like string) string {
	for _, raw := range c.promoter.ClientURLs {
		if ip := net.ParseIP(promote.Host(raw)); ip.IsUnspecified() { // etcd will listen there
			like = raw
		}
	}
	return cmp.Or(promote.Scheme(like), "http") + "://" + net.JoinHostPort(promote.Host(cmp.Or(c.Plan.PeerURLs...)), cmp.Or(promote.Port(like), clientPort))
}

// missingHTTPS changes the URLs that the member adds to https, if openness would refuse them otherwise.
func (c *check) missingHTTPS(p *Proposal, peers handshake) {
	secure := func(urls []string) (changed []string) {
		for _, raw := range urls {
			changed = append(changed, strings.Replace(raw, "http://", "https://", 1))
		}
		return changed
	}
	isRefused := func(raw string) bool {
		return isClear(raw) && slices.Contains(slices.Concat(c.promoter.ForbiddenURLs(c.Plan), c.clearClientURLs(c.Plan)), raw)
	}
	if slices.ContainsFunc(c.Plan.MoreClientURLs, isRefused) {
		p.needs, p.AdvertiseClientURLs = append(p.needs, "https for clients like the other members"), secure(c.Plan.AdvertiseClientURLs)
	}
	if !hasHTTPS(p.PeerURLs) && (peers.wantsCertificate || len(c.clearPeerURLs(c.Plan)) > 0) {
		p.needs, p.PeerURLs, p.ListenPeerURLs = append(p.needs, "https for peers like the other members"), secure(p.PeerURLs), secure(p.ListenPeerURLs)
	}
}

// isCertAuthOff reports whether the operator has decided that clients need no certificate.
func (c *check) isCertAuthOff() bool {
	return c.settings["client-cert-auth"] != "" && !etcd.IsOn(c.settings["client-cert-auth"])
}

func (c *check) missingForClients(p *Proposal, plan *promote.Plan, theirs handshake) {
	more := c.promoter.MoreClientURLs(plan) // on the proxy's own URLs, clients keep the access they have
	if !hasHTTPS(slices.DeleteFunc(more, plan.Hosts.IsLoopbackAlias)) {
		return
	}
	ca := c.findCA(theirs, c.settings["trusted-ca-file"])
	if !etcd.IsOn(c.settings["auto-tls"]) {
		c.proposePair(p, "server", "", ca, plan.AdvertiseClientURLs)
	}
	if theirs.wantsCertificate && c.settings["trusted-ca-file"] == "" && !c.isCertAuthOff() {
		p.needs, p.EtcdFlags = append(p.needs, "a CA for clients"), append(p.EtcdFlags, "--trusted-ca-file="+ca, "--client-cert-auth")
	}
}

func (c *check) missingForPeers(p *Proposal, plan *promote.Plan, theirs handshake) {
	hasCert := c.settings["peer-cert-file"] != ""
	switch {
	case !hasHTTPS(plan.ListenPeerURLs) && theirs.chain == nil, !hasCert && etcd.IsOn(c.settings["peer-auto-tls"]):
		return
	case !hasCert && theirs.isSelfSigned() && !theirs.wantsCertificate:
		p.needs, p.EtcdFlags = append(p.needs, "a self-signed peer certificate"), append(p.EtcdFlags, "--peer-auto-tls")
		return
	}

	ca := c.findCA(theirs, c.settings["peer-trusted-ca-file"])
	if hasHTTPS(plan.ListenPeerURLs) || theirs.wantsCertificate {
		c.proposePair(p, "peer", "peer-", ca, plan.PeerURLs)
	}

	// If the members' peer URLs are only known after a login, assume that they are like ours.
	isLikely := c.isHidden && c.promoter.CAFile != ""
	needsClientAuth := isLikely || theirs.wantsCertificate
	if c.settings["peer-trusted-ca-file"] == "" && (needsClientAuth || (theirs.chain != nil && verify(theirs.chain, nil, x509.ExtKeyUsageServerAuth) != nil)) {
		p.needs, p.EtcdFlags = append(p.needs, "a CA for peers"), append(p.EtcdFlags, "--peer-trusted-ca-file="+ca)
		if needsClientAuth {
			p.EtcdFlags = append(p.EtcdFlags, "--peer-client-cert-auth")
		}
	}
}

// proposePair adds a certificate for the URLs and its key, unless they are set. role is "server" or "peer".
func (c *check) proposePair(p *Proposal, role, prefix, ca string, urls []string) {
	cert := c.settings[prefix+"cert-file"]
	if cert == "" {
		if cert = c.findCertificate(role, ca, urls); cert == "" {
			cert = filepath.Join(filepath.Dir(ca), role+".crt")
			p.create = append(p.create, cert)
		}
		p.needs, p.EtcdFlags = append(p.needs, "a "+role+" certificate"), append(p.EtcdFlags, "--"+prefix+"cert-file="+cert)
	} else if c.settings[prefix+"key-file"] == "" {
		p.needs = append(p.needs, "the key for "+cert)
	}
	if c.settings[prefix+"key-file"] == "" {
		p.EtcdFlags = append(p.EtcdFlags, "--"+prefix+"key-file="+keyOf(cert))
	}
}

func hasHTTPS(urls []string) bool {
	return slices.ContainsFunc(urls, func(raw string) bool { return promote.Scheme(raw) == "https" })
}
