package config

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"net/url"
	"path/filepath"
	"slices"
	"time"

	"etcdops/commands/console"
	"etcdops/discover/datadir"
	"etcdops/discover/member"
	"etcdops/promote/etcd"
	"etcdops/proxy"
)

func (t *TLS) loadListener(ctx context.Context, c *Config, logger *slog.Logger) error {
	needsCert := c.requiresClientCert()
	if needsCert && c.TrustedCAFile == "" {
		return c.Requires(&c.ClientCertAuth, &c.TrustedCAFile)
	}

	isSecure := func(u url.URL) bool { return member.IsSecure(&u) }
	secure := slices.DeleteFunc(slices.Concat(c.ListenClientURLs, c.ListenClientHTTPURLs, c.ListenMetricsURLs), func(u url.URL) bool { return !isSecure(u) })
	if len(secure) == 0 {
		for _, field := range []*bool{&c.ClientCertAuth, &c.AutoTLS} {
			if *field {
				logger.Warn("setting has no effect: there is no https URL to listen on", "setting", c.Where(field))
			}
		}
		return nil
	}

	conf, err := c.protocols()
	if err != nil {
		return err
	}

	pair, err := c.loadPair(ctx, tlsFiles{cert: &c.CertFile, key: &c.KeyFile}, x509.ExtKeyUsageServerAuth, logger)
	switch {
	case err != nil:
		return err
	case pair != nil && len(pair.Leaf.DNSNames)+len(pair.Leaf.IPAddresses) == 0:
		return c.BadFile(&c.CertFile, "create a certificate whose subjectAltName lists the names and addresses that clients connect to", "the subjectAltName of %s contains no host, and a common name isn't enough", c.CertFile)
	case pair != nil && c.AutoTLS:
		logger.Warn("setting has no effect: another certificate is set", "setting", c.Where(&c.AutoTLS), "given", c.Where(&c.CertFile))
	case pair == nil && !c.AutoTLS:
		fields := []*[]url.URL{&c.ListenClientURLs, &c.ListenClientHTTPURLs, &c.ListenMetricsURLs}
		field := fields[slices.IndexFunc(fields, func(urls *[]url.URL) bool { return slices.ContainsFunc(*urls, isSecure) })]
		return c.Bad(field, "add --cert-file and --key-file, or --auto-tls", "https needs a certificate")
	case pair == nil && t.isCheck:
		pair = new(tls.Certificate)
	case pair == nil:
		if pair, err = c.selfSigned(secure, logger); err != nil {
			return err
		}
	}
	conf.Certificates = []tls.Certificate{*pair}

	if needsCert {
		conf.ClientAuth = tls.RequireAndVerifyClientCert
		if conf.ClientCAs, err = c.loadCA(ctx, &c.TrustedCAFile, logger); err != nil {
			return err
		}
	}
	if conf.VerifyConnection, err = c.clientCheck(ctx, needsCert, logger); err != nil {
		return err
	}

	t.Listener = conf
	return nil
}

// requiresClientCert reports whether clients of an https URL must have a certificate. As in etcd, they
// need one if a CA is set (client/pkg/transport/listener.go, ServerConfig). But the proxy also uses the
// CA to verify members, so --client-cert-auth=false turns the requirement off.
func (c *Config) requiresClientCert() bool {
	if c.IsSet(&c.ClientCertAuth) {
		return c.ClientCertAuth
	}
	return c.TrustedCAFile != ""
}

// clientCheck returns a function that refuses revoked client certificates and client certificates
// without an allowed name. It returns nil if there is nothing to check.
func (c *Config) clientCheck(ctx context.Context, needsCert bool, logger *slog.Logger) (func(tls.ConnectionState) error, error) {
	switch {
	case !needsCert && c.ClientCRLFile != "":
		return nil, c.Requires(&c.ClientCRLFile, &c.ClientCertAuth)
	case !needsCert && len(c.ClientCertAllowedHostnames) > 0:
		return nil, c.Requires(&c.ClientCertAllowedHostnames, &c.ClientCertAuth)
	}

	revoked, err := c.loadRevoked(ctx, logger)
	if err != nil {
		return nil, err
	}
	names := c.ClientCertAllowedHostnames
	if len(revoked)+len(names) == 0 {
		return nil, nil
	}

	return func(state tls.ConnectionState) error {
		if len(state.PeerCertificates) == 0 {
			return errors.New("a client certificate is required")
		}
		leaf := state.PeerCertificates[0]
		if revoked.contains(slices.Concat(state.PeerCertificates, slices.Concat(state.VerifiedChains...))) {
			return proxy.ErrRevoked
		}
		isAllowed := func(name string) bool { return leaf.VerifyHostname(name) == nil }
		if len(names) > 0 && !slices.ContainsFunc(names, isAllowed) {
			return proxy.ErrAllowedName
		}
		return nil
	}, nil
}

// selfSigned returns the certificate for --auto-tls. It creates a new one if the old one has expired
// or isn't valid for the hosts of the client and metrics URLs. A promoted member uses the same files.
func (c *Config) selfSigned(secure []url.URL, logger *slog.Logger) (*tls.Certificate, error) {
	cert, _ := etcd.AutoTLSFiles(c.DataDir)
	var hosts, required []string
	for _, u := range secure {
		host := u.Hostname()
		if host == "" || u.Scheme == "unixs" { // clients on this machine use localhost
			host = "localhost"
		}
		hosts = append(hosts, host)
		if slices.Contains(c.ListenClientURLs, u) || slices.Contains(c.ListenMetricsURLs, u) { // earlier releases ignored other URLs
			required = append(required, host)
		}
	}

	fail := func(err error) (*tls.Certificate, error) {
		return nil, console.Fail(console.ExitFailed, fmt.Errorf("create the certificate for --auto-tls: %w", err), datadir.Hint(err, c.DataDir))
	}
	dir, err := datadir.Make(filepath.Dir(cert), 0o700)
	if err != nil {
		return fail(err)
	}
	defer dir.Close()

	if err := c.copyFormerCert(dir); err != nil {
		return fail(err)
	}
	pair, reason := loadSelfSigned(dir, required)
	if reason == nil {
		return pair, nil
	}

	if errors.Is(reason, fs.ErrNotExist) {
		reason = errors.New("there was no certificate")
	}
	certPEM, keyPEM, err := newSelfSigned(hosts, c.SelfSignedCertYears)
	if err == nil {
		err = dir.WriteFile("key.pem", keyPEM, 0o600)
	}
	if err == nil {
		err = dir.WriteFile("cert.pem", certPEM, 0o600)
	}
	if err == nil {
		pair, err = loadSelfSigned(dir, hosts)
	}
	if err != nil {
		return fail(err)
	}

	logger.Info("created a certificate for --auto-tls: clients need this file to trust it", "reason", reason, "file", cert, "not_after", pair.Leaf.NotAfter.UTC())
	return pair, nil
}

// copyFormerCert copies the certificate of 0.1.0 from where that release had it, once, because clients trust it. It
// doesn't replace a certificate that clients have seen since: that of 0.2.0, or of a member that 0.1.0 has made.
func (c *Config) copyFormerCert(to *datadir.Dir) error {
	const marker = "moved"
	from, err := datadir.Open(filepath.Join(c.DataDir, datadir.StateDir, "auto-tls"))
	if err != nil {
		return nil //nolint:nilerr // there is none
	}
	defer from.Close()

	_, unusable := loadSelfSigned(from, nil)
	if _, err := from.Lstat(marker); err == nil || unusable != nil {
		return nil
	}

	names := []string{"key.pem", "cert.pem"}
	if now, err := loadSelfSigned(to, nil); err == nil {
		key, _ := now.Leaf.PublicKey.(*ecdsa.PublicKey)
		isEtcds := key != nil && key.Curve == elliptic.P521() // a learner creates one too, but no client sees it
		hasLog, _ := etcd.HasLog(c.DataDir, c.WALDir)
		if !isEtcds || (hasLog && len(datadir.DoneJournals(c.DataDir)) > 0) {
			names = nil
		}
	}

	for _, name := range names {
		text, err := from.ReadFile(name)
		if err == nil {
			err = to.WriteFile(name, text, 0o600)
		}
		if err != nil {
			return err
		}
	}
	return from.WriteFile(marker, []byte("The certificate is now in "+to.Path("")+".\n"), 0o600)
}

// newSelfSigned creates a certificate like etcd's SelfCert (client/pkg/transport/listener.go), but with P-256.
// We don't call SelfCert, because it follows symbolic links of other users when it writes the
// files.
func newSelfSigned(hosts []string, years int) (cert, key []byte, err error) {
	private, _ := ecdsa.GenerateKey(elliptic.P256(), rand.Reader) // can't fail: see crypto/rand
	template := &x509.Certificate{
		Subject: pkix.Name{Organization: []string{"etcd"}}, NotBefore: time.Now(), NotAfter: time.Now().AddDate(years, 0, 0),
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
		BasicConstraintsValid: true, IsCA: true,
	}

	for _, host := range hosts {
		if ip := net.ParseIP(host); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else {
			template.DNSNames = append(template.DNSNames, host)
		}
	}

	der, err := x509.CreateCertificate(rand.Reader, template, template, private.Public(), private)
	if err != nil {
		return nil, nil, err
	}
	keyDER, err := x509.MarshalECPrivateKey(private)
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: keyDER}), err
}

func loadSelfSigned(dir *datadir.Dir, hosts []string) (*tls.Certificate, error) {
	cert, certErr := dir.ReadFile("cert.pem")
	key, keyErr := dir.ReadFile("key.pem")
	if err := errors.Join(certErr, keyErr); err != nil {
		return nil, err
	}
	pair, err := tls.X509KeyPair(cert, key)
	if err != nil {
		return nil, err
	}

	if time.Now().After(pair.Leaf.NotAfter) {
		return nil, errors.New("it has expired")
	}
	for _, host := range hosts {
		if err := pair.Leaf.VerifyHostname(host); err != nil {
			return nil, err
		}
	}
	return &pair, nil
}

// LogClientCerts logs how the proxy uses client certificates, because a member with the same
// settings uses them differently.
func (c *Config) LogClientCerts(t *TLS, logger *slog.Logger) {
	switch {
	case t.Listener == nil: // without an https URL, client certificates play no part
	case t.Listener.ClientAuth == tls.RequireAndVerifyClientCert:
		setting := c.Where(&c.TrustedCAFile)
		if c.IsSet(&c.ClientCertAuth) {
			setting = c.Where(&c.ClientCertAuth)
		}
		logger.Info("client certificates are required; members only see the proxy's own certificate, so they can't take the user from a client's certificate", "setting", setting)
	case c.TrustedCAFile != "":
		logger.Info("clients don't need a certificate; a member with the same settings would require one", "setting", c.Where(&c.ClientCertAuth))
	}
}
