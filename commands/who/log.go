package who

import (
	"bufio"
	"cmp"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	"etcdops/commands/console"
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
	widths  []int // of the columns; they grow, so that most lines are aligned
	dropped int64 // since the last note
	notedAt time.Time
	unread  bool // a note has been printed about it
}

// Line is a request in JSON. Keys are escaped as on the screen.
type Line struct {
	Time time.Time `json:"time"` // of the end
	Client
	Certificate   string  `json:"certificate,omitempty"`
	API           string  `json:"api"`
	Call          string  `json:"call"`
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
const keyColumn, resultColumn, tookColumn = 3, 4, 5

// Start prints the heading.
func (l *Log) Start() error {
	l.out = bufio.NewWriterSize(l.Stdout, 32<<10)
	l.widths = []int{len("15:04:05.000"), len("etcdctl, pid 12345"), len("DeleteRange"), 20, len("RESULT"), len("0.4 ms"), 0, len("other"), len("100 kB"), 0, 0}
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
	case traffic.Connected, traffic.WasOpen:
		l.Programs.Connected(&r.Peer)
	case traffic.Dropped:
		l.dropped += r.Count
		l.noteDropped(time.Second)
	case traffic.Ended:
		l.addRequest(r)
	case traffic.IsOpen:
	}
}

// Skip counts a record as dropped.
func (l *Log) Skip(r *traffic.Record) {
	if r.Kind == traffic.Dropped {
		l.dropped += r.Count
	} else if r.Kind == traffic.Ended && l.selects(r) {
		l.dropped++
	}
}

func (l *Log) selects(r *traffic.Record) bool {
	return l.Client == "" || l.Programs.Client(&r.Peer).is(l.Client) || r.Certificate == l.Client
}

func (l *Log) addRequest(r *traffic.Record) {
	if !l.selects(r) {
		return
	}
	client, at := l.Programs.Client(&r.Peer), time.UnixMicro(r.Time)
	switch {
	case r.Unread && l.HasKey:
		if !l.unread {
			l.note(fmt.Sprintf("--key leaves out requests with unknown keys (compressed, streamed or refused), such as a %s from %s", escape(r.Call), client.inSentence()))
		}
		l.unread = true
	case l.Format == console.FormatJSON:
		l.printJSON(Line{
			Time: at, Client: *client, Certificate: escape(r.Certificate), API: r.API, Call: escape(r.Call), Write: r.Write,
			Key: escape(string(r.Key)), RangeEnd: escape(string(r.End)), Change: changes[r.Change], OtherKeys: r.Count,
			Result: r.Result, Failed: r.Failed, Seconds: r.Duration.Seconds(), Member: escape(r.Member),
			RequestBytes: r.RequestBytes, ResponseBytes: r.ResponseBytes,
		})
	default:
		call := escape(r.Call)
		if call == "Txn" && r.Change != 0 {
			call += " " + changes[r.Change]
		}
		cells := []string{at.Format("15:04:05.000"), client.Name, call, describeKeys(r), r.Result, console.Latency(r.Duration), cmp.Or(escape(r.Member), "-")}
		if l.Format == console.FormatWide {
			cells = append(cells, r.API, humanize.Bytes(uint64(r.RequestBytes)), humanize.Bytes(uint64(r.ResponseBytes)), cmp.Or(escape(r.Certificate), "-"))
		}
		l.printCells(cells, r.Failed)
	}
}

func (l *Log) printJSON(value any) {
	encoder := json.NewEncoder(l.out)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(value) // Flush returns the error
}

// printCells prints one line. If that is too long for the terminal, the key follows in lines of its own.
func (l *Log) printCells(cells []string, failed bool) {
	const longestPadded = 40 // a longer cell doesn't widen its column
	rest := l.StdoutWidth
	for i, cell := range cells {
		if width := textWidth(cell); width <= longestPadded && i != resultColumn {
			l.widths[i] = max(l.widths[i], width)
		}
		if i != keyColumn {
			rest -= l.widths[i] + len(gap)
		}
	}
	if l.StdoutWidth > 0 {
		l.widths[keyColumn] = min(rest, 2*longestPadded)
	}
	tooLong := func(line string) bool { return l.StdoutWidth > 0 && textWidth(line) > l.StdoutWidth }
	line := l.join(cells, l.widths, failed)
	if key := cells[keyColumn]; tooLong(line) {
		if line = l.join(cells, make([]int, len(cells)), failed); tooLong(line) {
			cells[keyColumn] = ""
			if line = l.join(cells, l.widths, failed); tooLong(line) {
				line = console.Wrap(cutWords(l.join(cells, make([]int, len(cells)), failed), l.StdoutWidth), l.StdoutWidth)
			}
			line += indent(key, l.StdoutWidth)
		}
	}
	_, _ = l.out.WriteString(line + "\n") // Flush returns the error
}

// join pads the cells. The key and the result share their columns, because most results are short.
func (l *Log) join(cells []string, widths []int, failed bool) string {
	var line strings.Builder
	for i, cell := range cells {
		missing := widths[i] - textWidth(cell)
		if i == keyColumn {
			missing += widths[resultColumn] - len(cells[resultColumn])
		}
		padding := strings.Repeat(" ", max(missing, 0))
		switch {
		case i == resultColumn && failed:
			cell, padding = l.Out.Bad.Sprint(cell), ""
		case i == resultColumn:
			padding = ""
		case i == tookColumn:
			cell, padding = padding+cell, ""
		}
		if line.WriteString(cell); i < len(cells)-1 {
			line.WriteString(padding + gap)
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
		n := textWidth(string(r))
		if used += n; used > width {
			lines.WriteString(margin)
			used = len(margin) - 1 + n
		}
		lines.WriteRune(r)
	}
	return lines.String()
}

// noteDropped says how many requests are missing, unless the last note is more recent than pause.
func (l *Log) noteDropped(pause time.Duration) {
	if l.dropped == 0 || time.Since(l.notedAt) < pause {
		return
	}
	if l.Format == console.FormatJSON {
		l.printJSON(map[string]int64{"dropped": l.dropped})
	} else {
		l.note(console.Counted(l.dropped, "request") + " came too fast to be printed; select fewer, for example with --key")
	}
	l.dropped, l.notedAt = 0, time.Now()
}

func (l *Log) note(text string) {
	_ = l.out.Flush() // the next Flush returns the error
	fmt.Fprintln(l.Stderr, console.Wrap(cutWords("note: "+text, l.StderrWidth), l.StderrWidth))
}

// Flush writes the lines so far, and says how many are missing.
func (l *Log) Flush() error {
	l.noteDropped(0)
	if err := l.out.Flush(); err != nil {
		return fmt.Errorf("print the requests: %w", err)
	}
	return nil
}
