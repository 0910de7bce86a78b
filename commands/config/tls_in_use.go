package config

import (
	"cmp"
	"crypto/sha256"
	"crypto/tls"
	"fmt"
	"time"

	"etcdops/discover/userfile"
)

// InUse returns the certificates that Load has just loaded for a use, with their files. It leaves out the files for
// Discovery, and the certificate of --auto-tls, which the proxy renews itself.
func (t *TLS) InUse(use string, c *Config) (files userfile.TLSFiles) {
	var conf *tls.Config
	var certFile, caFile string
	switch use {
	case Listener:
		conf, certFile = t.Listener, c.CertFile
		if conf != nil && conf.ClientCAs != nil {
			caFile = c.TrustedCAFile
		}
	case Members:
		conf, certFile, caFile = t.Members, cmp.Or(*c.memberFiles().cert, c.lastResort.cert), cmp.Or(*c.memberFiles().ca, c.lastResort.ca)
	case Peers:
		conf, certFile, caFile = t.Peers, *c.peerFiles().cert, c.PeerTrustedCAFile
	}

	if conf != nil && certFile != "" && len(conf.Certificates) > 0 {
		files.Own = userfile.ParseBundle(certFile, conf.Certificates[0].Certificate)
	}
	files.Trusted = userfile.ReadBundle(caFile)
	return files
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
