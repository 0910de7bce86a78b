package discover

import (
	"context"
	"errors"

	"etcdops/discover/source"
)

// This file is about a cluster file that etcd's own proxy has left. It has neither flags nor a cluster ID, so only a
// configured source can show that it lists the cluster that the operator means.

// tryEtcdsList asks the peers in such a file if the sources have failed, and one of them vouches for it.
// Its result is like that of try.
func (s *search) tryEtcdsList(ctx context.Context) (over string) {
	file := &s.sources[0]
	if s.found != nil || s.waitsFor != nil || file.State != SourceNotUsed || s.file.Flags != "" {
		return ""
	}
	why := s.config.whySameCluster(s.sources, s.file.PeerURLs)
	if why == "" {
		return ""
	}
	file.Reason = s.filePath + " is from etcd's own proxy, and " + why
	over = s.try(ctx, file)
	if s.found != nil {
		s.log.Warn("using the member list of etcd's own proxy", "reason", why, "hint", "name a running member in the settings")
	}
	return over
}

// whySameCluster returns why failed sources mean the cluster with these peer URLs, or "" if they may mean a new one.
func (c Config) whySameCluster(sources []Source, peerURLs []string) string {
	others := c
	others.DiscoveryURL = ""
	for _, src := range sources {
		if src.State != SourceFailed {
			continue
		}
		if errors.Is(src.err, source.ErrTokenNotFound) && !others.NamesCluster() { // no cluster can form under that token
			return "the token of --discovery doesn't exist"
		}
		if peerURL := src.sharedPeer(peerURLs); peerURL != "" {
			return "--" + src.Name + " also names " + peerURL
		}
	}
	return ""
}
