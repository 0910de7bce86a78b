package preflight

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"os"
	"slices"

	"etcdops/discover/prose"
	"etcdops/discover/quote"
	"etcdops/discover/userfile"
	"etcdops/promote"
	"etcdops/promote/etcd"
)

// serverCertificate checks that clients will accept the member's certificate, and that the member will accept theirs.
func (c *check) serverCertificate() {
	if !hasHTTPS(slices.Concat(c.promoter.ClientURLs, c.promoter.MoreClientURLs(c.Plan))) {
		return
	}

	client := c.promoter.Follower.Dialer().TLS // other proxies probably have the same settings
	roots := client.RootCAs
	if etcd.IsOn(c.settings["auto-tls"]) && c.settings["cert-file"] == "" {
		cert, key := etcd.AutoTLSFiles(c.Plan.DataDir)
		if _, err := os.Stat(cert); err != nil {
			return // etcd creates the certificate
		}
		c.settings["cert-file"], c.settings["key-file"], roots = cert, key, nil
	}

	chain := c.loadPair("cert-file", "key-file")
	if chain == nil || !c.usable("cert-file", chain, x509.ExtKeyUsageServerAuth) {
		return
	}
	hasOtherName := client.VerifyConnection != nil && client.VerifyConnection(tls.ConnectionState{PeerCertificates: chain}) == nil // --tls-server-name
	if raw := wrongName(chain[0], c.Plan.AdvertiseClientURLs); raw != "" && !hasOtherName {
		c.refuseHere("get a certificate that also covers this name", "clients would refuse %s: %s isn't valid for that name%s", raw, c.file("cert-file"), namesOf(chain[0]))
	} else if err := verify(chain, roots, x509.ExtKeyUsageServerAuth); err != nil && roots != nil && hasHTTPS(c.Plan.AdvertiseClientURLs) {
		c.refuseHere("get a certificate from the members' CA", "clients would refuse %s: it isn't signed by the CA in %s", c.file("cert-file"), c.promoter.CAFile)
	}

	if clients := c.loadCA("trusted-ca-file"); clients != nil {
		c.clientCertificates(chain, clients)
	}
}

// clientCertificates checks a member that requires client certificates.
func (c *check) clientCertificates(chain []*x509.Certificate, roots *x509.CertPool) {
	// Unlike etcd, the proxy also accepts a revocation list in PEM (checkCRL in
	// client/pkg/transport/listener_tls.go).
	revoked := &x509.RevocationList{}
	if path := c.settings["client-crl-file"]; path != "" {
		text, err := userfile.ReadStored(path, userfile.TLSLimit)
		if err != nil {
			c.unreadable("client-crl-file", err)
			return
		} else if revoked, err = x509.ParseRevocationList(text); err != nil {
			c.refuseHere(prose.F("convert it with: `openssl crl -outform DER -in %s -out %s`; then restart the proxy with that file", quote.Shell(path), quote.Shell(path+".der")),
				"etcd would refuse all clients, because --client-crl-file %s isn't in DER format: %v", path, err)
			return
		} else if len(revoked.Raw) < len(bytes.TrimRight(text, "\x00\r\n")) {
			c.refuseHere("use a file with one list", "etcd would only read the first list in --client-crl-file %s", path)
			return
		}
	}

	if c.acceptsProxy(roots) && promote.HasGateway(c.settings) {
		c.gateway(chain, roots, revoked)
	}
}

// acceptsProxy refuses CAs that didn't sign the proxy's certificate, because other machines' proxies probably have the same CA.
func (c *check) acceptsProxy(roots *x509.CertPool) bool {
	// If the other members ask for no certificate, the service's CA may only be meant for its local clients.
	othersRequire := c.Plan.OthersRequireCertificates != nil && *c.Plan.OthersRequireCertificates
	if !othersRequire && !etcd.HasFlag(c.Plan.EtcdFlags, "trusted-ca-file") {
		return true
	}

	path := c.promoter.TLS.Files().Cert
	if chain := readChain(path); len(chain) > 0 && errors.As(verify(chain, roots, x509.ExtKeyUsageClientAuth), new(x509.UnknownAuthorityError)) {
		c.refuseHere("use the same CA as the other members", "etcd would refuse clients such as this proxy: %s isn't signed by the CA in %s", path, c.file("trusted-ca-file"))
		return false
	}
	return true
}

// gateway checks that etcd can serve JSON, for which it connects to its own port over gRPC. chain is its server certificate.
func (c *check) gateway(chain []*x509.Certificate, roots *x509.CertPool, revoked *x509.RevocationList) {
	const without = "if no client uses JSON, add: -- --enable-grpc-gateway=false"
	if c.settings["client-cert-allowed-hostname"] != "" {
		// This setting also applies to etcd's connection to its own port. It makes etcd refuse
		// every certificate that wasn't verified, and on this connection, etcd verifies none.
		c.refuseHere("remove that setting; or, "+without, "etcd would refuse all JSON requests because of --client-cert-allowed-hostname")
		return
	}
	if c.Plan.GetsGatewayCertificate() {
		return
	}

	// etcd presents its client certificate or, if there is none, its server certificate (baseConfig in
	// client/pkg/transport/listener.go).
	certFile := c.settings["cert-file"]
	if c.settings["client-cert-file"] != "" && c.Plan.Binary.SharesPorts() { // etcd 3.4 has no such flag
		if certFile, chain = c.settings["client-cert-file"], c.loadPair("client-cert-file", "client-key-file"); chain == nil {
			return
		}
	}
	err := verify(chain, roots, x509.ExtKeyUsageClientAuth)
	if slices.ContainsFunc(revoked.RevokedCertificateEntries, func(e x509.RevocationListEntry) bool { return e.SerialNumber.Cmp(chain[0].SerialNumber) == 0 }) {
		err = errors.New("it was revoked")
	}
	if err == nil {
		return
	}

	hint := prose.Text("get a certificate that is also valid for clients (clientAuth)")
	if c.Plan.Binary.SharesPorts() {
		hint = "after --, give etcd a client certificate without a common name, in --client-cert-file and --client-key-file"
	}
	c.refuseHere(hint+"; or, "+without, "etcd would refuse all JSON requests, because it wouldn't accept %s as a client certificate: %v", certFile, err)
}
