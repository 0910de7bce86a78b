package userfile

import (
	"cmp"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"strings"

	"etcdops/discover/prose"
)

// ReadCAs returns the CAs that a member gets from a file, and what can't be read there, or nil. Like etcd, it takes each
// block that is a certificate, whatever its label is (NewCertPool in client/pkg/tlsutil/tlsutil.go). Unlike etcd, it
// accepts the forms that PEM does, and skips the other blocks. If there are no CAs, there is always a problem.
func ReadCAs(path string) (Bundle, *prose.Problem) {
	content, readErr := ReadStored(path, TLSLimit)
	cas, text := Bundle{Path: path}, plainPEM(content)
	var skipped []string
	for _, part := range strings.Split("\n"+text, "\n"+pemBegin)[1:] {
		label, _, _ := strings.Cut(part, "\n")
		if ca, err := parseCertificate(pemBegin + part); err == nil {
			cas.Certificates = append(cas.Certificates, ca)
		} else if strings.Contains(label, string(Certificate)+"-----") { // nobody misses a key or a revocation list
			skipped = append(skipped, fmt.Sprintf("certificate %d (%s)", len(cas.Certificates)+len(skipped)+1, PlainError(err)))
		}
	}
	if strings.ContainsAny(text, binaryBytes) {
		skipped = append(skipped, "binary part")
	}

	switch {
	case cas.IsEmpty():
		cause := cmp.Or(readErr, fmt.Errorf("there is no readable certificate in %s", path))
		return cas, &prose.Problem{Message: cause.Error(), Hint: "put the CAs into that file, and let etcd's user read it"}
	case len(skipped) > 0:
		return cas, &prose.Problem{
			Message: fmt.Sprintf("etcd doesn't get the unreadable %s in %s", strings.Join(skipped, " and "), path),
			Hint:    "remove that part, and if you need its CA, append a readable copy",
		}
	}
	return cas, nil
}

// parseCertificate parses the PEM block with which a text begins.
func parseCertificate(text string) (*x509.Certificate, error) {
	block, _ := pem.Decode([]byte(text))
	if block == nil {
		return nil, errors.New("damaged or incomplete")
	}
	return x509.ParseCertificate(block.Bytes)
}
