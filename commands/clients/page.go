package clients

import (
	"cmp"
	"fmt"
	"math"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	"etcdops/commands/console"
)

const (
	screenRows       = 14        // the maximum number of rows on a terminal
	screenLines      = 23        // the maximum number of lines, so that the verdict stays on the screen with the prompt
	maxLenInSentence = 50        // the maximum length of a prefix in the verdict
	notableData      = 100_000   // bytes per second of responses
	notablePuts      = 1_000     // bytes per second, which fill etcd's default quota within a month
	notableResponse  = 1_000_000 // bytes
)

// Scope is the line that says whose requests both commands can see.
const Scope = "Only this proxy's clients are shown, not direct ones or those of other proxies."

// unknownKeys says why the proxy can't read a key.
const unknownKeys = "unknown keys (compressed, refused, or after the first 64 KiB)"

// Page returns the screen for a format.
func (r *Report) Page(c *console.Console, format string) console.Page {
	if c.StdoutWidth == 0 || format == console.FormatWide {
		return r.page(c, 0)
	}
	for limit := screenRows; ; limit-- {
		var screen strings.Builder
		page, trial := r.page(c, limit), console.Console{Stdout: &screen, StdoutWidth: c.StdoutWidth}
		if trial.Print("", nil, page) != nil || strings.Count(screen.String(), "\n") <= screenLines || limit == 1 {
			return page
		}
	}
}

// page returns the screen with a limited number of rows, or with all if limit is 0.
func (r *Report) page(c *console.Console, limit int) console.Page {
	var verdict []console.Text
	for _, line := range r.verdict() {
		verdict = append(verdict, console.Escape(cutWords(line, c.StdoutWidth)))
	}
	page, rows := console.Page{Verdict: console.JoinLines(verdict...), Origin: Scope, Healthy: true}, slices.Concat(r.Clients, r.Keys)

	isShort := limit > 0
	if rest := len(rows) - limit; isShort && rest > 0 {
		hidden := r.Requests
		for _, row := range rows[:limit] {
			hidden -= row.Requests
		}
		rows = rows[:limit]
		page.Note("", fmt.Sprintf("%s more, with %s of the requests: add -o wide to see all.", humanize.Comma(int64(rest)), share(hidden, r.Requests)))
	}

	table := console.Table{
		Header: []string{"CLIENT", "REQ/S", "WRITES/S", "WATCHES", "P99", "MOSTLY"},
		Wide:   []string{"FAILED", "SENT/S", "RECEIVED/S", "API", "CONNECTIONS", "UNIX USER", "CERTIFICATE"},
	}
	if r.Keys != nil {
		table.Header[0], table.Wide = "PREFIX", table.Wide[:4]
	} else if c.StdoutWidth > 0 && !slices.ContainsFunc(rows, func(row Row) bool { return len(row.Certificates) > 0 }) {
		table.Wide = table.Wide[:6]
	}
	calls := console.Table{Wide: []string{table.Header[0] + " AND CALL", "REQ/S", "WATCHES", "RECEIVED/S"}}

	for _, row := range rows {
		p99 := ""
		if row.P99Seconds > 0 {
			p99 = console.Latency(time.Duration(row.P99Seconds * float64(time.Second)))
		}
		table.Add(row.title(), perSecond(row.RequestsPerSecond), perSecond(row.WritesPerSecond), humanize.Comma(row.Watches), p99, row.Mostly,
			humanize.Comma(row.Failed), r.data(row.RequestBytes), r.data(row.ResponseBytes), strings.Join(row.APIs, ","),
			humanize.Comma(row.Connections), row.User, strings.Join(row.Certificates, ","))
		calls.Add(row.title(), perSecond(row.RequestsPerSecond), humanize.Comma(row.Watches), r.data(row.ResponseBytes))
		for _, call := range row.Calls {
			calls.Add("  "+call.String(), perSecond(r.rate(call.Requests)), humanize.Comma(call.Watches), r.data(call.ResponseBytes))
		}
		page.Note("", row.whyNoName())
		if row.PID == 0 && row.origin() != "" {
			page.Note("", `"from" names the parent or the systemd unit of programs that have ended.`)
			if row.Unit != "" && row.origin() != row.Unit {
				page.Note("", cutWords(fmt.Sprintf("%s runs in %s.", row.Parent, row.Unit), c.StdoutWidth))
			}
		}
	}

	table.AlignRight(1, 2, 3, 4)
	if isShort {
		shorten(&table, c.StdoutWidth)
	} else if c.StdoutWidth > 0 {
		cutColumn(&table, 0, c.StdoutWidth/2)
		cutColumn(&table, len(table.Header)+len(table.Wide)-1, c.StdoutWidth-len(console.Gap)) // certificates
		cutColumn(&table, len(table.Header)-1, c.StdoutWidth/2-len(console.Gap))
		cutColumn(&calls, 0, c.StdoutWidth-len("  10,000  WATCHES  RECEIVED/S")-len(console.Gap))
	}

	if r.Dropped > 0 {
		page.Note("", fmt.Sprintf("The figures are too low: this command was too slow for %s.", console.Counted(r.Dropped, "more request")))
	}
	page.Note("", cutWords(r.unreadNote(limit), c.StdoutWidth))
	page.Tables = []console.Table{table, calls}
	return page
}

// unreadNote names the clients whose keys are unknown, or returns "". If limit isn't 0, it names that many at most.
func (r *Report) unreadNote(limit int) string {
	var names []string
	for _, u := range r.UnreadClients {
		names = append(names, u.inSentence())
	}
	if len(names) == 0 {
		return ""
	}

	list := strings.Join(names, ", ")
	if limit > 0 && len(names) > limit {
		list = fmt.Sprintf("%s and %d more: add -o wide to see all", strings.Join(names[:limit], ", "), len(names)-limit)
	}
	if !r.isFiltered {
		return fmt.Sprintf("%s includes requests with %s from %s.", noKey, unknownKeys, list)
	}
	what := "open streams"
	if r.Unread > 0 {
		what = console.Counted(r.Unread, "request")
	}
	return fmt.Sprintf("Left out: %s with %s from %s.", what, unknownKeys, list)
}

// whyNoName explains a client that has only a user ID, or returns "".
func (c *Client) whyNoName() string {
	switch self := os.Geteuid(); {
	case c.UID == nil || c.PID != 0 || c.origin() != "":
		return ""
	case self != 0 && *c.UID != self:
		return "To see the names of other users' programs, run this command as root."
	}
	return "A uid stands for programs that have ended, or have closed their connections."
}

// verdict returns the first lines of the screen.
func (r *Report) verdict() []string {
	length := strings.Replace(fmt.Sprintf("%.1f s", r.Seconds), ".0 ", " ", 1)
	rows := slices.Concat(r.Clients, r.Keys)

	var text string
	rate := perSecond(r.RequestsPerSecond)
	switch {
	case r.Requests == 0 && len(rows) == 0:
		return []string{"No requests in " + length + "."}
	case r.Requests == 0 && r.Watches == 0:
		text = "No requests in " + length + "."
	case r.Requests == 0:
		text = fmt.Sprintf("No requests in %s, and %s.", length, console.Counted(r.Watches, "open watch"))
	case rows[0].Prefix == noKey:
		text = fmt.Sprintf("%s requests/s in %s. %s have no key.", rate, length, share(rows[0].Requests, r.Requests))
	case r.Keys != nil:
		text = fmt.Sprintf("%s requests/s in %s. %s are for %s.", rate, length, share(rows[0].Requests, r.Requests), cut(rows[0].Prefix, maxLenInSentence))
	case len(rows) == 1:
		text = fmt.Sprintf("%s requests/s in %s, all from %s.", rate, length, rows[0].inSentence())
	default:
		text = fmt.Sprintf("%s requests/s from %s in %s. %s sends %s.",
			rate, console.Counted(int64(len(rows)), "client"), length, rows[0].inSentence(), share(rows[0].Requests, r.Requests))
	}
	lines := []string{text}

	// Large values fill the database, however few the requests are.
	if top := slices.MaxFunc(rows, func(a, b Row) int { return cmp.Compare(a.PutBytes, b.PutBytes) }); r.rate(r.PutBytes) >= notablePuts && top.PutBytes > r.unclearBytes {
		preposition := "from"
		if r.Keys != nil {
			preposition = "for"
		}
		lines = append(lines, fmt.Sprintf("%s/s of puts, %s of it %s %s.", r.data(r.PutBytes), share(top.PutBytes, r.PutBytes), preposition, top.subject()))
	}

	// Large responses take a member's memory, however few the requests are.
	if top := slices.MaxFunc(rows, func(a, b Row) int { return cmp.Compare(a.ResponseBytes, b.ResponseBytes) }); r.rate(top.ResponseBytes) >= notableData {
		lines = append(lines, fmt.Sprintf("%s/s of responses, %s of it for %s.", r.data(r.ResponseBytes), share(top.ResponseBytes, r.ResponseBytes), top.subject()))
	}
	if l := &r.Largest; l.Bytes >= notableResponse {
		call := strings.TrimSuffix(l.Call+" "+cut(l.Keys, maxLenInSentence), " -")
		lines = append(lines, fmt.Sprintf("The largest response has %s: %s by %s.", humanize.Bytes(uint64(l.Bytes)), call, l.inSentence()))
	}
	return lines
}

// subject returns the row's prefix or client, as a sentence names it.
func (r *Row) subject() string { return cmp.Or(cut(r.Prefix, maxLenInSentence), r.inSentence()) }

func share(part, all int64) string {
	return fmt.Sprintf("%.0f %%", 100*float64(part)/float64(max(all, 1)))
}

// perSecond formats a rate with two digits or more. Only a rate of exactly 0 is shown as 0.
func perSecond(rate float64) string {
	if rate == 0 || rate >= 9.95 {
		return humanize.Comma(int64(math.Round(rate)))
	} else if rate < 0.05 {
		return "<0.1"
	}
	return fmt.Sprintf("%.1f", rate)
}

// data returns bytes per second.
func (r *Report) data(bytes int64) string { return humanize.Bytes(uint64(max(r.rate(bytes), 0))) }
