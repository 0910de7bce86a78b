package console

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"etcdops/discover/prose"
	"etcdops/discover/quote"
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
	Lines   Lines    // the output for FormatSimple
	Advice  []Advice // what to do, shown at the end

	// Healthy says that nothing fails. In a pipe, the notes and the advice then go to standard error, so that
	// scripts find only rows below a table's heading.
	Healthy bool

	notes []note
}

type note struct {
	rows []string // names of the rows that the text explains
	text Text
}

// Note explains a row, in a line below the tables. Rows with the same explanation share a line. If
// row is "", the text stands alone. A text that is empty, or only repeats the row's name, is ignored. The
// explanation is a string or a prose.Text.
func (p *Page) Note(row string, explanation any) {
	text := Escape(quote.OneLine(prose.F("%s", explanation)))
	if text == "" || text == Escape(row) {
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
			text = Textf("%s: %s", strings.Join(n.rows, ", "), text)
		}
		fmt.Fprintln(w, Wrap(text, width))
	}

	if len(p.Advice) > 0 {
		fmt.Fprintln(w)
	}
	writeAdvice(w, p.Advice, width)
}
