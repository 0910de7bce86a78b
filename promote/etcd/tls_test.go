package etcd

import (
	"crypto/ed25519"
	"crypto/x509"
	"encoding/pem"
	"math/big"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestCheckRevocationList(t *testing.T) {
	issuer := &x509.Certificate{KeyUsage: x509.KeyUsageCRLSign, SubjectKeyId: []byte{1}}
	der, err := x509.CreateRevocationList(nil, &x509.RevocationList{Number: big.NewInt(1)}, issuer, ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)))
	if err != nil {
		t.Fatal(err)
	}
	inPEM := string(pem.EncodeToMemory(&pem.Block{Type: "X509 CRL", Bytes: der}))

	const passes, convert, replace, missing = "", "convert it", "put one list", "no file"
	for _, test := range []struct{ name, version, content, hint string }{
		{"DER", "3.7.3", string(der), passes},
		{"DER", "3.4.23", string(der), passes},
		{"PEM", "3.6.0", inPEM, convert},
		{"PEM", "3.5.16", inPEM, passes},
		{"two lists, of which a conversion would lose one", "3.6.0", inPEM + inPEM, replace},
		{"empty", "3.7.3", "", replace},
		{"empty", "3.5.16", "", replace},
		{"missing", "3.7.3", missing, replace},
	} {
		path := filepath.Join(t.TempDir(), "list")
		if test.content != missing {
			if err := os.WriteFile(path, []byte(test.content), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		b := Binary{Version: test.version}
		for flag, l := range map[string]Listener{"client-crl-file": ForClients, "peer-crl-file": ForPeers} {
			problem := l.CheckRevocationList(map[string]string{flag: path, l.prefix + "trusted-ca-file": "ca"}, b)
			if (problem == nil) != (test.hint == passes) || (problem != nil && !strings.HasPrefix(string(problem.Hint), test.hint)) {
				t.Errorf("%s, --%s, etcd %s: got %v, want the hint %q", test.name, flag, test.version, problem, test.hint)
			}
			if problem := l.CheckRevocationList(map[string]string{flag: path}, b); problem != nil {
				t.Errorf("%s: etcd asks for no certificate, but got %v", test.name, problem)
			}
		}
	}
}
