// Package discover finds the members of a cluster. It gets peer URLs from the configured sources
// and asks these peers for the member list.
//
// Start with [Resolve], which does this once and reports each step, or with [NewFollower], which
// keeps the list up to date. Both run the loop in search.go: package choice decides who is asked and which list wins,
// this package asks, and words*.go turn the codes into sentences. sources.go lists the sources, and package source reads
// them. Package health diagnoses the members, and package member defines the types that all packages share.
package discover

import (
	"cmp"
	"crypto/tls"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"time"

	"etcdops/discover/health/collect"
	"etcdops/discover/member"
	"etcdops/discover/remote"
	"etcdops/discover/source"
)

// defaultPeerURLs are only used if no source is set. They are etcd 2's defaults (release-2.3,
// Documentation/configuration.md).
var defaultPeerURLs = []string{"http://localhost:2380", "http://localhost:7001"}

// ErrNoCluster is wrapped by the errors of Resolve and Refresh if no source found a cluster.
var ErrNoCluster = errors.New("no cluster found")

// Config describes how to find the cluster. The zero value uses etcd's default peers.
type Config struct {
	DiscoveryURL   string // etcd's --discovery, a v2 discovery URL
	DiscoveryProxy string // HTTP proxy for requests to DiscoveryURL; "" = none

	DiscoveryToken          string        // etcd's --discovery-token, for v3 discovery
	DiscoveryEndpoints      []string      // client URLs of the cluster that stores the token
	DiscoveryClient         remote.Dialer // timeouts and user for the endpoints
	DiscoveryRequestTimeout time.Duration // the time limit of each request to an endpoint

	// DiscoveryTLS has the TLS settings for v2 and v3 discovery; nil = the system's CAs, and http for endpoints without
	// a scheme.
	DiscoveryTLS *tls.Config

	SRVDomain, SRVName string // etcd's --discovery-srv and --discovery-srv-name
	InitialCluster     string // etcd's --initial-cluster, "name=peerURL,…"; the names are optional

	// Endpoints are client URLs of members, for machines that can't reach the peer URLs. The other
	// members are then also asked at their client URLs.
	Endpoints []string
	// LastEndpoints are like Endpoints, but may be meant for another program. They are only asked if all other sources
	// have failed, only count for the same cluster, and aren't among the flags that the cluster file stores.
	LastEndpoints []string
	// HasLastEndpoints means that LastEndpoints were given, even if none of them can be used. 0.2.0 saved them as a
	// flag, so a cluster file that was written for the same flags and some endpoints is valid.
	HasLastEndpoints bool
	// Expected describes the cluster at InitialCluster and Endpoints, if those include guesses such as localhost. It may be nil.
	Expected Description
	// UsesFallback reports whether requests currently go to member.List.Fallbacks. A Follower then asks the fallbacks
	// first. UsesFallback may be nil.
	UsesFallback func() bool

	Origins map[string]Origin // the origin of each source's setting, by source name; only for TryPrecedence

	Members remote.Access // the settings for asking at client URLs
	// PeerTLS has the TLS settings for https peer URLs; nil = the system's CAs, and no client certificate.
	PeerTLS     *tls.Config
	ExplainPeer func(err error) error // the counterpart of Members.Explain for peer URLs
	DialTimeout time.Duration         // the time limit for connecting to one address of a peer; 0 = no limit

	DataDir string // the directory that contains the cluster file, proxy/cluster; "" = there is none

	// ClusterFile, if it exists, is read instead of the one in DataDir. A promotion renames the
	// directory "proxy", but a proxy that starts during the promotion still needs the file. If
	// ClusterFile is set, no cluster file is written until Follower.ResumeWriting is called.
	ClusterFile string

	PreferFile bool // use the cluster file even if it was written for other flags: only the data directory was given
	Strict     bool // if a configured source fails, don't try the next one
	AskAll     bool // also ask the other peers of the source that answered, to find out whether their lists differ
	// CompareLists makes Resolve ask all members for their lists. Resolve then trusts a member that has a leader, and
	// notices a split cluster.
	CompareLists bool
	// IsQuick makes Resolve end without the machines that are off or far away, if the near ones leave little doubt.
	IsQuick bool

	// BootstrapWait is how long to wait for a cluster that hasn't bootstrapped yet. A negative value
	// means not to wait. 0 means the same if a cluster file is used, and otherwise no limit.
	BootstrapWait time.Duration
	Waiting       func(*source.WaitingError) // called regularly with the progress of a bootstrap; may be nil

	Logger *slog.Logger // the log of sources and peers, mostly at debug level; nil = no log

	// ClusterID is the cluster that peers must belong to. 0 means the cluster in the cluster file
	// or, without a file, the first one that answers, unless that is a stray member: see choice.Pin.
	ClusterID  member.ClusterID
	PinnedBy   string // where ClusterID comes from, for messages; "" = --cluster-id
	AnyCluster bool   // ignore the cluster ID in the cluster file
}

// Description tells one cluster from others without knowing its ID, as a member's settings do.
type Description interface {
	// WhyNot returns why the cluster at a URL may be another one, or nil. members is empty if the list needs a login.
	WhyNot(url string, members []member.Member) error
}

// NamesCluster reports whether any source is set.
func (c Config) NamesCluster() bool {
	return c.DiscoveryURL+c.DiscoveryToken+c.SRVDomain+c.InitialCluster != "" || len(c.Endpoints) > 0
}

func (c Config) usesFallback() bool { return c.UsesFallback != nil && c.UsesFallback() }

// Service returns the discovery service. If both kinds are set, it is the one at DiscoveryURL.
func (c Config) Service() source.Service {
	return source.Service{
		URL: c.DiscoveryURL, Proxy: c.DiscoveryProxy, TLS: c.DiscoveryTLS,
		Token: c.DiscoveryToken, Endpoints: c.DiscoveryEndpoints, Client: c.DiscoveryClient, RequestTimeout: c.DiscoveryRequestTimeout,
	}
}

// Inspector returns an Inspector with these settings.
func (c Config) Inspector() *collect.Inspector {
	return &collect.Inspector{Access: c.Members, PeerTLS: c.PeerTLS}
}

// canonicalFlags returns the source flags as the cluster file stores them: without secrets, and
// independent of the order and the case of the peers. If the flags differ in any other way, the
// cluster file is ignored: the operator may mean a different cluster, and the peers in the new
// flags can be asked instead.
func (c Config) canonicalFlags() string {
	var flags []string
	add := func(name, value string) {
		if value != "" {
			flags = append(flags, name+"="+value)
		}
	}
	if u, err := source.ParseDiscoveryURL(c.DiscoveryURL); err == nil {
		u.User, u.Host = nil, strings.ToLower(u.Host)
		add("discovery", u.String())
	}
	add("discovery-token", c.DiscoveryToken)
	add("discovery-endpoints", sortedList(c.DiscoveryEndpoints))
	add("discovery-srv", strings.ToLower(strings.TrimSuffix(c.SRVDomain, ".")))
	add("discovery-srv-name", strings.ToLower(c.SRVName))
	peerURLs, _ := source.ParseInitialCluster(c.InitialCluster) // Config.sources returns the error
	add("initial-cluster", sortedList(peerURLs))
	add("endpoints", sortedList(c.Endpoints))
	return cmp.Or(strings.Join(flags, " "), "default")
}

// updateFlags returns the flags of a cluster file as canonicalFlags would write them now. 0.1.0 kept the
// capital letters of hosts, which also affected the order of the peers.
func (c Config) updateFlags(saved string) string {
	var flags []string
	for flag := range strings.SplitSeq(saved, " ") {
		switch name, value, _ := strings.Cut(flag, "="); {
		case name == "discovery":
			flag = Config{DiscoveryURL: value}.canonicalFlags()
		case name == "initial-cluster":
			flag = Config{InitialCluster: value}.canonicalFlags()
		case name == "endpoints" && c.HasLastEndpoints:
			continue
		}
		flags = append(flags, flag)
	}
	if updated := strings.Join(flags, " "); updated == c.canonicalFlags() && updated != "default" {
		return updated
	}
	return saved
}

func sortedList(list []string) string { return strings.Join(slices.Sorted(slices.Values(list)), ",") }
