package agent

import (
	"cmp"
	"context"
	"errors"
	"os"

	"etcdops/commands/console"
	"etcdops/commands/control"
	"etcdops/discover/datadir"
	"etcdops/discover/health"
	"etcdops/discover/member"
	"etcdops/discover/prose"
	"etcdops/discover/quote"
	"etcdops/promote"
	"etcdops/promote/cluster"
	"etcdops/promote/etcd"
	"etcdops/promote/preflight"
)

func (h *handlers) state(context.Context, struct{}) (control.State, error) {
	s := h.promoter.State()
	undone, isUndone := errors.AsType[*promote.UndoneError](s.Err)
	failure := explain(s.Err, control.ChangeOf(s.OfDemotion), s.Phase)
	if s.WillRetry && failure != nil {
		failure.Hint = "local clients have no endpoint, so the proxy's process keeps trying; fix the cause, and see the result with: `etcdops proxy status`"
	}
	return control.State{
		Busy:  isUndone && undone.Refused && cluster.IsBusy(undone),
		State: s, Failure: failure, PID: os.Getpid(),
	}, nil
}

// change begins an action. It returns a preview if the command has asked for one, or if Start is refused.
func (h *handlers) change(ctx context.Context, action control.Action, r control.ChangeRequest) (*preflight.Preview, error) {
	select {
	case <-h.starting.Done(): // clients are served a moment before the Promoter accepts work
	case <-ctx.Done():
		return nil, ctx.Err()
	}

	p := h.promoter
	switch action {
	case control.Propose:
		r.Etcd = cmp.Or(r.Etcd, h.conf.MemberEtcd)
		return preflight.Run(ctx, p, r.Request, preflight.Options{User: r.User, IsDryRun: r.DryRun, Depth: health.DepthStatus, Endpoints: h.Status().Endpoints})
	case control.Continue:
		return nil, p.Continue(r.Options)
	case control.Abort:
		return nil, p.Abort(r.Options)
	case control.Discard:
		deleted, err := promote.Discard(p.DataDir)
		return &preflight.Preview{Unchanged: !deleted}, err
	}

	// The action is Preview, Start or Update.
	preview, err := checkAndBegin(ctx, p, action, r, h.Status().Endpoints)

	// If a setting names another data directory than the one in use, the member's data won't be where the operator expects it.
	if ignored := h.conf.DataDirNotes(); preview != nil && len(ignored) > 0 && !r.Demote {
		preview.Notes = append(preview.Notes, prose.F("%s is ignored: %s", ignored[0].Where, ignored[0].Reason))
	}
	return preview, err
}

func checkAndBegin(ctx context.Context, p *promote.Promoter, action control.Action, r control.ChangeRequest, endpoints []member.Endpoint) (*preflight.Preview, error) {
	depth := health.DepthHeartbeats
	if action == control.Preview && !r.DryRun { // Start checks again
		depth = health.DepthLinks
	}
	preview, err := preflight.Run(ctx, p, r.Request, preflight.Options{
		User: r.User, IsDryRun: r.DryRun, Waits: r.Waits, Depth: depth, Environ: r.Environ, Endpoints: endpoints, WillDiscard: r.WillDiscard,
	})
	switch {
	case err != nil || len(preview.Refusals) > 0 || action == control.Preview || r.DryRun:
		return preview, err
	case r.Update:
		r.Hosts = preview.Plan.Hosts
		return preview, p.Update(r.Request, preview.Plan.Binary)
	case r.Demote:
		return nil, p.Demote(r.Options)
	}
	return nil, p.Start(preview.Plan, r.Options)
}

// UpdateStopped is like control.Client.Change with Update, for a member whose agent isn't running. dataDir
// is from datadir.BecomeOwner. If an agent holds the lock, the error is a *datadir.LockedError.
func UpdateStopped(ctx context.Context, dataDir string, r control.ChangeRequest) (*control.ChangeAnswer, error) {
	p := &promote.Promoter{DataDir: dataDir}
	lock, err := datadir.Lock(p.DataDir)
	if err != nil {
		return nil, err
	}
	defer lock.Close()

	if err := p.Open(); err != nil {
		return nil, err
	}
	preview, err := checkAndBegin(ctx, p, control.Update, r, nil)
	return new(changeAnswer(preview, err, r, p.Phase())), nil
}

func changeAnswer(preview *preflight.Preview, err error, r control.ChangeRequest, phase promote.Phase) control.ChangeAnswer {
	return control.ChangeAnswer{Preview: preview, Failure: explain(err, control.ChangeOf(r.Demote), phase), Cause: control.CodeOf(err)}
}

// explain adds an exit code and a hint to the error of a promotion or demotion.
func explain(err error, change control.Change, phase promote.Phase) *console.Failure {
	if err == nil {
		return nil
	}

	var (
		other    *promote.PhaseError
		half     *promote.HalfwayError
		undone   *promote.UndoneError
		voter    *cluster.VoterError
		replaced *promote.ReplacedError
		outside  *promote.OutsideError
	)
	f := &console.Failure{Code: console.ExitRefused, Message: quote.OneLine(prose.OfError(err))}
	needsUser := cluster.IsAuth(err)

	switch {
	case errors.Is(err, promote.ErrRunning), errors.As(err, &other) && other.Phase.IsChanging():
		f.Code, f.Hint = console.ExitLocked, prose.F("if that change is still running, wait for it with --wait 5m; see its progress with: `%s`", change.Command)
	case other != nil && other.Phase == promote.PhaseProxy:
		f.Message, f.Hint = "this machine is a proxy, not a member", "make it a member with: `etcdops proxy promote NAME`"
	case errors.As(err, new(*promote.NoFlagError)):
		f.Hint = "check its spelling; if it is a setting of the service, remove it there"
	case errors.As(err, &outside):
		f.Hint = outside.TakeOverHint() + "; then repeat this command"
	case errors.As(err, &voter):
		f.Hint = prose.F("continue with: `etcdops proxy promote --continue`; or remove the member yourself: `etcdops etcdctl member remove %s`", voter.ID)
	case errors.As(err, &replaced):
		f.Hint = prose.F("if you want to keep that member, stop this proxy and delete %s", replaced.Journal)
	case errors.As(err, &undone) && undone.Refused:
		f.Message, f.Hint = "refused, nothing was changed: "+f.Message, "if another member is joining or leaving, add --wait 5m; otherwise, fix the cause, and run this command again"
		if needsUser {
			f.Hint = cluster.UserHint
		}
	case errors.As(err, &undone):
		f.Reason = console.ReasonUndone
		f.Code, f.Message, f.Hint = console.ExitFailed, prose.F("%s undone: %s", change.Noun, f.Message), "fix the cause, then run this command again; "+undone.Log.Hint("in the proxy's log")
		if learner, ok := errors.AsType[*cluster.LearnerError](err); ok {
			f.Hint = cmp.Or(learner.Hint, f.Hint)
		} else if exit, ok := errors.AsType[*etcd.ExitError](err); ok && exit.PortInUse() {
			f.Hint = etcd.PortInUseHint + "; then run this command again"
		}
	case errors.As(err, &half) && needsUser:
		f.Code, f.Hint = console.ExitHalfway, "run this command again with --user NAME --password-file FILE for an etcd user that has the root role"
	// The undoing of --stage env has failed. The phase is still that of a proxy, so --continue would begin a promotion.
	case errors.As(err, &half) && phase == promote.PhaseProxy:
		f.Code, f.Hint = console.ExitHalfway, "try again with: `etcdops proxy promote --abort`"
	case errors.As(err, &half):
		f.Code, f.Hint = console.ExitHalfway, change.ContinueHint(phase)
	case errors.As(err, new(*cluster.UnknownOutcomeError)):
		f.Code, f.Hint = console.ExitHalfway, "to see whether the new member was added: `etcdops proxy members`"
	case errors.As(err, new(*os.PathError)):
		f.Hint = datadir.Hint(err, ".")
	case errors.Is(err, os.ErrPermission):
		f.Hint = "check the permissions of the proxy's user"
	default:
		f.Hint = "see the members with: `etcdops proxy members`"
	}
	return f
}
