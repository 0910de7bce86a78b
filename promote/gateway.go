package promote

import (
	"bytes"
	"cmp"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"slices"
	"time"

	"etcdops/discover/datadir"
	"etcdops/discover/prose"
	"etcdops/discover/userfile"
	"etcdops/promote/etcd"
)

// etcd's JSON gateway is a client of etcd's own port. It presents --client-cert-file, or else --cert-file (grpcGatewayDial in
// server/embed/etcd.go). A JSON request without a login and without an Accept header acts as the user named in that
// certificate (AuthInfoFromTLS in server/auth/store.go). So at each start, the gateway gets a new certificate without a
// name. It is self-signed, and only this etcd trusts it, as does the proxy while the two share their ports.

// The gateway's files in StateDir.
const (
	gatewayPair = "gateway.pem" // the certificate and its key
	// gatewayCAs has the certificate, followed by the CAs for clients. It isn't their copy, because the checks compare
	// that with the original.
	gatewayCAs = "gateway-cas.pem"
)

// etcd's settings for its gateway.
const (
	gatewayFlag                     = "enable-grpc-gateway"
	gatewayCertFlag, gatewayKeyFlag = "client-cert-file", "client-key-file"
)

// HasGateway reports whether an etcd with these settings serves JSON.
func HasGateway(settings map[string]string) bool {
	return etcd.IsOn(cmp.Or(settings[gatewayFlag], "true"))
}

// GetsGatewayCertificate reports whether the member's gateway gets a certificate from us, if it needs one. Otherwise,
// it has the operator's, as at any other member.
func (p *Plan) GetsGatewayCertificate() bool {
	hasOperators := etcd.HasFlag(p.EtcdFlags, gatewayCertFlag) && etcd.HasFlag(p.EtcdFlags, gatewayKeyFlag)
	return !hasOperators && !p.AddOnly && p.Binary.SharesPorts() // etcd 3.4 has no flag for it
}

// gateway is what a start has prepared for etcd's gateway. The zero value changes nothing.
type gateway struct {
	overrides   map[string]string // these settings replace the member's
	certificate *x509.Certificate
	problem     *prose.Problem // why the overrides turn the gateway off
}

// prepareGateway writes the gateway's files. Without usable files, it turns the gateway off, because --cert-file may name a
// user. The member must start in any case, because the cluster may need its vote.
func (p *Promoter) prepareGateway(s tlsSetup) gateway {
	dir, cas := p.journal.dir, s.cas["trusted-ca-file"]
	needsCertificate := s.forClients && s.settings["cert-file"] != "" && !cas.IsEmpty() && HasGateway(s.settings)
	if !needsCertificate || !p.journal.Plan.GetsGatewayCertificate() {
		return gateway{}
	}

	certificate, err := renewGatewayFiles(dir, cas)
	if err != nil {
		return gateway{overrides: map[string]string{gatewayFlag: "false"}, problem: &prose.Problem{
			Message: fmt.Sprintf("etcd serves no JSON, because its gateway's certificate couldn't be written: %v", err),
			Hint:    "correct that, and then restart the member: see `etcdops help restart`",
		}}
	}
	return gateway{certificate: certificate, overrides: map[string]string{
		"trusted-ca-file": dir.Path(gatewayCAs), gatewayCertFlag: dir.Path(gatewayPair), gatewayKeyFlag: dir.Path(gatewayPair),
	}}
}

// GatewayCertificate returns the certificate that the gateway of a running etcd has got from us, or nil.
func (p *Promoter) GatewayCertificate() *x509.Certificate {
	if child := p.child.Load(); child != nil && child.Process.IsRunning() {
		return child.tls.gateway.certificate
	}
	return nil
}

// renewGatewayFiles replaces the gateway's files, and returns their certificate. If they can't be written, as on a full disk,
// those of the last start may still be usable.
func renewGatewayFiles(dir *datadir.Dir, cas userfile.Bundle) (*x509.Certificate, error) {
	if err := checkSafeForEtcd(dir); err != nil {
		return nil, err
	}
	writeErr := writeGatewayFiles(dir, cas)
	if certificate := readGatewayFiles(dir, cas); certificate != nil {
		return certificate, nil
	}
	return nil, cmp.Or(writeErr, fmt.Errorf("%s can't be read back", dir.Path(gatewayPair)))
}

// writeGatewayFiles creates a certificate and its key, and writes both files.
func writeGatewayFiles(dir *datadir.Dir, cas userfile.Bundle) error {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	template := &x509.Certificate{
		Subject:               pkix.Name{Organization: []string{"etcdops JSON gateway"}},
		ExtKeyUsage:           []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
		BasicConstraintsValid: true, // it isn't a CA, so its key can't sign a certificate with a name

		// It must not expire while etcd runs, even if the clock is wrong at a boot (RFC 5280, section 4.1.2.5).
		NotBefore: time.Unix(0, 0),
		NotAfter:  time.Date(9999, time.December, 31, 23, 59, 59, 0, time.UTC),
	}
	certDER, certErr := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	keyDER, keyErr := x509.MarshalPKCS8PrivateKey(key)
	if err := cmp.Or(certErr, keyErr); err != nil {
		return err
	}

	// The larger file comes first. If the disk has room for that, it has room for both.
	if err := dir.WriteFile(gatewayCAs, gatewayCAsText(certDER, cas), 0o600); err != nil {
		return err
	}
	pair := slices.Concat(encodePEM("CERTIFICATE", certDER), encodePEM("PRIVATE KEY", keyDER))
	return dir.WriteFile(gatewayPair, pair, 0o600)
}

// readGatewayFiles returns the certificate, or nil unless the two files belong together and have exactly these CAs. The
// operator may have removed a CA since they were written.
func readGatewayFiles(dir *datadir.Dir, cas userfile.Bundle) *x509.Certificate {
	text := readOwnFile(dir, gatewayPair)
	pair, err := tls.X509KeyPair(text, text)
	if err != nil || !bytes.Equal(readOwnFile(dir, gatewayCAs), gatewayCAsText(pair.Leaf.Raw, cas)) {
		return nil
	}
	return pair.Leaf
}

func gatewayCAsText(certDER []byte, cas userfile.Bundle) []byte {
	return slices.Concat(encodePEM("CERTIFICATE", certDER), cas.PEM())
}

func encodePEM(kind string, der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})
}
