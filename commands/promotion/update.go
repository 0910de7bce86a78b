package promotion

import (
	"context"
	"errors"
	"path/filepath"
	"strings"
	"time"

	"etcdops/commands/agent"
	"etcdops/commands/console"
	"etcdops/commands/control"
	"etcdops/discover/datadir"
	"etcdops/promote"
	"etcdops/promote/preflight"
)

// updateTimeout is how long an update waits for an agent that is starting or stopping.
const updateTimeout = 10 * time.Second

// update stores other settings for this machine's member, and shows them.
func (cmd *command) update(ctx context.Context) error {
	r := &cmd.opts.Request
	if len(r.PeerURLs)+len(r.ListenPeerURLs)+len(r.AdvertiseClientURLs)+len(r.EtcdFlags)+len(r.Etcd) == 0 {
		return console.UsageError("for example: `etcdops proxy promote --update -- --quota-backend-bytes=8000000000`", "--update needs URLs, --etcd, or etcd's flags after --")
	}
	answer, err := cmd.askUpdate(ctx)
	for began := time.Now(); isRestarting(answer, err) && time.Since(began) < updateTimeout && ctx.Err() == nil; {
		time.Sleep(followInterval)
		answer, err = cmd.askUpdate(ctx)
	}
	switch {
	case err != nil:
		return cmd.proxy.Failure(ctx, err)
	case answer.Failure != nil:
		return answer.Failure
	case len(answer.Preview.Refusals) > 0:
		return cmd.refuse(answer.Preview)
	}
	if answer.Preview.Unit != "" {
		cmd.proxy.Ask(ctx) // for its process ID
	}
	cmd.service = askService(ctx, answer.Preview.Unit, cmd.proxy.PID)
	cmd.showUpdate(answer.Preview)
	cmd.changed = !cmd.opts.DryRun && !answer.Preview.Unchanged
	name := StateUpdated
	if cmd.opts.DryRun {
		name = StatePlanned
	}
	cmd.preview = answer.Preview
	return cmd.document(name, &control.State{State: promote.State{Plan: answer.Preview.Plan, MemberID: answer.Preview.MemberID}})
}

// askUpdate asks the agent. If none is running, it does the agent's work.
func (cmd *command) askUpdate(ctx context.Context) (*control.ChangeAnswer, error) {
	defer cmd.env.Await("checking the settings and the members")()
	request := control.ChangeRequest{Request: cmd.opts.Request, DryRun: cmd.opts.DryRun}
	answer, err := cmd.client.Change(ctx, control.Update, request)
	if !control.IsNotRunning(err) || cmd.opts.DataDir == "" {
		return answer, err
	}
	dir, err := datadir.BecomeOwner(filepath.Dir(filepath.Dir(cmd.client.Path)))
	if err != nil {
		return nil, err
	}
	cmd.client.Path = control.Socket(dir) // for another attempt
	return agent.UpdateStopped(ctx, dir, request)
}

// isRestarting reports whether an agent was starting or stopping. One whose etcd fails does that every second.
func isRestarting(answer *control.ChangeAnswer, err error) bool {
	return errors.As(err, new(*datadir.LockedError)) || errors.Is(err, control.ErrExiting) ||
		(err == nil && errors.Is(answer.Cause.Err(), promote.ErrNotOpen))
}

func (cmd *command) showUpdate(preview *preflight.Preview) {
	plan := preview.Plan
	cmd.sayf("%s %s these settings at its next start.\n", plan.Name, map[bool]string{true: "would get", false: "gets"}[cmd.opts.DryRun])
	rows := []console.Definition{
		row("peer URL", strings.Join(plan.PeerURLs, ",")+", listening on "+strings.Join(plan.ListenPeerURLs, ",")),
		row("client URL", strings.Join(plan.AdvertiseClientURLs, ",")),
		etcdRow(plan.Binary),
	}
	if len(plan.EtcdFlags) > 0 {
		rows = append(rows, row("flags", console.Quote(plan.EtcdFlags...)))
	}
	cmd.showRows(append(rows, cmd.settingsRows(preview)...))
	if cmd.opts.DryRun {
		return
	}
	if len(cmd.opts.Request.PeerURLs) > 0 {
		cmd.sayf("If the cluster doesn't know this peer URL yet, add your flags for endpoints, TLS and auth, and run: `etcdops etcdctl member update %s --peer-urls %s`", preview.MemberID, console.Quote(strings.Join(plan.PeerURLs, ",")))
	}
	cmd.sayf("If the member runs, first ask whether it may stop: `etcdops proxy members --may-stop %s`", preview.MemberID)
	cmd.sayf("To apply them, %s", cmd.service.howToRestart())
}
