package discover

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"etcdops/discover/choice"
	"etcdops/discover/datadir"
	"etcdops/discover/health/collect"
	"etcdops/discover/member"
	"etcdops/discover/remote"
)

// Follower keeps the member list of a cluster up to date. Its methods are safe for concurrent use.
type Follower struct {
	config atomic.Pointer[Config]
	last   atomic.Pointer[choice.Memory] // what the last search has left
	own    atomic.Pointer[ownMember]     // nil unless this machine has run a member
	failed atomic.Pointer[error]         // see Failure
	past   atomic.Pointer[member.Past]   // see marks.go
	file   clusterFileWriter

	mu           sync.Mutex // held by the searches that replace last
	changingPast sync.Mutex
}

// ownMember is the member on this machine.
type ownMember struct {
	peerURLs []string
	others   []string    // the peer URLs of the cluster that it has joined
	peerTLS  *tls.Config // nil = Config.PeerTLS
}

// NewFollower returns a Follower. It sends no requests before the first Refresh.
func NewFollower(config Config) *Follower {
	f := new(Follower)
	f.file.dataDir, f.file.stopped = config.DataDir, config.ClusterFile != ""
	f.last.Store(&choice.Memory{Pin: choice.Pin{ID: config.ClusterID, Basis: choice.Chosen}, Given: config.Endpoints})
	f.past.Store(new(newSearch(config).readFile().Past))
	f.config.Store(&config)
	f.SetTLS(config.PeerTLS, config.Members.TLS, config.DiscoveryTLS)
	return f
}

// Refresh asks the cluster for its members. The first time, it tries the sources, in their order of
// precedence, and pins the cluster that answers. After that, it usually asks one of the last known voters,
// a different one each time. Package choice has the rules.
//
// After a change, Refresh writes the cluster file; a failed write is only logged. On an error,
// Refresh returns the last good list, which is empty if there was none. The errors are those of
// Resolve, and ErrDisagree.
func (f *Follower) Refresh(ctx context.Context) (member.List, error) {
	return f.follow(ctx, choice.Known{Purpose: choice.Refresh}, remote.Credentials{})
}

// RefreshAll is like Refresh, for an operator who is about to act. It always compares the lists of all members
// and of all named peers. If no peer URL can be used, as with expired certificates, it asks at the client URLs,
// as this user if necessary. isQuick is as in Config.
func (f *Follower) RefreshAll(ctx context.Context, login remote.Credentials, isQuick bool) (member.List, error) {
	return f.follow(ctx, choice.Known{Purpose: choice.RefreshAll, IsQuick: isQuick}, login)
}

// Accept switches to another cluster if one of the last known members, or a peer from the sources,
// belongs to it. It also forgets the other halves of a split cluster, removed members, and the marks.
// On an error, nothing changes.
func (f *Follower) Accept(ctx context.Context, clusterID member.ClusterID) error {
	_, err := f.follow(ctx, choice.Known{Purpose: choice.Accept, Accepted: clusterID}, remote.Credentials{})
	if wrong, ok := errors.AsType[*member.WrongClusterError](err); ok {
		return fmt.Errorf("no member of cluster %s answered, only members of cluster %s", clusterID, wrong.Seen)
	}
	return err
}

// follow searches with what the last search has left, and keeps the result.
func (f *Follower) follow(ctx context.Context, known choice.Known, login remote.Credentials) (member.List, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	known.Memory = *f.last.Load()
	known.Past = *f.past.Load()
	config, own := *f.config.Load(), f.own.Load()
	if own != nil {
		known.OwnURLs, known.JoinedURLs = own.peerURLs, own.others
		config.PeerTLS = cmp.Or(own.peerTLS, config.PeerTLS)
	}
	if own != nil || len(known.List.Members) > 0 { // the cluster has bootstrapped before, and its members may come back
		config.BootstrapWait = -1
	}

	s := newSearch(config)
	s.user = login
	chosen := s.run(ctx, known)
	f.keepForks(chosen)
	if err := s.errorOf(ctx, chosen); err != nil {
		f.last.Store(&chosen.Next)
		f.saveMarks()
		isComplete := chosen.Failure.Code != choice.Cancelled && chosen.Failure.Code != choice.VotersDisagree
		if isComplete && known.Purpose != choice.Accept {
			f.failed.Store(&err)
		}
		return known.List, err
	}

	f.changePast(known.Past.ClusterID, func(p member.Past) member.Past {
		if known.Purpose == choice.Accept {
			p = member.Past{}
		}
		return p.For(chosen.Next.List)
	})
	return f.keep(ctx, s, chosen), nil
}

// keep makes the list that has won the last good list, and saves it.
func (f *Follower) keep(ctx context.Context, s *search, chosen choice.Choice) member.List {
	last, next := f.Last(), chosen.Next
	next.List.At, next.List.OnlyTLS = time.Now(), s.config.Members.OnlyTLS
	s.identify(ctx, next, last.Fallbacks, last.ClusterID != next.List.ClusterID || f.UsesFallback())
	s.logChange(last, chosen)
	f.failed.Store(nil)
	f.last.Store(&next)

	file := newClusterFile(next, *f.past.Load(), s.config)
	if own := f.own.Load(); next.Access.IsClient || (own != nil && own.peerTLS != nil) { // the next process won't have the member's certificate
		file.ClientURLs = chosen.ClientURLs
	}
	if err := f.file.write(file); err != nil {
		s.log.Warn("cluster file not written", "error", err, "hint", datadir.Hint(err, s.config.DataDir))
	}
	return next.List
}

// LastFor is like Last, but logs in if the members only return their list to a user. It then compares the lists of all
// endpoints, to notice a split. The result is up to date, because a login needs a quorum, but isn't stored. On failure,
// LastFor returns the last list and the error, which is remote.ErrNeedsUser if there is no user.
func (f *Follower) LastFor(ctx context.Context, login remote.Credentials) (member.List, error) {
	last := *f.last.Load()
	if !last.List.IsHidden {
		return last.List, nil
	} else if login.Name == "" || login.Password == "" {
		return last.List, remote.ErrNeedsUser
	}

	s := f.searchAs(login)
	chosen := s.run(ctx, choice.Known{Purpose: choice.LogIn, Memory: last, Past: *f.past.Load()})
	if chosen.Failure.Code != "" {
		err := errors.New("no member has returned it")
		for _, peer := range chosen.Peers {
			if peer.Err != nil && !errors.Is(err, rpctypes.ErrAuthFailed) {
				err = peer.Err
			}
		}
		return last.List, err
	}

	chosen.Next.List.At = time.Now()
	s.identify(ctx, chosen.Next, nil, true)
	return chosen.Next.List, nil
}

// Foreign asks the source's URLs for other clusters, as this user if necessary. list is from LastFor. It sends no
// request if the list has all of these URLs. isQuick is as in Config.
func (f *Follower) Foreign(ctx context.Context, list member.List, login remote.Credentials, isQuick bool) []member.Foreign {
	known := choice.Known{Purpose: choice.Foreign, IsQuick: isQuick, Memory: *f.last.Load()}
	known.List = list
	return f.searchAs(login).run(ctx, known).Foreign
}

// searchAs returns a search for an operator, which doesn't log.
func (f *Follower) searchAs(login remote.Credentials) *search {
	config := f.Sources()
	config.Members.Login = login
	return newSearch(config)
}

// UsesFallback returns the result of Config.UsesFallback.
func (f *Follower) UsesFallback() bool { return f.config.Load().usesFallback() }

// Last returns the last good list, which is empty if there was none. It doesn't wait for a Refresh
// in progress.
func (f *Follower) Last() member.List { return f.last.Load().List }

// Failure returns why the last complete search has found no member, or nil if there is a newer list.
func (f *Follower) Failure() error { return *cmp.Or(f.failed.Load(), new(error)) }

// Source returns the name of the source through which the cluster was last found, or "" until then.
func (f *Follower) Source() string { return f.last.Load().Source }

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
	// While the proxy refuses requests, the cluster file's pin has the reason.
	if last := f.Last(); last.ClusterID != 0 && last.ClusterID != config.ClusterID && last.StrayOf == 0 {
		config.ClusterID, config.PinnedBy = last.ClusterID, pinnedByProxy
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
func (f *Follower) Inspector(login remote.Credentials) *collect.Inspector {
	inspector := f.Sources().Inspector()
	inspector.Login = login
	inspector.Marks = f
	inspector.TLS = remote.ForName(inspector.TLS, f.last.Load().Access.ClientName())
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
