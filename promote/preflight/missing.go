package preflight

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/dustin/go-humanize/english"

	"etcdops/discover/remote"
	"etcdops/promote"
	"etcdops/promote/cluster"
	"etcdops/promote/etcd"
)

// missingSettings finds all that a member needs and the proxy doesn't have, and proposes a complete request.
func (c *check) missingSettings(ctx context.Context) (isComplete bool) {
	var clientURL, peerURL string // of another member
	if members := c.healthy(); len(members) > 0 {
		clientURL, peerURL = members[0].AnsweredAt(), cmp.Or(members[0].PeerURLs...)
	}
	p, plan := &Proposal{Request: c.request}, c.Plan
	if len(plan.AdvertiseClientURLs) == 0 {
		p.AdvertiseClientURLs = []string{c.proposeClientURL(clientURL)}
		p.needs, plan = append(p.needs, "a client URL that other machines can reach"), c.promoter.Plan(p.Request, plan.Binary, c.members)
	}
	if !plan.AddOnly {
		c.missingForClients(p, plan, probe(ctx, clientURL))
		c.missingForPeers(p, probe(ctx, peerURL))
	}
	if c.loginErr != nil && (len(p.needs) == 0 || c.user.Name != "") {
		c.refuse(cluster.UserHint, "%v", c.loginErr)
	}
	if len(p.needs) == 0 {
		return true
	}
	follower := c.promoter.Follower
	voters := &cluster.Cluster{TLS: follower.Dialer("", "").TLS, Endpoints: cluster.ClientURLs(follower.Last().Members, 0)}
	defer voters.Close()
	if p.NeedsUser = c.user.Name == "" && voters.NeedsUser(ctx); p.NeedsUser {
		p.needs = append(p.needs, "an etcd user that has the root role")
	}
	if len(p.needs) == 1 && len(c.Plan.AdvertiseClientURLs) == 0 { // one flag needs no complete line
		c.refuse("add --advertise-client-urls with the address of this machine", "other machines can't reach %s", strings.Join(c.promoter.ClientURLs, ","))
	} else {
		c.propose(p)
	}
	return false
}

// propose adds the refusal for a proposal. The first refusal is shown last, next to the prompt.
func (c *check) propose(p *Proposal) {
	hint := "run this command with them"
	if len(p.create) > 0 {
		hint = "create " + english.WordSeries(p.create, "and") + " for " + promote.Host(cmp.Or(c.Plan.PeerURLs...)) +
			", signed by the members' CA, for serverAuth and clientAuth; then " + hint
	}
	c.Refusals = slices.Insert(c.Refusals, 0, Refusal{c.Plan.Name + " needs " + english.OxfordWordSeries(p.needs, "and"), hint, p})
}

// proposeClientURL returns a client URL with the host of the peer URL, like another member's.
func (c *check) proposeClientURL(like string) string {
	for _, raw := range c.promoter.ClientURLs {
		if ip := net.ParseIP(promote.Host(raw)); ip.IsUnspecified() { // etcd will listen there
			like = raw
		}
	}
	return cmp.Or(promote.Scheme(like), "http") + "://" + net.JoinHostPort(promote.Host(cmp.Or(c.Plan.PeerURLs...)), cmp.Or(promote.Port(like), "2379"))
}

func (c *check) missingForClients(p *Proposal, plan *promote.Plan, theirs handshake) {
	more := c.promoter.MoreClientURLs(plan) // on the proxy's own URLs, clients keep the access they have
	isAuthOff := c.settings["client-cert-auth"] != "" && !etcd.IsOn(c.settings["client-cert-auth"])
	for _, raw := range more {
		if theirs.wantsCertificate && promote.Scheme(raw) == "http" && promote.IsPublic(raw) && !isAuthOff {
			c.refuse("advertise an https URL; or, if that is what you want, add: -- --client-cert-auth=false", "the members require client certificates, but anybody could use %s", raw)
		}
	}
	if !hasHTTPS(more) {
		return
	}
	ca := c.findCA(theirs, c.settings["trusted-ca-file"])
	if !etcd.IsOn(c.settings["auto-tls"]) {
		c.proposePair(p, "server", "", ca, plan.AdvertiseClientURLs)
	}
	if theirs.wantsCertificate && c.settings["trusted-ca-file"] == "" && !isAuthOff {
		p.needs, p.EtcdFlags = append(p.needs, "a CA for clients"), append(p.EtcdFlags, "--trusted-ca-file="+ca, "--client-cert-auth")
	}
}

func (c *check) missingForPeers(p *Proposal, theirs handshake) {
	if theirs.wantsCertificate && !hasHTTPS(c.Plan.PeerURLs) {
		c.refuse("use an https URL", "the members require peer certificates, but anybody could use %s", cmp.Or(c.Plan.PeerURLs...))
		return
	}
	hasCert := c.settings["peer-cert-file"] != ""
	switch {
	case !hasHTTPS(c.Plan.ListenPeerURLs) && theirs.chain == nil, !hasCert && etcd.IsOn(c.settings["peer-auto-tls"]):
		return
	case !hasCert && theirs.isSelfSigned() && !theirs.wantsCertificate:
		p.needs, p.EtcdFlags = append(p.needs, "a self-signed peer certificate"), append(p.EtcdFlags, "--peer-auto-tls")
		return
	}
	ca := c.findCA(theirs, c.settings["peer-trusted-ca-file"])
	if hasHTTPS(c.Plan.ListenPeerURLs) || theirs.wantsCertificate {
		c.proposePair(p, "peer", "peer-", ca, c.Plan.PeerURLs)
	}
	// If the members' peer URLs are only known after a login, assume that they are like ours.
	isLikely := c.loginErr != nil && c.promoter.CAFile != ""
	if c.settings["peer-trusted-ca-file"] == "" && (isLikely || theirs.wantsCertificate || theirs.chain != nil && verify(theirs.chain, nil, x509.ExtKeyUsageServerAuth) != nil) {
		p.needs, p.EtcdFlags = append(p.needs, "a CA for peers"), append(p.EtcdFlags, "--peer-trusted-ca-file="+ca)
		if isLikely || theirs.wantsCertificate {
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

// findCA returns the file with the CA that signed a member's certificate. given may be empty.
func (c *check) findCA(theirs handshake, given string) string {
	for _, path := range c.nearbyFiles() {
		if chain := readChain(path); given == "" && theirs.chain != nil && len(chain) > 0 && chain[0].IsCA && verify(theirs.chain, poolOf(chain), x509.ExtKeyUsageAny) == nil {
			return path
		}
	}
	return cmp.Or(given, c.promoter.CAFile, "/etc/etcd/ca.crt")
}

// findCertificate returns a certificate that has a key, and is valid for the hosts of the URLs. It prefers a
// file that is named after the role.
func (c *check) findCertificate(role, ca string, urls []string) (found string) {
	roots := poolOf(readChain(ca))
	for _, path := range c.nearbyFiles() {
		chain := readChain(path)
		_, noKey := os.Stat(keyOf(path))
		if noKey != nil || len(chain) == 0 || chain[0].IsCA || verify(chain, roots, x509.ExtKeyUsageServerAuth) != nil || wrongName(chain[0], urls) != "" {
			continue
		}
		if found == "" || strings.Contains(filepath.Base(path), role) {
			found = path
		}
	}
	return found
}

// nearbyFiles returns the proxy's CA, and the files in the folders of the known certificates.
func (c *check) nearbyFiles() []string {
	files := []string{c.promoter.CAFile}
	for _, known := range []string{c.promoter.CAFile, c.settings["client-cert-file"], c.settings["cert-file"], c.settings["peer-cert-file"]} {
		entries, _ := os.ReadDir(filepath.Dir(known))
		for _, entry := range entries {
			path := filepath.Join(filepath.Dir(known), entry.Name())
			if known != "" && slices.Contains([]string{".crt", ".pem", ".cert"}, filepath.Ext(path)) && !slices.Contains(files, path) {
				files = append(files, path)
			}
		}
	}
	return files
}

// keyOf returns the usual name of a certificate's key: as kubeadm names it, or as cfssl does.
func keyOf(cert string) string {
	base := strings.TrimSuffix(cert, filepath.Ext(cert))
	if _, err := os.Stat(base + "-key.pem"); err == nil {
		return base + "-key.pem"
	}
	return base + ".key"
}

// handshake is what TLS reveals about a member's URL.
type handshake struct {
	chain            []*x509.Certificate // nil without TLS
	wantsCertificate bool
}

func (p handshake) isSelfSigned() bool {
	return len(p.chain) == 1 && slices.Equal(p.chain[0].RawIssuer, p.chain[0].RawSubject)
}

// probe begins a TLS handshake at a URL, which may be empty. It sends no certificate and no request.
func probe(ctx context.Context, raw string) (found handshake) {
	if !hasHTTPS([]string{raw}) {
		return found
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	conn, err := remote.Dial(ctx, "tcp", net.JoinHostPort(promote.Host(raw), promote.Port(raw)), 0)
	if err != nil {
		return found
	}
	defer conn.Close()
	_, _ = remote.Handshake(ctx, conn, &tls.Config{
		InsecureSkipVerify: true, // the certificate only serves to find its CA among the local files
		VerifyConnection:   func(state tls.ConnectionState) error { found.chain = state.PeerCertificates; return nil },
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			found.wantsCertificate = true
			return &tls.Certificate{}, nil
		},
	}, promote.Host(raw))
	return found
}

func hasHTTPS(urls []string) bool {
	return slices.ContainsFunc(urls, func(raw string) bool { return promote.Scheme(raw) == "https" })
}
