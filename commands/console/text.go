package console

import (
	"fmt"
	"strings"

	"github.com/fatih/color"

	"etcdops/discover/prose"
	"etcdops/discover/quote"
)

// Text is ready for a terminal: its colours and line breaks are our own. All other values may contain a member's
// name or a client's key, so this package escapes them, as quote.Text does.
//
// Make a Text from a constant, with Textf or with a Style. Don't convert a string: that would skip the escaping.
type Text string

// Textf is like fmt.Sprintf, but escapes the arguments that aren't of type Text. Backticks in the format mark
// commands for Wrap, as in a prose.Text.
func Textf(format string, args ...any) Text {
	if false {
		_ = fmt.Sprintf(format, args...) // makes go vet check the formats of the callers
	}
	escaped := make([]any, len(args))
	for i, arg := range args {
		escaped[i] = argument{arg}
	}
	return Text(fmt.Sprintf(strings.ReplaceAll(format, "`", commandMark), escaped...))
}

// argument is an argument of Textf.
type argument struct{ value any }

// Format implements fmt.Formatter.
func (a argument) Format(to fmt.State, verb rune) {
	switch value := a.value.(type) {
	case Text:
		fmt.Fprintf(to, fmt.FormatString(to, verb), value)
	case prose.Text:
		parts := value.Parts()
		for i, part := range parts {
			parts[i] = quote.Text(part)
		}
		fmt.Fprint(to, strings.Join(parts, commandMark))
	default:
		fmt.Fprint(to, quote.Text(fmt.Sprintf(fmt.FormatString(to, verb), value)))
	}
}

// Escape returns a value as Text.
func Escape(value any) Text { return Textf("%v", value) }

// JoinLines returns a text with these lines.
func JoinLines(lines ...Text) (text Text) {
	for i, line := range lines {
		if i > 0 {
			text += "\n"
		}
		text += line
	}
	return text
}

// Style is a colour of a Palette.
type Style struct{ color *color.Color }

// Sprint is Escape in this colour.
func (s Style) Sprint(value any) Text { return s.Sprintf("%v", value) }

// Sprintf is Textf in this colour.
func (s Style) Sprintf(format string, args ...any) Text {
	return Text(s.color.Sprint(Textf(format, args...)))
}

// Sayf prints Textf's result to standard error, as lines that fit the terminal.
func (c *Console) Sayf(format string, args ...any) {
	c.line.erase()
	fmt.Fprintln(c.Stderr, Wrap(Textf(format, args...), c.StderrWidth))
}

// Notef prints a line about how the command works.
func (c *Console) Notef(format string, args ...any) { c.Sayf("note: %s", Textf(format, args...)) }

// Quote returns a command line for a shell. Use it for each name, URL or path in a command that people paste.
func Quote(words ...string) string { return quote.Shell(words...) }
