package preflight

import (
	"cmp"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	"etcdops/discover/datadir"
	"etcdops/discover/prose"
	"etcdops/discover/quote"
	"etcdops/discover/remote"
	"etcdops/discover/userfile"
	"etcdops/promote"
	"etcdops/promote/etcd"
)

// file returns a setting and its path, for a message.
func (c *check) file(flag string) string {
	return "--" + flag + " " + cmp.Or(c.settings[flag], "(not set)")
}

// loadPair returns the certificates in a file, or nil if they aren't set or were refused.
func (c *check) loadPair(certFlag, keyFlag string) []*x509.Certificate {
	cert, key := c.settings[certFlag], c.settings[keyFlag]
	if cert == "" || key == "" {
		return nil
	}
	certText, isRead := c.readPEM(certFlag, userfile.Certificate)
	if !isRead {
		return nil
	}
	keyText, isRead := c.readPEM(keyFlag, userfile.Key)
	if !isRead {
		return nil
	}
	if _, bad := userfile.KeyPair(cert, key, certText, keyText); bad != nil {
		c.refuseHere(bad.Hint, "--%s: %v", certFlag, bad)
		return nil
	}
	return readChain(cert)
}

// loadCA returns the CAs in a file, or nil if it isn't set or was refused.
func (c *check) loadCA(flag string) *x509.CertPool {
	if c.settings[flag] == "" {
		return nil
	}
	cas, problem := userfile.ReadCAs(c.settings[flag])

	// etcd reads the file itself if the operator starts it, or if there can't be a copy.
	if c.Plan.AddOnly || cas.IsEmpty() || !promote.CopiesCAs(c.Plan.DataDir) {
		if err := userfile.CheckCAsForEtcd(c.settings[flag]); err != nil {
			c.unreadable(flag, err)
			return nil
		}
	}
	if problem != nil {
		c.note("%s; %s", problem.Message, problem.Hint)
	}
	return userfile.CertPool(cas.Certificates)
}

// revocationList refuses a list because of which etcd would fail all connections at these URLs.
func (c *check) revocationList(l etcd.Listener, urls []string) {
	if problem := l.CheckRevocationList(c.settings, c.Plan.Binary); problem != nil && hasHTTPS(urls) {
		c.refuseHere(problem.Hint, "%s", problem.Message)
	}
}

// readPEM returns the content of a setting's file, or refuses it.
func (c *check) readPEM(flag string, kind userfile.Kind) (content []byte, isRead bool) {
	content, err := userfile.ReadForEtcd(c.settings[flag], kind)
	if err != nil {
		c.unreadable(flag, err)
	}
	return content, err == nil
}

// unreadable refuses a file. etcd runs as the same user as this process.
func (c *check) unreadable(flag string, err error) {
	if unusable, ok := errors.AsType[*prose.Problem](err); ok {
		c.refuseHere(unusable.Hint, "etcd can't use --%s: %v", flag, err)
		return
	} else if !errors.As(err, new(*fs.PathError)) {
		c.refuseHere("use a file in the format PEM", "etcd can't use --%s: %v", flag, err)
		return
	}
	if c.Plan.AddOnly { // etcd may run as another user
		c.note("not checked: %s: %v", c.file(flag), etcd.Cause(err))
		return
	}
	name := datadir.UserName(os.Geteuid())
	c.refuseHere(prose.F("check the path and the permissions with: `ls -l %s`", quote.Shell(c.settings[flag])), "etcd runs as user %s, and can't read %s: %v", name, c.file(flag), etcd.Cause(err))
}

// usable checks a certificate's extended key usage.
func (c *check) usable(flag string, chain []*x509.Certificate, use x509.ExtKeyUsage) bool {
	if userfile.IsUsableFor(chain[0], use) {
		return true
	}
	role := map[x509.ExtKeyUsage]string{x509.ExtKeyUsageClientAuth: "client", x509.ExtKeyUsageServerAuth: "server"}[use]
	c.refuseHere("get a certificate with the extended key usages serverAuth and clientAuth", "%s can't be used by a %s: it lacks %s", c.file(flag), role, use)
	return false
}

// wrongName returns an https URL for whose host a certificate isn't valid, or "".
func wrongName(leaf *x509.Certificate, urls []string) string {
	for _, raw := range urls {
		if promote.Scheme(raw) == "https" && leaf.VerifyHostname(promote.Host(raw)) != nil {
			return raw
		}
	}
	return ""
}

// namesOf returns the end of a message that lists the names in a certificate.
func namesOf(leaf *x509.Certificate) string {
	names := slices.Clone(leaf.DNSNames)
	for _, ip := range leaf.IPAddresses {
		names = append(names, ip.String())
	}
	if len(names) == 0 {
		return ""
	}
	return fmt.Sprintf(", only for %s", remote.Excerpt(strings.Join(names, ", ")))
}

// verify verifies a certificate that is followed by its issuers. If roots is nil, the system's CAs are trusted.
func verify(chain []*x509.Certificate, roots *x509.CertPool, use x509.ExtKeyUsage) error {
	_, err := chain[0].Verify(x509.VerifyOptions{Roots: roots, Intermediates: userfile.CertPool(chain[1:]), KeyUsages: []x509.ExtKeyUsage{use}})
	return err
}

// readChain returns the certificates in a PEM file. It returns none if the file can't be read.
func readChain(path string) []*x509.Certificate { return userfile.ReadBundle(path).Certificates }
