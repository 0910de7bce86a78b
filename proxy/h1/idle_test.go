package h1

import (
	"slices"
	"testing"
	"time"
)

func TestProbeVisitsOnlyIdleConnections(t *testing.T) {
	r, now := &Relay{}, time.Now()
	p := r.pool(nil)
	p.all[nil] = struct{}{} // stands for the busy connections: a visit panics
	var closed []time.Duration
	for _, age := range []time.Duration{3, 2, 1} {
		p.idle = append(p.idle, &memberConn{since: now.Add(-age), cancel: func(error) { closed = append(closed, age) }})
	}
	r.ProbeConnections(now.Add(-1))
	if !slices.Equal(closed, []time.Duration{3, 2}) || len(p.idle) != 1 {
		t.Errorf("closed those of age %v, and kept %d", closed, len(p.idle))
	}
}
