package etcd

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"reflect"

	"go.etcd.io/etcd/client/pkg/v3/transport"

	"etcdops/discover/prose"
	"etcdops/discover/quote"
	"etcdops/discover/userfile"
)

// Listener names the TLS settings for one kind of etcd's URLs.
type Listener struct {
	who     string // who connects there
	prefix  string // of the flags
	crlFlag string
}

// The listeners.
var (
	ForClients = Listener{"clients", "", "client-crl-file"}
	ForPeers   = Listener{"other members", "peer-", "peer-crl-file"}
)

// Check returns why etcd fails each new connection here, or nil.
func (l Listener) Check(settings map[string]string, b Binary) *prose.Problem {
	return cmp.Or(l.CheckPair(settings), l.CheckRevocationList(settings, b))
}

// CheckBoth returns one problem for clients and other members if etcd fails both for the same reason. Otherwise, it returns nil.
func CheckBoth(settings map[string]string, b Binary) *prose.Problem {
	clients, peers := ForClients, ForPeers
	clients.who += " and " + peers.who
	peers.who = clients.who
	if problem := clients.Check(settings, b); reflect.DeepEqual(problem, peers.Check(settings, b)) {
		return problem
	}
	return nil
}

// refuses returns the problem that etcd fails each new connection.
func (l Listener) refuses(hint prose.Text, cause string, args ...any) *prose.Problem {
	return &prose.Problem{Message: "etcd refuses new TLS connections from " + l.who + ", because it can't use " + fmt.Sprintf(cause, args...), Hint: hint}
}

// CheckPair returns why etcd can't use its certificate and key, or nil. It reads them for each connection, whatever their
// dates are.
func (l Listener) CheckPair(settings map[string]string) *prose.Problem {
	cert, key := settings[l.prefix+"cert-file"], settings[l.prefix+"key-file"]
	certText, certErr := userfile.ReadStored(cert, userfile.TLSLimit)
	keyText, keyErr := userfile.ReadStored(key, userfile.TLSLimit)
	_, pairErr := tls.X509KeyPair(certText, keyText)
	if err := cmp.Or(certErr, keyErr, pairErr); err != nil && cert != "" {
		return l.refuses("put a certificate and its key into these files, as plain PEM, and let etcd's user read them",
			"%s with %s: %s", cert, key, userfile.PlainError(err))
	}
	return nil
}

// CheckRevocationList returns why an etcd can't use its revocation list, or nil. It reads the list for each connection
// that has a certificate (checkCRL in client/pkg/transport/listener_tls.go).
func (l Listener) CheckRevocationList(settings map[string]string, b Binary) *prose.Problem {
	path := settings[l.crlFlag]
	content, readErr := userfile.ReadStored(path, userfile.TLSLimit)
	_, err := x509.ParseRevocationList(content)
	if minor := Minor(b.Version); minor == "3.4" || minor == "3.5" {
		_, err = x509.ParseCRL(content) //nolint:staticcheck // these versions call it; it also reads PEM, and lists of version 1
	}
	asksForCertificate := settings[l.prefix+"trusted-ca-file"] != "" || IsOn(settings[l.prefix+"client-cert-auth"])
	if err == nil || path == "" || !asksForCertificate {
		return nil
	}

	if lists, _ := userfile.PEM(path, content, userfile.RevocationList); len(lists.DER) == 1 && lists.Skipped == 0 && isVersion2(lists.DER[0]) {
		// A conversion loses nothing. It is made in place, because a running etcd keeps the path.
		return l.refuses(prose.F("convert it with: `openssl crl -outform DER -in %[1]s -out %[1]s`", quote.Shell(path)), "the revocation list %s: it isn't in DER", path)
	}
	return l.refuses("put one list into that file, in DER and with a CRL number, and let etcd's user read it",
		"the revocation list %s: %v", path, cmp.Or(Cause(readErr), errors.New("it is empty, damaged or in another format")))
}

// isVersion2 reports whether a revocation list is well-formed, and of the only version that all etcds read.
func isVersion2(der []byte) bool {
	_, err := x509.ParseRevocationList(der)
	return err == nil
}

// PeerTLS returns the configuration with which a member that has these settings connects to its peers.
func PeerTLS(settings map[string]string) (*tls.Config, error) {
	for _, flag := range []string{"peer-cert-file", "peer-key-file", "peer-client-cert-file", "peer-client-key-file"} {
		// etcd's library would wait for a pipe, and read a file of any size.
		if _, err := userfile.ReadStored(settings[flag], userfile.TLSLimit); errors.As(err, new(*prose.Problem)) {
			return nil, err
		}
	}
	conf, err := transport.TLSInfo{
		CertFile: settings["peer-cert-file"], KeyFile: settings["peer-key-file"],
		ClientCertFile: settings["peer-client-cert-file"], ClientKeyFile: settings["peer-client-key-file"],
		InsecureSkipVerify: IsOn(settings["peer-auto-tls"]) && settings["peer-cert-file"] == "",
	}.ClientConfig()
	if err != nil || settings["peer-trusted-ca-file"] == "" {
		return conf, err
	}

	cas, problem := userfile.ReadCAs(settings["peer-trusted-ca-file"])
	if cas.IsEmpty() {
		return nil, problem
	}
	conf.RootCAs = userfile.CertPool(cas.Certificates)
	return conf, nil
}
