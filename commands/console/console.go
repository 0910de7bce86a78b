// Package console handles the input and output of commands: pages and JSON, colours, and errors with
// an exit code and a hint. Start with New. A command prints its result with Console.Print and
// returns a *Failure. Whatever this package prints is escaped: see Text.
package console

import (
	"io"
	"os"
	"strings"

	"github.com/fatih/color"
	"golang.org/x/term"
)

// Console holds the streams and the environment of a command.
type Console struct {
	Stdin  io.Reader
	Stdout io.Writer // results
	Stderr io.Writer // everything else

	Environ []string // NAME=value, as os.Environ returns them
	Command string   // the full name of the command that is running

	StdinTTY                 bool
	StdoutWidth, StderrWidth int     // the widths in columns; 0 if the stream isn't a terminal
	Out, Err                 Palette // the colours of Stdout and Stderr
	IsMerged                 bool    // Stdout and Stderr have the same reader, as on a terminal or after 2>&1

	held *heldNotes  // nil before HoldNotes
	line *statusLine // nil unless Stderr is a terminal
}

// New returns the console of this process.
func New(stdin io.Reader, stdout, stderr io.Writer) Console {
	c := Console{
		Stdin: stdin, Stdout: stdout, Stderr: stderr, Environ: os.Environ(),
		StdinTTY: width(stdin) > 0, StdoutWidth: width(stdout), StderrWidth: width(stderr), IsMerged: isSameFile(stdout, stderr),
	}
	if c.StderrWidth > 0 {
		c.line = &statusLine{terminal: stderr}
	}
	return c
}

// isSameFile reports whether two streams are the same terminal, pipe, socket or file.
func isSameFile(a, b io.Writer) bool {
	fileA, _ := File(a)
	fileB, _ := File(b)
	infoA, errA := fileA.Stat() // a nil file returns an error
	infoB, errB := fileB.Stat()
	return errA == nil && errB == nil && os.SameFile(infoA, infoB)
}

// width returns the number of columns of a terminal, and 0 for anything else.
func width(stream any) int {
	file, ok := File(stream)
	if !ok || !term.IsTerminal(int(file.Fd())) {
		return 0
	}
	if columns, _, err := term.GetSize(int(file.Fd())); err == nil && columns > 0 {
		return columns
	}
	return 80 // a serial console doesn't know its size
}

// File returns the file of a stream, even if the file is behind a writer with an Unwrap method, such as the log's
// queue.
func File(stream any) (file *os.File, ok bool) {
	if wrapper, ok := stream.(interface{ Unwrap() io.Writer }); ok {
		stream = wrapper.Unwrap()
	}
	file, ok = stream.(*os.File)
	return file, ok
}

// ToStderr returns a copy that prints its pages to standard error.
func (c *Console) ToStderr() *Console {
	copied := *c
	copied.Stdout, copied.StdoutWidth, copied.Out = c.Stderr, c.StderrWidth, c.Err
	return &copied
}

// TerminalClosed reports whether Stderr was a terminal that has been closed.
func (c *Console) TerminalClosed() bool { return c.StderrWidth > 0 && width(c.Stderr) == 0 }

// Getenv returns the value of a variable, "" if it isn't set.
func (c *Console) Getenv(name string) string {
	for i := len(c.Environ) - 1; i >= 0; i-- {
		if value, found := strings.CutPrefix(c.Environ[i], name+"="); found {
			return value
		}
	}
	return ""
}

// Palette holds the colours of a stream. Each colour has its own switch, because the library's global
// switch only depends on standard output.
type Palette struct {
	Good   Style // it works
	Warn   Style // it works, but needs attention
	Bad    Style // it doesn't work
	Faint  Style
	Strong Style // headings
}

// Values of --color.
const (
	ColorAuto   = "auto"
	ColorAlways = "always"
	ColorNever  = "never"
)

// SetColor turns the colours of both streams on or off. With ColorAuto or "", they are on for
// terminals, unless NO_COLOR is set (https://no-color.org) or TERM is "dumb".
func (c *Console) SetColor(mode string) {
	wants := func(terminal bool) bool {
		auto := terminal && c.Getenv("NO_COLOR") == "" && c.Getenv("TERM") != "dumb"
		return mode == ColorAlways || (mode != ColorNever && auto)
	}
	c.Out, c.Err = newPalette(wants(c.StdoutWidth > 0)), newPalette(wants(c.StderrWidth > 0))
}

func newPalette(on bool) Palette {
	paint := func(attributes ...color.Attribute) Style {
		p := color.New(attributes...)
		if on {
			p.EnableColor()
		} else {
			p.DisableColor()
		}
		return Style{p}
	}
	return Palette{
		Good: paint(color.FgGreen), Warn: paint(color.FgYellow), Bad: paint(color.FgRed, color.Bold),
		Faint: paint(color.Faint), Strong: paint(color.Bold),
	}
}
