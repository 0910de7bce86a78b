package agent

import (
	"bytes"
	"cmp"
	"crypto/x509"
	"maps"
	"path/filepath"
	"slices"
	"time"

	"etcdops/commands/config"
	"etcdops/discover/prose"
	"etcdops/discover/remote"
	"etcdops/discover/userfile"
	"etcdops/proxy/admin"
)

// A warning about a certificate begins this long before it expires, or in the last tenth of a short lifetime.
const (
	proxyWarning  = 14 * 24 * time.Hour // for the proxy's own certificates
	memberWarning = 30 * 24 * time.Hour // for a member's certificates, and for CAs, which take longer to replace
	shortLifetime = 90 * 24 * time.Hour
)

// certificateFiles returns the certificates that this machine depends on. presented has the members' certificates.
func (a *agent) certificateFiles(presented []admin.Certificate) []admin.CertificateFile {
	facts := tlsFacts{files: maps.Clone(a.tls.Load().inUse), presented: presented, isMember: a.promoter.Phase().IsMember(), now: time.Now()}
	if facts.isMember {
		etcd := a.promoter.EtcdTLS()
		facts.files[config.Listener], facts.files[config.Peers] = etcd.Clients, etcd.Peers
	}
	return facts.dependencies()
}

// ownTLSFault says what to correct if this machine's own files keep it from connecting to members, or returns "".
func (a *agent) ownTLSFault() prose.Text {
	if load := a.tls.Load().loads[config.Members]; load.Error != "" && load.At.IsZero() {
		return prose.F("Correct this machine's TLS files, which etcdops then loads within seconds: %s.", load.Error)
	}
	_, presented := a.proxyStats()
	for _, c := range a.certificateFiles(presented) {
		if c.Use == config.Members && c.HasExpired() {
			return c.Advice()
		}
	}
	return ""
}

// tlsFacts are the inputs for deciding which certificates a machine depends on.
type tlsFacts struct {
	files     map[string][]userfile.TLSFiles // the loaded files for each use of TLS
	presented []admin.Certificate            // the certificates that the members have presented at their client URLs
	isMember  bool
	now       time.Time
}

// stored is a certificate with its file. The path is "" if only a member has the certificate.
type stored struct {
	*x509.Certificate
	path string
}

// dependencies returns, for each use, the machine's own certificate and the CAs of the chains in use. The certificate that
// expires first comes first.
func (f tlsFacts) dependencies() []admin.CertificateFile {
	var list []admin.CertificateFile
	for _, use := range config.TLSUses {
		for _, files := range f.files[use] {
			if own := storedIn(files.Own); len(own) > 0 {
				list = append(list, f.describe(use, own[0], false))
			}
			for _, ca := range f.casInUse(use, files) {
				// The chain that we send may have a CA that no client needs, such as an old cross-signed root.
				c := f.describe(use, ca, true)
				isOnlyInOwnChain := ca.path != files.Trusted.Path
				c.MaybeUnused = isOnlyInOwnChain && !f.isNeeded(ca, storedIn(files.Own))
				c.IsAwaited = f.now.Before(ca.NotBefore) && !hasCopy(validAt(f.now, slices.Concat(storedIn(files.Own), storedIn(files.Trusted))), ca)
				list = append(list, c)
			}
		}
	}

	// These three fields are the labels of a metric, so they must be unique.
	slices.SortStableFunc(list, func(a, b admin.CertificateFile) int { return a.NotAfter.Compare(b.NotAfter) })
	seen := map[[3]string]bool{}
	return slices.DeleteFunc(list, func(c admin.CertificateFile) bool {
		labels := [3]string{c.Use, c.File, c.Subject}
		isRepeated := seen[labels]
		seen[labels] = true
		return isRepeated
	})
}

// casInUse returns the CAs in the files of one use that have issued this machine's certificate or a member's. If no
// trusted CA is known to be in use, it adds the CA that expires last, because the file verifies nobody after that. CAs that
// are valid now come first in that choice.
func (f tlsFacts) casInUse(use string, files userfile.TLSFiles) (found []stored) {
	own, cas := storedIn(files.Own), storedIn(files.Trusted)
	if len(own) > 0 {
		found = issuers(own[0], slices.Concat(cas, own[1:]))
	}
	for _, c := range f.presented {
		if chain := storedIn(userfile.Bundle{Certificates: c.Chain}); use == config.Members && len(chain) > 0 {
			found = append(found, issuers(chain[0], slices.Concat(cas, chain[1:]))...)
		}
	}

	isOnlyAtMember := func(ca stored) bool { return ca.path == "" }
	isTrusted := func(ca stored) bool { return ca.path == files.Trusted.Path }
	found = slices.DeleteFunc(found, isOnlyAtMember)
	if len(cas) > 0 && !slices.ContainsFunc(found, isTrusted) {
		if valid := validAt(f.now, cas); len(valid) > 0 {
			cas = valid
		}
		found = append(found, lastToExpire(cas))
	}
	return found
}

// isNeeded reports whether clients are known to need a CA in this machine's own chain. They need the certificate's own
// issuer, unless a valid copy of it is known. They need a CA above that if the chain leads to a root in this machine's
// settings, but not while that CA is invalid. own begins with the machine's certificate.
func (f tlsFacts) isNeeded(ca stored, own []stored) bool {
	var roots []stored
	for _, use := range config.TLSUses {
		for _, files := range f.files[use] {
			roots = append(roots, storedIn(files.Trusted)...)
		}
	}
	leadsToRoot := func(candidates []stored) bool {
		return slices.ContainsFunc(issuers(own[0], candidates), func(c stored) bool { return slices.Contains(roots, c) })
	}

	whileInvalid := f.now
	if isValidAt(f.now, ca) {
		whileInvalid = ca.NotAfter.Add(time.Second)
	}
	all := slices.Concat(roots, own[1:])
	others := validAt(whileInvalid, all)
	isOwnIssuer := len(issuers(own[0], []stored{ca})) > 0
	return (isOwnIssuer && !hasCopy(others, ca)) || (leadsToRoot(all) && !leadsToRoot(others))
}

func isValidAt(t time.Time, c stored) bool { return !t.Before(c.NotBefore) && !t.After(c.NotAfter) }

// validAt returns the certificates that are valid at a time.
func validAt(t time.Time, list []stored) []stored {
	return slices.DeleteFunc(slices.Clone(list), func(c stored) bool { return !isValidAt(t, c) })
}

// hasCopy reports whether a list has a certificate with a CA's name and key.
func hasCopy(list []stored, ca stored) bool {
	return slices.ContainsFunc(list, func(c stored) bool {
		return bytes.Equal(c.RawSubject, ca.RawSubject) && bytes.Equal(c.RawSubjectPublicKeyInfo, ca.RawSubjectPublicKeyInfo)
	})
}

// issuers returns the chain from a certificate's issuer to its root. Unlike x509's Verify, it also finds a chain that has expired.
// If a CA has been renewed with the same key, the renewed certificate counts.
func issuers(c stored, candidates []stored) (chain []stored) {
	for {
		signers := slices.DeleteFunc(slices.Clone(candidates), func(ca stored) bool {
			return slices.Contains(chain, ca) || !bytes.Equal(c.RawIssuer, ca.RawSubject) || c.CheckSignatureFrom(ca.Certificate) != nil
		})
		if len(signers) == 0 {
			return chain
		}
		c = lastToExpire(signers)
		chain = append(chain, c)
		if bytes.Equal(c.RawIssuer, c.RawSubject) {
			return chain
		}
	}
}

// lastToExpire returns the first of the certificates that expire last.
func lastToExpire(list []stored) stored {
	return slices.MaxFunc(list, func(a, b stored) int { return a.NotAfter.Compare(b.NotAfter) })
}

func storedIn(file userfile.Bundle) (list []stored) {
	for _, c := range file.Certificates {
		list = append(list, stored{c, file.Path})
	}
	return list
}

func (f tlsFacts) describe(use string, c stored, isCA bool) admin.CertificateFile {
	warning := proxyWarning
	switch lifetime := c.NotAfter.Sub(c.NotBefore); {
	case lifetime < shortLifetime-time.Second: // both dates belong to the lifetime (RFC 5280 section 4.1.2.5)
		warning = lifetime / 10
	case isCA || (f.isMember && use != config.Members):
		warning = memberWarning
	}
	path, _ := filepath.Abs(c.path) // commands have another working directory
	return admin.CertificateFile{
		Use: use, File: cmp.Or(path, c.path), Subject: remote.Excerpt(c.Subject.String()), IsCA: isCA,
		NotBefore: c.NotBefore, NotAfter: c.NotAfter, WarnAt: c.NotAfter.Add(-warning),
	}
}
