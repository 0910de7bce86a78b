package clients

import (
	"regexp"
	"strings"

	"etcdops/commands/console"
)

// shorten cuts the texts in the first and the last column until the table fits, so that each row is one line.
func shorten(t *console.Table, width int) {
	const minWidth, namesFirst = 16, 8 // the first column may be that much wider than the last one
	last := len(t.Header) - 1
	for column := 1; column <= last; column++ {
		width -= len(console.Gap)
		if column < last {
			width -= t.ColumnWidth(column)
		}
	}
	cutColumn(t, 0, max(width-t.ColumnWidth(last), (width+namesFirst)/2, minWidth))
	cutColumn(t, last, max(width-t.ColumnWidth(0), minWidth))
}

func cutColumn(t *console.Table, column, width int) {
	for _, row := range t.Rows {
		row[column] = cut(row[column], width)
	}
}

var (
	firstDir = regexp.MustCompile(`^( *\S+ |)…?/[^/]+(/.+)`) // after a call, or alone
	clientID = regexp.MustCompile(`, [pu]id \d+$`)
	word     = regexp.MustCompile(`\S+`)
)

// cutWords shortens the words that are too long for a line. If width is 0, it returns the text.
func cutWords(text string, width int) string {
	if width == 0 {
		return text
	}
	return word.ReplaceAllStringFunc(text, func(w string) string { return cut(w, width) })
}

// cut shortens a text to a width: it leaves out the first directories, and then the end, except for a client's ID.
func cut(text string, width int) string {
	for console.Width(text) > width && firstDir.MatchString(text) {
		text = firstDir.ReplaceAllString(text, "$1…$2")
	}
	if console.Width(text) <= width {
		return text
	}
	id := clientID.FindString(text)
	start := []rune(strings.TrimSuffix(text, id))
	start = start[:min(len(start), max(width, 0))]
	for len(start) > 0 && console.Width(string(start)+"…"+id) > width {
		start = start[:len(start)-1]
	}
	return string(start) + "…" + id
}
