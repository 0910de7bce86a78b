package diagnosis

import (
	"io/fs"
	"slices"
	"time"

	"etcdops/commands/lookup"
	"etcdops/discover/access"
	"etcdops/discover/health"
	"etcdops/discover/prose"
	"etcdops/promote"
	"etcdops/proxy/admin"
)

// Agent is the diagnosis of this machine's proxy or promoted member.
type Agent struct {
	Cluster *Cluster // it has no members if the agent has found none

	Ready     bool // as /readyz reports it
	OwnSilent bool // see health.Own.Silent
	// LendsCertificate means that clients without a certificate get into a cluster that requires one.
	LendsCertificate bool

	Lockout      *admin.CertificateFile  // the certificate whose dates leave clients no URL at which they can connect, or nil
	LockoutFile  *prose.Problem          // likewise, for a file that a member's etcd can't use
	ToRenew      []admin.CertificateFile // the certificates that expire soon, or aren't valid now
	NeedsRestart bool                    // the member's etcd has outdated CAs, and could load the new ones
}

// OfAgent judges an agent's answers, and completes the evidence about its cluster.
func OfAgent(answers *lookup.Status) *Agent {
	a := &Agent{Cluster: &Cluster{Verdict: health.Judge(health.Evidence{})}, Ready: len(answers.Status.NotReady) == 0}
	if answers.Cluster != nil {
		a.Cluster = OfCluster(answers.Cluster)
	}

	own := a.Cluster.Evidence().Own
	a.OwnSilent = own != nil && own.Silent
	wantsCertificate := slices.ContainsFunc(a.Cluster.Members, func(m health.Row) bool { return m.WantsCertificate })
	a.LendsCertificate = wantsCertificate && len(answers.Status.OpenURLs) > 0
	if own != nil && slices.ContainsFunc(a.Cluster.Members, func(m health.Row) bool { return m.WantsCertificate && m.ID != own.ID }) {
		a.judgeOpenURLs(&answers.Status)
	}
	a.judgeFiles(answers)
	return a
}

// judgeOpenURLs judges a member whose cluster requires certificates. If that began after the member's start, its etcd
// still serves the URLs that the next start closes.
func (a *Agent) judgeOpenURLs(st *admin.Status) {
	open := access.Policy{OpenTo: st.OpenTo, SocketMode: fs.ModePerm}.Forbidden(st.OpenURLs...)
	if st.OpenTo == "" || len(open) == 0 {
		return
	}
	a.Ready, st.RefusedHint = false, "restart the member to close that URL; to serve its clients, first see docs/security.md"
	st.NotReady = append(st.NotReady, prose.F("%s, so anybody who can connect there gets in", access.Problem(open...)))
}

// judgeFiles judges this machine's TLS files.
func (a *Agent) judgeFiles(answers *lookup.Status) {
	stats, urls := &answers.Stats, answers.Status.ListenClientURLs
	if answers.State.Phase.IsMember() {
		urls = slices.Concat(urls, answers.State.Plan.MoreClientURLs)
		a.NeedsRestart = len(stats.ChangedCAFiles) > 0 && len(stats.UnusableCAFiles) == 0
	}

	hasPlainURL := slices.ContainsFunc(urls, func(raw string) bool { return !promote.IsSecure(raw) })
	if !hasPlainURL {
		a.LockoutFile = stats.RefusesClients
	}
	for _, c := range stats.CertificateFiles {
		if a.Lockout == nil && c.Use == admin.Listener && c.IsFatal() && !hasPlainURL {
			a.Lockout = &c
		}
		if c.IsPremature() || !time.Now().Before(c.WarnAt) {
			a.ToRenew = append(a.ToRenew, c)
		}
	}
}

// IsHealthy reports whether nothing is known to fail, here or in the cluster.
func (a *Agent) IsHealthy() bool { return a.Check() == Passed && a.Cluster.IsHealthy() }

// Check returns the result of "status --check": Passed, LockedOut, NotReady, WritesFail or OwnSilent.
func (a *Agent) Check() Result {
	switch {
	case a.Lockout != nil, a.LockoutFile != nil:
		return LockedOut
	case !a.Ready:
		return NotReady
	case !a.Cluster.Writes():
		return WritesFail
	case a.OwnSilent:
		return OwnSilent
	}
	return Passed
}
