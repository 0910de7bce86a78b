package member

import "time"

// Certificate describes the certificate that a member has presented.
type Certificate struct {
	Subject  string    `json:"subject"`
	Names    []string  `json:"names"` // DNS names and IP addresses
	Issuer   string    `json:"issuer"`
	NotAfter time.Time `json:"not_after"`
}
