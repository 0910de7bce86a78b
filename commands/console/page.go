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

// Formats of Print. The format "" shows only the most important columns.
const (
	FormatWide   = "wide" // all columns and tables
	FormatJSON   = "json"
	FormatSimple = "simple" // Page.Lines
)

// Page is a result in the form that people read.
type Page struct {
	Verdict Text   // the most important fact, in a sentence or two
	Origin  string // whom the command has asked; below the verdict, but on standard error in a pipe
	Tables  []Table
	Lines   Lines    // for FormatSimple
	Advice  []Advice // at the end

	// Healthy says that nothing fails. In a pipe, the notes and the advice then go to standard error, so that
	// scripts find only rows below a table's heading.
	Healthy bool

	notes []note
}

// Advice says what to do about one problem.
type Advice struct {
	Text     string   `json:"text"`
	Commands []string `json:"commands"`          // for a shell: see Quote
	Warning  bool     `json:"warning,omitempty"` // nothing fails because of it yet
}

// Urgent returns the last advice that isn't a warning, or nil.
func Urgent(list []Advice) *Advice {
	for i, a := range slices.Backward(list) {
		if !a.Warning {
			return &list[i]
		}
	}
	return nil
}

// Advise adds to Advice.
func (p *Page) Advise(text string, commands ...string) {
	p.Advice = append(p.Advice, Advice{Text: text, Commands: commands})
}

type note struct {
	rows []string // names of the rows that the text explains
	text string
}

// Note explains a row, in a line below the tables. Rows with the same explanation share a line. If
// row is "", the text stands alone. A text that is empty, or only repeats the row's name, is ignored.
func (p *Page) Note(row, text string) {
	text = OneLine(text)
	if text == "" || text == row {
		return
	}
	i := slices.IndexFunc(p.notes, func(n note) bool { return n.text == text })
	if i < 0 {
		i, p.notes = len(p.notes), append(p.notes, note{text: text})
	}
	if n := &p.notes[i]; row != "" && !slices.Contains(n.rows, row) {
		n.rows = append(n.rows, row)
	}
}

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
				row[i] = string(Escape(cell))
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

// Print prints a result to standard output. With FormatJSON, it prints the value, otherwise the page. A
// page isn't wider than the terminal: columns that don't fit continue in another table.
func (c *Console) Print(format string, value any, page Page) error {
	if format == FormatJSON {
		return c.PrintJSON(value)
	}
	if format == FormatSimple {
		if _, err := io.WriteString(c.Stdout, strings.Join(page.Lines, "")); err != nil {
			return fmt.Errorf("print the result: %w", err)
		}
		return nil
	}
	width := c.StdoutWidth
	if page.Verdict != "" {
		fmt.Fprintln(c.Stdout, Wrap(page.Verdict, width))
	}
	if page.Origin != "" && width > 0 {
		fmt.Fprintln(c.Stdout, Wrap(Escape(page.Origin), width))
	}
	for _, table := range page.Tables {
		header := table.Header
		if format == FormatWide {
			header = slices.Concat(table.Header, table.Wide)
		}
		if len(table.Rows) == 0 || len(header) == 0 {
			continue
		}
		cells := [][]string{header}
		for _, row := range table.Rows {
			cells = append(cells, row[:len(header)])
		}
		for _, part := range fit(cells, width) {
			fmt.Fprintln(c.Stdout)
			if err := writeTable(c.Stdout, part); err != nil {
				return fmt.Errorf("print a table: %w", err)
			}
		}
	}
	if page.Origin != "" && width == 0 {
		c.Sayf("%s", page.Origin)
	}
	if page.Healthy && width == 0 && len(page.Tables) > 0 {
		page.writeEnd(c.Stderr, c.StderrWidth)
	} else {
		page.writeEnd(c.Stdout, width)
	}
	return nil
}

// writeEnd writes what follows the tables: the notes and the advice.
func (p *Page) writeEnd(w io.Writer, width int) {
	if len(p.notes) > 0 && len(p.Tables) > 0 {
		fmt.Fprintln(w)
	}
	for _, n := range p.notes {
		text := n.text
		if len(n.rows) > 0 {
			text = strings.Join(n.rows, ", ") + ": " + text
		}
		fmt.Fprintln(w, Wrap(Escape(text), width))
	}
	if len(p.Advice) > 0 {
		fmt.Fprintln(w)
	}
	for _, a := range p.Advice {
		fmt.Fprintln(w, Wrap(Escape(a.Text), width))
		for _, command := range a.Commands {
			fmt.Fprintln(w, indented(string(Escape(command)), width))
		}
	}
}

const columnGap = 2 // spaces between two columns

// fit splits a table into parts that fit into the given width. Each begins with the first column. A
// column that doesn't fit next to the first one is moved into it, as indented lines below its text. If
// width is 0, everything fits.
func fit(rows [][]string, width int) (parts [][][]string) {
	first := columnWidth(rows, 0)
	used := 0
	for column := 1; column < len(rows[0]); column++ {
		needed := columnGap + columnWidth(rows, column)
		if used == 0 || width > 0 && used+needed > width {
			parts, used = append(parts, make([][]string, len(rows))), first
			for i, row := range rows {
				parts[len(parts)-1][i] = []string{row[0]}
			}
		}
		for i, cells := range parts[len(parts)-1] {
			if text := rows[i][column]; width > 0 && first+needed > width {
				cells[0] += "\n  " + strings.ReplaceAll(text, "\n", "\n  ")
			} else {
				parts[len(parts)-1][i] = append(cells, text)
			}
		}
		used += needed
	}
	return parts
}

func columnWidth(rows [][]string, column int) (widest int) {
	for _, row := range rows {
		for line := range strings.Lines(row[column]) {
			widest = max(widest, twwidth.Width(strings.TrimSpace(line)))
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
		tablewriter.WithPadding(tw.Padding{Right: strings.Repeat(" ", columnGap), Overwrite: true}),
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
