package scripts

import (
	"crypto/x509"
	"encoding/pem"
	"io/fs"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// Tests use stored certificates with the real clock, so they would begin to fail on the day that one expires.
func TestStoredCertificatesLast(t *testing.T) {
	const minYear = 2100 // fixed, so that this test doesn't expire
	found := 0
	err := filepath.WalkDir("..", func(path string, entry fs.DirEntry, err error) error {
		if entry != nil && entry.IsDir() && entry.Name() == ".git" {
			return fs.SkipDir
		}
		if !strings.Contains(path, "/testdata/") {
			return nil // even after an error, such as for a data directory that root has left in the checkout
		}
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		for _, cert := range certificatesIn(read(t, path)) {
			found++
			if cert.NotAfter.Year() < minYear {
				t.Errorf("%s has a certificate that expires on %s, before %d: see \"What was released\" in docs/contributing/release.md",
					path, cert.NotAfter.Format(time.DateOnly), minYear)
			}
		}
		return nil
	})
	if err != nil || found == 0 {
		t.Errorf("found %d certificates, error: %v", found, err)
	}
}

// certificatesIn returns the certificates among the PEM blocks in a text, which may also be a script.
func certificatesIn(text string) (certs []*x509.Certificate) {
	for block, rest := pem.Decode([]byte(text)); block != nil; block, rest = pem.Decode(rest) {
		if cert, err := x509.ParseCertificate(block.Bytes); err == nil {
			certs = append(certs, cert)
		}
	}
	return certs
}
