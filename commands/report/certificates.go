package report

import (
	"slices"

	"github.com/dustin/go-humanize/english"

	"etcdops/commands/console"
	"etcdops/discover/health"
	"etcdops/discover/member"
	"etcdops/discover/prose"
	"etcdops/proxy/admin"
)

// lockoutCause says what locks clients out. The first step of the advice names the file.
func (r *Status) lockoutCause() string {
	switch {
	case r.CertificateNotYetValid:
		return "a certificate isn't valid yet"
	case r.CertificateExpired:
		return "a certificate has expired"
	}
	return "etcd can't use a TLS file"
}

// adviseOnFiles adds the advice about this machine's TLS files. It is a warning unless clients can't connect.
func (r *Status) adviseOnFiles(a *adviser) {
	d := r.diagnosis
	for _, c := range d.ToRenew {
		switch step := newStep(health.RenewFile, nil, c.Advice()); {
		case r.advises(step.Text): // another use of the same file may have got the advice
		case d.Lockout != nil && c == *d.Lockout:
			r.addFirstStep(step)
		default:
			r.addWarning(step)
		}
	}

	correct := func(problem *prose.Problem) console.Step {
		return newStep(health.RenewFile, r.cluster.ownRows(), prose.F("On %s, %s; %s", r.member, problem.Message, problem.Hint))
	}
	if d.LockoutFile != nil {
		r.addFirstStep(correct(d.LockoutFile))
	} else if r.Stats.RefusesClients != nil { // clients still have a URL without TLS
		r.addWarning(correct(r.Stats.RefusesClients))
	}
	for _, problem := range r.Stats.TLSWarnings {
		r.addWarning(correct(&problem))
	}

	for _, problem := range r.Stats.UnusableCAFiles {
		text := prose.F("Don't restart %s yet, because it may not come back: etcd can't load its CAs. %s; %s", r.member, problem.Message, problem.Hint)
		r.addWarning(newStep(health.RenewFile, r.cluster.ownRows(), text))
	}
	if d.NeedsRestart {
		text := prose.F("A restart of %s is due: etcd only loads CAs when it starts, and those in %s have changed. See `etcdops help restart`, and first ask whether it may stop:",
			r.member, english.WordSeries(r.Stats.ChangedCAFiles, "and"))
		r.addWarning(newStep(health.Restart, r.cluster.ownRows(), text, a.members("--may-stop", r.member)))
	}
}

// adviseOnCertUser adds the warnings about the common name in the proxy's certificate.
func (r *Status) adviseOnCertUser() {
	if f := r.Stats.Failures; f != nil && f.CommonName > 0 {
		r.addWarning(newStep(health.ChangeCertificateName, nil, prose.F(
			"The members have refused %s: with auth, they take no JSON from a certificate that has a common name, as the proxy's has. Set --cert and --key to one without, and restart the proxy.",
			console.Counted(f.CommonName, "request"))))
	}
	if i := slices.IndexFunc(r.Status.Endpoints, func(e member.Endpoint) bool { return e.CertUser != "" }); i >= 0 {
		user := r.Status.Endpoints[i].CertUser
		r.addWarning(newStep(health.ChangeCertificateName, nil, prose.F(
			"The proxy's certificate names the user %s, who has a role. To keep clients from acting as that user, the proxy marks each call, and members before 3.4.28 and 3.5.10 log that until auth is enabled. "+
				"Take the role away, unless others log in as that user; then give the proxy a certificate with another name. This shows the roles:", user),
			console.Quote("etcdops", "etcdctl", "user", "get", user)))
	}
}

// advises reports whether the advice already has this sentence.
func (r *Status) advises(text prose.Text) bool {
	return slices.ContainsFunc(r.Advice, func(a console.Advice) bool { return a.Text == text })
}

// addWarning adds a warning before the others, because the list ends with what is most urgent.
func (r *Status) addWarning(step console.Step) {
	r.Advice = slices.Insert(r.Advice, 0, console.Advice{Step: step, Warning: true})
}

// addFirstStep adds a step that comes before the others.
func (r *Status) addFirstStep(step console.Step) {
	for i := range r.Advice {
		if !r.Advice[i].Warning {
			r.Advice[i].Number++
		}
	}
	r.Advice = append(r.Advice, console.Advice{Step: step, Number: 1})
}

// noteTLSLoads says which TLS files the agent can't load. On a member, etcd reads those for clients and peers itself.
func (r *Status) noteTLSLoads(page *console.Page) {
	for _, load := range r.Stats.TLSLoads {
		switch {
		case load.Error == "" || (r.member != "" && load.Use != admin.Members): // the files are loaded, or the agent doesn't use them
		case !load.At.IsZero():
			page.Note("TLS files for "+load.Use, "the old ones are still in use: "+load.Error)
		case !r.advises(r.cluster.OwnTLSFault):
			page.Note("TLS files for "+load.Use, "not loaded: "+load.Error)
		}
	}
}
