package userfile

import (
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"strings"

	"etcdops/discover/prose"
)

// ReadCAs returns the CAs that a member gets from a file, and what is wrong there, or nil. Like etcd, it takes each
// block that is a certificate, whatever its label is (NewCertPool in client/pkg/tlsutil/tlsutil.go). Unlike etcd, it
// accepts the forms that PEM does, and skips the other blocks. If there are no CAs, there is always a problem.
func ReadCAs(path string) (Bundle, *prose.Problem) {
	content, err := ReadStored(path, TLSLimit)
	if err != nil {
		return Bundle{Path: path}, &prose.Problem{Message: err.Error(), Hint: noCAsHint}
	}
	return parseCAs(path, content)
}

const noCAsHint = "put the CAs into that file, and let etcd's user read it"

// CleanCAs returns the CAs in a file's content in a form that etcd's programs read. It returns nil if they can read the
// file itself, or if it has no CAs.
func CleanCAs(path string, content []byte) []byte {
	if checkCAsForEtcd(path, content) == nil {
		return nil
	}
	cas, _ := parseCAs(path, content)
	return cas.PEM()
}

// parseCAs is like ReadCAs, for a file that has been read.
func parseCAs(path string, content []byte) (Bundle, *prose.Problem) {
	cas, text := Bundle{Path: path}, plainPEM(Decode(path, content).Text)
	var skipped []string
	for _, part := range strings.Split("\n"+text, "\n"+pemBegin)[1:] {
		label, _, _ := strings.Cut(part, "\n")
		if ca, err := parseCertificate(pemBegin + part); err == nil {
			cas.Certificates = append(cas.Certificates, ca)
		} else if strings.Contains(label, string(Certificate)+"-----") { // nobody misses other blocks
			skipped = append(skipped, fmt.Sprintf("certificate %d (%s)", len(cas.Certificates)+len(skipped)+1, PlainError(err)))
		}
	}
	if strings.ContainsAny(text, binaryBytes) {
		skipped = append(skipped, "binary part")
	}

	switch {
	case cas.IsEmpty():
		return cas, &prose.Problem{Message: "there is no readable certificate in " + path, Hint: noCAsHint}
	case len(skipped) > 0:
		return cas, &prose.Problem{
			Message: fmt.Sprintf("etcd doesn't get the unreadable %s in %s", strings.Join(skipped, " and "), path),
			Hint:    "remove that part, and if you need its CA, append a readable copy",
		}
	case strings.Contains(text, string(Key)+"-----"):
		return cas, &prose.Problem{Message: "the CA file " + path + " also contains a private key", Hint: "remove the key from that file"}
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
