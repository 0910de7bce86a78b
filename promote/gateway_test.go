package promote

import (
	"crypto/tls"
	"crypto/x509"
	"os"
	"testing"

	"go.etcd.io/etcd/client/pkg/v3/tlsutil"

	"etcdops/discover/datadir"
	"etcdops/discover/userfile"
	"etcdops/scripts/testkit/needs"
)

// renewGateway renews the gateway's files for the CAs in a PEM text.
func (f caFiles) renewGateway(text string) error {
	blocks, _ := userfile.PEM("", []byte(text), userfile.Certificate)
	_, err := renewGatewayFiles(f.dir, userfile.ParseBundle("", blocks.DER))
	return err
}

// gatewayCertificate reads the files as etcd does, and returns the certificate after it has verified it.
func (f caFiles) gatewayCertificate() *x509.Certificate {
	f.Helper()
	pair, err := tls.LoadX509KeyPair(f.dir.Path(gatewayPair), f.dir.Path(gatewayPair))
	f.must(err)
	roots, err := tlsutil.NewCertPool([]string{f.dir.Path(gatewayCAs)})
	f.must(err)
	_, err = pair.Leaf.Verify(x509.VerifyOptions{Roots: roots, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}})
	f.must(err)
	return pair.Leaf
}

func TestGatewayGetsANewCertificateWithoutAName(t *testing.T) {
	f := newCAFiles(t)
	f.must(f.renewGateway(f.old))
	first := f.gatewayCertificate()
	if first.Subject.CommonName != "" || first.CheckSignatureFrom(first) == nil {
		t.Errorf("the certificate of %s has a name, or can sign others", first.Subject)
	}

	f.must(f.renewGateway(f.old))
	if f.gatewayCertificate().Equal(first) {
		t.Error("the second start has the same certificate")
	}
}

func TestLastGatewayFilesMustStillFit(t *testing.T) {
	f := newCAFiles(t)
	blocks, _ := userfile.PEM("", []byte(f.old+f.next), userfile.Certificate)
	both, oneRemoved := userfile.ParseBundle("", blocks.DER), userfile.ParseBundle("", blocks.DER[1:])
	if readGatewayFiles(f.dir, both) != nil {
		t.Error("missing files are usable")
	}

	f.must(writeGatewayFiles(f.dir, both))
	if readGatewayFiles(f.dir, both) == nil {
		t.Error("the files aren't usable with the same CAs")
	}
	if readGatewayFiles(f.dir, oneRemoved) != nil {
		t.Error("a CA that was removed would stay trusted")
	}

	// The last start has only replaced the first file.
	earlier := f.read(f.dir.Path(gatewayPair))
	f.must(writeGatewayFiles(f.dir, both))
	f.must(os.WriteFile(f.dir.Path(gatewayPair), []byte(earlier), 0o600))
	if readGatewayFiles(f.dir, both) != nil {
		t.Error("the files of two starts are usable together")
	}
}

func TestRootWritesNoGatewayFilesInAnotherUsersDirectory(t *testing.T) {
	needs.Root(t)
	f := newCAFiles(t)
	f.dir.Other = 65534
	if f.renewGateway(f.old) == nil || datadir.Exists(f.dir.Path(gatewayPair)) {
		t.Error("etcd would read a key that another user can replace")
	}
}
