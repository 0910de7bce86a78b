package preflight

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"etcdops/discover/remote"
	"etcdops/discover/userfile"
	"etcdops/promote"
)

// findCA returns the file with the CA that signed a member's certificate. given may be empty.
func (c *check) findCA(theirs handshake, given string) string {
	for _, path := range c.nearbyFiles() {
		chain := readChain(path)
		shouldSearch := given == "" && theirs.chain != nil
		if shouldSearch && len(chain) > 0 && chain[0].IsCA && verify(theirs.chain, userfile.CertPool(chain), x509.ExtKeyUsageAny) == nil {
			return path
		}
	}
	return cmp.Or(given, c.promoter.CAFile, "/etc/etcd/ca.crt")
}

// findCertificate returns a certificate that has a key, and is valid for the hosts of the URLs. It prefers a
// file that is named after the role.
func (c *check) findCertificate(role, ca string, urls []string) (found string) {
	roots := userfile.CertPool(readChain(ca))
	for _, path := range c.nearbyFiles() {
		chain := readChain(path)
		_, noKey := os.Stat(keyOf(path))
		isLeafWithKey := noKey == nil && len(chain) > 0 && !chain[0].IsCA
		if !isLeafWithKey || verify(chain, roots, x509.ExtKeyUsageServerAuth) != nil || wrongName(chain[0], urls) != "" {
			continue
		}
		if found == "" || strings.Contains(filepath.Base(path), role) {
			found = path
		}
	}
	return found
}

// nearbyFiles returns the proxy's CA, and the files in the directories of the known certificates.
func (c *check) nearbyFiles() []string {
	files := []string{c.promoter.CAFile}
	for _, known := range []string{c.promoter.CAFile, c.promoter.TLS["client-cert-file"], c.settings["cert-file"], c.settings["peer-cert-file"]} {
		entries, _ := os.ReadDir(filepath.Dir(known))
		for _, entry := range entries {
			path := filepath.Join(filepath.Dir(known), entry.Name())
			if known != "" && slices.Contains([]string{".crt", ".pem", ".cert"}, filepath.Ext(path)) && !slices.Contains(files, path) {
				files = append(files, path)
			}
		}
	}
	return files
}

// keyOf returns the usual name of a certificate's key: as kubeadm names it, or as cfssl does.
func keyOf(cert string) string {
	base := strings.TrimSuffix(cert, filepath.Ext(cert))
	if _, err := os.Stat(base + "-key.pem"); err == nil {
		return base + "-key.pem"
	}
	return base + ".key"
}

// handshake is what TLS reveals about a member's URL.
type handshake struct {
	chain            []*x509.Certificate // nil without TLS
	wantsCertificate bool
}

func (p handshake) isSelfSigned() bool {
	return len(p.chain) == 1 && slices.Equal(p.chain[0].RawIssuer, p.chain[0].RawSubject)
}

// probe begins a TLS handshake at a URL, which may be empty. It sends no certificate and no request.
func probe(ctx context.Context, raw string) (found handshake) {
	if !hasHTTPS([]string{raw}) {
		return found
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	conn, err := remote.Dial(ctx, "tcp", net.JoinHostPort(promote.Host(raw), promote.Port(raw)), 0)
	if err != nil {
		return found
	}
	defer conn.Close()
	_, _ = remote.Handshake(ctx, conn, &tls.Config{
		InsecureSkipVerify: true, // the certificate only serves to find its CA among the local files
		VerifyConnection:   func(state tls.ConnectionState) error { found.chain = state.PeerCertificates; return nil },
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			found.wantsCertificate = true
			return &tls.Certificate{}, nil
		},
	}, promote.Host(raw))
	return found
}
