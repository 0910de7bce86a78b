package remote

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"
)

// SettingError describes a TLS error, and names the setting that has to be corrected.
type SettingError string

func (e SettingError) Error() string { return string(e) }

// The alerts with which a server refuses a handshake: RFC 8446, section 6.
const (
	AlertUnknownCA           = 48
	AlertProtocolVersion     = 70
	AlertCertificateRequired = 116
)

// Alert returns the alert with which a TLS handshake was rejected.
func Alert(err error) (alert tls.AlertError, found bool) {
	if alert, found = errors.AsType[tls.AlertError](err); found || err == nil {
		return alert, found
	}
	// Alerts sent by the peer have no exported type (crypto/tls/alert.go), and gRPC only passes on their text.
	_, text, found := strings.Cut(err.Error(), "remote error: ")
	if !found {
		return 0, false
	}
	longest := "" // one name may begin with another
	for n := range math.MaxUint8 + 1 {
		if name := tls.AlertError(n).Error(); len(name) > len(longest) && strings.HasPrefix(text, name) {
			alert, longest = tls.AlertError(n), name
		}
	}
	return alert, longest != ""
}

// RefusesOurCertificate reports whether a server has refused the certificate that we presented, or wants one.
func RefusesOurCertificate(err error) bool {
	alert, _ := Alert(err)
	const bad, unknown, unobtainable, badStatus, badHash = 42, 46, 111, 113, 114
	return (bad <= alert && alert <= unknown) ||
		slices.Contains([]tls.AlertError{AlertUnknownCA, AlertCertificateRequired, unobtainable, badStatus, badHash}, alert)
}

// HasBadCertificate reports whether we have refused a server's certificate.
func HasBadCertificate(err error) bool {
	return errors.As(err, new(x509.UnknownAuthorityError)) || errors.As(err, new(x509.HostnameError)) || errors.As(err, new(x509.CertificateInvalidError))
}

// TLSCause describes a TLS error for an operator. It returns "" for other errors.
func TLSCause(err error) string {
	var hostname x509.HostnameError
	var invalid x509.CertificateInvalidError
	switch {
	case errors.As(err, new(x509.UnknownAuthorityError)):
		return "certificate signed by unknown authority"
	case errors.As(err, &hostname):
		return strings.TrimPrefix(hostname.Error(), "x509: ")
	case errors.As(err, &invalid) && invalid.Reason == x509.Expired: // its text contains the current time, so the log would not recognise a repeated message
		return fmt.Sprintf("certificate is only valid from %s to %s", invalid.Cert.NotBefore.Format(time.RFC3339), invalid.Cert.NotAfter.Format(time.RFC3339))
	case errors.As(err, &invalid):
		return strings.TrimPrefix(invalid.Error(), "x509: ")
	case errors.As(err, new(tls.RecordHeaderError)):
		return "it does not speak TLS: is its URL http?"
	}
	if alert, found := Alert(err); found {
		return "TLS handshake rejected: " + strings.TrimPrefix(alert.Error(), "tls: ")
	}
	return ""
}
