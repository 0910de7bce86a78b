package recovery

import (
	"errors"
	"strings"
	"testing"

	"etcdops/discover/health"
	"etcdops/discover/member"
	"etcdops/promote/etcd"
)

func TestCheckVoters(t *testing.T) {
	at := func(index uint64, revision int64) func(*health.Row) {
		return func(m *health.Row) { m.Status, m.RaftIndex, m.Revision = member.Unhealthy, index, revision }
	}
	var own health.Row
	own.ID, own.Name, own.RaftIndex, own.Revision, own.ClientURLs = 1, "m1", 10, 5, []string{"https://localhost:2379"}
	for name, test := range map[string]struct {
		change func(*health.Row)
		want   string // the code, and who has the newest data
	}{
		"stopped":                    {func(m *health.Row) { m.Problem = health.Stopped }, ""},
		"switched off":               {func(m *health.Row) { m.Problem = health.NoConnection }, ""},
		"another cluster":            {func(m *health.Row) { m.OtherClusterID = 7 }, ""},
		"a learner that is ahead":    {func(m *health.Row) { at(11, 5)(m); m.Role = health.RoleLearner }, "voter_runs m2"},
		"a learner that serves":      {func(m *health.Row) { at(10, 5)(m); m.Role, m.Serves = health.RoleLearner, true }, ""},
		"a learner with auth":        {func(m *health.Row) { at(0, 0)(m); m.Role = health.RoleLearner }, "voter_runs"},
		"a proxy at its address":     {func(m *health.Row) { m.Problem, m.PeerClosed = health.Hangs, true }, ""},
		"our own port hangs":         {func(m *health.Row) { m.Problem, m.ClientURLs = health.Hangs, own.ClientURLs }, ""},
		"serves":                     {func(m *health.Row) { m.Status, m.Serves = member.Healthy, true }, "has_quorum"},
		"ahead":                      {at(11, 5), "voter_runs m2"},
		"equal":                      {at(10, 5), "voter_runs m1"},
		"ahead, with auth":           {at(0, 6), "voter_runs m2"},
		"only at its peer port":      {func(m *health.Row) { m.PeerAnswers = true }, "voter_runs"},
		"frozen":                     {func(m *health.Row) { m.Problem = health.Hangs }, "voter_runs"},
		"has an unknown certificate": {func(m *health.Row) { m.Problem = health.ItsCertificate }, "voter_runs"},
		"wants another certificate":  {func(m *health.Row) { m.Problem = health.OurCertificate }, "voter_runs"},
	} {
		var other health.Row
		other.ID, other.Name, other.Role, other.Status = 2, "m2", health.RoleVoter, member.Unreachable
		test.change(&other)
		got := ""
		if e, ok := errors.AsType[*RefusedError](checkVoters(own, health.Rows{other})); ok {
			got = strings.TrimSpace(string(e.Code) + " " + e.Newest)
		}
		if got != test.want {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}

func TestCheckVersion(t *testing.T) {
	for _, test := range []struct {
		data, program string
		isOwn, fits   bool
	}{
		{"3.4", "3.4.23", false, true},
		{"3.5", "3.4.23", true, false},
		{"3.5", "3.6.1", false, false},
		{"3.5", "3.6.1", true, true},
		{"3.5", "3.7.0", true, false},
		{"", "3.4.23", false, false},
		{"", "3.5.1", false, true},
		{"3.3", "3.3.27", false, false},
		{"4.0", "4.0.0", false, false},
	} {
		if err := checkVersion(test.data, etcd.Binary{Version: test.program}, test.isOwn); (err == nil) != test.fits {
			t.Errorf("%+v: got %v", test, err)
		}
	}
}
