package userfile

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"etcdops/discover/prose"
	"etcdops/discover/quote"
)

// PairError reports why a certificate can't be used with its key.
type PairError struct {
	prose.Problem
	isOutOfDate bool // the certificate has expired, or isn't valid yet
}

// KeyPair parses the contents of two files, and checks the certificate's dates.
func KeyPair(certPath, keyPath string, certPEM, keyPEM []byte) (*tls.Certificate, *PairError) {
	pair, err := tls.X509KeyPair(certPEM, keyPEM)
	if err != nil {
		return nil, &PairError{Problem: prose.Problem{
			Message: fmt.Sprintf("can't use %s with %s: %s", certPath, keyPath, PlainError(err)),
			Hint: prose.F("check both files: `openssl x509 -in %s -noout -pubkey`; `openssl pkey -in %s -pubout`",
				quote.Shell(certPath), quote.Shell(keyPath)),
		}}
	}
	if leaf, now := pair.Leaf, time.Now(); now.Before(leaf.NotBefore) || now.After(leaf.NotAfter) {
		return nil, &PairError{isOutOfDate: true, Problem: prose.Problem{
			Message: fmt.Sprintf("%s is only valid from %s to %s", certPath,
				leaf.NotBefore.UTC().Format(time.RFC3339), leaf.NotAfter.UTC().Format(time.RFC3339)),
			Hint: "renew the certificate, or check this machine's clock with: date -u",
		}}
	}
	return &pair, nil
}

// IsOutOfDate reports whether an error is about a certificate's dates.
func IsOutOfDate(err error) bool {
	bad, ok := errors.AsType[*PairError](err)
	return ok && bad.isOutOfDate
}

// IsUsableFor reports whether a certificate is valid for an extended key usage. A certificate that lists
// none is valid for all (RFC 5280 section 4.2.1.12).
func IsUsableFor(leaf *x509.Certificate, use x509.ExtKeyUsage) bool {
	return len(leaf.ExtKeyUsage)+len(leaf.UnknownExtKeyUsage) == 0 ||
		slices.Contains(leaf.ExtKeyUsage, use) || slices.Contains(leaf.ExtKeyUsage, x509.ExtKeyUsageAny)
}

// CertPool returns a pool with these certificates.
func CertPool(certificates []*x509.Certificate) *x509.CertPool {
	pool := x509.NewCertPool()
	for _, one := range certificates {
		pool.AddCert(one)
	}
	return pool
}

// PlainError returns the text of an error of package tls or x509, without the package's name.
func PlainError(err error) string {
	return strings.TrimPrefix(strings.TrimPrefix(err.Error(), "tls: "), "x509: ")
}
