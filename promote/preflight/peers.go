package preflight

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"etcdops/discover/health"
	"etcdops/discover/prose"
	"etcdops/discover/remote"
	"etcdops/promote/etcd"
)

// peerCertificate checks the member's certificates for other members, and reports whether it found no problem.
func (c *check) peerCertificate() bool {
	before := len(c.Refusals)
	roots, client := c.loadCA("peer-trusted-ca-file"), c.peerClientFlag()
	c.revocationList(etcd.ForPeers, c.Plan.ListenPeerURLs)
	check := func(flag string, use x509.ExtKeyUsage, urls []string) bool {
		chain := c.loadPair(flag, strings.Replace(flag, "cert", "key", 1))
		switch {
		case chain == nil || roots == nil || !c.usable(flag, chain, use): // without a CA, the members may not verify it
		case verify(chain, roots, use) != nil:
			c.refuseHere("use a certificate from the members' CA, and that CA's file", "%s isn't signed by the CA in %s", c.file(flag), c.file("peer-trusted-ca-file"))
		case wrongName(chain[0], urls) != "":
			c.refuseHere("get a certificate that also covers this name", "the members would refuse %s: %s isn't valid for that name%s", wrongName(chain[0], urls), c.file(flag), namesOf(chain[0]))
		}
		return len(c.Refusals) == before
	}
	return (!hasHTTPS(c.Plan.ListenPeerURLs) || check("peer-cert-file", x509.ExtKeyUsageServerAuth, c.Plan.PeerURLs)) && check(client, x509.ExtKeyUsageClientAuth, nil)
}

// peerClientFlag returns the name of the setting for the certificate that the member shows when it connects to others.
func (c *check) peerClientFlag() string {
	if c.settings["peer-client-cert-file"] != "" {
		return "peer-client-cert-file"
	}
	return "peer-cert-file"
}

// peers connects to the other members as the new member will.
func (c *check) peers(ctx context.Context) {
	conf, err := etcd.PeerTLS(c.settings)
	if err != nil || c.Plan.AddOnly {
		return // etcd reports the error when it starts
	}

	members := c.healthy().Where(func(m *health.Row) bool { return !c.hasLocalPeerURL(m) }) // check.cluster refuses the others
	failures := make([]error, len(members))
	var asking sync.WaitGroup
	for i, m := range members {
		asking.Go(func() {
			for _, raw := range m.PeerURLs { // one working URL is enough
				asked, cancel := context.WithTimeout(ctx, peerTimeout)
				_, failures[i] = remote.Dialer{TLS: conf}.Get(asked, raw, "/version")
				cancel()
				if failures[i] == nil {
					return
				}
			}
		})
	}
	asking.Wait()

	i := slices.IndexFunc(failures, func(err error) bool { return err != nil })
	if i < 0 {
		return
	}
	name, raw, err := members[i].Name, members[i].PeerURLs[len(members[i].PeerURLs)-1], failures[i]
	switch cause := remote.TLSCause(err); {
	case errors.As(err, new(x509.UnknownAuthorityError)):
		c.refuseHere("use the CA of the members' peer certificates", "the peer certificate of %s isn't signed by the CA in %s", name, c.file("peer-trusted-ca-file"))
	case errors.As(err, new(*tls.CertificateVerificationError)):
		c.refuseHere(prose.F("renew the peer certificate of %s", name), "etcd would refuse %s at %s: %s", name, raw, cause)
	case cause != "":
		c.refuseHere(prose.F("check the --peer-trusted-ca-file and --peer-cert-allowed-cn of %s", name), "%s refuses %s: %s", name, c.file(c.peerClientFlag()), cause)
	case hasHTTPS([]string{raw}) && (errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, syscall.ECONNRESET)):
		// etcd sends no alert in this case (checkCertSAN in client/pkg/transport/listener_tls.go).
		c.refuseHere("get a certificate that also covers the address from which this machine connects", "%s refuses %s: it closed the connection at %s", name, c.file(c.peerClientFlag()), raw)
	default:
		c.refuseUnreached(ctx, &members[i], raw, err)
	}
}

// peerTimeout is long, because a peer may look up the names in a certificate.
const peerTimeout = 10 * time.Second
