package console

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"
	"time"

	"golang.org/x/term"

	"etcdops/discover/clock"
	"etcdops/discover/prose"
	"etcdops/discover/quote"
)

// Attempt runs a command once, with this console.
type Attempt func(ctx context.Context, c Console) error

const (
	waitInterval = time.Second
	// WatchInterval is the time between two results of Watch.
	WatchInterval = 2 * time.Second
	// progressInterval is the time after which Wait repeats a reason in which only numbers have changed.
	progressInterval = 10 * time.Second
)

// errPermanent marks an error for which Wait doesn't try again.
var errPermanent = errors.New("")

// Permanent returns an error like err, which waiting can't resolve.
func Permanent(err error) error { return fmt.Errorf("%w%w", err, errPermanent) }

func isPermanent(err error) bool {
	failure, ok := errors.AsType[*Failure](err)
	return (ok && failure.Code == ExitUsage) || errors.Is(err, errPermanent) || errors.Is(err, os.ErrPermission)
}

// result is what an Attempt has printed and returned.
type result struct {
	stdout, stderr bytes.Buffer
	err            error
}

func (c *Console) record(ctx context.Context, attempt Attempt) *result {
	r, quiet := &result{}, *c
	quiet.Stdout, quiet.Stderr = &r.stdout, &r.stderr
	r.err = attempt(ctx, quiet)
	return r
}

var numbers = regexp.MustCompile(`\b[\d,.]+[hms]?(?:\d+[ms])*\b`)

// Wait repeats an attempt until it succeeds or the time is over, and says what it is waiting for. Only the last
// attempt's output is printed. The first attempt may take longer than the limit.
func (c *Console) Wait(ctx context.Context, limit time.Duration, attempt Attempt) error {
	limited, cancel := context.WithTimeout(ctx, limit)
	defer cancel()

	last := c.record(ctx, attempt)
	said, saidAt := "", time.Time{}
	for last.err != nil && !isPermanent(last.err) && limited.Err() == nil {
		if reason := quote.OneLine(last.err.Error()); reason != said &&
			(numbers.ReplaceAllString(reason, "") != numbers.ReplaceAllString(said, "") || time.Since(saidAt) >= progressInterval) {
			c.Sayf("waiting: %s", quote.OneLine(prose.OfError(last.err)))
			said, saidAt = reason, time.Now()
		}

		if clock.Sleep(limited, waitInterval) != nil {
			break
		}
		next := c.record(limited, attempt)
		if limited.Err() == nil { // otherwise, answers may be missing
			last = next
		}
	}

	switch {
	case last.err != nil && ctx.Err() != nil:
		return ctx.Err()
	case last.err != nil && !isPermanent(last.err):
		c.Sayf("stopped waiting after %v", limit)
	}

	_, _ = last.stderr.WriteTo(c.Stderr)
	if _, err := last.stdout.WriteTo(c.Stdout); err != nil {
		return fmt.Errorf("print the result: %w", err)
	}
	return last.err
}

// Watch repeats an attempt until ctx is done. On a terminal, each result replaces the previous one. Errors are shown
// like results, unless the first attempt fails with an error that waiting can't resolve.
func (c *Console) Watch(ctx context.Context, format string, attempt Attempt) error {
	for isFirst := true; ; isFirst = false {
		began := time.Now()
		c.StdoutWidth, c.StderrWidth = width(c.Stdout), width(c.Stderr) // the window may have been resized
		r := c.record(ctx, attempt)
		c.line = nil // from now on, the last result stays on the screen
		switch {
		case ctx.Err() != nil:
			return Exit(ExitInterrupted)
		case isFirst && isPermanent(r.err):
			return r.err
		}

		c.ReleaseNotes()
		if r.err != nil {
			quiet := *c
			quiet.Stderr = &r.stderr
			quiet.Report(c.Command, r.err, format)
		}

		text := r.stdout.String() + "\n"
		if c.StdoutWidth > 0 && c.Getenv("TERM") != "dumb" {
			text = c.screen(r.stdout.String() + r.stderr.String())
		} else {
			_, _ = r.stderr.WriteTo(c.Stderr)
		}
		if _, err := io.WriteString(c.Stdout, text); err != nil {
			return fmt.Errorf("print the result: %w", err)
		}

		if clock.Sleep(ctx, WatchInterval-time.Since(began)) != nil {
			return Exit(ExitInterrupted)
		}
	}
}

// screen returns what replaces the terminal's contents with a text and the time. It leaves out the lines
// that would push the first one off the screen.
func (c *Console) screen(text string) string {
	const home, clearLine, clearBelow = "\x1b[H", "\x1b[K", "\x1b[J" // ECMA-48: CUP, EL and ED
	lines := strings.Split(strings.TrimRight(text, "\n"), "\n")
	footer := time.Now().Format(time.TimeOnly) + ", every 2 s. Ctrl-C stops it."
	if file, ok := c.Stdout.(*os.File); ok {
		if _, rows, err := term.GetSize(int(file.Fd())); err == nil && rows > 3 && len(lines) > rows-3 {
			footer += fmt.Sprintf(" Lines that don't fit: %d.", len(lines)-(rows-3))
			lines = lines[:rows-3]
		}
	}
	lines = append(lines, "", string(c.Out.Faint.Sprint(footer)))
	return home + clearLine + strings.Join(lines, "\n"+clearLine) + "\n" + clearBelow
}
