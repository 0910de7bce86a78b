package report

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/dustin/go-humanize/english"

	"etcdops/commands/console"
	"etcdops/commands/lookup/ask"
	"etcdops/discover"
	"etcdops/discover/member"
)

// Discover is the result of "proxy discover".
type Discover struct {
	discover.Resolution                      // what a start of the proxy would use
	Precedence          *discover.Precedence `json:"precedence,omitempty"`
	ConfigFile          string               `json:"config_file,omitempty"` // etcd's file that has the settings
	Advice              []console.Advice     `json:"advice,omitempty"`      // how to run a proxy beside that etcd
	// AccessChecked means that --check has found no URL whose clients would be refused, even if it has found no cluster.
	AccessChecked bool `json:"access_checked,omitempty"`

	origin string // who has searched
}

// NewDiscover adds the settings for a proxy to the result of a search.
func NewDiscover(d *ask.Discovery) *Discover {
	return &Discover{Resolution: *d.Resolution, Precedence: d.Precedence, ConfigFile: d.ConfigFile, Advice: proxyBeside(d), origin: d.Origin}
}

// Print prints the result in a format. A terminal gets the precedence. Scripts read the tables of the search from a
// pipe, so there the precedence follows on standard error. After a failure, both pages have the cause, so whoever reads
// both streams only gets the terminal's.
func (r *Discover) Print(c *console.Console, format string) error {
	switch {
	case r.Precedence == nil || format == console.FormatJSON || format == console.FormatSimple:
		return c.Print(format, r, r.searchPage(c))
	case c.StdoutWidth > 0, c.IsMerged && r.UsedSource() == "":
		return c.Print(format, r, r.terminalPage(c, format))
	}
	if err := c.Print(format, r, r.searchPage(c)); err != nil {
		return err
	}
	stderr := c.ToStderr()
	return stderr.Print(format, r, r.precedencePage(stderr, format))
}

// newPage returns a page with the verdict that this source has found the cluster, or, if source is "", that no
// cluster was found.
func (r *Discover) newPage(c *console.Console, source string) console.Page {
	page := console.Page{Verdict: c.Out.Bad.Sprint("No cluster found."), Origin: r.origin, Lines: simpleResolution(&r.Resolution), Advice: r.Advice}
	if source != "" {
		page.Verdict = c.Out.Good.Sprintf("Found cluster %s through %s: %s.", r.ClusterID, source, english.Plural(len(r.Members), "member", ""))
	}
	if len(r.Others) > 0 {
		page.Verdict += " " + c.Out.Bad.Sprint("It is split, and this is only one half.")
		page.Advise("To see the halves:", "etcdops proxy members")
	}
	page.Healthy = source != "" && len(r.Others) == 0
	return page
}

// searchPage returns the steps that a start of the proxy would take.
func (r *Discover) searchPage(c *console.Console) console.Page {
	page := r.newPage(c, r.UsedSource())
	sources := console.Table{Header: []string{"SOURCE", "STATE"}, Wide: []string{"TIME", "URL"}}
	for _, s := range r.Sources {
		if s.State == discover.SourceNotSet || (s.Name == discover.SourceDefault && s.State == discover.SourceNotUsed) {
			continue
		}
		sources.Add(s.Name, paint(c.Out, s.State), rounded(s.Took), s.URLs)
		if needsNote(&s) {
			page.Note(s.Name, s.Reason)
		}
	}
	page.Tables = append([]console.Table{sources}, r.details(c, &page, r.Sources, r.Peers)...)
	return page
}

// needsNote reports whether a source hasn't found the cluster, and the notes on its peers don't explain that.
func needsNote(s *discover.Source) bool {
	return s.State != discover.SourceUsed && (s.State != discover.SourceFailed || len(s.URLs) == 0)
}

// details returns the tables of all answers and of the client URLs, and adds their notes to a page.
func (r *Discover) details(c *console.Console, page *console.Page, sources []discover.Source, answers []discover.PeerAnswer) []console.Table {
	dns := console.Table{Wide: []string{"DNS NAME", "STATE", "TARGET", "PRIORITY", "ADDRESS", "PEER URL", "TIME"}}
	registered := console.Table{Wide: []string{"REGISTERED", "NAME", "PEER URL", "CREATED", "IN CLUSTER"}}
	for _, s := range sources {
		for _, name := range s.DNS {
			state, took := paint(c.Out, name.State), rounded(name.Took)
			if len(name.Records) == 0 {
				dns.Add(name.Name, state, "", "", "", "", took)
			}
			for _, record := range name.Records {
				dns.Add(name.Name, state, fmt.Sprintf("%s:%d", record.Target, record.Port), strconv.Itoa(int(record.Priority)), record.Addresses, record.PeerURL, took)
				page.Note(record.Target, record.Reason)
			}
		}
		if s.Registry == nil {
			continue
		}
		for _, m := range s.Registry.Members {
			registered.Add(m.ID, m.Name, m.PeerURLs, m.Created, m.InCluster)
			page.Note(m.Name, m.Problem)
			if m.Problem == "" && !m.InCluster {
				page.Note(m.Name, fmt.Sprintf("registered when the cluster already had all %d members", s.Registry.Size))
			}
		}
	}

	peers := console.Table{Header: []string{"URL", "ANSWER"}, Wide: []string{"TIME", "CLUSTER ID", "MEMBERS", "CERTIFICATE", "EXPIRES"}}
	for _, p := range answers {
		subject, expires := "", ""
		if cert := p.Certificate; cert != nil {
			subject, expires = cmp.Or(cert.Subject, strings.Join(cert.Names, " ")), cert.NotAfter.UTC().Format(time.DateOnly)
		}
		peers.Add(p.URL, paint(c.Out, p.State), rounded(p.Took), p.ClusterID, p.Members, subject, expires)
		page.Note(p.URL, p.Reason)
	}

	clients := console.Table{Header: []string{"CLIENT URL", "MEMBER", "USED"}, Wide: []string{"MEMBER ID"}}
	for _, u := range r.Clients {
		clients.Add(u.URL, cmp.Or(u.Member, u.MemberID.String()), u.Used, u.MemberID)
		if r.UsedSource() != "" { // otherwise, the notes on the answers have the cause
			page.Note(cmp.Or(u.URL, u.Member, u.MemberID.String()), u.Why)
		}
	}

	return []console.Table{dns, registered, peers, clients}
}

func rounded(d member.Milliseconds) time.Duration {
	return time.Duration(d).Round(10 * time.Microsecond)
}
