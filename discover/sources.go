package discover

import (
	"context"
	"errors"
	"io/fs"
	"slices"
	"strings"

	"etcdops/discover/choice"
	"etcdops/discover/source"
)

// The names of the sources. The first four are flags of etcd, and the fifth is a flag of etcdctl.
const (
	SourceDiscovery      = "discovery"
	SourceDiscoveryToken = "discovery-token"
	SourceDiscoverySRV   = "discovery-srv"
	SourceInitialCluster = "initial-cluster"
	SourceEndpoints      = "endpoints"
	SourceDefault        = "default"
	SourceClusterFile    = "cluster file"
)

// SourceFlags are the flags that say where the cluster is. Each is named like its source. A new source needs an entry
// here, in Config.sources and, if it must be read, in readSource; a field of Config, which NamesCluster,
// canonicalFlags and valuesOf read; and its flag in commands/config/options.go.
var SourceFlags = []string{SourceDiscovery, SourceDiscoveryToken, SourceDiscoverySRV, SourceInitialCluster, SourceEndpoints}

// sources returns choice.Known.Sources. The error is a *prose.Problem.
func (c Config) sources() (sources []choice.Source, _ error) {
	if c.DiscoveryURL != "" {
		sources = append(sources, c.peerSource(SourceDiscovery, choice.LookedUp, nil))
	}
	if c.DiscoveryToken != "" {
		sources = append(sources, c.peerSource(SourceDiscoveryToken, choice.LookedUp, nil))
	}
	if c.SRVDomain != "" {
		sources = append(sources, c.peerSource(SourceDiscoverySRV, choice.LookedUp, nil))
	}
	if strings.TrimSpace(c.InitialCluster) != "" {
		peerURLs, err := source.ParseInitialCluster(c.InitialCluster)
		if err != nil {
			return nil, err
		}
		sources = append(sources, c.peerSource(SourceInitialCluster, choice.Static, peerURLs))
	}

	switch {
	case len(c.LastEndpoints) > 0:
		sources = append(sources, clientSource(SourceEndpoints, choice.LastResort, slices.Concat(c.Endpoints, c.LastEndpoints)))
	case len(c.Endpoints) > 0:
		sources = append(sources, clientSource(SourceEndpoints, choice.Static, c.Endpoints))
	case len(sources) == 0:
		sources = append(sources, c.peerSource(SourceDefault, choice.Default, defaultPeerURLs))
	}
	return sources, nil
}

func (c Config) peerSource(name string, kind choice.SourceKind, peerURLs []string) choice.Source {
	return choice.Source{Name: name, Kind: kind, URLs: peerURLs, Given: c.Endpoints}
}

func clientSource(name string, kind choice.SourceKind, clientURLs []string) choice.Source {
	return choice.Source{Name: name, Kind: kind, URLs: clientURLs, Access: choice.Access{IsClient: true}, Given: clientURLs, Assumed: clientURLs}
}

// readSource replies to choice.ReadSource.
func (s *search) readSource(ctx context.Context, q choice.Question) (found choice.Source, _ choice.SourceCode) {
	report := new(Source)
	s.reports[q.Source] = report
	if q.Source == SourceDiscoverySRV {
		found, report.err = s.config.readSRV(ctx, report)
	} else {
		found, report.err = s.config.readRegistry(ctx, q, report)
	}

	switch {
	case report.err == nil:
		return found, ""
	case errors.As(report.err, new(*source.WaitingError)):
		return found, choice.Waiting
	case errors.Is(report.err, source.ErrTokenNotFound) && q.Source == SourceDiscovery:
		return found, choice.TokenGone
	}
	return found, choice.Unreadable
}

// readSRV returns the source with the URLs in the SRV records, and adds these records to its report. Client ports are
// used like --endpoints.
func (c Config) readSRV(ctx context.Context, report *Source) (found choice.Source, err error) {
	found = c.peerSource(SourceDiscoverySRV, choice.LookedUp, nil)
	if report.DNS, found.URLs, err = source.LookUpSRV(ctx, c.SRVDomain, c.SRVName); err != nil {
		return found, err
	}

	conf := c.PeerTLS
	if source.HasClientPorts(report.DNS) {
		conf = c.Members.TLS
		found = clientSource(SourceDiscoverySRV, choice.LookedUp, found.URLs)
	}
	if conf == nil || conf.RootCAs == nil {
		// An attacker who can forge SRV records could point them to a host with a valid certificate
		// of its own. So unless the operator has set a CA, the certificate must be for the domain
		// (server/embed/config.go, PeerURLsMapAndToken).
		found.ServerName = strings.TrimSuffix(c.SRVDomain, ".")
	}
	return found, nil
}

// readRegistry waits until the cluster has bootstrapped. It returns the source with the peers in the registry, and adds
// the registry to its report.
func (c Config) readRegistry(ctx context.Context, q choice.Question, report *Source) (found choice.Source, err error) {
	service := c.Service()
	if q.Source == SourceDiscoveryToken {
		service.URL = ""
	}
	if q.HasClusterFile && c.BootstrapWait == 0 {
		// Don't wait for a registry that has lost entries. The members of the known cluster may
		// come back, and the next refresh asks them.
		c.BootstrapWait = -1
	}

	found = c.peerSource(q.Source, choice.LookedUp, nil)
	found.IsRegistry = true
	if report.Registry, err = service.Await(ctx, c.BootstrapWait, c.Waiting); err == nil {
		report.Reason = report.Registry.Progress()
		found.URLs, err = report.Registry.PeerURLs()
	}
	return found, err
}

// readFile replies to choice.ReadFile.
func (s *search) readFile() choice.File {
	var path string
	var saved clusterFile
	var err error
	for _, path = range []string{s.config.ClusterFile, clusterFilePath(s.config.DataDir)} {
		if path != "" {
			if saved, err = readClusterFile(path); !errors.Is(err, fs.ErrNotExist) {
				break
			}
		}
	}
	if path == "" || errors.Is(err, fs.ErrNotExist) {
		return choice.File{Path: path}
	}

	saved.Flags = s.config.updateFlags(saved.Flags)
	s.reports[SourceClusterFile] = &Source{File: saved.report(path), err: err}
	file := choice.File{State: choice.ForOtherFlags, Path: path, List: saved.list(), Past: saved.past(), Registered: saved.Registered}
	file.Pin = choice.Pin{ID: saved.ClusterID, By: choice.ByFile, Path: path, Basis: saved.Basis, StrayOf: saved.StrayOf, FoundAt: saved.FoundAt}
	switch {
	case err != nil:
		file.State = choice.BadFile
	case saved.Flags == "":
		file.State = choice.FromEtcd
	case saved.Flags == s.config.canonicalFlags():
		file.State = choice.ForSameFlags
		if len(saved.Endpoints) == 0 { // older files don't list them
			saved.Endpoints = s.config.Endpoints
		}
		if s.savesWrongLocalhost(saved) {
			saved.PeerURLs = nil
		}
	}
	file.Source = saved.source()
	return file
}
