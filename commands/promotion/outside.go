package promotion

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"etcdops/commands/config"
	"etcdops/commands/console"
	"etcdops/commands/control"
	"etcdops/commands/lookup/ask"
	"etcdops/commands/lookup/local"
	"etcdops/discover/datadir"
	"etcdops/discover/health"
	"etcdops/discover/health/plan"
	"etcdops/discover/member"
	"etcdops/discover/prose"
	"etcdops/promote"
	"etcdops/promote/etcd"
)

// This file is about members whose etcd isn't the agent's child, because the operator starts it after --stage env.

// showManualSteps says how to go on after --stage env.
func (cmd *command) showManualSteps(id member.MemberID, variables promote.Variables) {
	dir, etcdctl := cmd.plan.DataDir, cmd.preview.Etcdctl
	if len(cmd.preview.Notes) > 0 { // the variables may have pushed the notes off the screen
		cmd.sayf("%s", cmd.env.Err.Warn.Sprint("First read the notes in the plan above: etcd may need more settings."))
	}
	cmd.sayf("1. Stop this proxy, disable its service, and delete %s.", filepath.Join(dir, datadir.ProxyDir))
	cmd.sayf("2. Start etcd with these variables, as %s, who owns the data directory. For another user, first run: `chown -R USER: %s`",
		cmp.Or(cmd.preview.Owner, "the proxy's user"), console.Quote(dir))
	if slices.ContainsFunc(variables.Set, func(one string) bool { return strings.Contains(one, "_KEY_FILE=") }) {
		cmd.sayf("That user must be able to read the TLS files.")
	}
	cmd.sayf("3. When etcd runs and has caught up, make it a voter:")
	cmd.sayf("    `%s member promote %s`", etcdctl, id)
	cmd.sayf("To undo this instead:")
	cmd.sayf("    `%s member remove %s`", etcdctl, id)
}

// withoutAgent answers "proxy promote" from a data directory in which no agent is running. It returns
// local.ErrNoProxy unless the directory has a member from --stage env.
func (cmd *command) withoutAgent(ctx context.Context) error {
	o := cmd.opts
	if o.DataDir == "" || o.Abort || o.Request.Demote || o.Request.AddOnly {
		return local.ErrNoProxy
	}
	if o.PasswordFile != "" {
		_ = cmd.logIn(ctx) // while root can still read the file; finishStaged reports the error
	}
	return datadir.AsOwner(o.DataDir, func(dir string) error { return cmd.showOutside(ctx, dir) })
}

// showOutside is the part of withoutAgent that runs as the owner of the data directory, which it reaches at dir.
func (cmd *command) showOutside(ctx context.Context, dir string) error {
	o := cmd.opts
	state, _, _ := promote.ReadState(dir)
	isAskedFor := state.Staged != nil && (o.Request.Name == "" || o.Request.Name == state.Staged.Name)
	if isAskedFor && (o.Continue || datadir.Exists(filepath.Join(dir, etcd.MemberDir))) {
		if err := cmd.finishStaged(ctx, state.Staged); !errors.Is(err, errNotStarted) {
			return err
		}
	}
	return local.ErrNoProxy
}

// resumeStaged runs --abort or --continue after --stage env. If nobody has started the member, --continue
// promotes it as usual.
func (cmd *command) resumeStaged(ctx context.Context, staged *promote.Staged) (err error) {
	if name := cmd.opts.Request.Name; name != "" && name != staged.Name {
		return refusal("leave out the name", "--stage env has added %s, not %s", staged.Name, name)
	}
	if err := cmd.logIn(ctx); err != nil {
		return err
	}

	var state *control.State
	if cmd.opts.Abort {
		state, err = cmd.begin(ctx, control.Abort)
	} else if err = cmd.finishStaged(ctx, staged); errors.Is(err, errNotStarted) {
		typed := cmd.opts.Request // --stage env also works without an etcd and its flags
		cmd.opts.Request = staged.Request
		cmd.opts.Request.Etcd, cmd.opts.Request.EtcdFlags = cmp.Or(typed.Etcd, staged.Etcd), append(staged.EtcdFlags, typed.EtcdFlags...)
		state, err = cmd.start(ctx, cmd.showPromotionPlan)
	}
	if state == nil {
		return err
	}
	return cmd.finishPromotion(state)
}

var errNotStarted = errors.New("the member hasn't started")

// finishStaged asks the cluster what has become of a staged member, and returns nil if it is a voter.
func (cmd *command) finishStaged(ctx context.Context, staged *promote.Staged) (err error) {
	if err := cmd.logIn(ctx); err != nil {
		return err
	}
	conf, err := config.AgentValues(staged.TLS, nil).Parse()
	if err != nil {
		return err
	}
	report, err := cmd.finder.Endpoints(conf, staged.Endpoints, cmd.login).Members(ctx, ask.Question{Depth: health.DepthStatus})
	if err != nil {
		return err
	}

	members := report.Evidence.Members
	switch i := slices.IndexFunc(members, func(m health.Row) bool { return m.ID == staged.MemberID }); {
	case i < 0:
		return refusal("start a promotion with: `etcdops proxy promote NAME`", "%s was added with --stage env, but is no longer in the cluster", staged.Name)
	case members[i].Status == member.Unstarted:
		return errNotStarted
	case members[i].Role == health.RoleLearner:
		_, missing := exec.LookPath("etcdctl")
		etcdctl := plan.Etcdctl{Verdict: health.Judge(report.Evidence), Files: new(staged.TLS.Files()), User: cmd.login.Name, Environ: cmd.opts.Environ, IsMissing: missing != nil}
		return console.Fail(console.ExitHalfway, fmt.Errorf("%s has started, but is still a learner", staged.Name),
			prose.F("when it has caught up, run: `%s member promote %s`", etcdctl.ForMembers(), staged.MemberID))
	}

	cmd.sayf("%s is a member of cluster %s (member ID %s)", staged.Name, report.ClusterID, staged.MemberID)
	return cmd.document(StateMember, &control.State{State: promote.State{Plan: &promote.Plan{Request: staged.Request, ClusterID: report.ClusterID}, MemberID: staged.MemberID}})
}
