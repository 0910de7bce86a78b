package discover

import (
	"context"
	"errors"
	"slices"
	"time"

	"etcdops/discover/choice"
	"etcdops/discover/member"
	"etcdops/discover/prose"
)

// Resolution describes how the cluster was found, or why it wasn't.
type Resolution struct {
	Sources   []Source         `json:"sources"`    // all sources, in the order of precedence
	Peers     []PeerAnswer     `json:"peers"`      // the peers' answers, in the order in which the peers were asked
	ClusterID member.ClusterID `json:"cluster_id"` // 0 if none was found
	Members   []member.Member  `json:"members"`
	PeerURLs  []string         `json:"peer_urls"` // the members' peer URLs, without duplicates
	Clients   []ClientURL      `json:"clients"`

	Others []member.Half `json:"other_halves,omitempty"` // see member.List

	Fallbacks []member.Member  `json:"-"` // see member.List
	Foreign   []member.Foreign `json:"-"` // other clusters at the source's URLs; only with Config.CompareLists
	// Stray is the member that answered first as a cluster of one, if the search has chosen a larger cluster that lists
	// this member.
	Stray *member.Member `json:"-"`

	list      member.List
	firstPeer string // see Precedence
}

// List returns the member list that was found.
func (r *Resolution) List() member.List { return r.list }

// UsedSource returns the name of the source that has found the cluster, or "".
func (r *Resolution) UsedSource() string {
	for _, s := range r.Sources {
		if s.State == SourceUsed {
			return s.Name
		}
	}
	return ""
}

// Errors returns why the peers that were asked have returned no list.
func (r *Resolution) Errors() (errs []error) {
	for _, peer := range r.Peers {
		if peer.err != nil {
			errs = append(errs, peer.err)
		}
	}
	return errs
}

// Explained joins the peers' errors, each with the text of its PeerAnswer.Reason. The result is for errors.Is and
// errors.As.
func (r *Resolution) Explained() error {
	var errs []error
	for _, peer := range r.Peers {
		errs = append(errs, peer.explained)
	}
	return errors.Join(errs...)
}

// ClientURL is a client URL of the cluster. A member without client URLs has one entry with an
// empty URL.
type ClientURL struct {
	URL      string          `json:"url"`
	Member   string          `json:"member"` // name; "" if the member hasn't started
	MemberID member.MemberID `json:"member_id"`
	Used     bool            `json:"used"`               // whether the proxy would use it
	Why      prose.Text      `json:"why"`                // why the proxy wouldn't use it, or why requests to it will probably fail
	Fallback bool            `json:"fallback,omitempty"` // see Resolution.CheckFallbacks
}

// Resolve finds the cluster once, without changing anything. It tries the sources in the order of
// precedence and asks their peers. Even after an error, the Resolution shows what was tried. If no
// cluster was found, the error wraps ErrNoCluster. It also wraps a *member.WrongClusterError if all
// peers that answered belong to another cluster, a *member.OnlyRemovedError, or a *source.WaitingError if the
// cluster hasn't bootstrapped in time. If --initial-cluster is invalid, the error is a *prose.Problem.
func Resolve(ctx context.Context, config Config) (*Resolution, error) {
	known := choice.Known{Purpose: choice.Resolve, IsQuick: config.IsQuick, Memory: choice.Memory{Pin: choice.Pin{ID: config.ClusterID}}}
	if config.CompareLists {
		known.Purpose = choice.Compare
	}
	s := newSearch(config)
	chosen := s.run(ctx, known)

	r := &Resolution{Sources: s.describeSources(chosen)}
	err := s.errorOf(ctx, chosen)
	if err == nil {
		r.setList(chosen, config.Members.OnlyTLS)
	}
	for _, peer := range chosen.Peers {
		r.Peers = append(r.Peers, s.describePeer(peer, chosen))
		if peer.IsRefused() {
			r.addRefused(peer)
		}
	}
	return r, err
}

// setList adds the list that has won. onlyTLS is as in member.List.
func (r *Resolution) setList(chosen choice.Choice, onlyTLS bool) {
	list := chosen.Next.List
	list.At = time.Now()
	r.list, r.firstPeer, r.Foreign = list, chosen.Peers.First().URL, chosen.Foreign
	r.ClusterID, r.Members, r.PeerURLs = list.ClusterID, list.Members, list.PeerURLs
	r.Fallbacks, r.Others = list.Fallbacks, list.Others
	if chosen.Stray != nil {
		r.Stray = &chosen.Stray.Members[0]
	}

	r.Clients = clientURLs(list.Members)
	for n, c := range r.Clients {
		if list.StrayOf != 0 {
			r.Clients[n].Used, r.Clients[n].Why = false, list.WhyStray()
		} else if list.IsInOtherHalf(c.URL) {
			r.Clients[n].Used, r.Clients[n].Why = false, member.WhyOtherHalf
		} else if c.Used && onlyTLS && !member.UsesTLS(c.URL) {
			r.Clients[n].Used, r.Clients[n].Why = false, member.WhyNoTLS
		}
	}
}

// addRefused adds the client URLs of another cluster, which get no requests.
func (r *Resolution) addRefused(peer choice.Peer) {
	for _, c := range clientURLs(peer.Members) {
		c.Used, c.Why = false, prose.F("it belongs to another cluster, %s", peer.ClusterID.String())
		if peer.Code == choice.Fork {
			c.Why = member.WhyFork
		}
		if !slices.Contains(r.Clients, c) {
			r.Clients = append(r.Clients, c)
		}
	}
}

func clientURLs(members []member.Member) []ClientURL {
	var all []ClientURL
	for _, m := range members {
		usable, why := m.Usable()
		if len(m.ClientURLs) == 0 {
			all = append(all, ClientURL{Member: m.Name, MemberID: m.ID, Why: why})
		}
		for _, rawURL := range m.ClientURLs {
			row := ClientURL{URL: rawURL, Member: m.Name, MemberID: m.ID, Used: usable, Why: why}
			switch _, err := member.ParseURL(rawURL); {
			case !usable: // the member's reason applies to all its URLs
			case err != nil:
				row.Used, row.Why = false, prose.OfError(err)
			case m.Endpoint != "", m.IsElsewhere && member.OnlyLocal(rawURL):
				row.Used, row.Why = false, member.WhyLocal
			case !slices.Contains(m.OwnURLs(members), rawURL):
				row.Used, row.Why = false, member.WhyShared
			default:
				row.Why = prose.Of(m.URLHint(rawURL, nil))
			}
			all = append(all, row)
		}
	}
	return all
}
