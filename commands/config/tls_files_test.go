package config

import (
	"crypto/ed25519"
	"crypto/x509"
	"crypto/x509/pkix"
	"log/slog"
	"math/big"
	"os"
	"slices"
	"strings"
	"testing"

	"etcdops/discover/userfile"
)

func TestEachRevocationListCounts(t *testing.T) {
	f := newTLSDir(t)
	_, key, _ := ed25519.GenerateKey(nil)
	var lists [][]byte
	for serial, name := range []string{"a", "b"} {
		issuer := &x509.Certificate{Subject: pkix.Name{CommonName: name}, KeyUsage: x509.KeyUsageCRLSign, SubjectKeyId: []byte{1}}
		entries := []x509.RevocationListEntry{{SerialNumber: big.NewInt(int64(serial)), RevocationTime: issuer.NotBefore.AddDate(2000, 0, 0)}}
		der, err := x509.CreateRevocationList(nil, &x509.RevocationList{Number: big.NewInt(1), RevokedCertificateEntries: entries}, issuer, key)
		if err != nil {
			t.Fatal(err)
		}
		lists = append(lists, der)
	}
	for form, content := range map[string][]byte{"PEM": encodePEM(userfile.RevocationList, lists), "DER": slices.Concat(lists...)} {
		f.write("crl", content)
		all, err := f.configOf("--client-crl-file @crl").loadRevoked(t.Context(), quiet)
		isRevoked := func(issuer string, serial int64) bool {
			cert, client := &x509.Certificate{Issuer: pkix.Name{CommonName: issuer}, SerialNumber: big.NewInt(serial)}, &x509.Certificate{SerialNumber: big.NewInt(9)}
			asClient, asCA := all.contains([]*x509.Certificate{cert}), all.contains([]*x509.Certificate{client, cert})
			if asClient != asCA {
				t.Errorf("%s: the client is refused: %v; a client of that CA: %v", form, asClient, asCA)
			}
			return asClient
		}
		if err != nil || !isRevoked("a", 0) || !isRevoked("b", 1) || isRevoked("a", 1) {
			t.Errorf("%s: got %v, %v", form, all, err)
		}
	}
	first := encodePEM(userfile.RevocationList, lists[:1])
	for _, mixed := range [][]byte{slices.Concat(first, lists[1]), slices.Concat(lists[1], []byte("\n"), first), slices.Concat(lists[1], first), slices.Concat(first, first[:60])} {
		f.write("crl", mixed)
		if all, err := f.configOf("--client-crl-file @crl").loadRevoked(t.Context(), quiet); err == nil {
			t.Errorf("%q: got %v, want an error", mixed, all)
		}
	}
}

func TestSkippedCAIsLogged(t *testing.T) {
	f := newTLSDir(t)
	good, err := os.ReadFile(f.path("good.pem"))
	if err != nil {
		t.Fatal(err)
	}
	for _, other := range [][]byte{good[:100], encodePEM(userfile.Certificate, [][]byte{{1, 2, 3}})} {
		f.write("bundle", slices.Concat(good, other))
		var log strings.Builder
		if _, err := f.configOf("--cacert @bundle").LoadTLS(t.Context(), slog.New(slog.NewTextHandler(&log, nil)), Members); err != nil || !strings.Contains(log.String(), "parts=1") {
			t.Errorf("got %v, and the log %q", err, log.String())
		}
	}
}
