package promote

import (
	"maps"
	"slices"
	"strings"

	"etcdops/discover"
	"etcdops/promote/cluster"
)

// The settings with which a command can connect to the members in the agent's place.
var (
	clientTLSSettings = []string{"cacert", "trusted-ca-file", "cert-file", "key-file", "client-cert-file", "client-key-file", "ETCD_CACERT", "ETCD_CERT", "ETCD_KEY"}
	peerTLSSettings   = []string{"peer-trusted-ca-file", "peer-cert-file", "peer-key-file", "peer-client-cert-file", "peer-client-key-file", "peer-auto-tls"}
)

// ClusterSettings returns the settings of a proxy that finds a member's cluster, by the names of their flags. It asks
// at these peer URLs, and at those that were known at the promotion.
func (p *Promoter) ClusterSettings(peerURLs []string) map[string]string {
	p.mu.Lock()
	defer p.mu.Unlock()
	plan := &p.journal.Plan
	settings := only(p.proxySettings(), clientTLSSettings)
	maps.Copy(settings, only(p.MemberSettings(plan), peerTLSSettings))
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
	peers, _ := discover.ParseInitialCluster(p.journal.InitialCluster) // the promotion has written it
	return append(urls, peers...)
}

// proxySettings returns Settings, and the TLS files that etcd has no flags for.
func (p *Promoter) proxySettings() map[string]string {
	settings := map[string]string{"cacert": p.CAFile, "ETCD_CACERT": p.LastResort.CA, "ETCD_CERT": p.LastResort.Cert, "ETCD_KEY": p.LastResort.Key}
	maps.Copy(settings, p.Settings)
	return settings
}

// only returns the settings with these names that have a value.
func only(settings map[string]string, names []string) map[string]string {
	chosen := maps.Clone(settings)
	maps.DeleteFunc(chosen, func(name, value string) bool { return value == "" || !slices.Contains(names, name) })
	return chosen
}
