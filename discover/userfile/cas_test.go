package userfile

import (
	"encoding/pem"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"etcdops/scripts/testkit/certs"
)

func TestReadCAs(t *testing.T) {
	ca, err := certs.NewAuthority("ca")
	if err != nil {
		t.Fatal(err)
	}
	pair, err := ca.Issue(time.Now().Add(time.Hour))
	if err != nil {
		t.Fatal(err)
	}
	der := pair.Certificate[0]
	block := func(kind string, der []byte) string {
		return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
	}
	good := block("CERTIFICATE", der)

	for name, test := range map[string]struct {
		content string
		cas     int
		problem string
	}{
		"appended":             {good + "# next\n" + good, 2, ""},
		"no line feed between": {strings.TrimSpace(good) + good, 2, ""},
		"a byte order mark":    {good + byteOrderMark + good, 2, ""},
		"another label":        {good + block("X509 CERTIFICATE", der), 2, ""},
		"with a key":           {good + block("EC PRIVATE KEY", []byte("key")) + good, 2, "private key"},
		"commented out":        {good + "# " + good, 1, ""},
		"with trust settings":  {good + block("TRUSTED CERTIFICATE", append(der[:len(der):len(der)], 0x30, 0)), 1, "certificate 2"},
		"a line is missing":    {good + block("CERTIFICATE", der[:len(der)-48]) + good, 2, "certificate 2"},
		"no end":               {good[:len(good)/2] + "\n" + good, 1, "certificate 1"},
		"DER appended":         {good + string(der), 1, "binary"},
		"only a damaged one":   {block("CERTIFICATE", der[:99]), 0, "no readable certificate"},
		"empty":                {"", 0, "no readable certificate"},
	} {
		path := filepath.Join(t.TempDir(), "ca.crt")
		if err := os.WriteFile(path, []byte(test.content), 0o600); err != nil {
			t.Fatal(err)
		}
		cas, problem := ReadCAs(path)
		if len(cas.Certificates) != test.cas || (problem == nil) != (test.problem == "") || (problem != nil && !strings.Contains(problem.Message, test.problem)) {
			t.Errorf("%s: got %d CAs and %v, want %d and %q", name, len(cas.Certificates), problem, test.cas, test.problem)
		}
	}
}
