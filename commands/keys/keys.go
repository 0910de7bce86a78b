// Package keys is "etcdops du" and "etcdops undelete". Call [Du] or [Undelete].
//
// Both read a snapshot, because only that shows the history without loading it into a member's memory. Values stay in the
// mapped file, and are never printed. usage.go and deletions.go evaluate the records, prefixes.go groups keys for both
// commands, and create.go has the only writes.
package keys

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"strings"

	"github.com/dustin/go-humanize"

	"etcdops/commands/backup"
	"etcdops/commands/console"
	"etcdops/discover/quote"
	"etcdops/promote/recovery/storage"
)

// Options are the settings that both commands have.
type Options struct {
	Prefix   Name
	Snapshot string // the path of a file or a pipe; "" = a new snapshot of the cluster
	Format   string
	// Flags are the words that have chosen the cluster and the user. The commands that we print repeat them.
	Flags []string
}

// command returns one of our command lines, for the same cluster.
func (o *Options) command(name string, words ...string) string {
	return console.Quote(slices.Concat([]string{"etcdops", name}, words, o.Flags)...)
}

// linesLeft returns the lines that a page leaves for tables on a screen of 80x24, between the command and the next prompt.
// The wide format has no limit.
func (o *Options) linesLeft(page console.Page) int {
	if o.Format == console.FormatWide {
		return math.MaxInt
	}
	var text strings.Builder
	page.Tables = make([]console.Table, 1)                                      // the notes follow an empty line
	_ = (&console.Console{Stdout: &text, StdoutWidth: 80}).Print("", nil, page) // a builder never fails
	return 22 - strings.Count(text.String(), "\n")
}

// readFile is backup.ReadFile for the option Snapshot.
func (o *Options) readFile(ctx context.Context, c *console.Console, read backup.Reader) error {
	_, err := backup.ReadFile(ctx, c, o.Snapshot, read)
	if errors.Is(err, storage.ErrInUse) {
		return console.UsageError("to read a running cluster, leave --snapshot out", "%w", err)
	}
	return err
}

// Name is a key or a prefix. It is printed with escapes, also in JSON, because it may have any bytes.
type Name string

func (n Name) String() string { return quote.Key(string(n)) }

// MarshalText implements encoding.TextMarshaler.
func (n Name) MarshalText() ([]byte, error) { return []byte(n.String()), nil }

// begins reports whether a key has this prefix.
func (n Name) begins(key []byte) bool { return len(key) >= len(n) && Name(key[:len(n)]) == n }

// The widths of a name in a sentence, and of a table without a terminal. JSON has the whole names.
const (
	nameWidth = 70
	pipeWidth = 300
)

// short returns the name for a sentence.
func (n Name) short() string { return shorten(n.String(), nameWidth) }

// shorten replaces the middle of a text with an ellipsis, unless it fits.
func shorten(text string, width int) string {
	if console.Width(text) <= width {
		return text
	}
	runes := []rune(text)
	for kept := min(len(runes), width) - 1; ; kept-- { // some characters take two columns
		text = string(runes[:kept-kept/2]) + "…" + string(runes[len(runes)-kept/2:])
		if console.Width(text) <= width {
			return text
		}
	}
}

// fitNames shortens the names in one column, so that the table fits a terminal of this width. 0 means no terminal.
func fitNames(table *console.Table, column, width int) {
	const minWidth = 20
	room := cmp.Or(width, pipeWidth)
	for other := range table.Header {
		if other != column {
			room -= table.ColumnWidth(other) + len(console.Gap)
		}
	}
	for _, row := range table.Rows {
		row[column] = shorten(row[column], max(room, minWidth))
	}
}

// commonPrefix returns the longest prefix of both names that ends with a slash, or "".
func commonPrefix(a, b string) string {
	length := 0
	for length < min(len(a), len(b)) && a[length] == b[length] {
		length++
	}
	return a[:strings.LastIndexByte(a[:length], '/')+1]
}

func size(bytes int64) string { return humanize.Bytes(uint64(bytes)) }
