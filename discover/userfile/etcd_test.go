package userfile

import (
	"encoding/pem"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/tlsutil"

	"etcdops/scripts/testkit/certs"
)

// A file passes exactly if etcd's own parser finds both certificates in it.
func TestCheckCAsForEtcd(t *testing.T) {
	block := func(kind string, der []byte) string {
		return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
	}
	newCertificate := func(name string) (der []byte, text string) {
		ca, err := certs.NewAuthority(name)
		if err != nil {
			t.Fatal(err)
		}
		pair, err := ca.Issue(time.Now().Add(time.Hour))
		if err != nil {
			t.Fatal(err)
		}
		return pair.Certificate[0], block("CERTIFICATE", pair.Certificate[0])
	}
	oldDER, old := newCertificate("old")
	nextDER, next := newCertificate("next")
	both := CertPool(ParseBundle("", [][]byte{oldDER, nextDER}).Certificates)

	for name, content := range map[string]string{
		"appended":             old + next,
		"with comments":        "# old\n" + old + "subject=next\n" + next,
		"CRLF":                 strings.ReplaceAll(old+next, "\n", "\r\n"),
		"another label":        old + block("X509 CERTIFICATE", nextDER),
		"no line feed between": strings.TrimSpace(old) + next,
		"a byte order mark":    old + byteOrderMark + next,
		"with a key":           old + next + block("EC PRIVATE KEY", []byte("key")),
		"with a CRL":           old + block("X509 CRL", []byte{0x30, 0}) + next,
		"a line is missing":    old + block("CERTIFICATE", nextDER[:len(nextDER)-48]),
		"empty":                "",
	} {
		path := filepath.Join(t.TempDir(), "ca.crt")
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		pool, etcdErr := tlsutil.NewCertPool([]string{path})
		if err := CheckCAsForEtcd(path); (err == nil) != (etcdErr == nil && pool.Equal(both)) {
			t.Errorf("%s: got %v, but etcd's error is %v", name, err, etcdErr)
		}
	}
}
