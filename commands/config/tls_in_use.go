package config

import (
	"cmp"
	"crypto/sha256"
	"crypto/tls"
	"fmt"
	"time"

	"etcdops/discover/userfile"
	"etcdops/promote/etcd"
)

// InUse returns the certificates that Load has just loaded for a use, with their files. It returns none for Discovery.
func (t *TLS) InUse(use string, c *Config) (list []userfile.TLSFiles) {
	var conf *tls.Config
	var certFile, caFile string
	switch use {
	case Listener:
		autoTLS, _ := etcd.AutoTLSFiles(c.DataDir)
		conf, certFile = t.Listener, cmp.Or(c.CertFile, autoTLS)
		if c.requiresClientCert() {
			caFile = c.TrustedCAFile
		}
	case Members:
		conf, certFile, caFile = t.Members, *c.memberFiles().cert, cmp.Or(*c.memberFiles().ca, c.lastResort.ca)
	case Peers:
		conf, certFile, caFile = t.Peers, *c.peerFiles().cert, c.PeerTrustedCAFile
	}
	if conf == nil {
		return nil
	}

	trusted := userfile.ReadBundle(caFile)
	for _, pair := range conf.Certificates {
		if last := t.lastResort.pair; last != nil && pair.Leaf == last.Leaf {
			certFile = c.lastResort.cert
		}
		list = append(list, userfile.TLSFiles{Own: userfile.ParseBundle(certFile, pair.Certificate), Trusted: trusted})
	}
	if len(list) == 0 {
		return []userfile.TLSFiles{{Trusted: trusted}}
	}
	return list
}

// Checksum changes when Load would have another result: when a TLS file changes, when a certificate becomes valid, and
// when the certificate for --auto-tls expires.
func (t *TLS) Checksum(c *Config) [sha256.Size]byte {
	sum := sha256.New()
	certFiles := []string{c.CertFile, c.ClientCertFile, c.PeerCertFile, c.PeerClientCertFile, c.DiscoveryCertFile, c.lastResort.cert}
	for _, path := range append(certFiles,
		c.KeyFile, c.ClientKeyFile, c.PeerKeyFile, c.PeerClientKeyFile, c.DiscoveryKeyFile, c.lastResort.key,
		c.TrustedCAFile, c.CACertFile, c.PeerTrustedCAFile, c.DiscoveryCAFile, c.lastResort.ca, c.ClientCRLFile,
	) {
		if path != "" {
			text, err := userfile.ReadStored(path, userfile.TLSLimit)
			fmt.Fprintf(sum, "%d %v\n%s", len(text), err, text)
		}
	}
	for _, path := range certFiles {
		chain := userfile.ReadBundle(path).Certificates
		fmt.Fprint(sum, len(chain) > 0 && time.Now().Before(chain[0].NotBefore))
	}
	fmt.Fprint(sum, c.AutoTLS && t.Listener != nil && time.Now().After(t.Listener.Certificates[0].Leaf.NotAfter))
	return [sha256.Size]byte(sum.Sum(nil))
}
