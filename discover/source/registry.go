// Package source turns settings into the URLs of a cluster's members: it parses the source flags, reads the registry of a
// discovery service, and looks up SRV records. It asks no member, and doesn't decide which source counts.
//
// Start with [ParseInitialCluster], [Service.Await] or [LookUpSRV].
package source

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"etcdops/discover/member"
	"etcdops/discover/remote"
)

// Timeout is the time limit for a discovery service or a name server. It is a variable so that tests can shorten it.
var Timeout = 10 * time.Second

// Service is a discovery service. If URL is set, it is that of v2 discovery, and otherwise that of v3 discovery.
type Service struct {
	URL   string // a v2 discovery URL
	Proxy string // the HTTP proxy for requests to URL; "" = none

	Token          string
	Endpoints      []string      // client URLs of the cluster that stores the token
	Client         remote.Dialer // timeouts and user for the endpoints
	RequestTimeout time.Duration // the time limit of each request to an endpoint

	TLS *tls.Config // nil = the system's CAs, and http for endpoints without a scheme
}

// Registry is what a discovery service knows about a token: the size of the new cluster, and which
// members have registered. Members that were added after the bootstrap are not in it.
type Registry struct {
	Size    int            `json:"size"`    // the cluster's size, as the discovery service has it
	Members []Registration `json:"members"` // the entries, in the order of their creation
}

// Registration is one entry of a registry.
type Registration struct {
	ID        string   `json:"id"` // the last part of the key: etcd's member ID in hex
	Name      string   `json:"name"`
	PeerURLs  []string `json:"peer_urls"`
	Created   uint64   `json:"created"`    // v2 createdIndex, v3 create revision
	InCluster bool     `json:"in_cluster"` // whether it is one of the first Size entries
	Problem   string   `json:"problem"`    // why the entry can't be used, or ""
}

// Read reads the registry once, without registering. A *RegistryError is permanent; after other errors, the caller
// may try again.
func (s Service) Read(ctx context.Context) (*Registry, error) {
	service, err := s.open()
	if err != nil {
		return nil, err
	}
	defer service.close()
	return fetchRegistry(ctx, service)
}

type registryService interface {
	// fetch reads the registry. A *RegistryError is permanent.
	fetch(ctx context.Context) (*Registry, error)
	// await blocks until the registry may have changed since the last call of fetch.
	await(ctx context.Context)
	close()
}

func (s Service) open() (registryService, error) {
	if s.URL != "" {
		return newURLRegistry(s)
	}
	return &tokenRegistry{service: s, endpoints: s.Endpoints}, nil
}

// flag returns the name of the flag that sets the service.
func (s Service) flag() string {
	if s.URL != "" {
		return "discovery"
	}
	return "discovery-token"
}

// fetchRegistry reads a registry within Timeout. The error is a *RegistryError, or describes only the
// cause, in one line.
func fetchRegistry(ctx context.Context, service registryService) (*Registry, error) {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	registry, err := service.fetch(ctx)
	if err != nil && !errors.As(err, new(*RegistryError)) {
		err = errors.New(remote.Cause(err))
	}
	return registry, err
}

const (
	bootstrapPause        = 200 * time.Millisecond // minimum time between two reads of a registry that isn't full yet; doubles after each failed read
	maxBootstrapPause     = 5 * time.Second        // longest pause after failed reads
	bootstrapPollInterval = 10 * time.Second       // how long to wait for an event from the service before the registry is read again
)

// Await is like Read, but reads the registry again after each change, until the cluster has bootstrapped. It waits for
// at most limit; 0 means no limit, and a negative value means not to wait. Meanwhile, it calls progress, which may be nil.
//
// Events from the service only trigger a new read, because an event isn't always a new member. If a load balancer
// briefly answers instead of the service, Await keeps waiting. The error is a *WaitingError if the time limit is reached
// or ctx is cancelled. Even with an error, Await returns the last registry that it has read.
func (s Service) Await(ctx context.Context, limit time.Duration, progress func(*WaitingError)) (*Registry, error) {
	service, err := s.open()
	if err != nil {
		return nil, err
	}
	defer service.close()
	registry, err := fetchRegistry(ctx, service)
	if err != nil {
		return nil, err
	}

	waitCtx, cancel := context.WithCancel(ctx)
	if limit > 0 {
		waitCtx, cancel = context.WithTimeout(ctx, limit)
	}
	defer cancel()

	lastError, minPause := "", bootstrapPause
	for !registry.Bootstrapped() {
		waiting := &WaitingError{s.flag(), registry.Progress() + lastError}
		if limit < 0 {
			return registry, waiting
		}
		if progress != nil {
			progress(waiting)
		}

		pause := time.After(minPause)
		if lastError == "" {
			eventCtx, cancel := context.WithTimeout(waitCtx, bootstrapPollInterval)
			service.await(eventCtx)
			cancel()
		}
		select {
		case <-pause:
		case <-waitCtx.Done():
			return registry, waiting
		}

		next, err := fetchRegistry(ctx, service)
		var final *RegistryError
		switch {
		case errors.As(err, &final) && final.ofToken:
			return registry, err
		case err != nil:
			lastError, minPause = ", "+err.Error(), min(2*minPause, maxBootstrapPause)
		default:
			lastError, minPause, registry = "", bootstrapPause, next
		}
	}
	return registry, nil
}

// WaitingError reports that a cluster hasn't bootstrapped yet. The source hasn't failed.
type WaitingError struct {
	Source   string
	Progress string // see Registry.Progress
}

func (e *WaitingError) Error() string {
	return fmt.Sprintf("%s: waiting for the cluster to bootstrap: %s", e.Source, e.Progress)
}

// RegistryError reports a permanent problem with a token or its discovery service.
type RegistryError struct {
	Reason  string
	ofToken bool // the service works, but the token is wrong
}

func (e *RegistryError) Error() string { return e.Reason }

// ErrTokenNotFound means that the discovery service doesn't know the token.
var ErrTokenNotFound = &RegistryError{Reason: "token not found", ofToken: true}

func notDiscovery(why string) error {
	return &RegistryError{Reason: "not a discovery service: " + why}
}

// newRegistry parses the value of _config/size, which is "" if the key is missing, and sorts the
// entries by creation. The first entries, up to this size, are the cluster's members (checkCluster
// in server/etcdserver/api/v2discovery/discovery.go of 3.5, and in v3discovery).
func newRegistry(value string, members []Registration) (*Registry, error) {
	size, err := strconv.Atoi(value)
	switch {
	case value == "":
		return nil, &RegistryError{Reason: "size missing: the token has no _config/size", ofToken: true}
	case err != nil || size <= 0:
		return nil, &RegistryError{Reason: fmt.Sprintf("bad size %.20q: it must be a number above 0", value), ofToken: true}
	}
	slices.SortStableFunc(members, func(a, b Registration) int { return cmp.Compare(a.Created, b.Created) })
	for i := range members {
		members[i].InCluster = i < size
	}
	return &Registry{Size: size, Members: members}, nil
}

// newRegistration parses an entry, whose value is name=peerURL[,name=peerURL…].
func newRegistration(id, value string, created uint64) Registration {
	r := Registration{ID: remote.Excerpt(id), Created: created}
	for entry := range strings.SplitSeq(value, ",") {
		entry = strings.TrimSpace(entry)
		name, peerURL, err := parseEntry(entry)
		if err == nil && name == "" { // etcd needs it
			err = badEntry(entry, "it has no name before the peer URL")
		}
		if err != nil {
			return Registration{ID: r.ID, Created: created, Problem: remote.Excerpt(err.Error())}
		}
		r.Name, r.PeerURLs = name, member.AppendNew(r.PeerURLs, peerURL)
	}
	return r
}

// Bootstrapped reports whether all members of the new cluster have registered. If there are more
// entries, the additional machines become proxies.
func (r *Registry) Bootstrapped() bool { return len(r.Members) >= r.Size }

// Taken reports whether the registry is full, and none of its members has these peer URLs.
func (r *Registry) Taken(peerURLs []string) bool {
	return r.Bootstrapped() &&
		!slices.ContainsFunc(r.Members[:r.Size], func(m Registration) bool { return member.SamePeerURLs(m.PeerURLs, peerURLs) })
}

// Progress returns a text such as "2 of 3 members registered".
func (r *Registry) Progress() string {
	return fmt.Sprintf("%d of %d members registered", len(r.Members), r.Size)
}

// PeerURLs returns the peer URLs of the cluster's members, or an error if there are none.
func (r *Registry) PeerURLs() ([]string, error) {
	var all []string
	var problem string
	for _, m := range r.Members[:min(r.Size, len(r.Members))] {
		problem = cmp.Or(m.Problem, problem)
		all = member.AppendNew(all, m.PeerURLs...)
	}
	if len(all) == 0 {
		return nil, fmt.Errorf("no registered member has a peer URL: %s", problem)
	}
	return all, nil
}
