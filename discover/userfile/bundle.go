package userfile

import (
	"crypto/x509"
	"encoding/pem"
	"slices"
)

// Bundle is the certificates in one file.
type Bundle struct {
	Path         string
	Certificates []*x509.Certificate
}

// IsEmpty reports whether there is no certificate.
func (b Bundle) IsEmpty() bool { return len(b.Certificates) == 0 }

// Equal reports whether two files have the same certificates in the same order.
func (b Bundle) Equal(other Bundle) bool {
	return slices.EqualFunc(b.Certificates, other.Certificates, (*x509.Certificate).Equal)
}

// PEM returns the certificates as plain PEM, or nil if there are none.
func (b Bundle) PEM() (text []byte) {
	for _, c := range b.Certificates {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: string(Certificate), Bytes: c.Raw})...)
	}
	return text
}

// TLSFiles are the certificates with which one side of a connection identifies itself, and verifies the other side.
type TLSFiles struct {
	Own     Bundle // the leaf certificate, followed by its issuers
	Trusted Bundle // the CAs
}

// ReadBundle returns the certificates in a file. It skips what it can't read, so use it for files that are checked elsewhere.
func ReadBundle(path string) Bundle {
	content, _ := ReadStored(path, TLSLimit)
	blocks, _ := PEM(path, content, Certificate)
	return ParseBundle(path, blocks.DER)
}

// ParseBundle is like ReadBundle, for certificates that have already been read from the file.
func ParseBundle(path string, der [][]byte) Bundle {
	bundle := Bundle{Path: path}
	for _, one := range der {
		if parsed, err := x509.ParseCertificate(one); err == nil {
			bundle.Certificates = append(bundle.Certificates, parsed)
		}
	}
	return bundle
}
