package diagnosis

import (
	"testing"
	"time"

	"etcdops/commands/lookup/ask"
	"etcdops/discover/health"
	"etcdops/discover/member"
	"etcdops/discover/prose"
	"etcdops/promote"
	"etcdops/proxy/admin"
)

// healthyAnswers returns the answers of an agent with an https URL, whose cluster has one healthy member.
func healthyAnswers() *ask.Status {
	s := &ask.Status{Cluster: new(ask.Members)}
	s.Status.ListenClientURLs = []string{"https://127.0.0.1:2379"}
	s.Cluster.Evidence.Members = health.Rows{{ID: 1, Name: "m1", Role: health.RoleVoter, Status: member.Healthy, Serves: true}}
	return s
}

// A changed CA file only calls for a restart if etcd could load all its CA files.
func TestNeedsRestart(t *testing.T) {
	s := healthyAnswers()
	s.State.Phase, s.State.Plan = promote.PhaseMember, new(promote.Plan)
	s.Stats.ChangedCAFiles = []string{"peer-ca.crt"}
	if !OfAgent(s).NeedsRestart {
		t.Error("a changed file needs no restart")
	}
	s.Stats.UnusableCAFiles = []prose.Problem{{Message: "ca.crt has a key"}}
	if OfAgent(s).NeedsRestart {
		t.Error("a restart is due, although etcd wouldn't start")
	}
}

func TestChecks(t *testing.T) {
	expired := []admin.CertificateFile{{Use: admin.Listener, NotAfter: time.Now().Add(-time.Hour)}}
	early := admin.CertificateFile{Use: admin.Listener, IsCA: true, NotBefore: time.Now().Add(time.Hour), NotAfter: time.Now().Add(2 * time.Hour)}
	for name, test := range map[string]struct {
		change                   func(*ask.Status)
		status, members, mayStop Result
	}{
		"healthy":   {func(*ask.Status) {}, Passed, Passed, Passed},
		"not ready": {func(s *ask.Status) { s.Status.NotReady = []prose.Text{"draining"} }, NotReady, Passed, Passed},
		"expired":   {func(s *ask.Status) { s.Stats.CertificateFiles = expired }, LockedOut, Passed, Passed},
		"expired, beside a plain URL": {func(s *ask.Status) {
			s.Stats.CertificateFiles = expired
			s.Status.ListenClientURLs = append(s.Status.ListenClientURLs, "http://127.0.0.1:2378")
		}, Passed, Passed, Passed},
		"issuer not valid yet": {func(s *ask.Status) {
			s.Stats.CertificateFiles = []admin.CertificateFile{early}
			s.Stats.CertificateFiles[0].IsAwaited = true
		}, LockedOut, Passed, Passed},
		"early renewal of a CA":   {func(s *ask.Status) { s.Stats.CertificateFiles = []admin.CertificateFile{early} }, Passed, Passed, Passed},
		"etcd refuses clients":    {func(s *ask.Status) { s.Stats.RefusesClients = new(prose.Problem) }, LockedOut, Passed, Passed},
		"another fault in a file": {func(s *ask.Status) { s.Stats.TLSWarnings = []prose.Problem{{}} }, Passed, Passed, Passed},
		"own member silent":       {func(s *ask.Status) { s.Cluster.Own = &health.Own{ID: 1, Silent: true} }, OwnSilent, Passed, Passed},
		"member down": {func(s *ask.Status) {
			m := &s.Cluster.Evidence.Members[0]
			m.Status, m.Serves = member.Unreachable, false
		}, WritesFail, Unhealthy, Passed},
		"another user":  {func(s *ask.Status) { s.Cluster.Limit = health.NeedsLogin }, Passed, Limited, Limited},
		"a hidden list": {func(s *ask.Status) { s.Cluster.ListUnconfirmed = true }, Passed, Passed, Unconfirmed},
		"no list after a login": {func(s *ask.Status) {
			s.Cluster.ListUnconfirmed = true
			s.Cluster.Login.Name = "root"
		}, Passed, Unconfirmed, Unconfirmed},
	} {
		answers := healthyAnswers()
		test.change(answers)
		a := OfAgent(answers)
		got := [3]Result{a.Check(), a.Cluster.Check(), a.Cluster.CheckEvidence(a.Cluster.Members)}
		if want := [3]Result{test.status, test.members, test.mayStop}; got != want {
			t.Errorf("%s: got %v, want %v", name, got, want)
		}
	}
}
