// Package prose has the type for sentences that contain commands, such as hints. Whoever writes the sentence marks
// the command, so nobody has to search for it later:
//
//	prose.F("see why with: `systemctl status %s`", quote.Shell(unit))
//
// A terminal then keeps the command on one line, or continues it as a shell does. People never see the marks.
package prose

import (
	"fmt"
	"log/slog"
	"strings"
)

// Text is a sentence in which backticks enclose each command. Make it from a constant, or with F or Of. Don't
// convert a string: its backticks would become marks.
//
// Package fmt and logs get the sentence without the marks. Package json keeps them, for the control socket.
type Text string

const mark = "`"

// These keep the backticks in names and paths apart from marks.
var (
	escape   = strings.NewReplacer(mark, "\x00'", "\x00", "\x000")
	unescape = strings.NewReplacer("\x00'", mark, "\x000", "\x00")
)

// Of returns a text without commands.
func Of(text string) Text { return Text(escape.Replace(text)) }

// F is like fmt.Sprintf. Only the format and arguments of type Text can mark commands.
func F(format string, args ...any) Text {
	if false {
		_ = fmt.Sprintf(format, args...) // makes go vet check the formats of the callers
	}
	escaped := make([]any, len(args))
	for i, arg := range args {
		escaped[i] = argument{arg}
	}
	return Text(fmt.Sprintf(format, escaped...))
}

// argument is an argument of F.
type argument struct{ value any }

// Format implements fmt.Formatter.
func (a argument) Format(to fmt.State, verb rune) {
	text, isText := a.value.(Text)
	if !isText {
		text = Of(fmt.Sprintf(fmt.FormatString(to, verb), a.value))
	}
	fmt.Fprint(to, string(text))
}

// Join is like strings.Join.
func Join(texts []Text, separator Text) (joined Text) {
	for i, text := range texts {
		if i > 0 {
			joined += separator
		}
		joined += text
	}
	return joined
}

// String returns the sentence as people see it.
func (t Text) String() string { return strings.Join(t.Parts(), "") }

// LogValue implements slog.LogValuer.
func (t Text) LogValue() slog.Value { return slog.StringValue(t.String()) }

// Parts splits the sentence at the marks, so the parts with an odd index are the commands.
func (t Text) Parts() []string {
	parts := strings.Split(string(t), mark)
	for i, part := range parts {
		parts[i] = unescape.Replace(part)
	}
	return parts
}

// FromParts is the reverse of Parts.
func FromParts(parts []string) Text {
	texts := make([]Text, len(parts))
	for i, part := range parts {
		texts[i] = Of(part)
	}
	return Join(texts, mark)
}

// Error is an error whose text may contain commands.
type Error struct {
	Text Text
	Err  error // the wrapped error; may be nil
}

func (e *Error) Error() string { return e.Text.String() }
func (e *Error) Unwrap() error { return e.Err }

// Prose returns the text, for OfError.
func (e *Error) Prose() Text { return e.Text }

// OfError returns the text of an error. Only an error with a method Prose, such as an *Error, has commands.
func OfError(err error) Text {
	if marked, ok := err.(interface{ Prose() Text }); ok { // not errors.As: a wrapped error has only a part of the text
		return marked.Prose()
	}
	return Of(err.Error())
}

// AlsoWrap returns an error that has the text of err, and that wraps both err and hidden. Use it if errors.Is or
// errors.As must find an error whose text people shouldn't see.
func AlsoWrap(err, hidden error) error { return &alsoWrapError{err, hidden} }

type alsoWrapError struct{ shown, hidden error }

func (e *alsoWrapError) Error() string   { return e.shown.Error() }
func (e *alsoWrapError) Unwrap() []error { return []error{e.shown, e.hidden} }
