package discover

import (
	"context"
	"time"
)

// probation is how long the other sources can still replace a cluster that only Config.LastEndpoints have found. Until
// then it isn't saved: it may belong to another program, and ours may just be starting later than this machine.
const probation = 10 * time.Minute

func (s *search) isLastResort(source *Source) bool {
	return source.Name == SourceEndpoints && len(s.config.LastEndpoints) > 0
}

// excuseLastResort changes the state of last endpoints that belong to another cluster. They are no sign that ours
// was replaced.
func (s *search) excuseLastResort(source *Source) {
	for _, url := range source.URLs {
		if peer := s.answer(url, source.access); peer.State == PeerRefused {
			peer.State = PeerFailed
		}
	}
}

// beginProbation notes whether Config.LastEndpoints have chosen the cluster in a search.
func (f *Follower) beginProbation(s *search) {
	if f.pin != 0 || s.pinnedBy != pinnedByAnswer || len(s.config.LastEndpoints) == 0 || usedSource(s.sources) != SourceEndpoints {
		return
	}
	f.probationEnd.Store(new(time.Now().Add(probation)))
	s.log.Warn("no other source has found a member, using ETCD_ENDPOINTS", "url", s.found.URL, "cluster_id", s.found.ClusterID, "error", s.failure(),
		"hint", "if that is another program's cluster, remove the variable or add --strict-sources, and restart the proxy")
}

func (f *Follower) isOnProbation() bool {
	end := f.probationEnd.Load()
	return end != nil && time.Now().Before(*end)
}

// searchOtherSources returns a search in which they have found a cluster during the probation, or nil.
func (f *Follower) searchOtherSources(ctx context.Context) *search {
	if !f.isOnProbation() {
		return nil
	}
	config := *f.config.Load()
	config.LastEndpoints, config.BootstrapWait = nil, -1
	ctx, cancel := context.WithTimeout(ctx, othersTimeout)
	defer cancel()
	s := newSearch(config, 0, "")
	if s.resolve(ctx) != nil {
		return nil
	}
	f.probationEnd.Store(nil)
	f.noteSources(s)
	if s.found.ClusterID != f.pin {
		s.log.Error("ETCD_ENDPOINTS was another cluster, leaving it", "before", f.pin, "cluster_id", s.found.ClusterID, "source", f.Source(),
			"hint", "writes until now went to that cluster; remove the variable, or add --strict-sources")
	}
	return s
}
