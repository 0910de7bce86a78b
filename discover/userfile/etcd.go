package userfile

import (
	"bytes"
	"crypto/x509"
	"fmt"

	"etcdops/discover/prose"
	"etcdops/discover/quote"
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

// checkForEtcd returns a *prose.Problem if etcd wouldn't find all the blocks in a file that PEM finds.
func checkForEtcd(path string, content []byte) error {
	if len(decode(content)) >= len(decode([]byte(plainPEM(content)))) {
		return nil
	}
	const tidy = `sed 's/\xef\xbb\xbf//g; s/^\s*//; s/\r\s*/\n/g; s/-\{10\}B/-----\n-----B/g'`
	if name, _ := encodingOf(content); name != "" {
		return badContent(path, "is in "+name, ConvertHint(path, content, tidy, ".pem"))
	}

	problem := "has indented lines, or lacks a line feed"
	if bytes.Contains(content, []byte(byteOrderMark)) {
		problem = "has a byte order mark"
	}
	// The file keeps its path, which a running member's settings have.
	return badContent(path, problem, prose.F("repair it with: `%s -i --follow-symlinks %s`", tidy, quote.Shell(path)))
}
