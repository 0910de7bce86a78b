// Package report makes the text, the advice and the JSON of "proxy members", "proxy status" and "proxy
// discover". Start with [NewMembers]. [Members] and [Status] are what the commands print as JSON, and their
// method Page is the same for people. The package asks nobody, and decides nothing: the verdicts and the results
// of checks are from package diagnosis, and the steps from plan.For.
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
	"etcdops/discover"
	"etcdops/discover/health"
	"etcdops/discover/health/plan"
	"etcdops/discover/member"
	"etcdops/discover/prose"
	"etcdops/discover/remote"
	"etcdops/discover/source"
)

// Members is the result of "proxy members". Its keys are these fields, and those of control.Members, which has a
// health.Row for each member. docs/reference/json.md lists the keys that are meant for scripts.
type Members struct {
	control.Members
	Health    *health.Verdict    `json:"health"`
	Writes    bool               `json:"writes"` // the cluster accepts writes
	Unchecked []health.Unchecked `json:"unchecked"`
	Advice    []console.Advice   `json:"advice"`
	Stop      *health.Stop       `json:"may_stop,omitempty"`

	ConfigFile string `json:"config_file,omitempty"` // etcd's file in which the cluster was found

	restart prose.Text // how to restart a member; "" if that is unknown
	join    prose.Text // how the platform adds a member; "" if a promotion does that
	through string     // see ask.Members
	foundIn string     // the sentence that names ConfigFile; "" if a flag has named the cluster instead
	user    string     // the name from --user, or ""

	login remote.Credentials // see ask.Members

	diagnosis  *diagnosis.Cluster
	adviser    *adviser
	isReadOnly bool // the verdict is for the users of a read-only proxy
}

// NewMembers adds the verdict and what to do to the evidence. The printed commands are for the etcd user who has
// logged in, if any, and for a shell with these variables.
func NewMembers(answers *ask.Members, user string, environ []string) *Members {
	return membersReport(answers, diagnosis.OfCluster(answers), user, environ)
}

func membersReport(answers *ask.Members, d *diagnosis.Cluster, user string, environ []string) *Members {
	verdict := d.Verdict
	r := &Members{Members: answers.Members, Health: verdict, Writes: verdict.Writes(), Unchecked: verdict.Unchecked, diagnosis: d}
	r.through, r.user, r.restart = answers.Through, user, cmp.Or(answers.Platform, anyPlatform).Restart
	r.login = answers.Login
	r.join = cmp.Or(answers.Platform, anyPlatform).Join
	r.Members.Members = verdict.Members
	if answers.File != nil {
		r.ConfigFile = answers.File.Path
	}
	if answers.File != nil && !answers.File.HasOtherURLs {
		r.foundIn = FoundIn(r.ClusterID, r.ConfigFile)
	}

	r.adviser = newAdviser(verdict, &r.Members, caller{
		HasProxy: answers.HasProxy, DataDir: answers.NamedDir, User: user, Environ: environ, File: answers.File, Platform: answers.Platform,
		Blocker: answers.Blocker, ServerName: answers.ServerName, NeedsEndpoints: answers.NeedsEndpoints, LacksEtcdctl: answers.LacksEtcdctl,
		EtcdConfig: answers.EtcdConfig, WhyNoStart: answers.WhyNoStart, InFile: verdict.Members.Where(answers.IsInFile),
	})
	r.Advice = r.adviser.adviceOn(plan.For(verdict))
	return r
}

// Rows returns the members, sorted by name.
func (r *Members) Rows() health.Rows { return r.Members.Members }

// Page returns the screen for a format.
func (r *Members) Page(c *console.Console, format string) console.Page {
	page := console.Page{Verdict: r.verdict(c.Out), Lines: simpleMembers(r.Rows()), Advice: r.Advice, Healthy: r.diagnosis.IsHealthy()}
	page.Origin = cmp.Or(r.foundIn, fmt.Sprintf("Cluster %s, through %s.", r.ClusterID, r.through))

	t := console.Table{
		Header: []string{"NAME", "STATUS", "ROLE", "VERSION", "DB SIZE", "CLIENT URL"},
		Wide:   []string{"ID", "PEER URL", "USED", "RAFT TERM", "RAFT INDEX", "DB IN USE"},
	}
	for _, m := range r.Rows() {
		role, size, inUse := m.Role, "", ""
		if m.Leader {
			role = "leader"
		}
		if m.DBSize != health.DBSizeUnknown {
			size = humanize.Bytes(uint64(m.DBSize))
		}
		if m.DBInUse > 0 {
			inUse = humanize.Bytes(uint64(m.DBInUse))
		}
		t.Add(m.Name, r.statusCell(c, &m), role, m.Version, size, m.ClientURLs,
			m.ID, m.PeerURLs, m.Used, m.RaftTerm, m.RaftIndex, inUse)
	}

	noteFallbacks(&page, r.Fallbacks)
	r.note(&page, r.Rows(), format)
	r.noteOwnFailure(&page)
	switch age := time.Since(r.ListAt).Round(time.Second); {
	case r.RefreshError == "", r.isDisplaced(): // the list is current, or the verdict says why it isn't
	case r.Health.Answering == 0 && format != console.FormatWide: // the members' notes say why
		page.Note("", prose.F("This list is %v old.", age))
	default:
		page.Note("", prose.F("This list is %v old. The last refresh failed: %s", age, r.RefreshError))
	}
	page.Tables = []console.Table{t}
	return page
}

// FoundIn returns the sentence that names etcd's file, or "" if the cluster was found in another way.
func FoundIn(id member.ClusterID, file string) string {
	if file == "" {
		return ""
	}
	return fmt.Sprintf("Cluster %s, found in %s.", id, file)
}

// isDisplaced reports whether the verdict says who answers instead of the members.
func (r *Members) isDisplaced() bool {
	return r.Health.Has(health.OnlyRemoved) || r.Health.Has(health.OtherCluster)
}

// isExplained reports whether the verdict has the reason why a member isn't healthy.
func (r *Members) isExplained(m *health.Row) bool {
	hasOnlyAlarms := m.Serves && len(m.Alarms) > 0 // an alarm is the cluster's
	return hasOnlyAlarms || r.isReplaced(m)
}

// isReplaced reports whether the cluster that the verdict names answers in place of a member.
func (r *Members) isReplaced(m *health.Row) bool {
	return r.Health.Has(health.OtherCluster) && m.OtherClusterID == r.Health.OtherCluster
}

// stopPage returns the screen of --may-stop.
func (r *Members) stopPage(c *console.Console) console.Page {
	page := console.Page{Origin: r.foundIn, Lines: simpleMembers(r.Rows())}
	reason := console.Textf(" %s.", r.Stop.Reason)
	if r.Stop.MayStop {
		page.Verdict = c.Out.Good.Sprint(r.Stop.Name+" may stop:") + reason
		used := r.Rows().Serving().Where(func(m *health.Row) bool { return m.Used })
		if r.ViaProxy && len(used) == 1 && used[0].Name == r.Stop.Name {
			page.Note("", "But this proxy uses no other member, so requests through it may fail meanwhile. See why: run this command without --may-stop.")
		}
		if r.restart != "" {
			page.Advise("To restart it, on its machine: " + r.restart)
		}
		return page
	}
	page.Verdict, page.Advice = c.Out.Bad.Sprint(r.Stop.Name+" must not stop:")+reason, r.Advice
	page.Note("", r.describeUnconfirmed())
	for _, m := range r.Health.With(health.CutOff) {
		page.Note(m.Name, m.PeerLinkReason)
	}
	return page
}

// verdict says how the cluster is, and since when writes fail.
func (r *Members) verdict(p console.Palette) console.Text {
	text := r.Health.String()
	if r.isReadOnly {
		text = r.Health.ForReadOnly()
	}
	switch h := r.Health; {
	case h.State == health.Good && h.Warning == "" && !h.Has(health.CallsFail):
		return p.Good.Sprint(text)
	case h.Writes() && !h.Has(health.Split) && !h.Has(health.Stray) && !h.Has(health.BesideEmpty):
		return p.Warn.Sprint(text)
	case r.WritesFailSince != nil && h.Voters > 0:
		return p.Bad.Sprint(h) + console.Textf(" The problem began %s ago.", console.Duration(max(time.Second, time.Since(*r.WritesFailSince))))
	}
	return p.Bad.Sprint(r.Health)
}

// statusCell returns a member's cell in the column STATUS.
func (r *Members) statusCell(c *console.Console, m *health.Row) console.Text {
	cell := paint(c.Out, m.Status)
	switch {
	case m.Status == member.Healthy && r.Health.With(health.OtherHalf).Has(m):
		cell = c.Out.Bad.Sprint("split")
	case m.Status == member.Healthy && r.Health.With(health.DataDiffers).Has(m):
		cell = c.Out.Bad.Sprint("differs")
	case m.Status == member.Healthy && r.Health.With(health.CutOff).Has(m) && m.PeerLinkUntested:
		cell = c.Out.Warn.Sprint("link down?")
	case m.Status == member.Healthy && r.Health.With(health.CutOff).Has(m):
		cell = c.Out.Bad.Sprint("cut off")
	case m.Problem == health.Defragmenting:
		cell = c.Out.Warn.Sprint("defragmenting")
	case m.IsFork:
		cell = c.Out.Bad.Sprint("lost data")
	case m.Status == member.Unreachable && m.OtherClusterID != 0:
		cell = c.Out.Bad.Sprint("other cluster")
	}
	if m.Since != nil {
		cell += console.Textf(" for %s", console.Duration(time.Since(*m.Since)))
	}
	return cell
}

// note adds what the table doesn't say about these members.
func (r *Members) note(page *console.Page, members health.Rows, format string) {
	for _, m := range members {
		if r.isReplaced(&m) {
			continue
		}
		if r.isExplained(&m) {
			m.Reason = ""
		}
		reason := prose.Of(m.Reason)
		switch {
		case !m.NeedsUser || m.Status != member.Healthy: // the login isn't the problem
		case r.user != "": // LoginFailure follows, and has the reason
			reason = ""
		case r.login.Name != "":
			reason += ": " + r.login.Hint()
		default:
			reason += ": run `etcdops proxy members --user NAME`"
		}
		if m.PeerLink == health.LinkUnconfirmed && format != console.FormatWide {
			m.PeerLinkReason = "" // there is no sign of a problem
		}
		for _, text := range []prose.Text{reason, m.Why, prose.Of(m.Skew), m.PeerLinkReason} {
			page.Note(m.Name, text)
		}

		if missed := r.Health.Miscounted(&m); len(missed) > 0 {
			page.Note(m.Name, fmt.Sprintf("etcd there counts %s as disconnected, but the link works; until %s is restarted, it may refuse to add or remove a member", missed.Names("and"), m.Name))
		}
		for _, call := range m.Failing {
			page.Note(m.Name, describeFailing(call))
		}
		if m.Problem == health.DataDiffers {
			page.Note(m.Name, fmt.Sprintf("its revision %d doesn't fit the others' at entry %d of the log (asked twice)", m.Revision, m.RaftAppliedIndex))
		}
		if m.Fallback != "" {
			page.Note(m.Name, "it answers at "+m.Fallback+", but not at a client URL of its own")
		}
		if m.GRPCOnly {
			page.Note(m.Name, "the client URL serves only gRPC, no HTTP (--listen-client-http-urls)")
		}
	}

	page.Note("", r.describeUnconfirmed())
	for _, other := range r.Foreign {
		page.Note("", r.describeForeign(other))
	}
}

// describeForeign returns the note for another cluster to which the source leads.
func (r *Members) describeForeign(other member.Foreign) prose.Text {
	text := prose.F("The settings also lead to another cluster, %s, at %s.", other.ClusterID, other.URL)
	if other.ClusterID == r.Health.OtherCluster && (r.Health.Has(health.Stray) || r.Health.Has(health.NotChosen)) { // the verdict names it
		text = prose.F("The settings lead to the other cluster at %s.", other.URL)
	}
	if other.NeedsUser && len(r.Rows()) == 1 {
		text += prose.F(" To check whether %s belongs there, and has lost its data, run `etcdops members` with --user.", r.Rows()[0].Name)
	}
	return text
}

// describeUnconfirmed returns the note for a member list that auth hides, or "". With a Limit, the verdict has the
// same information.
func (r *Members) describeUnconfirmed() prose.Text {
	if !r.ListUnconfirmed || r.Limit != health.NoLimit {
		return ""
	}
	text := prose.Text("The member list is unconfirmed, because reading it needs a login. The list may lack new members, or name removed ones. Don't start a removed member.")
	if r.ViaProxy {
		text += " To let the proxy follow changes of the members, give it peer URLs in --initial-cluster."
	}
	return text
}

func noteFallbacks(page *console.Page, urls []string) {
	if len(urls) > 0 {
		page.Note("", "The proxy uses "+strings.Join(urls, ", ")+" until it reaches a member at its own URL. Check firewalls and the members' --advertise-client-urls.")
	}
}

// paint returns the state of a member, source, peer or DNS name in its colour.
func paint(p console.Palette, state string) console.Text {
	switch state {
	case member.Healthy, discover.SourceUsed, discover.PeerAnswered, source.DNSFound:
		return p.Good.Sprint(state)
	case member.Unstarted, member.Unknown:
		return p.Warn.Sprint(state)
	case member.Unhealthy, member.Unreachable, discover.SourceFailed, discover.PeerRefused, source.DNSNearMiss:
		return p.Bad.Sprint(state)
	}
	return p.Faint.Sprint(state)
}

// ownRows returns the row of the member on this machine, if the cluster lists it.
func (r *Members) ownRows() health.Rows {
	return r.Rows().Where(func(m *health.Row) bool { return r.Own != nil && m.ID == r.Own.ID })
}

// noteOwnFailure says why the member on this machine isn't running.
func (r *Members) noteOwnFailure(page *console.Page) {
	if r.OwnFailure == nil {
		return
	}
	text := "The member on this machine " + r.OwnFailure.Describe()
	if len(r.ownRows()) == 0 { // so no step has the hint
		text += "; " + r.OwnFailure.Hint
	}
	page.Note("", text)
}
