package clients

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/urfave/cli/v2"

	"etcdops/commands/console"
	"etcdops/commands/control"
	"etcdops/commands/lookup"
	"etcdops/commands/lookup/local"
	"etcdops/promote"
	"etcdops/proxy/traffic"
)

// KeyFlag returns the flag --key, which Listen reads.
func KeyFlag() cli.Flag {
	return &cli.StringFlag{Name: "key", Usage: "only requests for keys with this `PREFIX`, or for ranges that may contain one"}
}

// Listener receives the records of this machine's proxy, for "proxy clients" and "proxy requests".
type Listener struct {
	records *control.Traffic
	console *console.Console
	agent   *local.Agent
	proxy   string // the proxy's name on the screen
	filter  traffic.Filter
	began   time.Time
}

// Listen checks --key and --for, adds --key to the filter, and connects to the proxy. Close the result.
func Listen(ctx context.Context, finder lookup.Finder, c *cli.Context, filter traffic.Filter) (*Listener, error) {
	var err error
	switch filter.Prefix, err = parseKey(c.String("key")); {
	case err != nil:
		return nil, console.UsageError(`write a backslash as \\, and other bytes as the output shows them, such as \x00`, "--key: invalid escape sequence in %q", c.String("key"))
	case c.IsSet("key") && len(filter.Prefix) == 0:
		return nil, console.UsageError("for example: --key /jobs/", "--key must not be empty")
	case len(filter.Prefix) > traffic.MaxKeyLen:
		return nil, console.UsageError("use the beginning of the key", "--key is longer than %d bytes", traffic.MaxKeyLen)
	case c.IsSet("for") && c.Duration("for") <= 0:
		return nil, console.UsageError("for example: --for 1m", "--for must be greater than zero")
	}

	dataDir, err := finder.NamedDir(c)
	if err != nil {
		return nil, err
	}
	agent, err := finder.Agent(ctx, dataDir)
	if err != nil {
		return nil, err
	}

	l := &Listener{console: finder.Console, agent: agent, filter: filter}
	l.records, err = l.agent.Client().Listen(ctx, filter)
	l.began = time.Now()
	if err != nil && !errors.As(err, new(*control.RefusedError)) {
		return nil, agent.Failure(ctx, err)
	}

	l.proxy = agent.Describe(ctx)
	switch {
	case err == nil:
		return l, nil
	case errors.Is(err, traffic.ErrTooMany):
		return nil, console.Fail(console.ExitRefused, err, "stop one of them, or wait until it has ended")
	}
	return nil, console.Fail(console.ExitRefused, fmt.Errorf("%s has no proxy: its clients connect to etcd directly", l.proxy), otherMachine)
}

const otherMachine = "run this command on a machine with a proxy"

var errStopped = errors.New("has stopped")

// Close closes the current connection to the proxy.
func (l *Listener) Close() { l.records.Close() }

// Announce prints that the proxy has begun to send its requests. A length of 0 means no limit.
func (l *Listener) Announce(length time.Duration) {
	until := ". Ctrl-C stops it."
	if length > 0 {
		until = " for " + strings.NewReplacer("h0m0s", "h", "m0s", "m").Replace(length.String()) + "."
	}
	l.console.ReleaseNotes() // scripts wait for this line
	l.console.Sayf("%s", l.console.Err.Faint.Sprint("Listening to "+l.proxy+until))
}

// Count adds the records to a tally until the time is over or ctx is done, and returns the report. After an error, the
// report has the records up to the error.
func (l *Listener) Count(ctx context.Context, tally *Tally, length time.Duration) (*Report, error) {
	tally.Prefix = l.filter.Prefix
	length, err := l.receive(ctx, length, func(r *traffic.Record) error { tally.Add(r); return nil })
	return tally.Report(l.began, length), err
}

// Print passes the records to a log until the time is over or ctx is done, also after a restart of the proxy.
func (l *Listener) Print(ctx context.Context, log *Log, length time.Duration) error {
	for {
		err := l.printRequests(ctx, log, length)
		if !errors.Is(err, errStopped) {
			return err
		}
		if err := cmp.Or(log.Flush(), l.resume(ctx, length, err)); err != nil {
			return err
		}
	}
}

// printRequests passes the records to the log until the listener ends. Once a second, even if there are no
// records, it lets the log look for programs that have ended.
func (l *Listener) printRequests(ctx context.Context, log *Log, length time.Duration) error {
	var mu sync.Mutex // guards log
	var notes sync.WaitGroup
	done := make(chan struct{})
	defer notes.Wait()
	defer close(done)

	notes.Go(func() {
		for {
			select {
			case <-done:
				return
			case <-time.After(time.Second):
				mu.Lock()
				log.NoteEnded()
				mu.Unlock()
			}
		}
	})

	_, err := l.receive(ctx, length, func(r *traffic.Record) error {
		mu.Lock()
		defer mu.Unlock()
		if ctx.Err() != nil && l.console.StdoutWidth > 0 { // a slow terminal would continue for minutes
			log.Skip(r)
			return nil
		}
		log.Add(r)
		if l.records.Buffered() {
			return nil
		}
		return log.Flush()
	})
	return err
}

// receive passes on the records until the time is over or ctx is done, and returns how long it has listened.
func (l *Listener) receive(ctx context.Context, length time.Duration, handle func(*traffic.Record) error) (time.Duration, error) {
	if length > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, l.began.Add(length))
		defer cancel()
	}

	listened := make(chan time.Duration, 1)
	defer context.AfterFunc(ctx, func() {
		listened <- time.Since(l.began)
		l.records.End()
	})()

	for {
		r, err := l.records.Next()
		switch {
		case errors.Is(err, io.EOF):
			return <-listened, nil
		case errors.Is(err, control.ErrExiting):
			return time.Since(l.began), console.Fail(console.ExitFailed, fmt.Errorf("%s %w", l.proxy, errStopped), "see what runs now with: `etcdops proxy status`")
		case err != nil:
			return time.Since(l.began), l.agent.Failure(ctx, err)
		}
		if err := handle(r); err != nil {
			return time.Since(l.began), err
		}
	}
}

// resume waits until a proxy that has stopped is back, and listens again. It returns stopped if the time is over first.
func (l *Listener) resume(ctx context.Context, length time.Duration, stopped error) error {
	const pause = 100 * time.Millisecond
	l.Close()
	l.console.Notef("%v; waiting for its restart", stopped)
	for ctx.Err() == nil && (length == 0 || time.Since(l.began) < length) {
		time.Sleep(pause)
		records, err := l.agent.Client().Listen(ctx, l.filter)
		if err == nil {
			l.records = records
			l.console.Notef("listening again; its first requests may be missing")
			return nil
		} else if errors.Is(err, os.ErrPermission) || errors.As(err, new(*control.OldAgentError)) {
			return l.agent.Failure(ctx, err)
		} else if state, err := l.agent.Client().State(ctx); err == nil && state.Phase == promote.PhaseMember {
			return console.Fail(console.ExitRefused, fmt.Errorf("%s has become member %s", l.proxy, state.Plan.Name), otherMachine)
		}
	}
	return stopped
}
