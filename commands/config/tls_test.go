package config

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"io"
	"io/fs"
	"log/slog"
	"maps"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"etcdops/commands/console"
	"etcdops/discover/remote"
)

// tlsDir is a directory with TLS files. Most of them are invalid.
type tlsDir struct {
	t   *testing.T
	dir string
}

func newTLSDir(t *testing.T) *tlsDir {
	t.Helper()
	f := &tlsDir{t, t.TempDir()}
	f.certificate("good", nil)
	f.certificate("other", nil)
	f.certificate("expired", func(c *x509.Certificate) { c.NotAfter = time.Now().Add(-time.Hour) })
	f.certificate("future", func(c *x509.Certificate) { c.NotBefore = time.Now().Add(time.Hour) })
	f.certificate("server", func(c *x509.Certificate) { c.ExtKeyUsage = c.ExtKeyUsage[:1] })
	f.certificate("client", func(c *x509.Certificate) { c.ExtKeyUsage = c.ExtKeyUsage[1:] })
	f.certificate("hostless", func(c *x509.Certificate) { c.IPAddresses = nil })
	f.write("garbage", []byte("not PEM\n"))
	return f
}

func (f *tlsDir) path(name string) string { return filepath.Join(f.dir, name) }

func (f *tlsDir) write(name string, text []byte) {
	f.t.Helper()
	if err := errors.Join(os.MkdirAll(filepath.Dir(f.path(name)), 0o700), os.WriteFile(f.path(name), text, 0o600)); err != nil {
		f.t.Fatal(err)
	}
}

// certificate creates NAME.pem and NAME-key.pem, for servers and clients at 127.0.0.1. The callback can
// change the certificate before it is signed.
func (f *tlsDir) certificate(name string, change func(*x509.Certificate)) {
	f.t.Helper()
	f.certificateOn(elliptic.P256(), name, change)
}

// certificateOn is like certificate with another curve, and returns the certificate.
func (f *tlsDir) certificateOn(curve elliptic.Curve, name string, change func(*x509.Certificate)) []byte {
	f.t.Helper()
	key, err := ecdsa.GenerateKey(curve, rand.Reader)
	if err != nil {
		f.t.Fatal(err)
	}
	cert := &x509.Certificate{
		SerialNumber: big.NewInt(1), NotBefore: time.Now().Add(-2 * time.Hour), NotAfter: time.Now().Add(2 * time.Hour), IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	if change != nil {
		change(cert)
	}
	der, err := x509.CreateCertificate(rand.Reader, cert, cert, &key.PublicKey, key)
	if err != nil {
		f.t.Fatal(err)
	}
	keyDER, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		f.t.Fatal(err)
	}
	f.write(name+".pem", pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
	f.write(name+"-key.pem", pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER}))
	return der
}

// configOf returns the configuration for some flags. "@" stands for the directory.
func (f *tlsDir) configOf(flags string) *Config {
	f.t.Helper()
	conf, _, err := settings{args: strings.ReplaceAll(flags, "@", f.dir+"/")}.read(f.t)
	if err != nil {
		f.t.Fatal(err)
	}
	return conf
}

var quiet = slog.New(slog.DiscardHandler)

// Each error is one line with the flag and the file.
func TestBadTLS(t *testing.T) {
	f := newTLSDir(t)
	const https = "--listen-client-urls https://127.0.0.1:2379 "
	for _, test := range []struct{ name, flags, message string }{
		{"missing certificate", "--cert-file @none --key-file @good-key.pem", "--cert-file: open @none: no such file or directory"},
		{"missing key", "--cert-file @good.pem --key-file @none", "--key-file: open @none: no such file or directory"},
		{"not PEM", "--cert-file @garbage --key-file @good-key.pem", "--cert-file: there is no PEM certificate in @garbage"},
		{"wrong key", "--peer-cert-file @good.pem --peer-key-file @other-key.pem", "--peer-cert-file: can't use @good.pem with @other-key.pem: private key does not match public key"},
		{"expired", "--client-cert-file @expired.pem --client-key-file @expired-key.pem", "--client-cert-file: @expired.pem is only valid from "},
		{"not valid yet", "--client-cert-file @future.pem --client-key-file @future-key.pem", "--client-cert-file: @future.pem is only valid from "},
		{"only for servers", "--client-cert-file @server.pem --client-key-file @server-key.pem", "--client-cert-file: @server.pem doesn't have the extended key usage clientAuth"},
		{"only for clients", https + "--cert-file @client.pem --key-file @client-key.pem", "--cert-file: @client.pem doesn't have the extended key usage serverAuth"},
		{"no key", "--discovery-cert @good.pem", "--discovery-cert requires --discovery-key"},
		{"no certificate", "--peer-key-file @good-key.pem", "--peer-key-file requires --peer-cert-file"},
		{"missing CA", "--peer-trusted-ca-file @none", "--peer-trusted-ca-file: open @none: no such file or directory"},
		{"a key as the CA", "--trusted-ca-file @good-key.pem", `--trusted-ca-file: there is no PEM certificate in @good-key.pem (line 1: "-----BEGIN PRIVATE KEY-----")`},
		{"no host", https + "--cert-file @hostless.pem --key-file @hostless-key.pem", "--cert-file: the subjectAltName of @hostless.pem contains no host, and a common name isn't enough"},
		{"https without a certificate", https, "--listen-client-urls: https needs a certificate"},
		{"metrics without a certificate", "--listen-metrics-urls https://127.0.0.1:2381", "--listen-metrics-urls: https needs a certificate"},
		{"client certificates without a CA", "--client-cert-auth", "--client-cert-auth requires --trusted-ca-file"},
		{"minimum version above the maximum", "--tls-min-version TLS1.3 --tls-max-version TLS1.2", "--tls-max-version: TLS1.2 is lower than --tls-min-version TLS1.3"},
		{"URL as a name", "--tls-server-name m1.test,https://m2.test:2379", `--tls-server-name: "https://m2.test:2379" is neither a name nor an address`},
		{"suites with only TLS 1.3", "--tls-min-version TLS1.3 --cipher-suites TLS_AES_128_GCM_SHA256", "--cipher-suites: the suites of TLS 1.3 can't be configured"},
		{"not a suite", "--cipher-suites AES128", `--cipher-suites: "AES128" isn't a cipher suite`},
		{"CRL without client certificates", https + "--auto-tls --client-crl-file @garbage", "--client-crl-file requires --client-cert-auth"},
		{"names without client certificates", https + "--auto-tls --client-cert-allowed-hostname a.test", "--client-cert-allowed-hostname requires --client-cert-auth"},
		{"not a CRL", https + "--auto-tls --trusted-ca-file @good.pem --client-crl-file @garbage", "--client-crl-file: there is no PEM revocation list in @garbage"},
		{"swapped files", "--cert @good-key.pem --key @good.pem", "--cert: there is no PEM certificate in @good-key.pem"},
		{"an endless CA", "--cacert /dev/zero", "--cacert: /dev/zero is too large"},
		{"an endless key", "--cert @good.pem --key /dev/zero", "--key: /dev/zero is too large"},
		{"an endless CRL", https + "--auto-tls --trusted-ca-file @good.pem --client-crl-file /dev/zero", "--client-crl-file: /dev/zero is too large"},
	} {
		t.Run(test.name, func(t *testing.T) {
			conf, _, err := settings{args: strings.ReplaceAll("--data-dir "+t.TempDir()+" "+test.flags, "@", f.dir+"/")}.read(t)
			if err == nil {
				_, err = conf.LoadTLS(t.Context(), quiet, TLSUses...)
			}
			var failure *console.Failure
			if !errors.As(err, &failure) || failure.Code != console.ExitUsage || failure.Hint == "" || !strings.HasPrefix(failure.Message.String(), strings.ReplaceAll(test.message, "@", f.dir+"/")) {
				t.Errorf("got %v, want %s", err, test.message)
			}
		})
	}
}

func TestSharedCertificates(t *testing.T) {
	f := newTLSDir(t)
	for _, test := range []struct{ name, flags, members, peers string }{
		{"members get the listener's", "--cert-file @good.pem --key-file @good-key.pem", "good", ""},
		{"a certificate only for servers isn't used", "--cert-file @server.pem --key-file @server-key.pem --peer-cert-file @server.pem --peer-key-file @server-key.pem", "", ""},
		{"the client certificate has priority", "--cert-file @good.pem --key-file @good-key.pem --client-cert-file @client.pem --client-key-file @client-key.pem", "client", ""},
		{"both get the peer certificate", "--peer-cert-file @good.pem --peer-key-file @good-key.pem", "good", "good"},
		{"the peer client certificate has priority", "--peer-cert-file @good.pem --peer-key-file @good-key.pem --peer-client-cert-file @client.pem --peer-client-key-file @client-key.pem", "client", "client"},
	} {
		t.Run(test.name, func(t *testing.T) {
			tlsConf, err := f.configOf(test.flags).LoadTLS(t.Context(), quiet, TLSUses...)
			if err != nil {
				t.Fatal(err)
			}
			for want, conf := range map[string]*tls.Config{test.members + " for members": tlsConf.Members, test.peers + " for peers": tlsConf.Peers} {
				name, _, _ := strings.Cut(want, " ")
				got, text := []byte{}, []byte{}
				if len(conf.Certificates) > 0 {
					got = pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: conf.Certificates[0].Certificate[0]})
				}
				if name != "" {
					if text, err = os.ReadFile(f.path(name + ".pem")); err != nil {
						t.Fatal(err)
					}
				}
				if string(got) != string(text) {
					t.Errorf("got another certificate, want %q", want)
				}
			}
		})
	}
}

func TestProtocols(t *testing.T) {
	f := newTLSDir(t)
	conf, err := f.configOf("--listen-client-urls https://127.0.0.1:2379 --cert-file @good.pem --key-file @good-key.pem --discovery-cacert @good.pem "+
		"--tls-max-version TLS1.2 --cipher-suites TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256,TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305").LoadTLS(t.Context(), quiet, TLSUses...)
	if err != nil {
		t.Fatal(err)
	}
	suites := []uint16{tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256, tls.TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256}
	for name, c := range map[string]*tls.Config{Listener: conf.Listener, Members: conf.Members, Peers: conf.Peers, Discovery: conf.Discovery} {
		if c.MinVersion != tls.VersionTLS12 || c.MaxVersion != tls.VersionTLS12 || !slices.Equal(c.CipherSuites, suites) {
			t.Errorf("%s: versions %x to %x, cipher suites %x", name, c.MinVersion, c.MaxVersion, c.CipherSuites)
		}
	}
}

func TestUselessSettings(t *testing.T) {
	f := newTLSDir(t)
	for _, test := range []struct{ name, flags, want string }{
		{"nothing", "", ""},
		{"--auto-tls and a certificate", "--listen-client-urls https://127.0.0.1:2379 --auto-tls", `msg="setting has no effect: another certificate is set" setting=--auto-tls given=--cert-file`},
		{"--auto-tls without https", "--auto-tls", `msg="setting has no effect: there is no https URL to listen on" setting=--auto-tls`},
		{"--peer-auto-tls", "--peer-auto-tls", `msg="certificates are not verified" setting=--peer-auto-tls`},
		{"discovery without verification", "--discovery-insecure-skip-tls-verify", `msg="certificates are not verified" setting=--discovery-insecure-skip-tls-verify`},
	} {
		t.Run(test.name, func(t *testing.T) {
			var log strings.Builder
			if _, err := f.configOf("--cert-file @good.pem --key-file @good-key.pem "+test.flags).LoadTLS(t.Context(), slog.New(slog.NewTextHandler(&log, nil)), TLSUses...); err != nil {
				t.Fatal(err)
			}
			if got := log.String(); !strings.Contains(got, test.want) || strings.Count(got, "WARN") != min(1, len(test.want)) {
				t.Errorf("got %q, want %q", got, test.want)
			}
		})
	}
}

// If a CA is set, servers are verified even with flags that turn this off. Their certificate must be for
// one of the configured names or, if there are none, for the host.
func TestVerification(t *testing.T) {
	f := newTLSDir(t)
	for _, name := range []string{"m1", "m2", "m3"} {
		f.certificate(name, func(c *x509.Certificate) { c.IPAddresses, c.DNSNames = nil, []string{name + ".test"} })
	}
	for _, test := range []struct{ name, flags, use, server, want string }{
		{"one name for each member", "--trusted-ca-file @ca --tls-server-name m1.test,m2.test", Members, "m2", ""},
		{"another name", "--trusted-ca-file @ca --tls-server-name m1.test,m2.test", Members, "m3", "certificate is valid for m3.test, not m1.test, m2.test: add m3.test to --tls-server-name"},
		{"another CA", "--peer-trusted-ca-file @good.pem --peer-tls-server-name m1.test", Peers, "m1", "certificate signed by unknown authority: see --peer-trusted-ca-file"},
		{"an address as the name", "--trusted-ca-file @ca --tls-server-name ::1,127.0.0.1", Members, "good", ""},
		{"no name", "--trusted-ca-file @ca", Members, "m1", "cannot validate certificate for 127.0.0.1 because it doesn't contain any IP SANs: add m1.test to --tls-server-name"},
		{"peers with --auto-tls", "--peer-auto-tls --peer-tls-server-name x", Peers, "m1", ""},
		{"a CA overrides --peer-auto-tls", "--peer-auto-tls --peer-trusted-ca-file @good.pem", Peers, "other", "certificate signed by unknown authority: --peer-auto-tls is ignored, because peers are always verified with --peer-trusted-ca-file; if their certificates are self-signed, remove the peer files"},
		{"a certificate overrides --peer-auto-tls", "--peer-auto-tls --peer-cert-file @good.pem --peer-key-file @good-key.pem", Peers, "other", "certificate signed by unknown authority: --peer-auto-tls is ignored, because peers are always verified with --peer-cert-file; if their certificates are self-signed, remove the peer files"},
		{"a CA overrides --discovery-insecure-skip-tls-verify", "--discovery-insecure-skip-tls-verify --discovery-cacert @good.pem", Discovery, "other", "certificate signed by unknown authority: see --cacert"},
	} {
		t.Run(test.name, func(t *testing.T) {
			var ca []byte
			for _, name := range []string{"good", "m1", "m2", "m3"} {
				text, err := os.ReadFile(f.path(name + ".pem"))
				if err != nil {
					t.Fatal(err)
				}
				ca = append(ca, text...)
			}
			f.write("ca", ca)
			c := f.configOf(test.flags)
			loaded, err := c.LoadTLS(t.Context(), quiet, TLSUses...)
			if err != nil {
				t.Fatal(err)
			}
			conf := map[string]*tls.Config{Members: loaded.Members, Peers: loaded.Peers, Discovery: loaded.Discovery}[test.use].Clone()
			conf.ServerName = "127.0.0.1"
			pair, err := tls.LoadX509KeyPair(f.path(test.server+".pem"), f.path(test.server+"-key.pem"))
			if err != nil {
				t.Fatal(err)
			}
			near, far := net.Pipe()
			go func() {
				_ = tls.Server(far, &tls.Config{Certificates: []tls.Certificate{pair}, MinVersion: tls.VersionTLS12}).HandshakeContext(t.Context())
				_ = far.Close()
			}()
			got := ""
			if err := tls.Client(near, conf).HandshakeContext(t.Context()); err != nil {
				got = textOf(c.Explain(test.use, conf)(err))
			}
			if got != test.want {
				t.Errorf("got %q, want %q", got, test.want)
			}
		})
	}
}

func TestExplain(t *testing.T) {
	f := newTLSDir(t)
	const own, peers = "--cert-file @good.pem --key-file @good-key.pem", "--peer-cert-file @good.pem --peer-key-file @good-key.pem"
	refused := func(text string) error { return errors.New("remote error: tls: " + text) }
	for _, test := range []struct {
		name, flags string
		err         error
		want        string
	}{
		{"unknown authority", own, x509.UnknownAuthorityError{}, "certificate signed by unknown authority: see --cacert"},
		{"unknown authority, peers' files", peers, x509.UnknownAuthorityError{}, "certificate signed by unknown authority: see --peer-trusted-ca-file"},
		{"no certificate", "", refused("certificate required"), "TLS handshake rejected: certificate required: see --cert"},
		{"signed by another CA", own, refused("certificate required"), "TLS handshake rejected: certificate required: our certificate isn't signed by a CA that the server accepts: see --cert-file"},
		{"bad certificate", own, refused("bad certificate"), "TLS handshake rejected: bad certificate: see --cert-file"},
		{"only for servers", "--cert-file @server.pem --key-file @server-key.pem", refused("bad certificate"), "TLS handshake rejected: bad certificate: see --cert"},
		{"version", own, refused("protocol version not supported"), "TLS handshake rejected: protocol version not supported: see --tls-min-version"},
		{"http", own, tls.RecordHeaderError{}, "it does not speak TLS: is its URL http?"},
		{"not a TLS error", own, io.EOF, ""},
	} {
		t.Run(test.name, func(t *testing.T) {
			conf := f.configOf(test.flags)
			loaded, err := conf.LoadTLS(t.Context(), quiet, Members)
			if err != nil {
				t.Fatal(err)
			}
			if got := textOf(conf.Explain(Members, loaded.Members)(test.err)); got != test.want {
				t.Errorf("got %q, want %q", got, test.want)
			}
		})
	}
}

// A peer closes the connection if our certificate is for another machine.
func TestExplainClosedConnection(t *testing.T) {
	f := newTLSDir(t)
	f.certificate("other", func(c *x509.Certificate) { c.DNSNames = []string{"other.test"} })
	c := f.configOf("--peer-cert-file @other.pem --peer-key-file @other-key.pem")
	loaded, err := c.LoadTLS(t.Context(), quiet, Peers)
	if err != nil {
		t.Fatal(err)
	}
	if got := textOf(c.Explain(Peers, loaded.Peers)(io.ErrUnexpectedEOF)); !strings.Contains(got, "no name in our certificate (other.test) resolves") {
		t.Errorf("got %q", got)
	}
}

func TestClientCheck(t *testing.T) {
	f := newTLSDir(t)
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	list, err := x509.CreateRevocationList(rand.Reader, &x509.RevocationList{
		Number: big.NewInt(1), NextUpdate: time.Now().Add(time.Hour),
		RevokedCertificateEntries: []x509.RevocationListEntry{{SerialNumber: big.NewInt(7), RevocationTime: time.Now()}},
	}, &x509.Certificate{Subject: pkix.Name{CommonName: "ca"}, SubjectKeyId: []byte{1}, KeyUsage: x509.KeyUsageCRLSign}, key)
	if err != nil {
		t.Fatal(err)
	}
	f.write("crl", list)
	check, err := f.configOf("--client-crl-file @crl --client-cert-allowed-hostname a.test,b.test").clientCheck(t.Context(), true, quiet)
	if err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		name   string
		serial int64
		host   string
		ok     bool
	}{{"allowed", 2, "b.test", true}, {"another name", 3, "c.test", false}, {"revoked", 7, "a.test", false}} {
		err := check(tls.ConnectionState{PeerCertificates: []*x509.Certificate{{SerialNumber: big.NewInt(test.serial), DNSNames: []string{test.host}}}})
		if (err == nil) != test.ok {
			t.Errorf("%s: got %v", test.name, err)
		}
	}
	if check(tls.ConnectionState{}) == nil {
		t.Error("a client without a certificate was accepted")
	}
}

// --auto-tls creates a certificate for the listen addresses. It is kept until it expires, can't be
// read, or isn't valid for one of the addresses.
func TestAutoTLS(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "p.etcd")
	f := &tlsDir{t, filepath.Join(dir, "fixtures", "client")}
	const one = "https://127.0.0.1:2379"
	load := func(urls string) *x509.Certificate {
		t.Helper()
		conf, err := f.configOf("--auto-tls --data-dir "+dir+" --listen-client-urls "+urls).LoadTLS(t.Context(), quiet, Listener)
		if err != nil {
			t.Fatal(err)
		}
		return conf.Listener.Certificates[0].Leaf
	}
	first := load(one)
	if days := time.Until(first.NotAfter).Hours() / 24; first.VerifyHostname("127.0.0.1") != nil || days < 364 || days > 366 {
		t.Errorf("valid for %.0f days: %v", days, first.VerifyHostname("127.0.0.1"))
	}
	if !load(one).Equal(first) {
		t.Error("the certificate wasn't kept")
	}
	for name, want := range map[string]fs.FileMode{"": 0o700, "cert.pem": 0o600, "key.pem": 0o600} {
		if info, err := os.Stat(f.path(name)); err != nil || info.Mode().Perm() != want {
			t.Errorf("%q: %v, %v", name, info.Mode(), err)
		}
	}
	if six := load("https://[::1]:2379,unixs://p.sock,http://10.9.9.9:1," + one); six.VerifyHostname("::1") != nil || six.VerifyHostname("localhost") != nil || six.VerifyHostname("10.9.9.9") == nil {
		t.Errorf("the certificate is for %v %v", six.DNSNames, six.IPAddresses)
	}
	if all := load("https://:2379"); all.VerifyHostname("localhost") != nil {
		t.Errorf("without a host in the URL, the certificate is for %v", all.DNSNames)
	}
	f.certificate("cert", func(c *x509.Certificate) { c.NotAfter = time.Now().Add(-time.Minute) })
	if err := os.Rename(f.path("cert-key.pem"), f.path("key.pem")); err != nil {
		t.Fatal(err)
	}
	if made := load(one); time.Until(made.NotAfter) < 300*24*time.Hour {
		t.Errorf("after expiry: the new certificate ends %v", made.NotAfter)
	}
	f.write("key.pem", nil)
	load(one)

	// Another user repeatedly replaces the files with links to a file of ours.
	victim := filepath.Join(t.TempDir(), "victim")
	if err := os.WriteFile(victim, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	var planting sync.WaitGroup
	planting.Go(func() {
		for {
			select {
			case <-done:
				return
			default:
				_ = os.Symlink(victim, f.path("cert.pem"))
			}
		}
	})
	for range 10 {
		if err := os.Remove(f.path("cert.pem")); err != nil {
			t.Fatal(err)
		}
		load(one)
	}
	close(done)
	planting.Wait()
	if info, err := os.Stat(victim); err != nil || info.Size() > 0 {
		t.Errorf("a link was followed: %v, %v", info, err)
	}
}

// Clients trust the certificate that they have last seen, so that of 0.1.0 never replaces a later one.
func TestFormerAutoTLSCertificate(t *testing.T) {
	const https = "https://127.0.0.1:2379"
	for name, test := range map[string]struct {
		current  elliptic.Curve // of the certificate in today's place; nil = there is none
		files    []string       // others in the data directory
		isBroken bool           // the former certificate has no key
		isCopied bool
	}{
		"there is no other":            {isCopied: true},
		"only a learner has had one":   {current: elliptic.P521(), isCopied: true},
		"it was copied before":         {files: []string{"etcdops/auto-tls/moved"}},
		"it can't be used":             {current: elliptic.P521(), isBroken: true},
		"a later release has made one": {current: elliptic.P256()},
		"a member has used its own": {
			current: elliptic.P521(),
			files:   []string{"member/wal/0000000000000000-0000000000000000.wal", "etcdops/promotion-done-1.journal"},
		},
	} {
		f := &tlsDir{t, t.TempDir()}
		former := f.selfSigned("etcdops/auto-tls", elliptic.P256())
		var current []byte
		if test.current != nil {
			current = f.selfSigned("fixtures/client", test.current)
		}
		if test.isBroken {
			f.write("etcdops/auto-tls/key.pem", nil)
		}
		for _, file := range test.files {
			f.write(file, nil)
		}

		// A release has ignored the last URL, so it is no reason for a new certificate.
		conf := f.configOf("--auto-tls --data-dir @ --listen-client-urls " + https + " --listen-client-http-urls https://127.0.0.2:2379")
		loaded, err := conf.LoadTLS(t.Context(), quiet, Listener)
		if err != nil {
			t.Fatal(err)
		}

		used := loaded.Listener.Certificates[0].Certificate[0]
		if slices.Equal(used, former) != test.isCopied || (current != nil && slices.Equal(used, current) == test.isCopied) {
			t.Errorf("%s: the former one is used: %v; the current one: %v", name, slices.Equal(used, former), slices.Equal(used, current))
		}
	}
}

// selfSigned creates cert.pem and key.pem in a subdirectory, and returns the certificate.
func (f *tlsDir) selfSigned(dir string, curve elliptic.Curve) []byte {
	f.t.Helper()
	der := f.certificateOn(curve, dir+"/cert", nil)
	if err := os.Rename(f.path(dir+"/cert-key.pem"), f.path(dir+"/key.pem")); err != nil {
		f.t.Fatal(err)
	}
	return der
}

// If the files for one use become invalid, that use keeps its old configuration, and the others are
// reloaded.
func TestLoadAgain(t *testing.T) {
	f := newTLSDir(t)
	replace := func(from, to string) {
		t.Helper()
		for _, suffix := range []string{".pem", "-key.pem"} {
			text, err := os.ReadFile(f.path(from + suffix))
			if err != nil {
				t.Fatal(err)
			}
			f.write(to+suffix, text)
		}
	}
	for _, name := range []string{"l", "m", "p"} {
		replace("good", name)
	}
	conf := f.configOf("--listen-client-urls https://127.0.0.1:2379 --cert-file @l.pem --key-file @l-key.pem --client-cert-file @m.pem --client-key-file @m-key.pem --peer-cert-file @p.pem --peer-key-file @p-key.pem")
	loaded, err := conf.LoadTLS(t.Context(), quiet, TLSUses...)
	if err != nil {
		t.Fatal(err)
	}
	before, sum := *loaded, loaded.Checksum(conf)
	replace("other", "l")
	replace("server", "m")
	replace("expired", "p")
	if loaded.Checksum(conf) == sum {
		t.Error("the change wasn't detected")
	}
	failed := map[string]bool{}
	for _, use := range TLSUses {
		failed[use] = loaded.Load(t.Context(), use, conf, quiet) != nil
	}
	if want := map[string]bool{Listener: false, Members: true, Peers: true, Discovery: false}; !maps.Equal(failed, want) {
		t.Errorf("failed: %v", failed)
	}
	if loaded.Listener == before.Listener || loaded.Members != before.Members || loaded.Peers != before.Peers {
		t.Error("the wrong configurations were replaced")
	}
	conf.AutoTLS = true
	sum = loaded.Checksum(conf)
	loaded.Listener.Certificates[0].Leaf.NotAfter = time.Now().Add(-time.Minute)
	if loaded.Checksum(conf) == sum {
		t.Error("the expiry of the certificate for --auto-tls wasn't detected")
	}
}

func textOf(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

// Another process gets the same TLS settings from TLSSettings, and nothing else.
func TestTLSSettingsAreComplete(t *testing.T) {
	want := remote.TLSSettings{
		"trusted-ca-file": "/ca", "peer-cert-file": "/cert", "peer-key-file": "/key", "ETCD_CACERT": "/other",
		"tls-server-name": "a,b", "peer-tls-server-name": "c", "tls-min-version": "TLS1.3", "peer-auto-tls": "true",
	}
	values := AgentValues(want, nil)
	values["discovery-password"], values["ETCD_KEY"] = Value{Text: "secret"}, Value{Text: "-----BEGIN PRIVATE KEY-----"}
	c, err := values.Parse()
	if err != nil {
		t.Fatal(err)
	}
	if got := c.TLSSettings(); !maps.Equal(got, want) || got.Files() != (remote.TLSFiles{CA: "/ca"}) {
		t.Errorf("got %v with the files %v, want %v", got, got.Files(), want)
	}
}
