package discover

import (
	"cmp"
	"crypto/x509"
	"errors"
	"fmt"
	"strings"

	"etcdops/discover/choice"
	"etcdops/discover/member"
	"etcdops/discover/prose"
	"etcdops/discover/remote"
)

// This file says in words what has become of each peer.

// The states of a peer.
const (
	PeerAnswered = "answered"  // it returned a good list
	PeerFailed   = "failed"    // its response was missing, invalid or too late
	PeerRefused  = "refused"   // it belongs to a different cluster
	PeerNotAsked = "not asked" // another peer answered first, or time ran out
)

// Resolution.Explained may wrap these.
var (
	// ErrOtherPort means that a peer URL is probably a client URL, or the other way round.
	ErrOtherPort = errors.New("wrong kind of URL")
	// ErrCannotForward means that a client URL answers, but reaches no member, as a proxy may.
	ErrCannotForward = errors.New("it reaches no member")
	// ErrPeerScheme explains an ignored answer from a member that was switched to TLS without "member update".
	ErrPeerScheme = errors.New("the member list there still has peer URLs with http, but etcd listens with https")
	// ErrOtherAddress means that an ignored answer lists the expected member's name, but with another peer URL.
	ErrOtherAddress = errors.New("the member has another address")
)

// PeerAnswer is the result of asking a peer.
type PeerAnswer struct {
	URL         string              `json:"url"`
	State       string              `json:"state"` // PeerAnswered, PeerFailed, …
	Reason      prose.Text          `json:"reason"`
	ClusterID   member.ClusterID    `json:"cluster_id"`            // 0 if there was no good answer
	Members     int                 `json:"members"`               // length of the peer's list
	ServerName  string              `json:"server_name"`           // the name that certificates must have; "" = the host of the URL
	Certificate *member.Certificate `json:"certificate,omitempty"` // nil without TLS
	Took        member.Milliseconds `json:"took_ms"`

	err       error // why there is no list
	explained error // wraps err, with a text for operators
}

func (s *search) describePeer(p choice.Peer, chosen choice.Choice) PeerAnswer {
	a := PeerAnswer{
		URL: p.URL, State: stateOf(p), Reason: s.reasonFor(p, chosen), ClusterID: p.ClusterID, Members: len(p.Listed()),
		ServerName: p.ServerName, Certificate: p.Certificate, Took: p.Took, err: p.Err,
	}
	switch {
	case p.IsNotNear:
		a.State, a.Reason = PeerNotAsked, "it isn't a member, and is off or far away"
	case p.Code == choice.Failed:
		a.explained = s.explain(p.Answer)
	case p.Code == choice.WrongScheme:
		a.explained = ErrPeerScheme
	case p.Code == choice.Unexpected:
		a.explained = s.config.Expected.WhyNot(p.URL, p.Listed())
	}
	if a.explained != nil {
		a.Reason = prose.OfError(a.explained)
	}
	return a
}

func stateOf(p choice.Peer) string {
	switch {
	case p.IsGood():
		return PeerAnswered
	case p.IsRefused():
		return PeerRefused
	case p.WasAsked():
		return PeerFailed
	}
	return PeerNotAsked
}

// reasonFor returns the sentence for a peer's code, or "" if the code needs none, or has an error instead.
func (s *search) reasonFor(p choice.Peer, chosen choice.Choice) prose.Text {
	const lastResort = "ETCD_ENDPOINTS is ignored, because cluster %s %s; --endpoints would use it"
	switch code := p.Code; {
	case code == choice.FirstList && p.IsHidden:
		return "it returns the member list only to a logged-in user, so only the URLs that are already known are used"
	case code == choice.Differs:
		return prose.F("its list differs from that of %s", p.First)
	case code == choice.Unidentified && p.IsHidden:
		return prose.F(lastResort, p.ClusterID, "shows its members only after a login")
	case code == choice.Unidentified:
		return prose.F(lastResort, p.ClusterID, "has no peer URL that identifies it as the configured one")
	case code == choice.OtherCluster:
		return prose.F("it belongs to cluster %s, but cluster %s is pinned by %s", p.ClusterID, chosen.Pin.ID, s.pinnedBy(chosen.Pin))
	case code == choice.StrayMember:
		return whyStray(chosen)
	case code == choice.ListsBanned:
		return prose.F("it still lists the removed members %s", names(p.Banned))
	case code == choice.NotNeeded:
		return prose.F("%s answered first", p.First)
	}
	return fixedReasons[p.Code]
}

// fixedReasons has the sentences of reasonFor that are always the same.
var fixedReasons = map[choice.PeerCode]prose.Text{
	choice.OtherHalf:     "it belongs to another half of the cluster; to choose a half, see `etcdops help split`",
	choice.Fork:          member.WhyFork,
	choice.NoMark:        "its list lacks most of the known voters, and its client URL doesn't answer yet",
	choice.Behind:        "it has not caught up with the cluster yet, so its list is outdated",
	choice.NotRegistered: "it is this machine's own etcd, not the one that has registered this URL; put that one's client URL in --endpoints",
	choice.OutOfTime:     "the time limit for asking these peers was reached",
	choice.NoTurn:        "cancelled",
}

func whyStray(chosen choice.Choice) prose.Text {
	return prose.F("it runs alone as cluster %s, and lacks any newer writes of cluster %s, to which the source also leads; "+
		"to keep them, see `etcdops help lost-data`; only if you want to lose them, add --cluster-id %s",
		chosen.Stray.ClusterID, chosen.Pin.ID, chosen.Stray.ClusterID)
}

// pinnedByProxy is Config.PinnedBy for a search on behalf of a running proxy.
const pinnedByProxy = "the running proxy"

// pinnedBy returns the words for the origin of a pin.
func (s *search) pinnedBy(pin choice.Pin) string {
	return map[choice.PinnedBy]string{
		choice.BySetting:  cmp.Or(s.config.PinnedBy, "--cluster-id"),
		choice.ByFile:     "the cluster file " + pin.Path,
		choice.ByAnswer:   "the first answer",
		choice.BySize:     "the choice of the larger cluster",
		choice.ByOperator: "etcdops proxy accept-cluster",
	}[pin.By]
}

// explain wraps a peer's error in one with a text for operators.
func (s *search) explain(a choice.Answer) error {
	tlsCause, caFlag := s.config.ExplainPeer, "--peer-trusted-ca-file"
	if a.IsClient {
		tlsCause, caFlag = s.config.Members.Explain, "--cacert"
	}
	err := remote.Explain(tlsCause, a.Err)
	switch isTLS := remote.TLSCause(a.Err) != ""; { // the client port and the peer port may have different certificates
	case isTLS && a.IsClient && strings.HasSuffix(a.URL, ":2380"):
		err = prose.AlsoWrap(fmt.Errorf("%w; if this is a peer URL, use --initial-cluster", err), ErrOtherPort)
	case isTLS && !a.IsClient && strings.HasSuffix(a.URL, ":2379"):
		err = prose.AlsoWrap(fmt.Errorf("%w; if this is a client URL, use --endpoints", err), ErrOtherPort)
	}
	if a.ServerName != "" && errors.As(a.Err, new(x509.HostnameError)) {
		err = fmt.Errorf("%w; with --discovery-srv, the certificate must be valid for the domain unless %s is set", err, caFlag)
	}
	return err
}
