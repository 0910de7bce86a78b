package discover

import (
	"context"
	"errors"
	"slices"
)

// This file is about a cluster file that etcd's own proxy has left. It has neither flags nor a cluster ID, so only a
// configured source can show that it lists the cluster that the operator means.

// tryEtcdsList asks the peers in such a file in place of a source that has failed, if that source vouches for it.
// Its result is like that of try.
func (s *search) tryEtcdsList(ctx context.Context, failed *Source) (over string) {
	file := &s.sources[0]
	if file.State != SourceNotUsed || s.file.Flags != "" {
		return ""
	}
	why := s.config.whySameCluster(failed, s.file.PeerURLs)
	if why == "" {
		return ""
	}
	file.Reason = s.filePath + " is from etcd's own proxy, and " + why
	if over = s.try(ctx, file); s.found != nil {
		s.log.Warn("using the member list of etcd's own proxy", "reason", why, "hint", "name a running member in the settings")
	}
	return over
}

// whySameCluster returns why a failed source means the cluster with these peer URLs, or "" if it may mean a new one.
func (c Config) whySameCluster(failed *Source, peerURLs []string) string {
	for _, peerURL := range failed.URLs {
		if slices.Contains(peerURLs, peerURL) && !slices.Contains(defaultPeerURLs, peerURL) { // any cluster may have those
			return "--" + failed.Name + " also names " + peerURL
		}
	}
	others := c
	others.DiscoveryURL = ""
	if errors.Is(failed.err, errTokenNotFound) && !others.NamesCluster() { // no cluster can form under that token
		return "the token of --discovery doesn't exist"
	}
	return ""
}
