package h2

import (
	"time"

	"etcdops/proxy/stats"
)

// countLatency counts how long the member has had the whole request. The caller must hold s.mu.
func (s *stream) countLatency() {
	if s.member != nil && s.end {
		s.member.c.member.ep.Latency.Add(stats.TimedCall(s.call), time.Since(s.began)-s.asked)
	}
}
