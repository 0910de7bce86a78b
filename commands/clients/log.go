package clients

import (
	"bufio"
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	"etcdops/commands/console"
	"etcdops/discover/quote"
	"etcdops/proxy/traffic"
)

// Log prints a line for each request. Set the exported fields, and call Start, Add and Flush.
type Log struct {
	*console.Console
	Programs *Programs
	Format   string
	Client   string // if it isn't "", only this client's requests are printed
	HasKey   bool   // the proxy's filter has a prefix

	out     *bufio.Writer
	widths  []int // the widths of the columns; they grow, so that most lines are aligned
	dropped int64 // the number of requests dropped since the last note
	notedAt time.Time
	notes   map[string]bool // the subjects of the notes that are printed only once
	printed bool            // a request has been printed
	running map[int]*Client // the printed programs that may still run, by process ID: see await
}

// Line is a request in JSON. Keys are escaped as on the screen.
type Line struct {
	Time time.Time `json:"time"` // when the request ended
	Client
	Certificate   string  `json:"certificate,omitempty"`
	API           string  `json:"api"`
	Call          string  `json:"call"`
	Message       string  `json:"message,omitempty"` // the kind of stream message: "create", "cancel", "progress" or "renew"
	Write         bool    `json:"write"`
	Key           string  `json:"key,omitempty"`
	RangeEnd      string  `json:"range_end,omitempty"`
	Change        string  `json:"change,omitempty"` // "put", "delete" or "put+delete"
	OtherKeys     int64   `json:"other_keys,omitempty"`
	Result        string  `json:"result"`
	Failed        bool    `json:"failed"`
	Seconds       float64 `json:"seconds"`
	Member        string  `json:"member,omitempty"`
	RequestBytes  int64   `json:"request_bytes"`
	ResponseBytes int64   `json:"response_bytes"`
}

var changes = map[traffic.Change]string{traffic.Put: "put", traffic.Delete: "delete", traffic.Put | traffic.Delete: "put+delete"}

// The columns that are treated specially.
const clientColumn, keyColumn, resultColumn, tookColumn, firstWide = 1, 3, 4, 5, 7

// wideTerminal is the width from which the wide columns are in the same line as the others.
const wideTerminal = 140

// Start prints the heading.
func (l *Log) Start() error {
	l.out, l.notes, l.running = bufio.NewWriterSize(l.Stdout, 32<<10), map[string]bool{}, map[int]*Client{}
	l.widths = []int{len("15:04:05.000"), len("etcdctl, pid 12345"), len("DeleteRange"), 9, len("RESULT"), len("0.4 ms"), 0, len("other"), len("100 kB"), 0, 0}
	heading := []string{"TIME", "CLIENT", "CALL", "KEY", "RESULT", "TOOK", "MEMBER"}
	if l.Format == console.FormatWide {
		heading = append(heading, "API", "SENT", "RECEIVED", "CERTIFICATE")
	}
	if l.Format != console.FormatJSON {
		l.printCells(heading, false)
	}
	return l.Flush()
}

// Add prints a record if it is a request.
func (l *Log) Add(r *traffic.Record) {
	switch r.Kind {
	case traffic.Connected:
		l.Programs.Connected(&r.Peer)
	case traffic.WasOpen:
		l.Programs.Client(&r.Peer) // identify the program before it ends
	case traffic.Dropped:
		l.dropped += r.Count
		l.noteDropped(time.Second)
	case traffic.Ended, traffic.Message:
		l.addRequest(r)
	case traffic.IsOpen: // a connection or stream that is still open isn't a finished request
	}
}

// Skip counts a record as dropped.
func (l *Log) Skip(r *traffic.Record) {
	if r.Kind == traffic.Dropped {
		l.dropped += r.Count
	} else if r.Kind.IsRequest() && l.selects(r) {
		l.dropped++
	}
}

func (l *Log) selects(r *traffic.Record) bool {
	return l.Client == "" || l.Programs.Client(&r.Peer).is(l.Client) || r.Certificate == l.Client
}

func (l *Log) addRequest(r *traffic.Record) {
	client, at := l.Programs.Client(&r.Peer), time.UnixMicro(r.Time)
	why := client.whyNoName()

	switch {
	case !l.selects(r):
		if why != "" && l.markNoted("unnamed "+client.Name) {
			l.note(fmt.Sprintf("--client leaves out requests from %s. %s", client.Name, why))
		}
		return
	case r.Unread && l.HasKey:
		l.noteUnread(r, client)
		return
	case l.Format == console.FormatJSON:
		l.printJSON(Line{
			Time: at, Client: *client, Certificate: quote.Key(r.Certificate), API: quote.Key(r.API), Call: quote.Key(r.Call), Message: quote.Key(r.Asks), Write: r.Write,
			Key: quote.Key(string(r.Key)), RangeEnd: quote.Key(string(r.End)), Change: changes[r.Change], OtherKeys: r.Count,
			Result: quote.Key(r.Result), Failed: r.Failed, Seconds: r.Duration.Seconds(), Member: r.Member,
			RequestBytes: r.RequestBytes, ResponseBytes: r.ResponseBytes,
		})
	default:
		call, took := quote.Key(r.Call), console.Latency(r.Duration)
		if call == "Txn" && r.Change != 0 {
			call += " " + changes[r.Change]
		} else if call == "Watch" && r.Asks != "" {
			call += " " + quote.Key(r.Asks)
		}
		if r.Kind == traffic.Message {
			took = "-"
		}

		cells := []string{at.Format("15:04:05.000"), client.Name, call, describeKeys(r), quote.Key(r.Result), took, cmp.Or(quote.Key(r.Member), "-")}
		if l.Format == console.FormatWide {
			cells = append(cells, quote.Key(r.API), humanize.Bytes(uint64(r.RequestBytes)), humanize.Bytes(uint64(r.ResponseBytes)), cmp.Or(quote.Key(r.Certificate), "-"))
		}
		l.printCells(cells, r.Failed)

		l.await(client)
		if why != "" && l.markNoted(why) {
			l.note(why)
		}
	}
	l.printed = true
}

func (l *Log) printJSON(value any) {
	_ = console.WriteJSON(l.out, value, "") // Flush returns the error
}

// printCells prints one line. What doesn't fit into the terminal follows in indented lines: the key, and the wide columns.
func (l *Log) printCells(cells []string, failed bool) {
	const maxPaddedLen, maxClientLen = 40, len("kube-apiserver, pid 1234567") // a longer cell doesn't widen its column
	if l.StdoutWidth > 0 && l.StdoutWidth < 100 {
		cells[clientColumn] = cut(cells[clientColumn], maxClientLen)
	}

	rest, more := l.StdoutWidth, ""
	for i, cell := range cells {
		if width := console.Width(cell); width <= maxPaddedLen && i != keyColumn && i != resultColumn {
			l.widths[i] = max(l.widths[i], width)
		}
	}

	if l.StdoutWidth > 0 && l.StdoutWidth < wideTerminal && len(cells) > firstWide {
		cells, more = cells[:firstWide], indent(l.join(cells, firstWide, false), l.StdoutWidth)
	}
	if l.StdoutWidth > 0 {
		for i := range cells {
			rest -= l.widths[i] + len(console.Gap)
		}
		l.widths[keyColumn] = min(l.widths[keyColumn]+rest+len(console.Gap), 2*maxPaddedLen)
		if key := cells[keyColumn]; console.Width(key)+len(cells[resultColumn]) > l.widths[keyColumn]+l.widths[resultColumn] {
			cells[keyColumn], more = "", indent(key, l.StdoutWidth)+more
		}
	}

	line := l.join(cells, 0, failed)
	if l.StdoutWidth > 0 && console.Width(line) > l.StdoutWidth {
		line = console.Wrap(cutWords(strings.Join(strings.Fields(line), " "), l.StdoutWidth), l.StdoutWidth)
	}
	_, _ = l.out.WriteString(line + more + "\n") // Flush returns the error
}

// join pads the cells from one column on. The key and the result share their columns, because most results are short.
func (l *Log) join(cells []string, from int, failed bool) string {
	var line strings.Builder
	for i := from; i < len(cells); i++ {
		cell := cells[i]
		missing := l.widths[i] - console.Width(cell)
		if i == keyColumn {
			missing += l.widths[resultColumn] - len(cells[resultColumn])
		}
		padding := strings.Repeat(" ", max(missing, 0))
		switch {
		case i == resultColumn && failed:
			cell, padding = string(l.Out.Bad.Sprint(cell)), ""
		case i == resultColumn:
			padding = ""
		case i == tookColumn:
			cell, padding = padding+cell, ""
		}
		line.WriteString(cell)
		if i < len(cells)-1 {
			line.WriteString(padding + console.Gap)
		}
	}
	return line.String()
}

// indent returns a text as indented lines, each after a line break.
func indent(text string, width int) string {
	const margin = "\n  "
	var lines strings.Builder
	used := width
	for _, r := range text {
		n := console.Width(string(r))
		if used += n; used > width {
			lines.WriteString(margin)
			used = len(margin) - 1 + n
		}
		lines.WriteRune(r)
	}
	return lines.String()
}

// End is like Flush, after the last record.
func (l *Log) End() error {
	l.NoteEnded()
	if !l.printed && l.dropped == 0 && l.Format != console.FormatJSON {
		l.note("there was no such request")
	}
	return l.Flush()
}

// Flush writes the buffered lines, and a note about the dropped requests.
func (l *Log) Flush() error {
	l.noteDropped(0)
	if err := l.out.Flush(); err != nil {
		return fmt.Errorf("print the requests: %w", err)
	}
	return nil
}
