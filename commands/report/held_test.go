package report

import (
	"strings"
	"testing"
	"time"

	"etcdops/proxy/admin"
)

// "None failed" needs the time in which a lost write would have failed.
func TestHeldWrites(t *testing.T) {
	now := time.Now()
	for _, c := range []struct {
		cause       string
		ago         time.Duration
		lastFailure *time.Time
		want        string
	}{
		{"leader_stopped", 12 * time.Minute, nil, "12m ago, the leader m2 stopped: 41 writes waited up to 38 ms, and none failed."},
		{"member_stopped", 12 * time.Minute, new(now.Add(-time.Hour)), "m2 stopped: 41 writes waited up to 38 ms, and none failed."},
		{"member_lost", 12 * time.Minute, new(now.Add(-11 * time.Minute)), "m2 stopped serving: 41 writes waited up to 38 ms."},
		{"no_answer", -time.Hour, nil, "no leader answered at m2: 41 writes waited up to 38 ms, and none has failed so far."},
	} {
		held := &admin.HeldWrites{Last: &admin.HoldEvent{At: now.Add(-c.ago), Cause: c.cause, Member: "m2", Writes: 41, MaxWait: 0.0375}}
		if got := heldWrites(held, &admin.Failures{Last: c.lastFailure}); !strings.HasSuffix(got, c.want) {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
	if got := heldWrites(nil, nil) + heldWrites(&admin.HeldWrites{}, nil); got != "" {
		t.Errorf("got %q", got)
	}
}
