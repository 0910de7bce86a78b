// Package promotion is the dialogue of "proxy promote" and "proxy demote": it shows the plan, asks for confirmation,
// and follows the progress. Call [Promote] or [Demote]. The agent takes the steps: see package promote.
package promotion

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"etcdops/commands/config"
	"etcdops/commands/console"
	"etcdops/commands/control"
	"etcdops/commands/lookup"
	"etcdops/commands/lookup/local"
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
	proxy  *local.Agent
	client *control.Client
	login  remote.Credentials

	through string             // the description of the proxy, for the plan
	service service            // the agent's service, for the plan
	preview *preflight.Preview // nil unless this command has made the plan
	plan    *promote.Plan      // the last plan that the agent has reported
	phase   promote.Phase      // the last phase that the agent has reported
	changed bool               // see Result

	confirmed time.Time // when the operator answered the question; without a question, when the command began
	deadline  time.Time // when --wait runs out
	awaited   string    // the last problem that was waited for

	hasLogin bool      // logIn has succeeded
	lines    int       // number of lines shown
	proposed bool      // a hint contains a complete command
	printed  bool      // the variables were printed
	open     bool      // the last line shows progress, and will be overwritten
	last     time.Time // when progress was last shown
	step     string    // see awaitStep
	endAwait func()    // removes step from the terminal; may be nil
}

// followInterval is the time between two requests for the agent's progress.
const followInterval = 100 * time.Millisecond

// run connects to the agent, and calls change with its state. It adds --data-dir and --user, if set, to the hints.
func run(ctx context.Context, finder lookup.Finder, opts *Options, change attempt) (err error) {
	if opts.Wait < 0 {
		return console.UsageError("for example: --wait 5m", "--wait must not be negative")
	}
	if opts.Continue && opts.Abort {
		return console.UsageError("use one of them", "--continue and --abort contradict each other")
	}

	d := &command{Change: control.ChangeOf(opts.Request.Demote), env: finder.Console, finder: finder, opts: opts, confirmed: time.Now()}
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
	} else if err = d.withoutAgent(ctx); errors.Is(err, local.ErrNoProxy) {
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
// follow, it returns the state at the end. The state is nil after an error or a dry run.
func (cmd *command) start(ctx context.Context, show func(*preflight.Preview)) (_ *control.State, err error) {
	if err := cmd.logIn(ctx); err != nil {
		return nil, err
	}
	preview, err := cmd.ask(ctx, control.Preview)
	if err != nil {
		return nil, err
	}
	cmd.plan, cmd.preview = preview.Plan, preview
	cmd.through = cmd.proxy.Describe(ctx)
	if !cmd.opts.Request.Demote {
		cmd.service = askService(ctx, preview.Unit, cmd.proxy.PID)
	}
	if cmd.opts.DryRun && !cmd.opts.Request.Demote && cmd.opts.Output != console.FormatJSON {
		err = cmd.previewVariables(preview)
	}
	show(preview)

	switch {
	case !cmd.opts.DryRun:
		return cmd.begin(ctx, control.Start)
	case cmd.opts.Output == console.FormatJSON:
		return nil, cmd.env.PrintJSON(cmd.planned(preview))
	}
	return nil, err
}

// previewVariables prints the variables in the dry run of a promotion. They come before the plan, because they would push
// it off the screen.
func (cmd *command) previewVariables(preview *preflight.Preview) error {
	if cmd.env.StdoutWidth > 0 {
		cmd.sayf("etcd would get any flags after --, and these variables:")
		defer cmd.sayf("")
	}
	return cmd.printVariables(preview.Variables)
}

// resume follows, continues or aborts a change that another command has started.
func (cmd *command) resume(ctx context.Context, state *control.State) (_ *control.State, err error) {
	cmd.showState(state)
	switch {
	case cmd.opts.DryRun:
		return nil, cmd.document(StateUnderWay, state)
	case state.Running && !cmd.opts.Abort:
		return cmd.follow(ctx)
	}
	if err := cmd.logIn(ctx); err != nil {
		return nil, err
	}
	if cmd.opts.Abort {
		return cmd.begin(ctx, control.Abort)
	}
	return cmd.begin(ctx, control.Continue)
}

// logIn reads the password of --user, once. Without that flag, etcdctl's login may count.
func (cmd *command) logIn(ctx context.Context) (err error) {
	if cmd.hasLogin {
		return nil
	}
	agent := config.Given{Variables: config.Values{}, Flags: config.Values{}}
	agent.AddFlag("data-dir", cmd.proxy.DataDir)
	if cmd.login, err = cmd.finder.Login(ctx, agent, cmd.opts.User, cmd.opts.PasswordFile); err == nil && cmd.login.Name == "" {
		cmd.login = cmd.finder.EtcdctlLogin(ctx, cmd.proxy)
	}
	cmd.hasLogin = err == nil
	return err
}

func (cmd *command) begin(ctx context.Context, action control.Action) (*control.State, error) {
	if err := cmd.confirm(ctx, "Continue?"); err != nil {
		return nil, err
	}
	_, err := cmd.ask(ctx, action)
	if failure, ok := errors.AsType[*console.Failure](err); err != nil && (!ok || failure.Code != console.ExitLocked || action == control.Start) {
		return nil, err // otherwise, another command or the agent's own retry was faster
	}
	return cmd.follow(ctx)
}

// ask sends an action to the agent. Only control.Preview and control.Discard have a result.
func (cmd *command) ask(ctx context.Context, action control.Action) (*preflight.Preview, error) {
	defer cmd.env.Await("checking the cluster and this machine")()
	answer, err := cmd.client.Change(ctx, action, control.ChangeRequest{
		Request: cmd.opts.Request,
		Options: promote.Options{User: cmd.login, StallTimeout: cmd.opts.StallTimeout, WillDiscard: cmd.opts.Discard && !cmd.opts.Abort},
		DryRun:  cmd.opts.DryRun, Waits: cmd.opts.Wait > 0, Environ: plan.VariableNames(cmd.opts.Environ),
	})
	switch {
	case ctx.Err() != nil && action != control.Preview:
		return nil, cmd.interrupted(ctx)
	case err != nil && action != control.Preview && !errors.Is(err, control.ErrNoAnswer):
		return nil, proxyEnded()
	case err != nil:
		return nil, cmd.proxy.Failure(ctx, err)
	case answer.Failure != nil && answer.Failure.Code == console.ExitLocked && action != control.Abort && cmd.waitsFor(answer.Failure.Error()),
		answer.Preview != nil && answer.Preview.Busy && cmd.waitsFor(answer.Preview.Refusals[0].Message):
		return nil, errBusy
	case answer.Failure != nil:
		return nil, answer.Failure
	case answer.Preview != nil && len(answer.Preview.Refusals) > 0:
		return nil, cmd.refuse(answer.Preview)
	}
	return answer.Preview, nil
}

// follow shows the agent's progress until its operation has ended.
func (cmd *command) follow(ctx context.Context) (*control.State, error) {
	defer cmd.endLine()
	for {
		state, err := cmd.state(ctx)
		switch {
		case ctx.Err() != nil:
			return nil, cmd.interrupted(ctx)
		case errors.Is(err, control.ErrNoAnswer): // the agent may only be slow, so ask again
		case err != nil:
			return nil, proxyEnded()
		case state.Busy && cmd.waitsFor("another member is joining or leaving"):
			return nil, errBusy
		default:
			if err := cmd.show(state); err != nil {
				return nil, err
			}
			cmd.changed = !state.Running && cmd.hasChanged(state.Failure)
			if !state.Running && state.Failure != nil {
				cmd.endLine()
				return nil, errors.Join(cmd.document(StateFailed, state), state.Failure)
			} else if !state.Running {
				// The agent's time lacks the checks before the first step. It is only longer if another command began the change.
				state.Took = max(state.Took, time.Since(cmd.confirmed))
				return state, nil
			}
		}

		select {
		case <-ctx.Done():
		case <-time.After(followInterval):
		}
	}
}

func (cmd *command) state(ctx context.Context) (*control.State, error) {
	state, err := cmd.client.State(ctx)
	if err == nil {
		cmd.phase, cmd.plan = state.Phase, cmp.Or(state.Plan, cmd.plan)
	}
	return state, err
}

func proxyEnded() error {
	return console.Fail(console.ExitHalfway, errors.New("the proxy has exited"), "start it again with the same flags as before, then repeat this command")
}

// finalStatusTimeout is how long an interrupted command waits for the current phase.
const finalStatusTimeout = time.Second

func (cmd *command) interrupted(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), finalStatusTimeout)
	defer cancel()
	_, _ = cmd.state(ctx) // otherwise, the last known phase counts
	hint := prose.Text("run this command again to see the progress")
	if cmd.phase.CanAbort() {
		until := map[bool]string{false: "until the new member can vote", true: "until the member has left"}[cmd.opts.Request.Demote]
		hint += prose.F("; %s, undo the %s with: `%s --abort`", until, cmd.Noun, cmd.Command)
	}
	return console.Fail(console.ExitInterrupted, errors.New("interrupted, but the proxy continues without this command"), hint)
}

// restarted returns the error for a change that has stopped half-way without an error.
func (cmd *command) restarted() error {
	return console.Fail(console.ExitHalfway, errors.New("the proxy was restarted, which interrupted the "+cmd.Noun), cmd.ContinueHint(cmd.phase))
}

// undone ends a command whose change was undone. That is only a success with --abort.
func (cmd *command) undone(name string, state *control.State) error {
	if err := cmd.document(name, state); err != nil || cmd.opts.Abort {
		return err
	}
	return console.WithReason(console.ReasonUndone,
		console.Fail(console.ExitFailed, errors.New("another command has undone the "+cmd.Noun), "run the same command again to start over"))
}

func refusal(hint prose.Text, message string, args ...any) error {
	return console.Fail(console.ExitRefused, fmt.Errorf(message, args...), hint)
}
