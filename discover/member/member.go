// Package member defines the types that all packages share: [Member] is an entry in a cluster's member
// list, [MemberID] and [ClusterID] are printed in hex, and [WrongClusterError] reports a member of
// another cluster. Package discover finds the members.
package member

import (
	"crypto/sha1"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"

	"etcdops/discover/prose"
)

// Member is an entry in a cluster's member list.
type Member struct {
	ClusterID  ClusterID `json:"-"` // 0 = unknown
	ID         MemberID  `json:"id"`
	Name       string    `json:"name"` // empty until the member has started
	PeerURLs   []string  `json:"peer_urls"`
	ClientURLs []string  `json:"client_urls"` // empty until the member has started
	IsLearner  bool      `json:"is_learner"`
	ServerName string    `json:"-"` // the name that certificates at ClientURLs must have; "" = the host

	// These are only set for a stock etcd, because another one with the same IDs may answer at localhost. See IsStock.
	Endpoint     string `json:"-"` // the URL that the operator gave, in place of ClientURLs that are all local; may be ""
	PeerEndpoint string `json:"-"` // the URL at which it has answered, in place of its peer URL; may be ""
	IsElsewhere  bool   `json:"-"` // it may be on another machine, so none of its local URLs may be used here
}

// List is the member list of a cluster.
type List struct {
	ClusterID ClusterID
	Members   []Member
	PeerURLs  []string  // the members' usable peer URLs, without duplicates
	At        time.Time // when the list was received

	// Fallbacks serve while no member can be reached at its own client URLs. They are the endpoints
	// that the operator gave, and the URLs that several members advertise. Each has one client URL.
	// If the member behind it is unknown, its ID is 0 and its name is the address.
	Fallbacks []Member

	// IsHidden means that auth is enabled, and etcd has answered without a list. Members are then those of the last list,
	// or only their endpoints are known. They get requests, but nobody has confirmed that they are the members.
	IsHidden bool

	// OnlyTLS means that client URLs without TLS get no requests, because all endpoints that the operator gave have TLS.
	OnlyTLS bool

	// Earlier are lists before this one, oldest first, while it is undecided whether this one is outdated or follows a
	// recovery. Their members are still asked for the list.
	Earlier [][]Member

	// Others are the other halves of a split cluster. Their members get no requests, even if they are in the list.
	Others []Half
	// Removed get no requests, at whichever URL they answer.
	Removed Removed

	// Silent are the source's other URLs that haven't answered, if there is only one member. They may be those of a
	// cluster to which it belongs.
	Silent []string
	// NotNear are the source's URLs that aren't in the list, and that a quick search hasn't waited for.
	NotNear []string
	// IsChosen means that the operator has decided for this cluster, and it hasn't just answered at the source.
	IsChosen bool
	// StrayOf is a cluster with a higher revision to which our only member belongs, or may belong, or 0. Nobody has
	// chosen between the two, so no member gets requests.
	StrayOf ClusterID
}

// EmptyRevision is the revision of a cluster that has never stored a key.
const EmptyRevision = 1

// Foreign is another cluster to which our source leads, at a URL that isn't in our member list. If our cluster has a single
// member, an answer with our cluster ID also counts if its list is hidden or differs: it may be from the other half of a split.
type Foreign struct {
	ClusterID ClusterID `json:"cluster_id"`
	URL       string    `json:"url"`                  // where it has answered
	NeedsUser bool      `json:"needs_user,omitempty"` // auth hides its member list
	// ListsMember means that our cluster is only a stray member: the foreign cluster serves, has several voters, and
	// lists the address of our only member.
	ListsMember bool `json:"lists_member,omitempty"`

	// These are only read if our only member may belong to the foreign cluster.
	Revision  int64  `json:"revision,omitempty"`
	ClientURL string `json:"client_url,omitempty"` // where the revision was read
}

// IsInOtherHalf reports whether a client URL leads to another half of a split cluster.
func (l List) IsInOtherHalf(clientURL string) bool {
	return slices.ContainsFunc(l.Others, func(h Half) bool { return h.IsAt(clientURL) })
}

// WhyStray returns why no member gets requests while StrayOf is set.
func (l List) WhyStray() prose.Text {
	return prose.F("cluster %s has only one member, and cluster %s at the same source has had a higher revision; "+
		"to choose one with accept-cluster, see `etcdops proxy status` on the proxy's machine", l.ClusterID, l.StrayOf)
}

// WhyOtherHalf is why a client URL in another half isn't used.
const WhyOtherHalf prose.Text = "it belongs to another half of the cluster: see `etcdops help split`"

// Half is a part of a split cluster: members that have the cluster's ID, but a leader of their own. That happens
// after --force-new-cluster, or if several machines have each started a cluster with etcd's defaults.
type Half struct {
	Members []Member `json:"members"`
	AskedAt []string `json:"asked_at"`          // URLs at which they have answered, which they may not advertise
	Answers bool     `json:"answers,omitempty"` // one of these members has answered at the last refresh
}

// Has reports whether a member belongs to the half.
func (h Half) Has(m Member) bool { return slices.ContainsFunc(h.Members, m.Is) }

// IsAt reports whether a client URL or a peer URL leads to one of the half's members.
func (h Half) IsAt(rawURL string) bool {
	return slices.Contains(h.AskedAt, rawURL) || slices.ContainsFunc(h.Members, func(m Member) bool { return m.IsAt(rawURL) })
}

// Is reports whether both entries are about the same process. The ID isn't enough: etcd derives it from the first
// peer URL, which is localhost by default.
func (m Member) Is(other Member) bool {
	return m.ID == other.ID && m.Name == other.Name && slices.Equal(m.ClientURLs, other.ClientURLs)
}

// IsAt reports whether the member advertises a URL, to clients or to peers.
func (m Member) IsAt(rawURL string) bool {
	return slices.Contains(m.ClientURLs, rawURL) || slices.Contains(PeerURLSet(m.PeerURLs), rawURL)
}

// StockClusterID is the ID of each stock etcd that has the default --initial-cluster-token.
const StockClusterID ClusterID = 0xcdf818194e3a8c32

// IsStock reports whether a list has a single member with the default peer URL. etcd derives its IDs from that URL,
// so they only identify such a cluster together with an address.
func IsStock(members ...Member) bool {
	return len(members) == 1 && len(members[0].PeerURLs) == 1 && IsDefaultURL(members[0].PeerURLs[0])
}

// FromEtcd converts the members in a response from etcd.
func FromEtcd(clusterID ClusterID, list []*etcdserverpb.Member) []Member {
	members := make([]Member, len(list))
	for i, m := range list {
		members[i] = Member{
			ClusterID: clusterID, ID: MemberID(m.GetID()), Name: m.GetName(), IsLearner: m.GetIsLearner(),
			PeerURLs: m.GetPeerURLs(), ClientURLs: m.GetClientURLs(),
		}
	}
	return members
}

// Started reports whether the member has ever started. Before that it has no name and
// no client URLs (server/etcdserver/api/membership/member.go).
func (m Member) Started() bool { return m.Name != "" }

// Usable reports whether the proxy can send requests to the member, and if not, why.
func (m Member) Usable() (usable bool, why prose.Text) {
	switch {
	case !m.Started():
		return false, "unstarted"
	case m.IsLearner:
		return false, "learner: it serves no linearizable reads"
	case len(m.ClientURLs) == 0:
		return false, "it advertises no client URL"
	}
	return true, ""
}

// MarshalJSON writes nil lists as empty arrays.
func (m Member) MarshalJSON() ([]byte, error) {
	type fields Member
	m.PeerURLs = append([]string{}, m.PeerURLs...)
	m.ClientURLs = append([]string{}, m.ClientURLs...)
	return json.Marshal(fields(m))
}

// WrongClusterError reports that a member doesn't belong to the expected cluster. Such a member
// gets no client requests.
type WrongClusterError struct {
	Pinned   ClusterID `json:"pinned"`
	Seen     ClusterID `json:"seen"`
	Revision int64     `json:"-"`                   // of Seen; 0 = unknown
	PinnedBy string    `json:"pinned_by,omitempty"` // the setting or file that contains Pinned, such as --cluster-id; may be empty

	// Fork names the member if it has the pinned ID, but not the data: see Past.IsFork.
	Fork string `json:"fork,omitempty"`
}

// LostData is said about a fork, after its name.
const LostData = "has lost data, and runs without the members that may still have it"

// WhyFork is why a fork isn't used.
const WhyFork = "it " + LostData

// ForkOnPurpose names the usual causes of a fork after which the proxy should serve it.
const ForkOnPurpose = "the cluster was restored or recovered from one member, re-created from its first member, or reverted to VM snapshots"

func (e *WrongClusterError) Error() string {
	if e.Fork != "" {
		return e.Fork + " " + LostData
	}
	text := fmt.Sprintf("a member of cluster %s answered instead of cluster %s", e.Seen, e.Pinned)
	if e.PinnedBy != "" {
		text += ", which is pinned by " + e.PinnedBy
	}
	return text
}

// Hint says what to do. flags select the proxy, and are "" or begin with a space.
func (e *WrongClusterError) Hint(flags string) prose.Text {
	if e.Fork != "" {
		return prose.F("if that was an accident, stop that member, and start the others: see `etcdops help lost-data`; "+
			"only if %s, run this on the proxy's machine: `etcdops proxy accept-cluster %s%s`", ForkOnPurpose, e.Seen, flags)
	}
	return prose.F("if that member has lost its data, see `etcdops help lost-data`; "+
		"only if you can lose the writes that it lacks, as after a restore, run this on the proxy's machine: `etcdops proxy accept-cluster %s%s`", e.Seen, flags)
}

// ID identifies a member or a cluster. 0 means unknown. As text and in JSON, it is 16 hex digits, or ""
// if unknown. etcd's JSON has decimal IDs, but etcdctl doesn't accept decimal IDs, and some JSON
// parsers round them. Print an ID with %s, not with %x.
type ID[Of any] uint64

// MemberID identifies a member.
type MemberID = ID[Member] //nolint:revive // ID alone could be the cluster's

// ClusterID identifies a cluster.
type ClusterID = ID[List]

// FoundedBy returns the ID of a cluster that a member has founded alone. etcd derives that ID from those of the first
// members (genID in server/etcdserver/api/membership/cluster.go).
func FoundedBy(id MemberID) ClusterID {
	sum := sha1.Sum(binary.BigEndian.AppendUint64(nil, uint64(id)))
	return ClusterID(binary.BigEndian.Uint64(sum[:]))
}

func (id ID[Of]) String() string {
	if id == 0 {
		return ""
	}
	return fmt.Sprintf("%016x", uint64(id))
}

// MarshalText implements encoding.TextMarshaler.
func (id ID[Of]) MarshalText() ([]byte, error) { return []byte(id.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (id *ID[Of]) UnmarshalText(text []byte) error {
	n, err := strconv.ParseUint(string(text), 16, 64)
	if len(text) > 0 && (err != nil || n == 0) {
		return fmt.Errorf("bad ID %.20q", text)
	}
	*id = ID[Of](n)
	return nil
}

// ParseClusterID parses a cluster ID in hex. 0 is an error.
func ParseClusterID(text string) (id ClusterID, err error) {
	if err = id.UnmarshalText([]byte(text)); err == nil && id == 0 {
		err = errors.New("the ID is empty")
	}
	return id, err
}
