package health

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestToProbe(t *testing.T) {
	for _, test := range []struct {
		description, versions string
		want                  bool
	}{
		{"3", "3.4.23 3.4.23 3.5.16", true},
		{"3", "3.5.35 3.5.30 3.5.40", true},
		{"1", "3.5.2", true},
		{"3; all no-status", "3.5.35 3.5.35 3.5.35", true},
		{"3", "3.5.3 3.5.5 3.5.5", false},
		{"3", "3.5.5 3.5.5 3.5.4", false},
		{"3", "3.5.35 3.5.35 3.6.1", false},
		{"3", "3.7.5 3.7.5 3.7.5", false},
		{"3; m3 stopped", "3.5.35 3.5.35", false},
		{"3; m1 leaderless", "3.5.35 3.5.35 3.5.35", false},
		{"3; all leaderless", "3.5.35 3.5.35 3.5.35", false},
		{"3; all NOSPACE m1", "3.5.35 3.5.35 3.5.35", false},
		{"3; m2 follows m2; m3 follows m2", "3.5.35 3.5.35 3.5.35", false},
		{"3; all no-status; all no-metrics; all no-peer-link", "3.5.35 3.5.35 3.5.35", false},
	} {
		e := evidenceOf(t, test.description)
		for n, version := range strings.Fields(test.versions) {
			e.Members[n].Version = version
		}
		if got := Judge(e).ToProbe(); (got != nil) != test.want || (got != nil && got.Name != "m1") {
			t.Errorf("%+v: got %+v", test, got)
		}
	}
}

// After a proxy's writes have timed out, only a probe lets the verdict say that writes work.
func TestVerdictAfterTimeouts(t *testing.T) {
	for _, test := range []struct {
		description, version string
		age                  time.Duration
		probe                *WriteProbe
		doubts               bool
	}{
		{"3", "3.7.5", time.Second, nil, true},
		{"3", "3.7.5", time.Second, &WriteProbe{Done: true}, false},
		{"3; all no-status; all no-metrics; all no-peer-link", "3.5.35", time.Second, nil, true},
		{"3; m3 stopped", "3.5.4", time.Second, nil, true},
		{"3", "3.5.4", time.Hour, nil, false},
	} {
		e := evidenceOf(t, test.description)
		e.TimedOut, e.Probe = new(e.At.Add(-test.age)), test.probe
		for n := range e.Members {
			e.Members[n].Version = test.version
		}
		v := Judge(e)
		if v.ToProbeAfterTimeouts() == nil || !v.Writes() || strings.Contains(v.String(), "timed out") != test.doubts {
			t.Errorf("%+v: %s", test, v)
		}
	}
}

func TestVerdictAfterProbe(t *testing.T) {
	const fine = "good: 3 members, all healthy. Writes survive the loss of 1."
	for _, test := range []struct {
		version string
		probe   *WriteProbe
		want    string
	}{
		{"3.5.35", nil, fine},
		{"3.5.35", &WriteProbe{Done: true}, fine},
		{"3.6.1", &WriteProbe{}, fine},
		{"3.5.4", &WriteProbe{}, fine + " Not checked: a write."},
		{"3.5.35", &WriteProbe{Done: true, Failure: "why"}, "failing: Writes fail: reads work, but a request that goes through the log has failed at the leader (why)."},
	} {
		e := evidenceOf(t, "3")
		e.Probe = test.probe
		for n := range e.Members {
			e.Members[n].Version = test.version
		}
		if v := Judge(e); fmt.Sprintf("%s: %s", v.State, v) != test.want {
			t.Errorf("%+v: got %s: %s", test, v.State, v)
		}
	}
}
