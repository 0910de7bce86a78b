package health

import (
	"time"

	"etcdops/discover/member"
	"etcdops/discover/prose"
)

// Observation is what a member's peer port and the members' metrics have shown about it. That is expensive to find
// out, so the collector reuses it as a whole.
type Observation struct {
	// PeerAnswers means that it doesn't answer at a client URL, but at its peer port, and not as a member of another cluster.
	PeerAnswers     bool         `json:"peer_answers,omitempty"`
	PeerCertificate *Certificate `json:"peer_certificate,omitempty"` // nil without TLS, or if it wasn't seen
	PeerNoTLS       bool         `json:"peer_no_tls,omitempty"`      // its peer URL is https, but it answers there without TLS
	PeerOnlyTLS     bool         `json:"peer_only_tls,omitempty"`    // the reverse of PeerNoTLS; only checked after a sign of trouble
	PeerClosed      bool         `json:"-"`                          // it doesn't answer at a client URL, and its peer port refuses connections

	// Links are its connections to the other members. There are none if it offers no metrics, or at DepthStatus.
	Links []Link `json:"links,omitempty"`
	// ReportedDown are the members that its etcd counts as disconnected. Heartbeats may show that such a link is up.
	ReportedDown []member.MemberID `json:"reported_down,omitempty"`
	// Uncounted means that the member's heartbeats couldn't be counted. It is only set at DepthHeartbeats.
	Uncounted bool `json:"links_uncounted,omitempty"`
	// Ambiguous means that the heartbeats that seem to prove one of its links may be those of another link.
	Ambiguous bool `json:"links_ambiguous,omitempty"`
	// PeerLink is the leader's link to this member: LinkUp, LinkDown or LinkUnconfirmed. It is "" for the leader,
	// and for members that don't serve.
	PeerLink       string     `json:"peer_link,omitempty"`
	PeerLinkReason prose.Text `json:"peer_link_reason,omitempty"` // why it isn't LinkUp
	// PeerLinkUntested means that only etcd's report makes PeerLink LinkDown, so the link may work. It is only set at DepthStatus.
	PeerLinkUntested bool `json:"peer_link_untested,omitempty"`

	// For a member that doesn't serve, the other members may show more. At DepthStatus, the leader's metrics aren't
	// read for these two fields.
	Heard        bool `json:"heard,omitempty"`         // it leads, or the leader has just received messages from it
	GetsSnapshot bool `json:"gets_snapshot,omitempty"` // the leader is sending it a copy of the database

	// NotVoting means that the member is a voter in the member list, but a learner in its own metrics. Some releases of
	// etcd get into this state after a learner's peer URL was changed (etcd-io/etcd#21694).
	NotVoting bool `json:"not_voting,omitempty"`

	CompactRevision int64 `json:"compact_revision,omitempty"` // see remote.Metrics.CompactRevision

	// Only package collect uses the rest, between its requests.
	IsPeerAsked bool `json:"-"` // its peer port was asked for the certificate
	HidesLoss   bool `json:"-"` // it reports a link as up that its heartbeats have shown to be dead
}

// Link is a member's connection to the peer URL of another member.
type Link struct {
	To    member.MemberID `json:"to"`
	State string          `json:"state"` // LinkUp, …
}

// The states of a link.
const (
	LinkUp          = "up"
	LinkDown        = "down"        // both members may work all the same, if the other one can connect
	LinkUnconfirmed = "unconfirmed" // no sign of a problem
)

// LinkSilent is the state of several links of a member if at least one of them drops all packets.
const LinkSilent = "silent"

// Certificate is the certificate at a member's URL.
type Certificate struct {
	NotAfter  time.Time `json:"not_after"`
	NotBefore time.Time `json:"not_before,omitzero"`  // only for a peer certificate
	OtherName bool      `json:"other_name,omitempty"` // it isn't valid for the URL's host
	Issuer    string    `json:"issuer,omitempty"`     // only for a peer certificate
	// Doubtful means that the certificate isn't from our peer CA, or isn't valid for clients, although members connect
	// to each other as clients.
	Doubtful bool `json:"doubtful,omitempty"`
	AutoTLS  bool `json:"auto_tls,omitempty"` // it is from --peer-auto-tls, so no member verifies it
}
