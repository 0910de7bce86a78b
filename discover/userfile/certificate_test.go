package userfile

import (
	"crypto/x509"
	"encoding/asn1"
	"testing"
)

func TestIsUsableFor(t *testing.T) {
	for name, test := range map[string]struct {
		leaf x509.Certificate
		want bool
	}{
		"no usage":              {x509.Certificate{}, true},
		"any usage":             {x509.Certificate{ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}}, true},
		"for clients":           {x509.Certificate{ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}}, true},
		"only for servers":      {x509.Certificate{ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}}, false},
		"only an unknown usage": {x509.Certificate{UnknownExtKeyUsage: []asn1.ObjectIdentifier{{1, 2, 3}}}, false},
	} {
		if got := IsUsableFor(&test.leaf, x509.ExtKeyUsageClientAuth); got != test.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}
