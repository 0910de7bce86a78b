package discover

import (
	"context"
	"slices"

	"etcdops/discover/member"
	"etcdops/discover/source"
)

// Precedence says what the configured sources find now, without the cluster file.
type Precedence struct {
	Source    string           `json:"source"`     // the source that wins; "" if none finds a cluster
	ClusterID member.ClusterID `json:"cluster_id"` // the ID of the cluster that Source finds
	Sources   []RankedSource   `json:"sources"`
	Peers     []PeerAnswer     `json:"peers"`
	FirstPeer string           `json:"first_peer"` // the URL that has returned the member list, or ""
}

// RankedSource is a source with its setting, and its place in the order of precedence.
type RankedSource struct {
	Rank int `json:"rank"` // the place in the order, starting at 1
	Source
	Values []string `json:"values"` // the values of the setting, without passwords
	Origin
}

// Origin says where a setting is from. It is empty for a setting that isn't set.
type Origin struct {
	SetBy      SetBy  `json:"set_by,omitempty"`
	ConfigFile string `json:"config_file,omitempty"` // only for SetByFile
}

// SetBy is a kind of Origin.
type SetBy string

// The kinds.
const (
	SetByFlag     SetBy = "flag"
	SetByVariable SetBy = "variable"
	SetByFile     SetBy = "file"
)

// TryPrecedence begins to search without the cluster file, if the config has one, so that this search and Resolve wait for a
// dead machine at the same time. It returns a function that takes the result of Resolve for that config. Like Resolve, it
// changes nothing.
func TryPrecedence(ctx context.Context, config Config) func(*Resolution) *Precedence {
	withoutFile := make(chan *Resolution, 1)
	if config.DataDir != "" || config.ClusterFile != "" {
		config.DataDir, config.ClusterFile = "", ""
		config.BootstrapWait, config.CompareLists = -1, false
		if config.PinnedBy != "" { // only --cluster-id is a setting
			config.ClusterID = 0
		}
		go func() {
			r, _ := Resolve(ctx, config) // r.Sources has the causes of a failure
			withoutFile <- r
		}()
	}
	return func(r *Resolution) *Precedence {
		if r.UsedSource() == SourceClusterFile {
			r = <-withoutFile
		}
		return config.precedenceOf(r)
	}
}

// precedenceOf returns the Precedence for a search that hasn't used the cluster file.
func (c Config) precedenceOf(r *Resolution) *Precedence {
	p := &Precedence{Source: r.UsedSource(), ClusterID: r.ClusterID, Peers: r.Peers, FirstPeer: r.firstPeer}
	for i, src := range r.Sources[1:] {
		ranked := RankedSource{Rank: i + 1, Source: src}
		if src.State != SourceNotSet {
			ranked.Values, ranked.Origin = c.valuesOf(&src), c.Origins[src.Name]
		}
		p.Sources = append(p.Sources, ranked)
	}
	return p
}

// valuesOf returns the setting of a source that is set.
func (c Config) valuesOf(src *Source) []string {
	switch src.Name {
	case SourceDiscovery:
		u, _ := source.ParseDiscoveryURL(c.DiscoveryURL)
		return []string{u.Redacted()}
	case SourceDiscoveryToken:
		return []string{c.DiscoveryToken}
	case SourceDiscoverySRV:
		return []string{c.SRVDomain}
	}
	return slices.Clone(src.URLs)
}
