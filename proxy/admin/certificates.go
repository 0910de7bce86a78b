package admin

import (
	"crypto/x509"
	"time"

	"etcdops/discover/prose"
)

// Some uses of certificates. Package config has those of all the proxy's files.
const (
	Listener     = "listener"      // for the proxy's clients
	Members      = "members"       // for the members' client URLs
	MemberServer = "member_server" // a member presents the certificate at its client URL
)

// Certificate is one of the proxy's own certificates, or a member's.
type Certificate struct {
	Use      string    `json:"use"`              // listener, members, peers or MemberServer
	Member   string    `json:"member,omitempty"` // only for MemberServer
	Subject  string    `json:"subject"`
	NotAfter time.Time `json:"not_after"`

	Chain []*x509.Certificate `json:"-"` // the certificate and its issuers; only for MemberServer
}

// CertificateFile is a certificate in one of this machine's files, on which the proxy or the promoted member depends.
type CertificateFile struct {
	Use       string    `json:"use"` // listener, members or peers
	File      string    `json:"file"`
	Subject   string    `json:"subject"`
	IsCA      bool      `json:"ca"`
	NotBefore time.Time `json:"not_before,omitzero"`
	NotAfter  time.Time `json:"not_after"`
	WarnAt    time.Time `json:"warn_at"` // when warnings about its end begin

	// MaybeUnused marks a CA in the chain that this machine sends, unless it is known to be needed.
	MaybeUnused bool `json:"maybe_unused,omitempty"`
	// IsAwaited marks a CA that isn't valid yet, and of which the files of its use have no valid copy.
	IsAwaited bool `json:"awaited,omitempty"`
}

// HasExpired reports whether the certificate has expired.
func (c CertificateFile) HasExpired() bool { return time.Now().After(c.NotAfter) }

// IsPremature reports whether the certificate isn't valid yet. A CA doesn't count beside the valid one that it will replace.
func (c CertificateFile) IsPremature() bool {
	return (!c.IsCA || c.IsAwaited) && time.Now().Before(c.NotBefore)
}

// IsFatal reports whether the certificate's dates are known to make the connections of its use fail.
func (c CertificateFile) IsFatal() bool { return (c.IsPremature() || c.HasExpired()) && !c.MaybeUnused }

// Advice says when the certificate expires or becomes valid, and what to do about it.
func (c CertificateFile) Advice() prose.Text {
	if c.IsPremature() && c.IsCA {
		return prose.F("The CA %s in %s only becomes valid at %s UTC. Until then, use one that is valid, and its certificates. Also check the clock: `date -u`",
			c.Subject, c.File, c.NotBefore.UTC().Format(time.DateTime))
	}
	if c.IsPremature() {
		return prose.F("This machine's certificate in %s only becomes valid at %s UTC. Until then, use a valid one and its key; this needs no restart. Also check the clock: `date -u`",
			c.File, c.NotBefore.UTC().Format(time.DateTime))
	}

	when := "expires"
	if c.HasExpired() {
		when = "expired"
	}
	when += c.NotAfter.UTC().Format(" at 2006-01-02 15:04 UTC")
	if c.MaybeUnused && c.HasExpired() {
		return prose.F("The CA %s in %s %s. If new connections fail, put its renewal into that file. If they all work, nobody needs it, so remove it.", c.Subject, c.File, when)
	}
	if c.IsCA {
		return prose.F("The CA %s in %s %s. To replace it, see `etcdops help certificates`", c.Subject, c.File, when)
	}
	return prose.F("This machine's certificate in %s %s. Renew that file and its key; this needs no restart.", c.File, when)
}

// TLSLoad is the last load of the TLS files for one use.
type TLSLoad struct {
	Use   string    `json:"use"`   // listener, members, peers or discovery
	At    time.Time `json:"at"`    // when the files that are in use were loaded; zero if none have been
	Error string    `json:"error"` // why the last load failed; "" if it succeeded
}
