package console

import (
	"fmt"
	"io"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/olekukonko/tablewriter"
	"github.com/olekukonko/tablewriter/pkg/twwidth"
	"github.com/olekukonko/tablewriter/renderer"
	"github.com/olekukonko/tablewriter/tw"
)

// Table is a table without borders. Its first column names the rows.
type Table struct {
	Header []string
	// Wide contains the headers of more columns, which only FormatWide shows. If Header is empty, only
	// FormatWide shows the table.
	Wide []string
	Rows [][]string // escaped by Add
}

// Add adds a row with a cell for each column. A list becomes a cell with several lines, and a bool
// becomes "yes" or "no". Other zero values mean unknown, and become "-".
func (t *Table) Add(cells ...any) {
	row := make([]string, len(cells))
	for i, cell := range cells {
		switch cell := cell.(type) {
		case bool:
			row[i] = map[bool]string{true: "yes", false: "no"}[cell]
		case []string:
			var lines []Text
			for _, line := range cell {
				lines = append(lines, Escape(line))
			}
			row[i] = string(JoinLines(lines...))
		default:
			if !reflect.ValueOf(cell).IsZero() {
				row[i] = unmarked(string(Escape(cell)))
			}
		}
		if row[i] == "" {
			row[i] = "-"
		}
	}
	t.Rows = append(t.Rows, row)
}

// Lines is a result for cut and awk.
type Lines []string

// Add adds a line with tabs between the cells. They are written as in Table.Add, but with commas in lists.
func (l *Lines) Add(cells ...any) {
	var t Table
	t.Add(cells...)
	*l = append(*l, strings.ReplaceAll(strings.Join(t.Rows[0], "\t"), "\n", ",")+"\n")
}

// Gap is what stands between two columns.
const Gap = "  "

// Width returns how many columns a text takes. It is fast for ASCII.
func Width(text string) int {
	if strings.ContainsFunc(text, func(r rune) bool { return r < ' ' || r > '~' }) {
		return twwidth.Width(text)
	}
	return len(text)
}

// ColumnWidth returns the width of one of the columns in Header.
func (t *Table) ColumnWidth(column int) int {
	return max(Width(t.Header[column]), columnWidth(t.Rows, column))
}

// AlignRight pads the cells of some of the columns in Header on the left.
func (t *Table) AlignRight(columns ...int) {
	for _, column := range columns {
		width := t.ColumnWidth(column)
		for _, row := range append([][]string{t.Header}, t.Rows...) {
			row[column] = fmt.Sprintf("%*s", width, row[column])
		}
	}
}

// Definition is a term, and the text beside it.
type Definition struct {
	Term string // our own text
	Text Text
}

// Definitions returns indented lines with the terms in one column, which is at least termWidth wide. The texts
// are wrapped in a second column, so that the lines fit into width. If that is 0, everything fits.
func Definitions(list []Definition, termWidth, width int) (lines []Text) {
	for _, d := range list {
		termWidth = max(termWidth, len(d.Term))
	}
	for _, d := range list {
		for line := range strings.SplitSeq(string(Wrap(d.Text, max(width-termWidth-2*len(Gap), 0))), "\n") {
			lines = append(lines, Text(strings.TrimRight(fmt.Sprintf("%s%-*s%s%s", Gap, termWidth, d.Term, Gap, line), " ")))
			d.Term = ""
		}
	}
	return lines
}

// fit splits a table into parts that fit into the given width. Each begins with the first column. A
// column that doesn't fit next to the first one is moved into it, as indented lines below its text. If
// width is 0, everything fits. Further parts that have no values are left out.
func fit(rows [][]string, width int) (parts [][][]string) {
	first := columnWidth(rows, 0)
	used := 0
	for column := 1; column < len(rows[0]); column++ {
		needed := len(Gap) + columnWidth(rows, column)
		if used == 0 || (width > 0 && used+needed > width) {
			parts, used = append(parts, make([][]string, len(rows))), first
			for i, row := range rows {
				parts[len(parts)-1][i] = []string{row[0]}
			}
		}
		for i, cells := range parts[len(parts)-1] {
			text := rows[i][column]
			if width > 0 && first+needed > width {
				cells[0] += "\n  " + strings.ReplaceAll(text, "\n", "\n  ")
			} else {
				parts[len(parts)-1][i] = append(cells, text)
			}
		}
		used += needed
	}
	if len(parts) == 0 {
		return nil
	}
	return append(parts[:1], slices.DeleteFunc(parts[1:], isBlank)...)
}

// isBlank reports whether a part of a table has only dashes beside its first column.
func isBlank(part [][]string) bool {
	for _, row := range part[1:] {
		hasMovedColumn := strings.Contains(row[0], "\n  ")
		if hasMovedColumn || strings.Trim(strings.Join(row[1:], ""), "-") != "" {
			return false
		}
	}
	return true
}

func columnWidth(rows [][]string, column int) (widest int) {
	for _, row := range rows {
		for line := range strings.Lines(row[column]) {
			widest = max(widest, Width(strings.TrimSuffix(line, "\n")))
		}
	}
	return widest
}

// padding matches the spaces at the end of a line, and the colour code after them.
var padding = regexp.MustCompile(`(?m) +(\x1b\[0m)*$`)

func writeTable(w io.Writer, rows [][]string) error {
	var text strings.Builder
	table := tablewriter.NewTable(&text,
		tablewriter.WithRenderer(renderer.NewBlueprint(tw.Rendition{Borders: tw.BorderNone, Settings: tw.Settings{Lines: tw.LinesNone, Separators: tw.SeparatorsNone}})),
		tablewriter.WithPadding(tw.Padding{Right: Gap, Overwrite: true}),
		tablewriter.WithHeaderAutoFormat(tw.Off),
		tablewriter.WithTrimSpace(tw.Off),
		tablewriter.WithHeaderAutoWrap(tw.WrapNone),
		tablewriter.WithHeaderAlignment(tw.AlignLeft),
		tablewriter.WithRowAutoWrap(tw.WrapNone),
		tablewriter.WithRowAlignment(tw.AlignLeft))
	table.Header(rows[0])
	if err := table.Bulk(rows[1:]); err != nil {
		return err
	}
	if err := table.Render(); err != nil {
		return err
	}
	fmt.Fprint(w, padding.ReplaceAllString(text.String(), ""))
	return nil
}
