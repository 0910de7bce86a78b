package config

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"net"
	"path/filepath"
	"slices"
	"strings"

	"go.etcd.io/etcd/client/pkg/v3/tlsutil"

	"etcdops/commands/console"
	"etcdops/discover/prose"
	"etcdops/discover/remote"
	"etcdops/discover/userfile"
)

// The uses of TLS. Metrics and "proxy status" show these names.
const (
	Listener  = "listener"  // for clients
	Peers     = "peers"     // for the members' peer URLs
	Members   = "members"   // for the members' client URLs
	Discovery = "discovery" // for discovery services
)

// TLSUses lists all uses.
var TLSUses = []string{Listener, Peers, Members, Discovery}

// TLS holds the configurations for the proxy's connections.
type TLS struct {
	Listener  *tls.Config // nil if there is no https URL
	Members   *tls.Config
	Peers     *tls.Config
	Discovery *tls.Config // nil = http

	lastResort lastResortTLS
	isCheck    bool // see CheckTLS
}

// LoadTLS loads the TLS files for the given uses.
func (c *Config) LoadTLS(ctx context.Context, logger *slog.Logger, uses ...string) (*TLS, error) {
	return new(TLS).loadAll(ctx, c, logger, uses)
}

// CheckTLS is like LoadTLS, but writes nothing. With --auto-tls, the listener gets an empty certificate.
func (c *Config) CheckTLS(ctx context.Context, uses ...string) (*TLS, error) {
	return (&TLS{isCheck: true}).loadAll(ctx, c, slog.New(slog.DiscardHandler), uses)
}

func (t *TLS) loadAll(ctx context.Context, c *Config, logger *slog.Logger, uses []string) (*TLS, error) {
	for _, use := range uses {
		if err := t.Load(ctx, use, c, logger); err != nil {
			return nil, err
		}
	}
	return t, nil
}

// Load loads the files for one use. If it fails, the old configuration stays in use. Without an old configuration,
// Load still keeps the CA, because otherwise every server's certificate would seem to be at fault.
func (t *TLS) Load(ctx context.Context, use string, c *Config, logger *slog.Logger) error {
	files, names, loaded := c.memberFiles(), &c.TLSServerNames, &t.Members
	unverified := new(bool)
	switch use {
	case Listener:
		return t.loadListenerIfNeeded(ctx, c, logger)
	case Peers:
		files, names, loaded = c.peerFiles(), &c.PeerTLSServerNames, &t.Peers
		if *files.cert == "" { // etcd also ignores peer-auto-tls if there is a certificate (server/embed/config.go, PeerSelfCert)
			unverified = &c.PeerAutoTLS
		}
	case Discovery:
		// The flags work as in etcd (client/v3/config.go, newTLSConfig).
		files, names, loaded = tlsFiles{cert: &c.DiscoveryCertFile, key: &c.DiscoveryKeyFile, ca: &c.DiscoveryCAFile}, new([]string), &t.Discovery
		unverified = &c.DiscoveryInsecureSkipTLS
		if c.DiscoveryInsecureTransport && !*unverified && !files.isSet() {
			t.Discovery = nil
			return nil
		}
	}

	conf, err := c.clientTLS(ctx, files, names, unverified, logger)
	if err != nil && *loaded == nil {
		files.cert = new(string)
		*loaded, _ = c.clientTLS(ctx, files, names, unverified, slog.New(slog.DiscardHandler)) // the caller gets the first error
	}
	if err != nil {
		return err
	}

	if use == Members {
		t.lastResort.addTo(ctx, conf, c, logger)
	}
	*loaded = conf
	return nil
}

// loadListenerIfNeeded is like loadListener. But if only --listen-client-http-urls needs the files that
// can't be loaded, it logs the error and leaves Listener nil, because the proxy can serve without these URLs.
func (t *TLS) loadListenerIfNeeded(ctx context.Context, c *Config, logger *slog.Logger) error {
	err := t.loadListener(ctx, c, logger)
	if err == nil || t.Listener != nil {
		return err
	}
	without := *c
	without.ListenClientHTTPURLs = nil
	if needed := t.loadListener(ctx, &without, slog.New(slog.DiscardHandler)); needed != nil {
		return needed
	}
	logger.Warn("not listening on the https URLs of this setting", "setting", c.Where(&c.ListenClientHTTPURLs), "error", err, "hint", console.Hint(err))
	return nil
}

// tlsFiles are the fields for one use of TLS.
type tlsFiles struct {
	cert, key, ca *string
	// isServers is set if cert is the server certificate of a listener. Such a certificate is only sent
	// to members if it is also valid for clients.
	isServers bool
}

func (f tlsFiles) isSet() bool { return *f.cert+*f.key+*f.ca != "" }

// memberFiles returns the files for connections to members. As in etcd's proxy, it prefers the client
// certificate, then the listener's certificate, and then the files for peers (etcd 3.5,
// etcdmain/etcd.go, startProxy).
func (c *Config) memberFiles() tlsFiles {
	f := tlsFiles{cert: &c.ClientCertFile, key: &c.ClientKeyFile, ca: &c.CACertFile}
	if c.ClientCertFile+c.ClientKeyFile == "" {
		f.cert, f.key, f.isServers = &c.CertFile, &c.KeyFile, true
	}
	if c.CACertFile == "" && c.TrustedCAFile != "" {
		f.ca = &c.TrustedCAFile
	}
	if peers := c.peerFiles(); !f.isSet() && peers.isSet() {
		return peers
	}
	return f
}

func (c *Config) peerFiles() tlsFiles {
	f := tlsFiles{cert: &c.PeerClientCertFile, key: &c.PeerClientKeyFile, ca: &c.PeerTrustedCAFile}
	if c.PeerClientCertFile+c.PeerClientKeyFile == "" {
		f.cert, f.key, f.isServers = &c.PeerCertFile, &c.PeerKeyFile, true
	}
	return f
}

// TLSSettings returns the settings for connections to members, for another process.
func (c *Config) TLSSettings() remote.TLSSettings {
	all := map[string]string{
		"client-cert-file": c.ClientCertFile, "client-key-file": c.ClientKeyFile, // see readLastResort
		"ETCD_CACERT": c.lastResort.ca, "ETCD_CERT": c.lastResort.cert, "ETCD_KEY": c.lastResort.key,
	}
	for name, given := range c.values {
		if _, isSet := all[name]; !isSet {
			all[name] = given.Text
		}
	}
	settings := remote.TLSSettingsIn(all)
	for name, text := range settings {
		if isPath(name) || strings.HasPrefix(name, "ETCD_") {
			settings[name], _ = filepath.Abs(text)
		}
	}
	return settings
}

// MemberFiles returns the absolute paths of the TLS files for the members' client URLs.
func (c *Config) MemberFiles() remote.TLSFiles { return c.TLSSettings().Files() }

func (c *Config) checkPairs() error {
	for _, pair := range [][2]*string{
		{&c.CertFile, &c.KeyFile},
		{&c.ClientCertFile, &c.ClientKeyFile},
		{&c.PeerCertFile, &c.PeerKeyFile},
		{&c.PeerClientCertFile, &c.PeerClientKeyFile},
		{&c.DiscoveryCertFile, &c.DiscoveryKeyFile},
	} {
		cert, key := pair[0], pair[1]
		switch {
		case *cert != "" && *key == "":
			return c.Requires(cert, key)
		case *cert == "" && *key != "":
			return c.Requires(key, cert)
		}
	}
	return nil
}

// clientTLS returns the configuration for client connections with these files. If there are names, a
// server's certificate must be valid for one of them. If *unverified is true, servers are only verified
// if a CA is set.
func (c *Config) clientTLS(ctx context.Context, f tlsFiles, names *[]string, unverified *bool, logger *slog.Logger) (*tls.Config, error) {
	conf, err := c.protocols()
	if err != nil {
		return nil, err
	}

	pair, err := c.loadPair(ctx, f, x509.ExtKeyUsageClientAuth, logger)
	if err != nil {
		return nil, err
	}
	switch {
	case pair == nil: // no certificate is configured, so none is sent
	case userfile.IsUsableFor(pair.Leaf, x509.ExtKeyUsageClientAuth):
		conf.Certificates = []tls.Certificate{*pair}
	default:
		logger.Info("client certificate isn't sent: it is only valid for servers", "setting", c.Where(f.cert))
	}

	for _, name := range *names {
		if strings.ContainsAny(name, ":/ ") && net.ParseIP(name) == nil {
			return nil, c.Bad(names, "use the names in the certificates, such as m1.example.org,m2.example.org", "%q is neither a name nor an address", name)
		}
	}

	conf.RootCAs, err = c.loadCA(ctx, f.ca, logger)
	switch {
	case *unverified && *f.ca == "":
		logger.Warn("certificates are not verified", "setting", c.Where(unverified))
		conf.InsecureSkipVerify = true
	case len(*names) > 0:
		verifyNames(conf, *names)
	}
	return conf, err
}

// verifyNames makes a configuration accept servers with any of the names. crypto/tls only supports
// one name, and gRPC replaces it with the endpoint's host.
func verifyNames(conf *tls.Config, names []string) {
	conf.InsecureSkipVerify = true
	conf.VerifyConnection = func(state tls.ConnectionState) error {
		leaf := state.PeerCertificates[0]
		_, err := leaf.Verify(x509.VerifyOptions{Roots: conf.RootCAs, Intermediates: userfile.CertPool(state.PeerCertificates[1:])})
		if err == nil && !slices.ContainsFunc(names, func(name string) bool { return leaf.VerifyHostname(name) == nil }) {
			err = x509.HostnameError{Certificate: leaf, Host: strings.Join(names, ", ")}
		}
		return err
	}
}

// protocols returns a configuration with the TLS versions and the TLS 1.2 cipher suites for all
// connections. Suites of TLS 1.3 may be listed, but Go always enables them all. The rules are the same
// as etcd's (server/embed/config.go, Validate).
func (c *Config) protocols() (*tls.Config, error) {
	lowest, _ := tlsutil.GetTLSVersion(c.TLSMinVersion) // 0 if the flag isn't set
	highest, _ := tlsutil.GetTLSVersion(c.TLSMaxVersion)
	conf := &tls.Config{MinVersion: max(lowest, tls.VersionTLS12), MaxVersion: highest}
	if highest != 0 && conf.MinVersion > highest {
		return nil, c.Bad(&c.TLSMaxVersion, prose.F("set --tls-max-version to %s, or remove it", c.TLSMinVersion), "%s is lower than --tls-min-version %s", c.TLSMaxVersion, c.TLSMinVersion)
	}
	if conf.MinVersion == tls.VersionTLS13 && len(c.CipherSuites) > 0 {
		return nil, c.Bad(&c.CipherSuites, "remove it, or set --tls-min-version to TLS1.2", "the suites of TLS 1.3 can't be configured, and no other version is enabled")
	}

	var suites []string
	for _, suite := range tls.CipherSuites() {
		if slices.Contains(suite.SupportedVersions, tls.VersionTLS12) {
			suites = append(suites, suite.Name)
		}
	}
	for _, name := range c.CipherSuites {
		id, isKnown := tlsutil.GetCipherSuite(name)
		if !isKnown {
			return nil, c.Bad(&c.CipherSuites, prose.F("choose from: %s", strings.Join(suites, ", ")), "%q isn't a cipher suite", name)
		}
		conf.CipherSuites = append(conf.CipherSuites, id)
	}
	return conf, nil
}
