package who

import (
	"cmp"
	"fmt"
	"math"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/olekukonko/tablewriter/pkg/twwidth"

	"etcdops/commands/console"
)

const (
	screenRows  = 14      // on a terminal, so that the verdict stays on the screen
	notableData = 100_000 // bytes per second
)

// Page returns the screen for a format.
func (r *Report) Page(c *console.Console, format string) console.Page {
	page, rows := console.Page{Verdict: r.verdict()}, slices.Concat(r.Clients, r.Keys)
	isShort := c.StdoutWidth > 0 && format != console.FormatWide
	if rest := len(rows) - screenRows; isShort && rest > 0 {
		rows = rows[:screenRows]
		page.Note("", fmt.Sprintf("%s more: add -o wide to see all.", humanize.Comma(int64(rest))))
	}
	title, other := "CLIENT", "PREFIX"
	if r.Keys != nil {
		title, other = other, title
	}
	table := console.Table{
		Header: []string{title, "REQ/S", "WRITES/S", "WATCHES", "P99", "MOSTLY"},
		Wide:   []string{"FAILED", "SENT/S", "RECEIVED/S", "API"},
	}
	identities := console.Table{Wide: []string{title, "CONNECTIONS", "USER", "CERTIFICATE"}}
	calls := console.Table{Wide: []string{title, "CALL", other, "REQ/S", "WATCHES", "RECEIVED/S"}}
	for _, row := range rows {
		p99 := ""
		if row.P99Seconds > 0 {
			p99 = console.Latency(time.Duration(row.P99Seconds * float64(time.Second)))
		}
		table.Add(row.title(), perSecond(row.RequestsPerSecond), perSecond(row.WritesPerSecond), humanize.Comma(row.Watches), p99, row.Mostly,
			humanize.Comma(row.Failed), r.data(row.RequestBytes), r.data(row.ResponseBytes), strings.Join(row.APIs, ","))
		if r.Keys == nil {
			identities.Add(row.Name, humanize.Comma(row.Connections), row.User, strings.Join(row.Certificates, ","))
		}
		for _, call := range row.Calls {
			calls.Add(row.title(), call.Call, cmp.Or(call.Prefix, call.Client), perSecond(r.rate(call.Requests)), humanize.Comma(call.Watches), r.data(call.ResponseBytes))
		}
		page.Note("", row.whyNoName())
	}
	alignRight(&table, 1, 2, 3, 4)
	if c.StdoutWidth > 0 {
		shorten(&table, c.StdoutWidth)
	}
	if r.Dropped > 0 {
		page.Note("", fmt.Sprintf("The figures are too low: this command was too slow for %s.", console.Counted(r.Dropped, "more request")))
	}
	if r.Unread > 0 {
		page.Note("", fmt.Sprintf("Left out: %s with unknown keys (compressed or streamed).", console.Counted(r.Unread, "request")))
	}
	page.Tables = []console.Table{table, identities, calls}
	return page
}

// whyNoName explains a client that has only a user ID, or returns "".
func (c *Client) whyNoName() string {
	switch self := os.Geteuid(); {
	case c.UID == nil || c.PID != 0:
		return ""
	case self != 0 && *c.UID != self:
		return "To see the names of other users' programs, run this command as root."
	}
	return "A uid stands for programs that have ended, or have closed their connections."
}

func (r *Report) verdict() string {
	length := strings.Replace(fmt.Sprintf("%.1f s", r.Seconds), ".0 ", " ", 1)
	rows := slices.Concat(r.Clients, r.Keys)
	var text string
	switch rate := perSecond(r.RequestsPerSecond); {
	case r.Requests == 0 && len(rows) == 0:
		return "No requests in " + length + "."
	case r.Requests == 0:
		text = fmt.Sprintf("No requests in %s, and %s.", length, console.Counted(r.Watches, "open watch"))
	case r.Keys != nil:
		text = fmt.Sprintf("%s requests/s in %s. %s has %s.", rate, length, rows[0].Prefix, share(rows[0].Requests, r.Requests))
	case len(rows) == 1:
		text = fmt.Sprintf("%s requests/s in %s, all from %s.", rate, length, rows[0].inSentence())
	default:
		text = fmt.Sprintf("%s requests/s from %s in %s. %s sends %s.",
			rate, console.Counted(int64(len(rows)), "client"), length, rows[0].inSentence(), share(rows[0].Requests, r.Requests))
	}
	// Large responses take a member's memory, however few the requests are.
	if top := slices.MaxFunc(rows, func(a, b Row) int { return cmp.Compare(a.ResponseBytes, b.ResponseBytes) }); r.rate(top.ResponseBytes) >= notableData {
		text += fmt.Sprintf("\n%s/s of responses, %s of it for %s.", r.data(r.ResponseBytes), share(top.ResponseBytes, r.ResponseBytes), cmp.Or(top.Prefix, top.inSentence()))
	}
	return text
}

func share(part, all int64) string { return fmt.Sprintf("%.0f %%", 100*float64(part)/float64(all)) }

// perSecond returns a rate with two digits or more, but never 0 for one that isn't.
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

func columnWidth(t *console.Table, column int) int {
	width := len(t.Header[column])
	for _, row := range t.Rows {
		width = max(width, twwidth.Width(row[column]))
	}
	return width
}

func alignRight(t *console.Table, columns ...int) {
	for _, column := range columns {
		width := columnWidth(t, column)
		for _, row := range append([][]string{t.Header}, t.Rows...) {
			row[column] = fmt.Sprintf("%*s", width, row[column])
		}
	}
}

// shorten cuts the middle out of the texts in the first and the last column until the table fits, so that
// each row is one line. The longer column is cut first.
func shorten(t *console.Table, width int) {
	const least, namesFirst = 16, 8
	last := len(t.Header) - 1
	for column := 1; column < last; column++ {
		width -= len(gap) + columnWidth(t, column)
	}
	first, mostly := columnWidth(t, 0), columnWidth(t, last)
	for first+len(gap)+mostly > width && max(first, mostly) > least {
		if first > mostly+namesFirst || mostly <= least {
			first--
		} else {
			mostly--
		}
	}
	for _, row := range t.Rows {
		row[0], row[last] = cutMiddle(row[0], first), cutMiddle(row[last], mostly)
	}
}

func cutMiddle(text string, width int) string {
	if twwidth.Width(text) <= width {
		return text
	}
	runes := []rune(text)
	head := min(width/3, len(runes))
	tail := runes[max(head, len(runes)-width):]
	for len(tail) > 0 && twwidth.Width(string(runes[:head])+"…"+string(tail)) > width {
		tail = tail[1:]
	}
	return string(runes[:head]) + "…" + string(tail)
}
