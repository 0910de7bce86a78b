package config

import (
	"cmp"
	"errors"
	"log/slog"
	"slices"
	"strings"

	"etcdops/commands/console"
	"etcdops/discover"
	"etcdops/discover/member"
	"etcdops/discover/prose"
	"etcdops/discover/remote"
	"etcdops/discover/source"
	"etcdops/promote/etcd"
)

// Discovery returns the configuration for finding the cluster and connecting to it.
func (c *Config) Discovery(t *TLS, logger *slog.Logger) discover.Config {
	sources := c.Sources
	sources.DataDir, sources.DialTimeout, sources.Logger = c.DataDir, c.DialTimeout, logger
	sources.PeerTLS, sources.DiscoveryTLS, sources.ExplainPeer = t.Peers, t.Discovery, c.Explain(Peers, t.Peers)
	sources.Members = remote.Access{
		TLS: t.Members, Settings: c.TLSSettings(), Explain: c.Explain(Members, t.Members), DialTimeout: c.DialTimeout,
		OnlyTLS: len(sources.Endpoints) > 0 && !slices.ContainsFunc(sources.Endpoints, func(raw string) bool { return !member.UsesTLS(raw) }),
	}
	sources.Origins = map[string]discover.Origin{}
	for _, name := range discover.SourceFlags {
		sources.Origins[name] = cmp.Or(c.values[name].Origin, c.values[etcd.Variable(name)].Origin) // see SetLastResortAside
	}
	return sources
}

// KeepSources removes the sources that were set in another way. Their endpoints stay, but only as another way to the same
// cluster.
func (c *Config) KeepSources(by discover.SetBy) {
	d := &c.Sources
	isKept := func(field any) bool { return c.values[c.nameOf(field)].Origin.SetBy == by }
	for _, field := range []*string{&d.DiscoveryURL, &d.DiscoveryToken, &d.SRVDomain, &d.InitialCluster} {
		if !isKept(field) {
			*field = ""
		}
	}
	if !isKept(&d.Endpoints) {
		d.Endpoints, d.LastEndpoints = nil, slices.Concat(d.Endpoints, d.LastEndpoints)
	}
}

func hasSeveralURLs(text string) bool { return strings.Count(text, "://") > 1 }

// checkSources returns an error if the setting of a source is invalid. Such a source must not be skipped,
// because the next one could belong to another cluster.
func (c *Config) checkSources() error {
	d := &c.Sources
	parseEndpoint := func(raw string) error { _, err := source.ParseEndpoint(raw, false); return err }
	for _, check := range []struct {
		field  any
		values []string
		parse  func(string) error
	}{
		{&d.DiscoveryURL, []string{d.DiscoveryURL}, func(raw string) error { _, err := source.ParseDiscoveryURL(raw); return err }},
		{&d.DiscoveryProxy, []string{d.DiscoveryProxy}, func(raw string) error { _, err := source.ParseDiscoveryProxy(raw); return err }},
		{&d.SRVDomain, []string{d.SRVDomain}, source.ParseSRVDomain},
		{&d.InitialCluster, []string{d.InitialCluster}, func(raw string) error { _, err := source.ParseInitialCluster(raw); return err }},
		{&d.DiscoveryEndpoints, d.DiscoveryEndpoints, parseEndpoint},
		{&d.Endpoints, d.Endpoints, parseEndpoint},
	} {
		for _, value := range check.values {
			if bad, ok := errors.AsType[*prose.Problem](check.parse(value)); ok && value != "" {
				return c.Bad(check.field, bad.Hint, "%s", bad.Message)
			}
			if slices.ContainsFunc(SplitList(value), hasSeveralURLs) || (check.field != &d.InitialCluster && hasSeveralURLs(value)) {
				return c.Bad(check.field, "put commas between the URLs of a list; --discovery and --discovery-proxy take only one", "one URL contains another")
			}
		}
	}

	for i, endpoint := range d.Endpoints {
		d.Endpoints[i], _ = source.ParseEndpoint(endpoint, c.memberFiles().isSet())
	}

	switch {
	case strings.HasPrefix(d.DiscoveryToken, "/"):
		return c.Bad(&d.DiscoveryToken, "use only the TOKEN of the key /_etcd/registry/TOKEN", "%q is a key, not a token", d.DiscoveryToken)
	case d.DiscoveryToken != "" && len(d.DiscoveryEndpoints) == 0:
		return c.Requires(&d.DiscoveryToken, &d.DiscoveryEndpoints)
	case d.DiscoveryToken == "" && len(d.DiscoveryEndpoints) > 0:
		return c.Requires(&d.DiscoveryEndpoints, &d.DiscoveryToken)
	case d.SRVName != "" && d.SRVDomain == "":
		return c.Requires(&d.SRVName, &d.SRVDomain)
	case d.SRVName != "" && (strings.Contains(d.SRVName, ".") || source.ParseSRVDomain(d.SRVName) != nil):
		return c.Bad(&d.SRVName, "use only the NAME of records such as _etcd-server-NAME._tcp", "%q can't be part of a DNS name", d.SRVName)
	}

	switch c.clusterID {
	case "": // the ID isn't set
	case "any":
		d.AnyCluster = true
	default:
		var err error
		if d.ClusterID, err = ParseClusterID(c.clusterID); err != nil {
			return c.Bad(&c.clusterID, console.Hint(err), "%w", err)
		}
	}
	return nil
}
