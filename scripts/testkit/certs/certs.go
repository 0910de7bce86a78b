// Package certs creates certificates and TLS configurations for tests. An Authority signs
// certificates, and Make writes a set of files.
package certs

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"flag"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
)

const year = 365 * 24 * time.Hour

// Main is the program "certs" of the scripts. It creates DIR with the CA certificate ca.pem and two
// certificates signed by this CA: client.pem and server.pem. The server certificate is valid for
// the hosts and 127.0.0.1, and etcd's peers can also use it as a client certificate. The keys are
// in NAME-key.pem. Unlike client.pem, server.pem has a common name, "server", which etcd uses as
// the user if auth is enabled. With "later", client.pem and server.pem only become
// valid after five seconds. With "ending", they expire in ten and a half days, with "brief" in five seconds, and
// otherwise in a year.
//
//	certs [later|ending|brief] DIR HOST...
func Main(args []string) error {
	begin, end := time.Now().Add(-time.Hour), time.Now().Add(year)
	if len(args) > 0 && args[0] == "ending" {
		end, args = time.Now().Add(252*time.Hour), args[1:]
	}
	if len(args) > 0 && args[0] == "brief" {
		end, args = time.Now().Add(5*time.Second), args[1:]
	}
	if len(args) > 0 && args[0] == "later" {
		begin, args = time.Now().Add(5*time.Second), args[1:]
	}
	if len(args) < 2 {
		return errors.New("usage: certs [later|ending|brief] DIR HOST [HOST...]")
	}
	return create(args[0], begin, end, args[1:])
}

// MakeUntil is like Make, for certificates that expire at end.
func MakeUntil(dir string, end time.Time, hosts ...string) error {
	return create(dir, end.Add(-year), end, hosts)
}

// Make creates the files that Main describes. The CA is named after the last element of dir.
func Make(dir string, hosts ...string) error {
	return create(dir, time.Now().Add(-time.Hour), time.Now().Add(year), hosts)
}

func create(dir string, begin, end time.Time, hosts []string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	ca, err := NewAuthority(filepath.Base(dir) + " CA")
	if err != nil {
		return err
	}
	client, server := template(""), template("server", append(hosts, "127.0.0.1")...)
	client.NotBefore, server.NotBefore = begin, begin
	client.NotAfter, server.NotAfter = end, end
	client.Subject.Organization = []string{"client"}
	client.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
	server.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}
	clientPair, clientErr := ca.sign(client)
	serverPair, serverErr := ca.sign(server)
	return errors.Join(clientErr, serverErr, write(dir, "ca", ca.pair), write(dir, "client", clientPair), write(dir, "server", serverPair))
}

func write(dir, name string, pair tls.Certificate) error {
	return writePair(filepath.Join(dir, name+".pem"), filepath.Join(dir, name+"-key.pem"), pair)
}

// Authority is a certificate authority (CA).
type Authority struct {
	cert *x509.Certificate
	pair tls.Certificate
}

// NewAuthority creates a CA.
func NewAuthority(name string) (*Authority, error) { return newAuthority(template(name)) }

// NewOldAuthority creates a CA that was valid for a year when it expires at end.
func NewOldAuthority(name string, end time.Time) (*Authority, error) {
	cert := template(name)
	cert.NotBefore, cert.NotAfter = end.Add(-year), end
	return newAuthority(cert)
}

func newAuthority(cert *x509.Certificate) (*Authority, error) {
	a := &Authority{cert: cert}
	a.cert.IsCA, a.cert.BasicConstraintsValid, a.cert.KeyUsage = true, true, x509.KeyUsageCertSign
	var err error
	if a.pair, err = a.sign(a.cert); err != nil {
		return nil, err
	}
	a.cert, err = x509.ParseCertificate(a.pair.Certificate[0])
	return a, err
}

// Pool returns a pool with only the CA's certificate.
func (a *Authority) Pool() *x509.CertPool {
	pool := x509.NewCertPool()
	pool.AddCert(a.cert)
	return pool
}

// Issue creates a certificate for 127.0.0.1 and ::1 that is valid until end.
func (a *Authority) Issue(end time.Time, usages ...x509.ExtKeyUsage) (tls.Certificate, error) {
	cert := template("", "127.0.0.1", "::1")
	cert.NotBefore, cert.NotAfter, cert.ExtKeyUsage = end.Add(-24*time.Hour), end, usages
	return a.sign(cert)
}

func template(name string, hosts ...string) *x509.Certificate {
	cert := &x509.Certificate{
		SerialNumber: big.NewInt(time.Now().UnixNano()), Subject: pkix.Name{CommonName: name},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(year),
		KeyUsage: x509.KeyUsageDigitalSignature,
	}
	for _, host := range hosts {
		if ip := net.ParseIP(host); ip != nil {
			cert.IPAddresses = append(cert.IPAddresses, ip)
		} else {
			cert.DNSNames = append(cert.DNSNames, host)
		}
	}
	return cert
}

func (a *Authority) sign(cert *x509.Certificate) (tls.Certificate, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return tls.Certificate{}, err
	}
	signer := a.pair.PrivateKey
	if cert == a.cert {
		signer = key
	}
	der, err := x509.CreateCertificate(rand.Reader, cert, a.cert, &key.PublicKey, signer)
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, err
}

// Flags adds the flags -cacert, -cert and -key. The returned function loads the files; without
// -cacert, its result is nil.
func Flags(flags *flag.FlagSet) func() (*tls.Config, error) {
	ca := flags.String("cacert", "", "CA file")
	cert := flags.String("cert", "", "certificate file")
	key := flags.String("key", "", "key file")
	return func() (*tls.Config, error) {
		if *ca == "" {
			return nil, nil
		}
		return Client(*ca, *cert, *key)
	}
}

// Client returns the configuration of a client that trusts the CA. cert and key may be empty.
// Unlike etcd's clients, it only sends a certificate that the server accepts.
func Client(ca, cert, key string) (*tls.Config, error) {
	conf, err := transport.TLSInfo{TrustedCAFile: ca}.ClientConfig()
	if err != nil || cert == "" {
		return conf, err
	}
	pair, err := tls.LoadX509KeyPair(cert, key)
	conf.Certificates = []tls.Certificate{pair}
	return conf, err
}
