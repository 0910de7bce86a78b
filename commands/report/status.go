package report

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	"etcdops/commands/console"
	"etcdops/commands/control"
	"etcdops/commands/diagnosis"
	"etcdops/commands/lookup/ask"
	"etcdops/commands/lookup/local"
	"etcdops/discover/health"
	"etcdops/discover/health/plan"
	"etcdops/discover/prose"
	"etcdops/discover/quote"
	"etcdops/proxy/admin"
)

// Status is the result of "proxy status".
type Status struct {
	Ready  bool `json:"ready"`  // the proxy is ready, as /readyz reports it
	Writes bool `json:"writes"` // the cluster accepts writes; a read-only proxy still refuses them
	admin.Report
	Health          *health.Verdict    `json:"health"`
	Unchecked       []health.Unchecked `json:"unchecked"`
	WritesFailSince *time.Time         `json:"writes_fail_since,omitempty"`
	Advice          []console.Advice   `json:"advice"`
	Source          string             `json:"source,omitempty"` // see control.Members

	Promotion prose.Text `json:"promotion,omitempty"` // a note about an unfinished promotion or demotion
	Unit      string     `json:"unit,omitempty"`      // the systemd service
	Limited   bool       `json:"limited,omitempty"`   // only the client URL was asked, so there are no counters

	ListUnconfirmed bool `json:"list_unconfirmed,omitempty"`  // auth hides the member list from the proxy
	OwnSilent       bool `json:"own_member_silent,omitempty"` // see health.Own.Silent

	// LendsCertificate means that clients without a certificate get into members that require one.
	LendsCertificate bool `json:"lends_certificate,omitempty"`

	// CertificateExpired means that an expired certificate leaves clients no URL at which they can connect.
	CertificateExpired bool `json:"certificate_expired,omitempty"`
	// CertificateNotYetValid means the same for a certificate that isn't valid yet.
	CertificateNotYetValid bool `json:"certificate_not_yet_valid,omitempty"`

	diagnosis   *diagnosis.Agent
	cluster     Members // the proxy's cluster; empty if it has found none
	member      string  // the name of this machine's member, if it has replaced the proxy
	process     string  // the unit or the process ID
	dataDir     string  // the data directory; unlike Status.DataDir, valid in this working directory
	dataDirFlag string  // the flag that selects this proxy in other commands: see local.Agent.Flag
}

// NewStatus adds the verdict and what to do to an agent's answers. environ is as for NewMembers.
func NewStatus(answers *ask.Status, environ []string) *Status {
	agent, state, d := answers.Agent, &answers.State, diagnosis.OfAgent(answers)
	r := &Status{
		Report: answers.Report, Unit: agent.Unit, Limited: answers.Limited,
		diagnosis: d, Ready: d.Ready, OwnSilent: d.OwnSilent, LendsCertificate: d.LendsCertificate,
		process: local.ProcessName(answers.Status.PID, agent.Unit), dataDir: agent.DataDir, dataDirFlag: agent.Flag(),
	}

	if state.Phase.IsMember() {
		r.member = state.Plan.Name
	}
	r.CertificateExpired = d.Lockout != nil && d.Lockout.HasExpired()
	r.CertificateNotYetValid = d.Lockout != nil && !r.CertificateExpired

	if state.Plan != nil && state.Phase.IsChanging() {
		change := control.ChangeOf(state.Phase.IsDemotion())
		r.Promotion = prose.F("The %s of %s isn't finished: see `%s%s`", change.Noun, state.Plan.Name, change.Command, r.dataDirFlag)
		if state.Failure != nil {
			r.Promotion += prose.F(" (%s)", state.Failure.Message)
		}
	}

	r.cluster.Health = d.Cluster.Verdict
	if answers.Cluster != nil {
		r.cluster = *membersReport(answers.Cluster, d.Cluster, "", environ)
	}
	r.cluster.isReadOnly = r.Status.Mode == "readonly" || agent.ReadOnly
	r.Health, r.Unchecked, r.Source = r.cluster.Health, r.cluster.Unchecked, r.cluster.Source
	r.Writes, r.WritesFailSince = r.cluster.Writes, r.cluster.WritesFailSince
	r.ListUnconfirmed = r.cluster.ListUnconfirmed && !r.Limited

	r.Advice = append([]console.Advice{}, r.cluster.Advice...)
	a := &adviser{caller: caller{DataDir: agent.NamedDir, HasProxy: true}, platform: anyPlatform}
	if hint := r.Status.RefusedHint; hint != "" {
		r.addFirstStep(newStep(health.ChooseAccess, nil, "Choose who gets in: "+hint+"."))
	} else if !r.Ready && !r.Limited && r.Promotion == "" {
		r.Advice = append(r.Advice, a.adviceOn(plan.ForUnreadyProxy(r.Health))...)
	}
	r.adviseOnFiles(a)
	r.adviseOnCertUser()
	if back := r.Status.Rollback; back != nil {
		r.addWarning(newStep(health.RestartWatchers, nil, prose.F(
			"The cluster's data went back %s ago, as after a restore, so watches may miss changes. Restart the programs that watch keys or log in. Then end this warning, which otherwise lasts a day:",
			console.Duration(time.Since(back.At))), a.forProxy("accept-cluster", r.Status.ClusterID.String())))
	}
	return r
}

// Page returns the screen for a format.
func (r *Status) Page(c *console.Console, format string) console.Page {
	page, stats := console.Page{Verdict: r.verdict(c), Lines: simpleStatus(&r.Report), Advice: r.Advice}, &r.Stats
	page.Origin, page.Healthy = r.origin(), r.diagnosis.IsHealthy()

	page.Note("", r.Promotion)
	r.noteTLSLoads(&page)
	if r.member != "" || r.Limited {
		r.cluster.note(&page, r.cluster.Rows().Where(func(m *health.Row) bool { return !r.Limited || m.ID != 0 }), format)
		return page // there are no counters
	}

	if asking := r.diagnosis.FirstToAsk; len(asking) > 0 {
		page.Note("", prose.F("Clients need a certificate at %s. Once that holds for half of the voters, the proxy refuses those without one: see docs/security.md.", asking.Names("and")))
	}
	noteRoute(&page, &r.Status)
	noteLeaderCheck(&page, &r.Status, format)
	noteMissingAPIs(&page, r.Status.MissingAPIs)
	page.Note("", failures(stats.Failures))
	page.Note("", heldWrites(stats.Held, stats.Failures))

	requests, connections, bytes := map[string]int64{}, map[string]int64{}, map[string]admin.ByteCount{}
	results := console.Table{Wide: []string{"API", "METHOD", "RESULT", "MEMBER", "REQUESTS"}}
	for _, q := range stats.Requests {
		requests[q.Member] += q.Count
		results.Add(q.API, q.Method, q.Result, q.Member, q.Count)
	}
	for _, n := range stats.MemberConnections {
		connections[n.Member] += n.Count
	}
	for _, b := range stats.MemberBytes {
		bytes[b.Member] = b
	}

	members := console.Table{
		Header: []string{"NAME", "STATUS", "REQUESTS", "CONNECTIONS", "CLIENT URL"},
		Wide:   []string{"RECEIVED", "SENT"},
	}
	for _, m := range r.cluster.Rows() {
		members.Add(m.Name, r.cluster.statusCell(c, &m), humanize.Comma(requests[m.Name]), humanize.Comma(connections[m.Name]), m.ClientURLs,
			humanize.Bytes(uint64(bytes[m.Name].Received)), humanize.Bytes(uint64(bytes[m.Name].Sent)))
	}

	noteFallbacks(&page, r.Status.UsedFallbacks())
	r.cluster.note(&page, r.cluster.Rows(), format)
	if limit := int64(stats.ConnectionLimit); limit > 0 && sum(stats.Connections, "") >= limit {
		page.Note("", "The connection limit is reached: a new connection replaces an idle one, or is refused. Raise --max-connections or the limit on open files.")
	}

	counters := console.Table{Wide: []string{"COUNTER", "REASON", "COUNT"}}
	for _, counter := range []struct {
		name   string
		counts []admin.Count
	}{
		{"clients", stats.Connections},
		{"open requests", stats.Open},
		{"retried", stats.Retries},
		{"refused", stats.Refusals},
		{"list refreshes", stats.Refreshes},
	} {
		for _, n := range counter.counts {
			if n.Count > 0 {
				counters.Add(counter.name, n.Reason, n.Count)
			}
		}
	}

	certificates := console.Table{Wide: []string{"CERTIFICATE", "SUBJECT", "EXPIRES"}}
	for _, cert := range stats.Certificates {
		certificates.Add(cmp.Or(cert.Member, cert.Use), cert.Subject, cert.NotAfter.UTC().Format(time.DateOnly))
	}

	for _, c := range stats.CertificateFiles {
		if c.IsCA {
			certificates.Add("CA/"+c.Use, c.Subject, c.NotAfter.UTC().Format(time.DateOnly))
		}
	}

	page.Tables = []console.Table{members, results, counters, certificates, latencyTable(stats.MemberLatency)}
	return page
}

// isStarting reports whether a proxy has no cluster although no search has failed.
func (r *Status) isStarting() bool {
	refreshes := r.Stats.Refreshes
	isProxyWithoutCluster := r.member == "" && r.Status.ClusterID == 0
	return isProxyWithoutCluster && r.Status.Waiting == "" && len(refreshes) > 0 && sum(refreshes, "failed") == 0
}

// hasOnlyClustersFault reports whether the cluster's verdict and its notes say why a proxy isn't ready.
func (r *Status) hasOnlyClustersFault() bool {
	isOnlyProxy := r.member == "" && r.Promotion == "" && !r.Limited && r.Status.RefusedHint == ""
	noMemberAnswers := r.Health.Voters > 0 && r.Health.Answering == 0
	return isOnlyProxy && (noMemberAnswers || r.cluster.isDisplaced())
}

// origin says which proxy was asked, and how it has found the cluster.
func (r *Status) origin() string {
	text := "Proxy: " + r.process
	if r.member != "" {
		text = "Member: " + r.process
	}
	if r.Source != "" {
		text += ". Cluster source: " + r.Source
	}
	return text + ". Data: " + r.dataDir
}

// verdict returns one line each for the proxy, the cluster, the clients and their route. If writes fail, the
// cluster's line comes first.
func (r *Status) verdict(c *console.Console) console.Text {
	s, p := &r.Status, c.Out
	urls, does := strings.Join(s.ListenClientURLs, ", "), "serves"
	if r.cluster.isReadOnly {
		does = "serves reads of"
	}
	isSound, isLockedOut := r.diagnosis.Cluster.IsSound(), r.diagnosis.Check() == diagnosis.LockedOut

	own := console.Textf("%s %s cluster %s.", urls, does, s.ClusterID)
	switch {
	case isLockedOut:
		own = p.Bad.Sprintf("Clients can't connect to %s: %s.", urls, r.lockoutCause())
	case r.Ready && r.Writes && r.OwnSilent:
		own = p.Bad.Sprintf("Clients of %s fail: the etcd of %s on this machine doesn't answer.", urls, r.member)
	case r.member != "" && r.Ready:
		own = console.Textf("%s belongs to member %s of cluster %s.", urls, r.member, s.ClusterID)
	case !r.Ready && r.hasOnlyClustersFault():
		own = p.Bad.Sprintf("Not ready: the proxy at %s has no member to use.", urls)
	case !r.Ready:
		own = p.Bad.Sprint("Not ready: " + quote.OneLine(prose.Join(s.NotReady, "; ")))
	case isSound:
		own = p.Good.Sprint("Ready.") + " " + own
	case r.Health.Answering == 0 && r.Health.Has(health.NoAddress):
		own = console.Textf("The proxy at %s can't open new connections to members.", urls)
	default:
		own = "The proxy works: " + own
	}

	lines := []console.Text{own, r.cluster.verdict(p)}
	switch {
	case r.isStarting():
		lines = []console.Text{"Starting: the proxy's first search for the cluster hasn't ended."}
	case s.ClusterID == 0 && !r.cluster.isDisplaced():
		lines = []console.Text{p.Bad.Sprint("Writes fail: the proxy has no cluster. Reads fail too."), own}
	case r.Health.Has(health.NotChosen): // the verdict says why the proxy isn't ready
		lines = lines[1:]
	case !isSound && !isLockedOut:
		lines[0], lines[1] = lines[1], lines[0]
	}

	if r.member == "" && !r.Limited {
		lines = append(lines, console.Escape(r.traffic()))
	}
	if r.member == "" && r.Ready && s.Route != nil { // a proxy that refuses its clients may have a route too
		lines = append(lines, console.Escape(describeRoute(s.Route)))
	}
	return console.JoinLines(lines...)
}

// traffic says what the clients have experienced.
func (r *Status) traffic() string {
	stats, answered := &r.Stats, int64(0)
	for _, q := range stats.Requests {
		answered += q.Count
	}
	f := cmp.Or(stats.Failures, new(admin.Failures))
	up := time.Since(r.Status.Started).Round(time.Second).String()
	if days := int(time.Since(r.Status.Started).Hours() / 24); days > 1 {
		up = fmt.Sprintf("%d days", days)
	}
	return fmt.Sprintf("%s in %s: %s failed, %s refused. %s, %s.", console.Counted(answered, "request"), up, humanize.Comma(f.Errors+f.Timeouts+f.Lost),
		humanize.Comma(sum(stats.Refusals, "")-sum(stats.Refusals, "idle")), console.Counted(sum(stats.Connections, ""), "connection"),
		console.Counted(stats.Watches, "watch"))
}

// failures says how requests have failed, or returns "".
func failures(f *admin.Failures) string {
	if f == nil || f.Last == nil {
		return ""
	}
	var kinds []string
	if f.Errors > 0 {
		kinds = append(kinds, console.Counted(f.Errors, "error")+" from members")
	}
	if f.Timeouts > 0 {
		kinds = append(kinds, console.Counted(f.Timeouts, "time-out"))
	}
	kinds = append(kinds, humanize.Comma(f.Lost)+" unanswered")
	return fmt.Sprintf("Failed: %s; the last one %s ago.", strings.Join(kinds, ", "), console.Duration(time.Since(*f.Last)))
}

// sum returns the total of the counts for a reason, or of all counts if reason is "".
func sum(counts []admin.Count, reason string) (total int64) {
	for _, c := range counts {
		if reason == "" || c.Reason == reason {
			total += c.Count
		}
	}
	return total
}
