package report

import (
	"cmp"
	"fmt"
	"math"
	"path/filepath"
	"slices"
	"strings"

	"etcdops/commands/console"
	"etcdops/discover"
	"etcdops/discover/prose"
)

// terminalPage returns the screen of "proxy discover": the precedence of the sources, and what they lead to.
func (r *Discover) terminalPage(c *console.Console, format string) console.Page {
	p, through := r.Precedence, r.Precedence.Source
	if p.ClusterID != r.ClusterID {
		through = "the cluster file"
	}
	page := r.newPage(c, through)
	r.addPrecedence(c, &page, format, discover.SourceUsed)
	if p.FirstPeer != "" && p.ClusterID == r.ClusterID {
		page.Note("First to answer", p.FirstPeer)
	}
	page.Note("Client URLs", strings.Join(r.usedClientURLs(), ", "))

	var sources []discover.Source
	for _, s := range p.Sources {
		sources = append(sources, s.Source)
	}
	details := r.details(c, &page, sources, slices.Concat(p.Peers, otherPeers(r.Peers, p.Peers)))
	if format == console.FormatWide {
		page.Tables = append(page.Tables, details...)
	}
	return page
}

// precedencePage returns what a pipe's tables of the search don't show.
func (r *Discover) precedencePage(c *console.Console, format string) console.Page {
	page := console.Page{Verdict: "\nWithout a cluster file, the proxy tries the sources in this order."}
	used := discover.SourceUsed
	if r.UsedSource() == discover.SourceClusterFile { // the table of the search says "not used"
		used = "would be used"
	}
	r.addPrecedence(c, &page, format, used)
	for _, peer := range otherPeers(r.Precedence.Peers, r.Peers) {
		page.Note(peer.URL, peer.Reason)
	}
	return page
}

// otherPeers returns the answers from URLs that aren't among those shown.
func otherPeers(answers, shown []discover.PeerAnswer) []discover.PeerAnswer {
	return slices.DeleteFunc(slices.Clone(answers), func(a discover.PeerAnswer) bool {
		return slices.ContainsFunc(shown, func(b discover.PeerAnswer) bool { return a.URL == b.URL })
	})
}

func (r *Discover) usedClientURLs() (urls []string) {
	for _, client := range r.Clients {
		if client.Used {
			urls = append(urls, client.URL)
		}
	}
	return urls
}

// addPrecedence adds the table of the sources, the line about the cluster file, and a warning if they disagree.
// used is the result to show for the first source that finds the cluster.
func (r *Discover) addPrecedence(c *console.Console, page *console.Page, format, used string) {
	p := r.Precedence
	page.Note("Cluster file", r.clusterFile())
	table := console.Table{Header: []string{"#", "SOURCE", "SET BY", "VALUE", "RESULT"}}
	winner := 0
	for _, s := range p.Sources {
		result := paint(c.Out, s.State)
		switch {
		case s.State == discover.SourceNotSet: // the result stays "not set", whichever source wins
		case s.State == discover.SourceUsed:
			winner, result = s.Rank, c.Out.Good.Sprint(used)
			if p.ClusterID != r.ClusterID {
				result = c.Out.Bad.Sprint("another cluster")
			}
		case s.State == discover.SourceNotUsed && s.Name == discover.SourceDefault && r.hasSettings(): // "not used", whichever source wins
		case winner != 0:
			result = c.Out.Faint.Sprintf("%d comes first", winner)
		case needsNote(&s.Source):
			page.Note(s.Name, s.Reason)
		}
		table.Add(s.Rank, s.Name, setBy(s.Origin), shownValues(s.Values, format), result)
	}
	r.moveLongValues(page, &table, c.StdoutWidth)
	page.Tables = append(page.Tables, table)

	switch p.ClusterID {
	case r.ClusterID:
	case 0:
		page.Verdict += "\n" + c.Out.Warn.Sprint("The settings alone don't find the cluster.")
		page.Advise("A new machine with these settings would find no cluster. Repair the source, or name a running member in the settings.")
	default:
		page.Verdict += "\n" + c.Out.Bad.Sprintf("But %s leads to another cluster, %s.", p.Source, p.ClusterID)
		page.Advise(prose.F("The proxy stays with cluster %s. If that is the right cluster, correct %s. To move to the other cluster, which lacks this one's writes, stop the proxy, delete proxy/cluster in its data directory, and start the proxy again.",
			r.ClusterID, p.Source))
	}
}

// hasSettings reports whether a source other than the default is set.
func (r *Discover) hasSettings() bool {
	return slices.ContainsFunc(r.Precedence.Sources, func(s discover.RankedSource) bool {
		return s.Name != discover.SourceDefault && s.State != discover.SourceNotSet
	})
}

// clusterFile says how a restart would use the cluster file.
func (r *Discover) clusterFile() string {
	switch file := &r.Sources[0]; {
	case file.State == discover.SourceNotSet:
		return "none"
	case file.State == discover.SourceUsed && r.Precedence.ClusterID == r.ClusterID:
		return "a restart tries it first, and finds the same cluster"
	case file.State == discover.SourceUsed:
		return "a restart uses it, and finds cluster " + r.ClusterID.String()
	case file.State == discover.SourceNotUsed && r.ClusterID == 0:
		return "not used: " + file.Reason + "; if its members are still the right ones, name one in the settings: " + strings.Join(file.URLs, ", ")
	case needsNote(file):
		return "not used: " + file.Reason
	}
	return "a restart tries it first, but doesn't find its cluster now"
}

func setBy(origin discover.Origin) string {
	const maxNameLen = 14
	if name := filepath.Base(origin.ConfigFile); origin.SetBy == discover.SetByFile && console.Width(name) <= maxNameLen {
		return name
	}
	return string(origin.SetBy)
}

// shownValues returns the lines of a cell: all values for FormatWide, and otherwise the first one and a count.
func shownValues(values []string, format string) []string {
	if len(values) < 2 || format == console.FormatWide {
		return values
	}
	return []string{fmt.Sprintf("%s +%d", values[0], len(values)-1)}
}

// moveLongValues makes notes of the values that don't fit into a table of this width. If width is 0, all fit.
func (r *Discover) moveLongValues(page *console.Page, table *console.Table, width int) {
	const valueColumn = 3
	room := cmp.Or(width, math.MaxInt)
	for column := range table.Header {
		if column != valueColumn {
			room -= table.ColumnWidth(column) + len(console.Gap)
		}
	}
	for i, row := range table.Rows {
		s, lines := &r.Precedence.Sources[i], strings.Split(row[valueColumn], "\n")
		if len(s.Values) > 0 && slices.ContainsFunc(lines, func(line string) bool { return console.Width(line) > room }) {
			row[valueColumn] = "see below"
			page.Note("Value of "+s.Name, strings.Join(s.Values, ", "))
		}
	}
}
