package discover

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"etcdops/discover/datadir"
	"etcdops/discover/health"
	"etcdops/discover/member"
	"etcdops/discover/prose"
	"etcdops/discover/remote"
)

// Follower keeps the member list of a cluster up to date. Its methods are safe for concurrent use.
type Follower struct {
	config atomic.Pointer[Config]
	last   atomic.Pointer[goodList]  // the last good list; empty until there is one
	own    atomic.Pointer[ownMember] // nil unless this machine has run a member
	source atomic.Value              // see Source
	failed atomic.Pointer[error]     // see Failure
	file   clusterFileWriter

	mu       sync.Mutex // held by Refresh and Accept
	pin      member.ClusterID
	pinnedBy string
	rounds   int
	named    []target // see search.namedURLs
	differed int      // number of consecutive refreshes in which voters disagreed
}

// goodList is a member list, and how to ask its members for the next one.
type goodList struct {
	member.List
	access access
	given  []string            // see search.given
	named  []target            // see search.namedURLs
	took   member.Milliseconds // how long the member took to return the list
}

// ownMember is the member on this machine.
type ownMember struct {
	peerURLs []string
	others   []string    // the peer URLs of the cluster that it has joined
	peerTLS  *tls.Config // nil = Config.PeerTLS
}

// ErrDisagree is wrapped by errors of Refresh if two members return different member lists. The
// last list is used until they agree, but for at most two refreshes.
var ErrDisagree = errors.New("peers disagree about the members")

const disagreeLimit = 2 // consecutive refreshes

// NewFollower returns a Follower. It sends no requests before the first Refresh.
func NewFollower(config Config) *Follower {
	f := &Follower{pin: config.ClusterID, pinnedBy: cmp.Or(config.PinnedBy, pinnedByConfig)}
	f.file.dataDir, f.file.stopped = config.DataDir, config.ClusterFile != ""
	f.last.Store(&goodList{given: config.Endpoints})
	f.config.Store(&config)
	f.SetTLS(config.PeerTLS, config.Members.TLS, config.DiscoveryTLS)
	return f
}

// Refresh asks the cluster for its members. The first time, it tries the sources, in their order of
// precedence, and pins the cluster that answers. After that, it asks one of the last known voters,
// a different one each time:
//
//	the list      a second voter       result
//	is unchanged  is not asked         nothing changes
//	is new        has the same list    the new list is used
//	is new        doesn't answer       the new list is used
//	is new        has a different one  the last list is kept, with ErrDisagree
//
// After ErrDisagree, each refresh asks two voters until they agree. If they still disagree at the
// third refresh, the new list is used. So a disconnected voter with an old list can't prevent a
// change, and a voter that is slightly behind only delays the change until the next refresh.
//
// A voter that hasn't caught up, or that belongs to another cluster, counts as not answering. So does a voter that
// hides the list while another voter shows it. If no voter answers, Refresh asks the other members, the members of
// earlier lists and this machine's own member, and then tries the sources.
//
// Members with different lists may be halves of a split cluster: see chooseList. Refresh asks all members after its
// first answer, and if two voters disagree; otherwise, see suspectTargets. It never moves to another half until Accept
// is called. For outdated lists and recoveries, see earlier.go.
//
// After a change, Refresh writes the cluster file; a failed write is only logged. On an error,
// Refresh returns the last good list, which is empty if there was none. The errors are those of
// Resolve, and ErrDisagree.
func (f *Follower) Refresh(ctx context.Context) (member.List, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	s := f.newSearch()
	if err := f.search(ctx, s); err != nil {
		return f.Last(), err
	}
	s.review(ctx, f.named, s.isFirst() || s.differs != nil)
	return f.finish(ctx, s)
}

// RefreshAll is like Refresh, for an operator who is about to act. It always compares the lists of all members
// and of all named peers. If no peer URL can be used, as with expired certificates, it asks at the client URLs,
// as this user if necessary.
func (f *Follower) RefreshAll(ctx context.Context, login remote.Credentials) (member.List, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	s, last := f.newSearch(), f.last.Load()
	err := f.search(ctx, s)
	if !last.access.isClient { // otherwise, the list would come and go with the user
		s.config.Members.Login = login
	}
	if err != nil && !last.access.isClient {
		voters, _ := askableURLs(last.Members, true)
		s.ask(ctx, voters, access{isClient: true})
		if s.found != nil && !s.found.isHidden() {
			s.found.access, s.given, err = last.access, last.given, nil // for the next refresh
		}
	}
	if err != nil {
		return f.Last(), err
	}

	s.review(ctx, f.named, true)
	return f.finish(ctx, s)
}

func (f *Follower) newSearch() *search {
	s := newSearch(*f.config.Load(), f.pin, f.pinnedBy)
	s.known, s.others, s.last = f.Last().Members, f.Last().Others, f.Last()
	return s
}

// finish uses the list that a search has found, unless voters disagree.
func (f *Follower) finish(ctx context.Context, s *search) (member.List, error) {
	if err := f.compare(s); err != nil {
		return f.Last(), err
	}
	return f.keep(ctx, s), nil
}

// search asks the last known members. If none of them answers, it asks the sources.
func (f *Follower) search(ctx context.Context, s *search) error {
	last := f.last.Load()
	if own := f.own.Load(); own != nil {
		s.config.BootstrapWait, s.config.PeerTLS, s.given = -1, cmp.Or(own.peerTLS, s.config.PeerTLS), last.given
		s.ownURLs = member.AppendNew(slices.Clone(own.peerURLs), own.others...)
		if len(last.Members) == 0 || last.IsHidden {
			s.ask(ctx, own.peerURLs, access{})
			if s.found == nil {
				s.ask(ctx, own.others, access{})
			}
		}
	}

	if len(last.Members) > 0 && s.found == nil {
		// Only the first search waits for a bootstrap: later, the known members may come back.
		s.config.BootstrapWait = -1
		voters, others := last.urls(f.rounds, f.UsesFallback())
		s.given, s.assumed = last.given, clientURLsOf(last.Members)
		f.rounds++
		s.ask(ctx, voters, last.access)
		switch {
		case s.found == nil:
			s.ask(ctx, member.AppendNew(others, urlsOf(last.access, last.Earlier...)...), last.access)
		case f.differed > 0, !sameMembers(s.found.list, last.Members), s.found.isHidden() && !last.IsHidden:
			second, cancel := context.WithTimeout(ctx, othersTimeout)
			defer cancel()
			s.ask(second, voters, last.access)
		}
	}

	if s.found == nil {
		s.ask(ctx, s.ownURLs, access{})
	}
	if s.found != nil {
		if f.Source() == "" {
			f.findSource(ctx, s)
		}
		return nil
	}

	if err := s.resolve(ctx); err != nil {
		if ctx.Err() == nil && !s.isAccepting {
			f.failed.Store(&err)
		}
		return err
	}

	f.source.Store(usedSource(s.sources))
	f.named = s.namedURLs()
	if was := s.file.ClusterID; len(last.Members) == 0 && was != 0 && was != s.found.ClusterID {
		s.log.Warn("following a different cluster from the one in the cluster file", "before", was, "now", s.found.ClusterID)
	}
	return nil
}

// findSource is for a cluster that was found through this machine's member. It records which source leads to that
// cluster too. If no source does, it records the member's own initial-cluster.
func (f *Follower) findSource(ctx context.Context, found *search) {
	ctx, cancel := context.WithTimeout(ctx, othersTimeout)
	defer cancel()
	s := newSearch(found.config, found.pin, found.pinnedBy)
	_ = s.resolve(ctx) // the cluster is already known
	f.source.Store(cmp.Or(usedSource(s.sources), SourceInitialCluster))
}

// urls returns the URLs to ask in a round, and those to ask if none of them answers. Each round
// starts with another voter, to spread the load and to notice an outdated list soon.
func (l *goodList) urls(round int, usesFallback bool) (first, others []string) {
	rotate := func(urls []string) []string {
		turn := round % max(len(urls), 1)
		return slices.Concat(urls[turn:], urls[:turn])
	}
	voters, others := askableURLs(l.Members, l.access.isClient)
	switch {
	case l.access.isClient && usesFallback:
		return rotate(clientURLsOf(l.Fallbacks)), append(voters, others...)
	case l.access.isClient:
		return member.AppendNew(rotate(voters), clientURLsOf(l.Fallbacks)...), others
	case len(voters)+len(others) == 0:
		return rotate(l.PeerURLs), nil
	}
	return rotate(voters), others
}

// UsesFallback returns the result of Config.UsesFallback.
func (f *Follower) UsesFallback() bool {
	uses := f.config.Load().UsesFallback
	return uses != nil && uses()
}

// compare returns ErrDisagree if two voters disagree. After disagreeLimit of these errors, it
// chooses the new list.
func (f *Follower) compare(s *search) error {
	if s.differs == nil {
		f.differed = 0
		return nil
	}

	if f.differed++; f.differed <= disagreeLimit {
		first, second := names(s.found.list), names(s.differs.list)
		if first == second {
			return fmt.Errorf("%w: %s and %s list different URLs for %s", ErrDisagree, s.found.URL, s.differs.URL, first)
		}
		return fmt.Errorf("%w: %s lists %s; %s lists %s", ErrDisagree, s.found.URL, first, s.differs.URL, second)
	}

	f.differed = 0
	if sameMembers(s.found.list, f.Last().Members) {
		s.found = s.differs
	}
	s.log.Warn("peers still disagree about the members, using the new list", "peer_url", s.found.URL, "members", names(s.found.list))
	return nil
}

func (f *Follower) keep(ctx context.Context, s *search) member.List {
	m, last := s.list(), f.Last()
	s.identify(ctx, m.Fallbacks, last.Fallbacks, last.ClusterID != m.ClusterID || f.UsesFallback())
	f.pin, f.pinnedBy = s.pin, s.pinnedBy

	if others := halfNames(m.Others); others != "" && others != halfNames(last.Others) {
		s.log.Error("the cluster is split, serving only one half", "cluster_id", m.ClusterID, "serving", names(without(m.Members, m.Others)), "not_serving", others,
			"reason", "each half has a leader and takes its own writes",
			"hint", prose.F("to choose a half, see `etcdops help split`; only if you can lose the writes of this half, stop etcd in it, and run: `etcdops proxy accept-cluster %s`", m.ClusterID))
	}
	if gone := m.Removed[min(len(s.last.Removed), len(m.Removed)):]; len(gone) > 0 {
		s.log.Warn("a quorum of voters has left at once, and gets no requests if it comes back", "removed", names(gone), "members", names(m.Members))
	}

	f.failed.Store(nil)
	f.last.Store(&goodList{m, s.found.access, s.given, f.named, s.found.Took})

	file := clusterFile{PeerURLs: m.PeerURLs, Endpoints: s.given, ClusterID: m.ClusterID, Flags: s.config.canonicalFlags(), Written: m.At, ServerName: s.found.ServerName}
	file.Members, file.Earlier, file.Removed = byID(m.Members), m.Earlier, m.Removed
	for _, half := range m.Others {
		file.Others = append(file.Others, member.Half{Members: half.Members, AskedAt: half.AskedAt})
	}
	if own := f.own.Load(); s.found.isClient || (own != nil && own.peerTLS != nil) { // the next process won't have the member's certificate
		file.ClientURLs = s.urls(true)
	}
	if err := f.file.write(file); err != nil {
		s.log.Warn("cluster file not written", "error", err, "hint", datadir.Hint(err, s.config.DataDir))
	}
	return m
}

// Accept switches to another cluster if one of the last known members, or a peer from the sources,
// belongs to it. It also forgets the other halves of a split cluster, and removed members.
// On an error, nothing changes.
func (f *Follower) Accept(ctx context.Context, clusterID member.ClusterID) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	s := newSearch(*f.config.Load(), clusterID, pinnedByOperator)
	s.isAccepting = true
	err := f.search(ctx, s)
	if wrong, ok := errors.AsType[*member.WrongClusterError](err); ok {
		return fmt.Errorf("no member of cluster %s answered, only members of cluster %s", clusterID, wrong.Seen)
	}
	if err == nil {
		if last := f.Last(); last.ClusterID == clusterID { // while its half has a leader, the proxy stays there
			s.known = last.Members
		}
		s.compareLists(ctx, s.allTargets(f.named))
		f.differed = 0
		f.keep(ctx, s)
	}
	return err
}

// Last returns the last good list, which is empty if there was none. It doesn't wait for a Refresh
// in progress.
func (f *Follower) Last() member.List { return f.last.Load().List }

// Failure returns why the last complete search has found no member, or nil if there is a newer list.
func (f *Follower) Failure() error { return *cmp.Or(f.failed.Load(), new(error)) }

// Source returns the name of the source through which the cluster was last found, or "" until then.
func (f *Follower) Source() string {
	name, _ := f.source.Load().(string)
	return name
}

// SetOwnMember tells f about the member on this machine. While f has no list, the member's peer URLs are asked first,
// because they need neither sources nor a login. If the member is down, the peer URLs in others are asked. Unless
// peerTLS is nil, it is used for all peer URLs.
func (f *Follower) SetOwnMember(peerURLs, others []string, peerTLS *tls.Config) {
	f.own.Store(&ownMember{peerURLs, others, peerTLS})
}

// Sources returns the configuration with which Resolve searches like f, without logging.
func (f *Follower) Sources() Config {
	config := *f.config.Load()
	config.Logger, config.Waiting = nil, nil
	if id := f.Last().ClusterID; id != 0 && id != config.ClusterID {
		config.ClusterID, config.PinnedBy = id, pinnedByProxy
	}
	if own := f.own.Load(); own != nil {
		config.PeerTLS = cmp.Or(own.peerTLS, config.PeerTLS)
	}
	return config
}

// Dialer returns a Dialer for the members. It doesn't log in.
func (f *Follower) Dialer() remote.Dialer {
	return remote.Dialer{TLS: f.Inspector(remote.Credentials{}).TLS, ClusterID: f.Last().ClusterID}
}

// Inspector returns an Inspector for the members. It logs in unless the user name is empty.
func (f *Follower) Inspector(login remote.Credentials) *health.Inspector {
	inspector := f.Sources().Inspector()
	inspector.Login = login
	inspector.TLS = remote.ForName(inspector.TLS, f.last.Load().access.clientName())
	return inspector
}

// SetTLS replaces the TLS configurations for peers, client URLs and discovery services, starting
// with the next Refresh.
func (f *Follower) SetTLS(peers, members, discovery *tls.Config) {
	config := *f.config.Load()
	config.PeerTLS, config.Members.TLS, config.DiscoveryTLS = resumable(peers), resumable(members), discovery
	f.config.Store(&config)
}

func resumable(conf *tls.Config) *tls.Config {
	// Each refresh makes a new connection, because etcd closes idle connections to its peer port
	// after 5 s (--raft-read-timeout). Resuming a TLS session costs the member half the CPU time
	// of a full handshake, or a quarter if its key is RSA.
	conf = cmp.Or(conf, &tls.Config{}).Clone()
	conf.ClientSessionCache = tls.NewLRUClientSessionCache(0)
	return conf
}

// StopWriting stops writing the cluster file until ResumeWriting is called. When it returns, no
// write is in progress, so a promotion can rename the directory.
func (f *Follower) StopWriting() { f.file.stop(true) }

// ResumeWriting undoes the effect of StopWriting and Config.ClusterFile: the next Refresh writes
// the cluster file again.
func (f *Follower) ResumeWriting() { f.file.stop(false) }
