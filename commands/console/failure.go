package console

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"etcdops/discover/prose"
	"etcdops/discover/quote"
)

// Exit codes. They must never change, because scripts rely on them. ExitCodes has their meanings.
const (
	ExitDone        = 0
	ExitFailed      = 1
	ExitUsage       = 2
	ExitNoCluster   = 3
	ExitRefused     = 4
	ExitHalfway     = 5
	ExitClusterFull = 6
	ExitLocked      = 7
	ExitNoProxy     = 8
	ExitInterrupted = 130
)

// ExitCodes is the table of exit codes in the help, the man page and the manual.
var ExitCodes = []struct {
	Code    int
	reason  Reason
	Meaning string
}{
	{ExitDone, "", "success"},
	{ExitFailed, ReasonFailed, "the command failed, or a check found a problem"},
	{ExitUsage, ReasonUsage, "the command line, an environment variable or the config file is wrong"},
	{ExitNoCluster, ReasonNoCluster, "no cluster was found"},
	{ExitRefused, ReasonRefused, "the command was refused, and nothing was changed"},
	{ExitHalfway, ReasonHalfway, "the command was interrupted after some steps: continue or undo them"},
	{ExitClusterFull, ReasonClusterFull, "the cluster already has all its members"},
	{ExitLocked, ReasonLocked, "another process is using the data directory, or a promotion or defragmentation is already running"},
	{ExitNoProxy, ReasonNoProxy, "the command found no proxy to ask, on this machine or in this data directory"},
	{ExitInterrupted, ReasonInterrupted, "stopped by SIGINT or SIGTERM"},
}

// Failure is an error with an exit code and a hint.
//
//nolint:errname // a Failure is what operators see, not a kind of error
type Failure struct {
	Code    int        `json:"code"`
	Reason  Reason     `json:"reason"` // if empty, Report derives it from Code
	Message prose.Text `json:"message"`
	Hint    prose.Text `json:"hint"`             // what to type next; if empty, --help is suggested
	Action  string     `json:"action,omitempty"` // the hint as a health.Action, if it is about the cluster

	Retryable bool `json:"-"` // the same command may work later, without a configuration change
	shown     bool // the printed page already shows the error
	advised   bool // the printed page also says what to do
	err       error
}

func (f *Failure) Error() string { return f.Message.String() }
func (f *Failure) Unwrap() error { return f.err }

// Prose returns the message, for prose.OfError.
func (f *Failure) Prose() prose.Text { return f.Message }

// Fail adds an exit code and a hint to err.
func Fail(code int, err error, hint prose.Text) error {
	return &Failure{Code: code, Message: prose.OfError(err), Hint: hint, err: err}
}

// FailWithAction is Fail for a hint that programs can follow by its action.
func FailWithAction(code int, err error, action string, hint prose.Text) error {
	return &Failure{Code: code, Message: prose.OfError(err), Hint: hint, Action: action, err: err}
}

// FailHintOnly is Fail for an error that the printed page already shows.
func FailHintOnly(code int, err error, hint prose.Text) error {
	return &Failure{Code: code, Message: prose.OfError(err), Hint: hint, err: err, shown: true}
}

// FailSilent is Fail for an error for which the printed page also says what to do.
func FailSilent(code int, err error, hint prose.Text) error {
	return &Failure{Code: code, Message: prose.OfError(err), Hint: hint, err: err, shown: true, advised: true}
}

// Exit returns an error that makes the program exit with a code and print nothing.
func Exit(code int) error { return &Failure{Code: code} }

// MarkRetryable sets the field Retryable if err contains a *Failure.
func MarkRetryable(err error) error {
	if failure, ok := errors.AsType[*Failure](err); ok {
		failure.Retryable = true
	}
	return err
}

// Hint returns the hint of a *Failure in err, or "".
func Hint(err error) prose.Text {
	if failure, ok := errors.AsType[*Failure](err); ok {
		return failure.Hint
	}
	return ""
}

// RefusalsOf returns the entry for "refusals" in a command's JSON if err is a refusal, and otherwise none.
func RefusalsOf(err error) []prose.Problem {
	if f, ok := errors.AsType[*Failure](err); ok && (f.Code == ExitRefused || f.Code == ExitLocked) {
		return []prose.Problem{{Message: err.Error(), Hint: f.Hint}}
	}
	return nil
}

// UsageError returns the *Failure for a mistake in the command line, the environment or the
// config file.
func UsageError(hint prose.Text, format string, args ...any) error {
	return Fail(ExitUsage, fmt.Errorf(format, args...), hint)
}

// Interrupted returns the *Failure for a command that returned err after a signal. If some steps
// were done, the code and hint of err are kept, because they are more specific. An error from Exit is kept, too.
func Interrupted(err error) error {
	if failure, ok := errors.AsType[*Failure](err); ok && (failure.Message == "" || failure.Code == ExitHalfway || failure.Code == ExitInterrupted) {
		return err
	}
	if errors.Is(err, context.Canceled) {
		err = errors.New("interrupted")
	} else {
		err = fmt.Errorf("interrupted: %w", err)
	}
	return Fail(ExitInterrupted, err, "run the same command again to start over")
}

// Report prints err and its hint, one line each or as JSON, and returns the exit code. If there is no
// hint, it suggests the command's --help. The JSON contains what HoldNotes has kept back. format is that of the
// command's result: whoever has just read its page isn't told the same again.
func (c *Console) Report(command string, err error, format string) int {
	f := Failure{Code: ExitFailed}
	if failure, ok := errors.AsType[*Failure](err); ok {
		f = *failure
	}
	if f.Message = quote.OneLine(prose.OfError(err)); f.Message == "" {
		return f.Code
	}
	if f.Hint = quote.OneLine(f.Hint); f.Hint == "" {
		f.Hint = prose.F("run `%s --help` for its flags and examples", command)
	}

	if format == FormatJSON {
		f.Reason = cmp.Or(f.Reason, defaultReason(f.Code, err))
		type withNotes struct {
			*Failure
			Notes []string `json:"notes"`
		}
		_ = WriteJSON(c.Stderr, map[string]withNotes{"error": {&f, c.held.takeLines()}}, jsonIndent)
		return f.Code
	}

	hasReadPage := c.IsMerged && format != FormatSimple
	if !f.shown || !hasReadPage {
		c.Sayf("%s %s", c.Err.Bad.Sprint("etcdops:"), f.Message)
	}
	if !f.advised || !hasReadPage {
		c.Sayf("%s %s", c.Err.Strong.Sprint("hint:"), f.Hint)
	}
	return f.Code
}

// WithHint returns an error and its hint as one line, for a note.
func WithHint(err error) prose.Text { return prose.F("%s; %s", prose.OfError(err), Hint(err)) }
