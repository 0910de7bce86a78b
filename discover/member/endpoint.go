package member

import (
	"etcdops/discover/prose"
)

// Endpoint is one client URL of the cluster, and how a proxy uses it.
type Endpoint struct {
	URL        string     `json:"url"`
	MemberID   MemberID   `json:"member_id"`
	MemberName string     `json:"member_name"`
	Used       bool       `json:"used"`             // the URL gets new requests now; on a member: a proxy could use it
	Reason     string     `json:"reason,omitempty"` // why the URL is never used: UnusedLearner, …
	Why        prose.Text `json:"why,omitempty"`    // what is wrong with the URL, as a sentence for operators

	Failing       []FailingCall `json:"failing_calls,omitempty"`
	Defragmenting bool          `json:"defragmenting,omitempty"` // the member has announced it
	NoLeaderCheck NoCheck       `json:"no_leader_check,omitempty"`
	// CertUser is the user in the proxy's certificate, if the member may log each call because that user has a role.
	CertUser string `json:"certificate_user,omitempty"`

	Foreign      ClusterID `json:"foreign,omitempty"`  // the other cluster that answers at the URL, if any
	Fallback     bool      `json:"fallback,omitempty"` // the URL replaces the advertised ones, which can't be reached
	NoConnection bool      `json:"-"`                  // the proxy's last attempt to connect has failed
	// Shared is set with UnusedDuplicate if the member has other URLs, which only it advertises.
	Shared bool `json:"-"`
	// Changing is set with UnusedOwnAddress if that is no mistake, because the member is joining or leaving.
	Changing bool `json:"-"`
}

// The reasons why a client URL never gets requests.
const (
	UnusedLearner     = "learner"
	UnusedOwnAddress  = "own_address"
	UnusedLoop        = "loop"
	UnusedDuplicate   = "duplicate"   // another member has the same URL
	UnusedUnreadable  = "unreadable"  // the URL is invalid
	UnusedUnreachable = "unreachable" // only while fallbacks serve instead
	UnusedOtherHalf   = "other_half"  // see Half
	UnusedStray       = "stray"       // see List.StrayOf
	UnusedNoTLS       = "no_tls"      // see List.OnlyTLS
	UnusedUnstarted   = "unstarted"   // the member has no client URL yet
)

// WhyOwnAddress is Endpoint.Why for UnusedOwnAddress.
const WhyOwnAddress = "the URL is this proxy's own address: correct that member's --advertise-client-urls"

// WhyNotChosen is Endpoint.Why for UnusedStray.
const WhyNotChosen = "it gets no requests until you choose a cluster"

// WhyNoTLS is Endpoint.Why for UnusedNoTLS.
const WhyNoTLS = "the URL has no TLS, unlike all --endpoints: let that member advertise https, or add this URL to --endpoints"
