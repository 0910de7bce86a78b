package discover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"etcdops/discover/member"
	"etcdops/discover/prose"
	"etcdops/discover/source"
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
func (r *Resolution) UsedSource() string { return usedSource(r.Sources) }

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

func usedSource(sources []Source) string {
	for _, s := range sources {
		if s.State == SourceUsed {
			return s.Name
		}
	}
	return ""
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
	s := newSearch(config, config.ClusterID, cmp.Or(config.PinnedBy, pinnedByConfig))
	err := s.resolve(ctx)
	r := &Resolution{Sources: s.sources, Peers: s.peers}

	if err == nil {
		r.firstPeer = s.found.URL
		if config.CompareLists {
			s.compareLists(ctx, s.allTargets(s.namedURLs()))
			r.Foreign = clustersOf(s.askForeign(ctx, s.namedURLs()))
		}
		if s.stray != nil {
			r.Stray = &s.stray.list[0]
		}
		m := s.list()
		r.ClusterID, r.Members, r.PeerURLs = m.ClusterID, m.Members, m.PeerURLs
		r.Clients = clientURLs(m.Members)
		r.Fallbacks, r.Others, r.list = m.Fallbacks, m.Others, m
		for n, c := range r.Clients {
			if m.IsInOtherHalf(c.URL) {
				r.Clients[n].Used, r.Clients[n].Why = false, member.WhyOtherHalf
			}
		}
	}

	for _, peer := range s.peers { // members of another cluster get no client requests
		for _, c := range clientURLs(peer.list) {
			c.Used, c.Why = false, prose.F("it belongs to another cluster, %s", peer.ClusterID.String())
			if peer.State == PeerRefused && !slices.Contains(r.Clients, c) {
				r.Clients = append(r.Clients, c)
			}
		}
	}
	return r, err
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
			case m.Endpoint != "":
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

// The values of pinnedBy. If the cluster ID comes from the cluster file, pinnedBy names that file
// instead.
const (
	pinnedByConfig   = "--cluster-id"
	pinnedByAnswer   = "the first answer"
	pinnedBySize     = "the choice of the larger cluster"
	pinnedByProxy    = "the running proxy"
	pinnedByOperator = "etcdops proxy accept-cluster"
)

// search tries each source once. If several sources name a peer, it is asked only once.
type search struct {
	config      Config
	log         *slog.Logger
	pin         member.ClusterID // the cluster that peers must belong to; 0 = any
	pinnedBy    string
	isAccepting bool            // whether the search is for Follower.Accept, which forgets what was excluded
	known       []member.Member // the last good list; see isBehind and addMembers
	given       []string        // client URLs from --endpoints or from SRV records
	assumed     []string        // client URLs that count as the members if etcd returns no list
	others      []member.Half   // see member.List.Others
	last        member.List     // the last good list; unlike known, it may come from the cluster file; see earlier.go
	ownURLs     []string        // the peer URLs from Follower.SetOwnMember

	file     clusterFile
	filePath string // "" if no data directory is set
	sources  []Source
	trying   string // the name of the source whose URLs are being asked, or ""

	peers    []PeerAnswer
	compared []PeerAnswer         // the results of askSoon
	stray    *PeerAnswer          // the first answer, if avoidStray has refused it
	found    *PeerAnswer          // the peer whose list is used
	differs  *PeerAnswer          // a peer whose list differs
	heard    []witness            // all witnesses that were found so far
	waitsFor *source.WaitingError // set if a source is waiting for a bootstrap
}

func newSearch(config Config, pin member.ClusterID, pinnedBy string) *search {
	return &search{config: config, log: cmp.Or(config.Logger, slog.New(slog.DiscardHandler)), pin: pin, pinnedBy: pinnedBy}
}

// resolve tries the sources in the order of precedence until a peer returns the member list.
func (s *search) resolve(ctx context.Context) error {
	if err := s.plan(); err != nil {
		return err
	}

	over := "" // why the remaining sources are not tried
	for i := range s.sources {
		source := &s.sources[i]
		if over == "" && s.found == nil && ctx.Err() != nil {
			over = "cancelled"
		}
		if source.Name == SourceDefault || s.isLastResort(source.Name) { // all configured sources have had their turn
			over = cmp.Or(s.tryEtcdsList(ctx), over)
		}
		switch {
		case source.State != "": // plan or tryEtcdsList has already settled this source
		case over == "":
			over = s.try(ctx, source)
		default:
			source.settle(SourceNotUsed, over)
		}
		s.log.Debug("source settled", "source", source.Name, "state", source.State, "reason", source.Reason)
	}
	return s.outcome(ctx)
}

func (s *search) outcome(ctx context.Context) error {
	switch {
	case s.found != nil:
		return nil
	case ctx.Err() != nil:
		return fmt.Errorf("%w: %w", ErrNoCluster, context.Cause(ctx))
	case s.waitsFor != nil:
		return fmt.Errorf("%w: %w", ErrNoCluster, s.waitsFor)
	}

	for _, peer := range slices.Backward(s.peers) {
		if peer.State == PeerRefused {
			return fmt.Errorf("%w: %w", ErrNoCluster, &member.WrongClusterError{Pinned: s.pin, Seen: peer.ClusterID, PinnedBy: s.pinnedBy})
		}
	}
	if err := s.onlyRemoved(); err != nil {
		return fmt.Errorf("%w%.0w", err, ErrNoCluster)
	}
	return s.failure()
}

// NoMemberError is an ErrNoCluster that names the peers and sources that failed, with the causes.
type NoMemberError prose.Text

func (e NoMemberError) Error() string { return e.Prose().String() }

// Prose returns the text, for prose.OfError.
func (e NoMemberError) Prose() prose.Text { return "no member reached: " + prose.Text(e) }

// Is makes errors.Is find ErrNoCluster.
func (e NoMemberError) Is(target error) bool { return target == ErrNoCluster }

// failure describes why the sources failed. If only the peers of one source failed, the source's
// name is left out.
func (s *search) failure() NoMemberError {
	var failed []string
	var causes []prose.Text
	peersOnly := true
	for _, source := range s.sources {
		if source.State == SourceFailed {
			name := source.Name
			if name == SourceClusterFile {
				name = "saved member list"
			}
			failed, causes = append(failed, name), append(causes, source.cause)
			peersOnly = peersOnly && len(source.URLs) > 0
		}
	}
	if peersOnly && len(causes) == 1 {
		return NoMemberError(causes[0] + s.unusedFile())
	}
	return NoMemberError(groupByCause(failed, causes) + s.unusedFile())
}

// unusedFile describes a cluster file that wasn't tried because of its flags, or returns "". It leaves out
// these flags, because clients see the text and a discovery token is a secret.
func (s *search) unusedFile() prose.Text {
	file := s.sources[0]
	if file.State != SourceNotUsed {
		return ""
	}
	return prose.F("; the saved member list isn't used: %s; if its members are still the right ones, name one in the flags: %s", file.cause, joinSome(file.URLs, ", "))
}

// groupByCause returns "NAME, NAME: CAUSE; NAME: CAUSE", with each cause once. Long lists end with "…".
func groupByCause(names []string, causes []prose.Text) prose.Text {
	var groups []prose.Text
	namesOf := map[prose.Text][]string{}
	for i, cause := range causes {
		namesOf[cause] = append(namesOf[cause], names[i])
	}
	for i, cause := range causes {
		if slices.Index(causes, cause) == i {
			groups = append(groups, prose.F("%s: %s", joinSome(namesOf[cause], ", "), cause))
		}
	}
	return prose.Join(some(groups), "; ")
}

// joinSome is like strings.Join, but ends a long list with "…".
func joinSome(list []string, separator string) string { return strings.Join(some(list), separator) }

func some[T ~string](list []T) []T {
	const maxShown = 5
	if len(list) > maxShown {
		return append(list[:maxShown:maxShown], "…")
	}
	return list
}

func (s *search) list() member.List {
	earlier, removed := s.decision()
	return member.List{
		ClusterID: s.found.ClusterID, Members: s.found.list, PeerURLs: s.urls(false), At: time.Now(),
		Fallbacks: s.fallbacks(removed), Others: s.others, Earlier: earlier, Removed: removed, IsHidden: s.found.isHidden(),
	}
}

func (s *search) urls(ofClients bool) []string {
	voters, others := askableURLs(s.found.list, ofClients)
	urls := append(voters, others...)
	if len(urls) == 0 && s.found.isClient == ofClients {
		// The members advertise only unix sockets, and we don't ask those. So the only usable URL
		// is the one that answered.
		urls = []string{s.found.URL}
	}
	return urls
}

// askableURLs returns the peer URLs or client URLs of the members, without duplicates. The URLs of
// started voters are returned separately, because learners and joining members may still have an
// outdated list.
func askableURLs(members []member.Member, ofClients bool) (voters, others []string) {
	for _, m := range members {
		urls := m.PeerURLs
		if ofClients {
			urls = m.OwnURLs(members)
		}
		for _, raw := range urls {
			askable, err := member.ParsePeerURL(raw)
			switch {
			case err != nil || slices.Contains(voters, askable) || slices.Contains(others, askable):
				// The URL can't be asked, or is a duplicate.
			case m.Started() && !m.IsLearner:
				voters = append(voters, askable)
			default:
				others = append(others, askable)
			}
		}
	}
	return voters, others
}
