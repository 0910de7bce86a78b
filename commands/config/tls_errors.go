package config

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"

	"etcdops/discover/remote"
)

// Explain returns a function that describes a TLS error of a member or peer and names the setting to
// check. For other errors, that function returns nil.
func (c *Config) Explain(use string, conf *tls.Config) func(err error) error {
	f, names, own := c.likelyMemberFiles(), &c.TLSServerNames, &c.ClientCertFile
	if use == Peers {
		f, names = c.peerFiles(), &c.PeerTLSServerNames
		own = f.cert
		if f.isServers && *f.cert != "" {
			own = &c.PeerClientCertFile
		}
	}
	sendsCert := conf != nil && len(conf.Certificates) > 0

	return func(err error) error {
		text := remote.TLSCause(err)
		sendsPeerCert := use == Peers && sendsCert
		if sendsPeerCert && (errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)) && nameIn(conf.Certificates[0].Leaf) != "" {
			// A member closes the connection without an alert if our certificate has neither the address
			// from which we connect, nor a name that resolves to it (client/pkg/transport/listener_tls.go,
			// checkCertSAN).
			return remote.SettingError("the server closed the connection, perhaps because " + describeNames(conf.Certificates[0].Leaf) + ": see " + c.Where(f.cert))
		}

		var hostname x509.HostnameError
		var invalid x509.CertificateInvalidError
		field := any(f.cert)
		alert, isRejected := remote.Alert(err)
		switch {
		case text == "":
			return nil
		case use == Peers && c.PeerAutoTLS && errors.As(err, new(x509.UnknownAuthorityError)):
			return remote.SettingError(text + ": " + c.explainPeerAutoTLS())
		case use == Peers && c.CACertFile != "" && c.CACertFile != *f.ca && errors.As(err, new(x509.UnknownAuthorityError)):
			return remote.SettingError(text + ": see " + c.Where(f.ca) + "; " + c.Where(&c.CACertFile) + " is only for client URLs")
		case errors.As(err, new(x509.UnknownAuthorityError)):
			field = f.ca
		case errors.As(err, &invalid) && invalid.Reason == x509.Expired && invalid.Cert.IsCA && isSelfSigned(invalid.Cert):
			text, field = "the CA's "+text, f.ca // a root certificate can only come from our CA file
		case errors.As(err, &hostname):
			field = names
			if use == Peers && c.PeerAutoTLS && isSelfSigned(hostname.Certificate) {
				return remote.SettingError(text + ": " + c.explainPeerAutoTLS())
			}
			if name := nameIn(hostname.Certificate); net.ParseIP(name) != nil { // members may share a certificate, so this may be another's address
				return errors.New(text + ": give that server a certificate with its address, or add " + name + " to " + c.Where(field))
			} else if name != "" {
				return errors.New(text + ": add " + name + " to " + c.Where(field))
			}
		case alert == remote.AlertProtocolVersion:
			field = &c.TLSMinVersion
		case !isRejected:
			return errors.New(text)
		case !sendsCert:
			field = own
		case alert == remote.AlertCertificateRequired, alert == remote.AlertUnknownCA:
			// A client doesn't send its certificate if the server only accepts other CAs
			// (crypto/tls/common.go, SupportsCertificate).
			text += ": our certificate isn't signed by a CA that the server accepts"
		}
		return remote.SettingError(text + ": see " + c.Where(field))
	}
}

// explainPeerAutoTLS says why peers are verified although --peer-auto-tls is set.
func (c *Config) explainPeerAutoTLS() string {
	var given []string
	for _, file := range []*string{&c.PeerTrustedCAFile, &c.PeerCertFile, &c.PeerClientCertFile} {
		if *file != "" {
			given = append(given, c.Where(file))
		}
	}
	return fmt.Sprintf("%s is ignored, because peers are always verified with %s; if their certificates are self-signed, remove the peer files",
		c.Where(&c.PeerAutoTLS), strings.Join(given, " or "))
}

func isSelfSigned(cert *x509.Certificate) bool { return slices.Equal(cert.RawIssuer, cert.RawSubject) }

// describeNames says what our certificate would lack, if a member refuses it for our address. Members may share a certificate, so
// none of its names has to be this machine's.
func describeNames(leaf *x509.Certificate) string {
	var addresses []string
	for _, ip := range leaf.IPAddresses {
		addresses = append(addresses, ip.String())
	}
	lacks := "lacks this machine's address"
	if len(addresses) > 0 {
		lacks += " (it has " + remote.Excerpt(strings.Join(addresses, ", ")) + ")"
	}

	names := slices.DeleteFunc(slices.Clone(leaf.DNSNames), func(name string) bool { return name == "localhost" })
	if len(names) == 0 {
		return "our certificate " + lacks
	}
	return "no name in our certificate (" + remote.Excerpt(strings.Join(names, ", ")) + ") resolves to this machine on that server, and the certificate " + lacks
}

// nameIn returns the name or address in a certificate that identifies its server, or "".
func nameIn(leaf *x509.Certificate) string {
	for _, name := range leaf.DNSNames {
		if name != "localhost" {
			return name
		}
	}
	for _, ip := range leaf.IPAddresses {
		if !ip.IsLoopback() {
			return ip.String()
		}
	}
	return ""
}
