package discover

import (
	"cmp"
	"context"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"

	"etcdops/discover/member"
	"etcdops/discover/prose"
	"etcdops/discover/remote"
)

const (
	// membersTimeout is the time limit of one peer's response, including the time to connect (etcd 3.5,
	// etcdserver/cluster_util.go).
	membersTimeout = 10 * time.Second
	othersTimeout  = 3 * time.Second // the time limit for the remaining peers after the first good list

	// headStart is how long to wait for a peer before the next one is asked as well, unless the
	// dial timeout is shorter. So a peer that hangs delays the result by no more than this.
	headStart = 300 * time.Millisecond
)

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
)

// PeerAnswer is the result of asking a peer.
type PeerAnswer struct {
	URL       string           `json:"url"`
	State     string           `json:"state"` // PeerAnswered, PeerFailed, …
	Reason    prose.Text       `json:"reason"`
	ClusterID member.ClusterID `json:"cluster_id"` // 0 if there was no good answer
	Members   int              `json:"members"`    // length of the peer's list
	access
	Certificate *Certificate        `json:"certificate,omitempty"` // nil without TLS
	Took        member.Milliseconds `json:"took_ms"`

	list      []member.Member
	err       error // why there is no list
	explained error // wraps err, with a text for operators
	cancelled bool  // another peer answered first
}

type access struct {
	ServerName string `json:"server_name"` // the name that certificates must have; "" = the host of the URL
	isClient   bool   // the URLs are client URLs, not peer URLs
}

// clientName returns the name that certificates at client URLs must have; "" = the host.
func (a access) clientName() string {
	if a.isClient {
		return a.ServerName
	}
	return ""
}

// Certificate describes a peer's certificate.
type Certificate struct {
	Subject  string    `json:"subject"`
	Names    []string  `json:"names"` // DNS names and IP addresses
	Issuer   string    `json:"issuer"`
	NotAfter time.Time `json:"not_after"`
}

// ask asks one peer after another for the member list, until one returns a good list. If a peer
// doesn't answer within headStart, the next one is asked as well. With Config.AskAll, the first
// good list is followed by requests to all remaining peers at once, within othersTimeout. A peer
// that was already asked is only asked again if its request was cancelled because another peer was
// faster.
func (s *search) ask(ctx context.Context, urls []string, by access) {
	var fresh []string
	for _, url := range urls {
		if s.answer(url, by) == nil {
			s.peers = append(s.peers, PeerAnswer{URL: url, State: PeerNotAsked, access: by})
		}
		if known := s.answer(url, by); known.State == PeerNotAsked || known.cancelled {
			fresh = append(fresh, url)
		}
	}

	lead := min(headStart, cmp.Or(s.config.DialTimeout, headStart))
	askCtx, cancel := context.WithCancel(ctx)
	defer cancel()
	turn := time.NewTimer(0)
	defer turn.Stop()
	answers := make(chan PeerAnswer, len(fresh))
	asked, busy := 0, 0

	for askCtx.Err() == nil && (asked < len(fresh) || busy > 0) {
		select {
		case <-askCtx.Done():
		case <-turn.C:
			if asked < len(fresh) {
				url := fresh[asked]
				go func() { answers <- s.askOne(askCtx, url, by) }()
				asked++
				busy++
				turn.Reset(lead)
			}
		case a := <-answers:
			busy--
			if a.err == nil && len(a.list) == 0 {
				s.addMembers(&a)
			}
			s.readmit(askCtx, &a)
			switch good := s.record(a); {
			case good && s.config.AskAll:
				lead = 0
				defer time.AfterFunc(othersTimeout, cancel).Stop()
			case good:
				cancel()
			}
			turn.Reset(0)
		}
	}

	cancel()
	for ; busy > 0; busy-- {
		a := <-answers
		a.cancelled = s.found != nil
		a.err = remote.GaveUp(a.err)
		s.record(a)
	}

	for i := range s.peers {
		switch peer := &s.peers[i]; {
		case peer.State != PeerNotAsked: // record has set the reason
		case s.found != nil:
			peer.Reason = prose.F("%s answered first", s.found.URL)
		case errors.Is(ctx.Err(), context.DeadlineExceeded):
			peer.Reason = "the time limit for asking these peers was reached"
		default:
			peer.Reason = "cancelled"
		}
	}
}

// record stores a peer's answer with its state, and reports whether it is a good list. The first
// good list is used. An answer without a list only counts if it is the first, and any real list replaces it.
func (s *search) record(a PeerAnswer) (good bool) {
	switch ignored := s.whyIgnored(&a); {
	case a.err != nil:
		a.explained = s.explain(&a)
		a.State, a.Reason = PeerFailed, prose.OfError(a.explained)
	case ignored != "" && a.listsItselfWithoutTLS():
		a.State, a.Reason, a.explained = PeerFailed, prose.OfError(ErrPeerScheme), ErrPeerScheme
	case ignored != "": // not PeerRefused, because it is no sign that the cluster was replaced
		a.State, a.Reason = PeerFailed, ignored
	case s.stray != nil && a.URL == s.stray.URL:
		a.State, a.Reason = PeerRefused, s.whyStray()
	case s.pin != 0 && a.ClusterID != s.pin:
		a.State = PeerRefused
		a.Reason = prose.F("it belongs to cluster %s, but cluster %s is pinned by %s", a.ClusterID, s.pin, s.pinnedBy)
	case len(s.removedIn(&a)) > 0:
		a.State, a.Reason = PeerFailed, prose.F("it still lists the removed members %s", names(s.removedIn(&a)))
	case slices.ContainsFunc(s.others, func(h member.Half) bool { return a.isFrom(h, s.known) }):
		a.State = PeerFailed
		a.Reason = "it belongs to another half of the cluster; to choose a half, see `etcdops help split`"
	case len(s.known) > 0 && a.isBehind(s.known):
		a.State, a.Reason = PeerFailed, "it has not caught up with the cluster yet, so its list is outdated"
	case s.found != nil && a.isHidden():
		a.State = PeerAnswered
	case s.found == nil || s.found.isHidden():
		a.State = PeerAnswered
		if a.isHidden() {
			a.Reason = "it returns the member list only to a logged-in user, so only the URLs that are already known are used"
		}
		s.found = &a
		if s.pin == 0 {
			s.pin, s.pinnedBy = a.ClusterID, pinnedByAnswer
		}
	case sameMembers(a.list, s.found.list):
		a.State = PeerAnswered
	default:
		a.State, a.Reason = PeerAnswered, prose.F("its list differs from that of %s", s.found.URL)
		s.differs = &a
	}

	s.log.Debug("peer asked", "peer_url", a.URL, "state", a.State, "reason", a.Reason)
	*s.answer(a.URL, a.access) = a
	return a.State == PeerAnswered && (!a.isHidden() || s.found == &a)
}

// explain wraps a peer's error in one with a text for operators.
func (s *search) explain(a *PeerAnswer) error {
	tlsCause, caFlag := s.config.ExplainPeer, "--peer-trusted-ca-file"
	if a.isClient {
		tlsCause, caFlag = s.config.Members.Explain, "--cacert"
	}
	err := remote.Explain(tlsCause, a.err)
	switch isTLS := remote.TLSCause(a.err) != ""; { // the client port and the peer port may have different certificates
	case isTLS && a.isClient && strings.HasSuffix(a.URL, ":2380"):
		err = fmt.Errorf("%w; if this is a peer URL, use --initial-cluster%.0w", err, ErrOtherPort)
	case isTLS && !a.isClient && strings.HasSuffix(a.URL, ":2379"):
		err = fmt.Errorf("%w; if this is a client URL, use --endpoints%.0w", err, ErrOtherPort)
	}
	if a.ServerName != "" && errors.As(a.err, new(x509.HostnameError)) {
		err = fmt.Errorf("%w; with --discovery-srv, the certificate must be valid for the domain unless %s is set", err, caFlag)
	}
	return err
}

// answer returns the stored answer of a peer, or nil. A URL may have several answers, one for each
// server name that was expected in its certificate.
func (s *search) answer(url string, by access) *PeerAnswer {
	i := slices.IndexFunc(s.peers, func(p PeerAnswer) bool { return p.URL == url && p.access == by })
	if i < 0 {
		return nil
	}
	return &s.peers[i]
}

// askOne asks one URL for the member list. The state of the answer isn't set yet.
func (s *search) askOne(ctx context.Context, url string, by access) PeerAnswer {
	ctx, cancel := context.WithTimeout(ctx, membersTimeout)
	defer cancel()
	start := time.Now()
	a := PeerAnswer{URL: url, access: by}

	var answer remote.Response
	if by.isClient {
		isKnown := len(s.known) > 0 && !s.isLastResort(s.trying)
		a.ClusterID, a.list, answer, a.err = listMembers(ctx, &s.config.Members, url, by.ServerName, isKnown)
		for i := range a.list {
			a.list[i].ServerName = by.ServerName
		}
	} else if answer, a.err = getPeer(ctx, s.config.peerDialer(by), url, "/members"); a.err == nil {
		a.ClusterID, a.list, a.err = decodeMembers(answer.Header, answer.Body)
	}

	if c := answer.Certificate; c != nil {
		names := slices.Clone(c.DNSNames)
		for _, ip := range c.IPAddresses {
			names = append(names, ip.String())
		}
		a.Certificate = &Certificate{Subject: remote.Excerpt(c.Subject.String()), Names: names, Issuer: remote.Excerpt(c.Issuer.String()), NotAfter: c.NotAfter}
	}
	a.Members, a.Took = len(a.list), member.Milliseconds(time.Since(start))
	return a
}

func (c Config) peerDialer(by access) remote.Dialer {
	if by.isClient { // the server name only applies to client URLs
		by.ServerName = ""
	}
	return remote.Dialer{TLS: remote.ForName(c.PeerTLS, by.ServerName), DialTimeout: c.DialTimeout}
}

// getPeer gets a path from a peer URL. Any status except 200 is an error.
func getPeer(ctx context.Context, d remote.Dialer, peerURL, path string) (remote.Response, error) {
	answer, err := d.Get(ctx, peerURL, path)
	if err != nil || answer.Status == http.StatusOK {
		return answer, err
	}
	err = fmt.Errorf("responded with status %d", answer.Status)
	switch {
	case answer.Status >= 300 && answer.Status < 400:
		err = fmt.Errorf("%w: redirects from peers are not followed", err)
	case answer.Status == http.StatusNotFound:
		err = fmt.Errorf("%w: is this a client port? If so, use --endpoints%.0w", err, ErrOtherPort)
	}
	return answer, err
}

const clusterIDHeader = "X-Etcd-Cluster-Id"

// decodeMembers parses a peer's response to GET /members. In etcd 2 to 3.7 it is a JSON array with
// the fields of etcdserverpb.Member, but the field names are capitalised differently. The cluster
// ID is in the header X-Etcd-Cluster-Id, in hex (server/etcdserver/api/etcdhttp/peer.go).
func decodeMembers(header http.Header, body []byte) (member.ClusterID, []member.Member, error) {
	rawID := header.Get(clusterIDHeader)
	id, err := strconv.ParseUint(rawID, 16, 64)
	switch {
	case rawID == "":
		return 0, nil, errors.New("response without X-Etcd-Cluster-Id: this is not the peer port of an etcd member")
	case err != nil:
		return 0, nil, fmt.Errorf("response with a bad X-Etcd-Cluster-Id %.20q", rawID)
	case id == 0:
		return 0, nil, errors.New("the peer is not in a cluster yet (its X-Etcd-Cluster-Id is 0)")
	}

	var list []*etcdserverpb.Member
	if json.Unmarshal(body, &list) != nil || len(list) == 0 {
		return 0, nil, errors.New("response is not a list of members")
	}
	return member.ClusterID(id), member.FromEtcd(member.ClusterID(id), list), nil
}

// isBehind reports whether the list comes from a member that is still replaying the cluster's log
// from the beginning. Such a list contains removed members and lacks client URLs. Each member
// publishes its client URLs in the log when it starts, and they are never removed (publishV3,
// server/etcdserver/server.go). So if the list lacks the member's own client URLs, or those of a
// member that we know, the member hasn't reached that log entry yet.
func (a *PeerAnswer) isBehind(known []member.Member) bool {
	return slices.ContainsFunc(a.list, func(m member.Member) bool {
		published := slices.ContainsFunc(known, func(k member.Member) bool { return k.ID == m.ID && len(k.ClientURLs) > 0 })
		return len(m.ClientURLs) == 0 && (published || slices.Contains(member.PeerURLSet(m.PeerURLs), a.URL))
	})
}

func sameMembers(a, b []member.Member) bool {
	return slices.EqualFunc(byID(a), byID(b), func(a, b member.Member) bool {
		sameIdentity := a.ID == b.ID && a.Name == b.Name
		return sameIdentity && a.IsLearner == b.IsLearner &&
			slices.Equal(a.PeerURLs, b.PeerURLs) && slices.Equal(a.ClientURLs, b.ClientURLs)
	})
}

func byID(members []member.Member) []member.Member {
	return slices.SortedFunc(slices.Values(members), func(a, b member.Member) int { return cmp.Compare(a.ID, b.ID) })
}

func names(members []member.Member) string {
	var list []string
	for _, m := range byID(members) {
		switch {
		case !m.Started():
			list = append(list, m.ID.String()+" (unstarted)")
		case m.IsLearner:
			list = append(list, m.Name+" (learner)")
		default:
			list = append(list, m.Name)
		}
	}
	return strings.Join(list, ", ")
}
