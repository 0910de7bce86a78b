package promote

import (
	"maps"
	"slices"
	"strings"

	"etcdops/discover/remote"
	"etcdops/discover/source"
	"etcdops/promote/cluster"
)

// ClusterSettings returns the settings of a proxy that finds a member's cluster, by the names of their flags. It asks
// at these peer URLs, and at those that were known at the promotion.
func (p *Promoter) ClusterSettings(peerURLs []string) map[string]string {
	p.mu.Lock()
	defer p.mu.Unlock()
	plan := &p.journal.Plan
	settings := maps.Collect(maps.All(p.TLS))
	for name, value := range remote.TLSSettingsIn(p.MemberSettings(plan)) {
		if strings.HasPrefix(name, "peer-") { // see followAsMember
			settings[name] = value
		}
	}
	settings["initial-cluster"] = strings.Join(slices.Concat(peerURLs, []string{p.journal.InitialCluster}), ",")
	settings["cluster-id"] = plan.ClusterID.String()
	return settings
}

// MemberURLs returns URLs of the other members without asking them: their last known client URLs if the agent is
// running, and then the peer URLs at the time of the promotion.
func (p *Promoter) MemberURLs() (urls []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.journal == nil {
		return nil
	}
	if p.Follower != nil {
		urls = cluster.ClientURLs(p.Follower.Last().Members, p.journal.MemberID)
	}
	peers, _ := source.ParseInitialCluster(p.journal.InitialCluster) // the promotion has written it
	return append(urls, peers...)
}
