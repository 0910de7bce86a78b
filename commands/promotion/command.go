// Package promotion is the dialogue of "proxy promote" and "proxy demote": it shows the plan, asks for confirmation,
// and follows the progress. Call [Promote] or [Demote]. The agent takes the steps: see package promote.
package promotion

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"syscall"
	"time"

	"etcdops/commands/console"
	"etcdops/commands/control"
	"etcdops/commands/lookup"
	"etcdops/discover/health/plan"
	"etcdops/discover/prose"
	"etcdops/discover/remote"
	"etcdops/promote"
	"etcdops/promote/preflight"
)

// command controls and shows a promotion or demotion. The variables or the JSON document are
// written to standard output, everything else to standard error.
type command struct {
	control.Change
	env    *console.Console
	finder lookup.Finder
	opts   *Options
	proxy  *lookup.Agent
	client *control.Client
	login  remote.Credentials

	through string             // describes the proxy, for the plan
	preview *preflight.Preview // nil unless this command has made the plan
	plan    *promote.Plan      // the last known one
	phase   promote.Phase      // the last known one
	changed bool               // see Result

	reopeningPID int // see control.State

	deadline time.Time // of --wait
	awaited  string    // the last problem that was waited for

	hasLogin bool      // logIn has succeeded
	lines    int       // number of lines shown
	proposed bool      // a hint contains a complete command
	printed  bool      // the variables were printed
	open     bool      // the last line shows progress, and will be overwritten
	last     time.Time // when progress was last shown
}

// followInterval is the time between two requests for the agent's progress.
const followInterval = 100 * time.Millisecond

// run connects to the agent, and calls change with its state. It adds --data-dir and --user to hints if they are set.
func run(ctx context.Context, finder lookup.Finder, opts *Options, change attempt) (err error) {
	if opts.Wait < 0 {
		return console.UsageError("for example: --wait 5m", "--wait must not be negative")
	}
	if opts.Continue && opts.Abort {
		return console.UsageError("use one of them", "--continue and --abort contradict each other")
	}
	d := &command{Change: control.ChangeOf(opts.Request.Demote), env: finder.Console, finder: finder, opts: opts}
	if d.proxy, err = finder.Agent(ctx, opts.DataDir); err != nil {
		return err
	}
	d.client, opts.DataDir = d.proxy.Client(), d.proxy.NamedDir
	if opts.Request.Update { // it also works without an agent
		err = d.update(ctx)
	} else if state, stateErr := d.state(ctx); stateErr == nil {
		err = d.repeat(ctx, state, change)
	} else if !control.IsNotRunning(stateErr) {
		return d.proxy.Failure(ctx, stateErr)
	} else if err = d.withoutAgent(ctx); errors.Is(err, lookup.ErrNoProxy) {
		return d.proxy.Failure(ctx, stateErr)
	}
	if failure, ok := errors.AsType[*console.Failure](err); ok && !d.proposed {
		failure.Hint = withFlags(failure.Hint, d.proxy.Flag()+opts.forUser())
	}
	return err
}

// withFlags adds flags to the commands in a hint that promote or demote.
func withFlags(hint prose.Text, flags string) prose.Text {
	parts := hint.Parts()
	for i := 1; i < len(parts); i += 2 {
		for _, change := range []control.Change{control.ChangeOf(false), control.ChangeOf(true)} {
			if args, found := strings.CutPrefix(parts[i], change.Command); found {
				parts[i] = change.Command + flags + args
			}
		}
	}
	return prose.FromParts(parts)
}

// start shows the plan of a new change, asks for confirmation, and follows the change. Like resume and
// follow, it returns the state at the end. That is nil after an error or a dry run.
func (d *command) start(ctx context.Context, show func(*preflight.Preview)) (_ *control.State, err error) {
	if err := d.logIn(ctx); err != nil {
		return nil, err
	}
	preview, err := d.ask(ctx, control.Preview)
	if err != nil {
		return nil, err
	}
	d.plan, d.preview = preview.Plan, preview
	d.through = d.proxy.Describe(ctx)
	show(preview)
	switch {
	case !d.opts.DryRun:
		return d.begin(ctx, control.Start)
	case d.opts.Output == console.FormatJSON:
		return nil, d.env.PrintJSON(d.planned(preview))
	case d.opts.Request.Demote:
		return nil, nil
	}
	if len(preview.Plan.EtcdFlags) > 0 && d.env.StdoutWidth > 0 {
		d.sayf("etcd gets the flags after --, and these variables:")
	}
	return nil, d.printVariables(preview.Variables)
}

// resume follows, continues or aborts a change that another command has started.
func (d *command) resume(ctx context.Context, state *control.State) (_ *control.State, err error) {
	d.showState(state)
	switch {
	case d.opts.DryRun:
		return nil, d.document(StateUnderWay, state)
	case state.Running && !d.opts.Abort:
		return d.follow(ctx)
	}
	if err := d.logIn(ctx); err != nil {
		return nil, err
	}
	if d.opts.Abort {
		return d.begin(ctx, control.Abort)
	}
	return d.begin(ctx, control.Continue)
}

// logIn reads the password of --user, once. Without that flag, etcdctl's login may count.
func (d *command) logIn(ctx context.Context) (err error) {
	if d.hasLogin {
		return nil
	}
	if d.login, err = lookup.Login(ctx, d.env, d.opts.User, d.opts.PasswordFile); err == nil && d.login.Name == "" {
		d.login = d.proxy.EtcdctlLogin(ctx)
	}
	d.hasLogin = err == nil
	return err
}

func (d *command) begin(ctx context.Context, action control.Action) (*control.State, error) {
	if err := d.confirm(ctx, "Continue?"); err != nil {
		return nil, err
	}
	_, err := d.ask(ctx, action)
	if failure, ok := errors.AsType[*console.Failure](err); err != nil && (!ok || failure.Code != console.ExitLocked || action != control.Abort) {
		return nil, err // otherwise, another --abort was faster
	}
	return d.follow(ctx)
}

// ask sends an action to the agent. Only control.Preview and control.Discard have a result.
func (d *command) ask(ctx context.Context, action control.Action) (*preflight.Preview, error) {
	answer, err := d.client.Change(ctx, action, control.ChangeRequest{
		Request: d.opts.Request, Options: promote.Options{User: d.login, StallTimeout: d.opts.StallTimeout},
		DryRun: d.opts.DryRun, Waits: d.opts.Wait > 0, Environ: plan.VariableNames(d.opts.Environ),
	})
	switch {
	case ctx.Err() != nil && action != control.Preview:
		return nil, d.interrupted(ctx)
	case err != nil && action != control.Preview && !errors.Is(err, control.ErrNoAnswer):
		return nil, proxyEnded()
	case err != nil:
		return nil, d.proxy.Failure(ctx, err)
	case answer.Failure != nil && answer.Failure.Code == console.ExitLocked && action != control.Abort && d.waitsFor(answer.Failure.Error()),
		answer.Preview != nil && answer.Preview.Busy && d.waitsFor(answer.Preview.Refusals[0].Message):
		return nil, errBusy
	case answer.Failure != nil:
		return nil, answer.Failure
	case answer.Preview != nil && len(answer.Preview.Refusals) > 0:
		return nil, d.refuse(answer.Preview)
	}
	return answer.Preview, nil
}

// follow shows the agent's progress until its operation has ended.
func (d *command) follow(ctx context.Context) (*control.State, error) {
	defer d.endLine()
	for {
		state, err := d.state(ctx)
		switch {
		case ctx.Err() != nil:
			return nil, d.interrupted(ctx)
		case errors.Is(err, control.ErrNoAnswer):
		case err != nil && d.reopeningPID != 0 && !errors.Is(syscall.Kill(d.reopeningPID, 0), syscall.ESRCH):
		case err != nil:
			return nil, proxyEnded()
		case state.Busy && d.waitsFor("another member is joining or leaving"):
			return nil, errBusy
		default:
			if err := d.show(state); err != nil {
				return nil, err
			}
			d.changed = !state.Running && d.hasChanged(state.Failure)
			if !state.Running && state.Failure != nil {
				d.endLine()
				return nil, errors.Join(d.document(StateFailed, state), state.Failure)
			} else if !state.Running {
				return state, nil
			}
		}
		select {
		case <-ctx.Done():
		case <-time.After(followInterval):
		}
	}
}

func (d *command) state(ctx context.Context) (*control.State, error) {
	state, err := d.client.State(ctx)
	if err == nil {
		d.reopeningPID, d.phase, d.plan = state.ReopeningPID, state.Phase, cmp.Or(state.Plan, d.plan)
	}
	return state, err
}

func proxyEnded() error {
	return console.Fail(console.ExitHalfway, errors.New("the proxy has exited"), "start it again with the same flags as before, then repeat this command")
}

// finalStatusTimeout is how long an interrupted command waits for the current phase.
const finalStatusTimeout = time.Second

func (d *command) interrupted(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), finalStatusTimeout)
	defer cancel()
	_, _ = d.state(ctx) // otherwise, the last known phase counts
	hint := prose.Text("run this command again to see the progress")
	if d.phase.CanAbort() {
		until := map[bool]string{false: "until the new member can vote", true: "until the member has left"}[d.opts.Request.Demote]
		hint += prose.F("; %s, undo the %s with: `%s --abort`", until, d.Noun, d.Command)
	}
	return console.Fail(console.ExitInterrupted, errors.New("interrupted, but the proxy continues without this command"), hint)
}

// restarted returns the error for a change that has stopped half-way without an error.
func (d *command) restarted() error {
	return console.Fail(console.ExitHalfway, errors.New("the proxy was restarted, which interrupted the "+d.Noun), d.ContinueHint(d.phase))
}

// undone ends a command whose change was undone. That is only a success with --abort.
func (d *command) undone(name string, state *control.State) error {
	if err := d.document(name, state); err != nil || d.opts.Abort {
		return err
	}
	return console.WithReason(console.ReasonUndone,
		console.Fail(console.ExitFailed, errors.New("another command has undone the "+d.Noun), "run the same command again to start over"))
}

func refusal(hint prose.Text, message string, args ...any) error {
	return console.Fail(console.ExitRefused, fmt.Errorf(message, args...), hint)
}
