package userfile

import (
	"cmp"
	"crypto/x509"
	"fmt"
	"regexp"
)

// This file checks the TLS files of a member. etcd reads fewer forms than the proxy does.

// ReadForEtcd returns the content of a file, or an error if etcd couldn't read it, or wouldn't find all its blocks.
func ReadForEtcd(path string, kind Kind) ([]byte, error) {
	content, err := ReadStored(path, TLSLimit)
	if err != nil {
		return nil, err
	}
	if _, err := PEM(path, content, kind); err != nil {
		return nil, err
	}
	return content, checkForEtcd(path, content)
}

// CheckCAsForEtcd returns an error if etcd couldn't load all the CAs in a file of which it gets no copy. etcd takes each
// block there for a certificate, and doesn't start if one isn't (NewCertPool in client/pkg/tlsutil/tlsutil.go).
func CheckCAsForEtcd(path string) error {
	content, err := ReadForEtcd(path, Certificate)
	if err != nil {
		return err
	}
	return checkCAsForEtcd(path, content)
}

// checkCAsForEtcd is like CheckCAsForEtcd, for a file that has been read.
func checkCAsForEtcd(path string, content []byte) error {
	for _, block := range decode(content) {
		if _, err := x509.ParseCertificate(block.Bytes); err != nil {
			return badContent(path, fmt.Sprintf("contains a %q that etcd may refuse", pemBegin[5:]+block.Type), "remove everything but readable certificates from that file")
		}
	}
	return checkForEtcd(path, content)
}

// misplacedMarker matches a line in which etcd doesn't find the beginning or the end of a block.
var misplacedMarker = regexp.MustCompile(`^[^#]+-----(BEGIN|END) `)

// checkForEtcd returns a *prose.Problem if etcd wouldn't find all the blocks in a file that PEM finds.
func checkForEtcd(path string, content []byte) error {
	if len(decode(content)) >= len(decode([]byte(plainPEM(Decode(path, content).Text)))) {
		return nil
	}
	raw := File{Text: string(content)} // as etcd sees it
	return badContent(path, "isn't plain PEM"+raw.Cite(cmp.Or(raw.Find(misplacedMarker, 1), 1)),
		"save it as UTF-8 without a byte order mark or indentation, with a line feed after each line")
}
