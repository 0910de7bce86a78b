// Package memberrecover is the dialogue of "etcdops member recover": it finds this machine's member, shows the plan,
// and asks for confirmation. Call [Run]. Package recovery takes the steps, in the member's agent if the agent is running,
// and otherwise in this process.
package memberrecover

import (
	"context"
	"errors"
	"io"
	"path/filepath"
	"strings"

	"etcdops/commands/config"
	"etcdops/commands/console"
	"etcdops/commands/control"
	"etcdops/commands/lookup"
	"etcdops/commands/platform"
	"etcdops/discover/prose"
	"etcdops/promote/recovery"
)

// Options are the flags of "member recover".
type Options struct {
	config.Given        // the variables may be meant for another etcd, so they are only compared
	DataDir      string // see lookup.Finder.NamedDir
	Etcd         string // a path, "embedded" or ""
	Snapshot     string // the file to restore, or ""
	DryRun       bool
	Yes          bool
	AsJSON       bool

	Journaled io.Writer // see recovery.Recovery
}

// The values of Result.State.
const (
	StatePlanned   = "planned"   // --dry-run
	StateRefused   = "refused"   // see Refusals
	StateRecovered = "recovered" // the member has become a cluster of one
	StateUnchanged = "unchanged" // the member was a cluster of one already
)

// Result is what the command prints as JSON.
type Result struct {
	State    string                 `json:"state"`
	Plan     *recovery.Plan         `json:"plan,omitempty"`
	Refusal  *recovery.RefusedError `json:"refusal,omitempty"`
	Refusals []prose.Problem        `json:"refusals,omitempty"` // all refusals, also those without a code
	Stopped  bool                   `json:"stopped"`            // no agent runs the member, so the operator must start it
}

// localMember is this machine's member.
type localMember interface {
	check(ctx context.Context) (*control.Recovery, error)
	// recover shows the progress, and returns the result.
	recover(ctx context.Context) (*control.Recovery, error)
}

// command writes the JSON document to standard output, and everything else to standard error.
type command struct {
	lookup.Finder
	Options
	start   prose.Text     // the sentence that tells the operator to start the member; "" if its agent starts it
	file    *platform.Etcd // the settings of a stopped member; may be nil
	unit    *platform.Unit // this machine's etcd.service
	dataDir string         // that of a stopped member, as an absolute path

	snapshot *recovery.Snapshot // nil without --snapshot
	content  io.Reader          // the snapshot's file
}

// Run makes this machine's member a cluster of one.
func Run(ctx context.Context, finder lookup.Finder, opts Options) error {
	if err := opts.check(); err != nil {
		return err
	}

	d := &command{Finder: finder, Options: opts}
	if d.Snapshot != "" {
		file, err := d.openSnapshot(ctx)
		if err != nil {
			return err
		}
		defer file.Close()
	}

	member, err := d.find(ctx)
	if refusals := console.RefusalsOf(err); len(refusals) > 0 && d.AsJSON {
		return errors.Join(d.PrintJSON(Result{State: StateRefused, Refusals: refusals}), err)
	}
	if err != nil {
		return err
	}

	end := d.Await("checking the data and the other members")
	r, err := member.check(ctx)
	end()
	switch {
	case err != nil:
		return err
	case d.DryRun && r.Plan != nil && len(r.Plan.Obstacles) > 0: // people try a backup while the cluster still serves
		d.showPlan(r.Plan)
		return d.document(StatePlanned, &control.Recovery{Plan: r.Plan})
	case r.Failure != nil || r.Plan.IsAlone():
		return d.finish(ctx, r)
	case r.Running:
		d.Sayf("The recovery of %s is running.", r.Plan.Name())
	default:
		d.showPlan(r.Plan)
	}

	if d.DryRun {
		return d.document(StatePlanned, r)
	}
	if !d.Yes && !r.Running {
		if err := d.Confirm(ctx, "Continue?"); err != nil {
			return err
		}
	}

	if r, err = member.recover(ctx); err != nil {
		return err
	}
	return d.finish(ctx, r)
}

func (o *Options) check() error {
	if value, isSet := o.Flags["wal-dir"]; isSet && value.Text == "" { // probably a script's variable that isn't set
		return console.UsageError("give it a value, or leave it out", "--wal-dir is empty")
	}
	if strings.Contains(o.Etcd, "/") { // etcd runs in another working directory
		o.Etcd, _ = filepath.Abs(o.Etcd)
	}
	return config.CheckEtcdPath(o.Etcd)
}

func (cmd *command) finish(ctx context.Context, r *control.Recovery) error {
	switch {
	case r.Refusal != nil:
		if r.Refusal.Code == recovery.NoSettings {
			cmd.showNeededSettings()
		}
		return errors.Join(cmd.document(StateRefused, r), r.Failure)
	case r.Failure != nil:
		return r.Failure
	case r.Plan.IsAlone():
		cmd.Sayf("%s is already a cluster of one, so nothing was changed.", r.Plan.Name())
		if cmd.start != "" {
			cmd.Sayf("%s", cmd.start)
		}
		return cmd.document(StateUnchanged, r)
	}
	cmd.showResult(ctx, r.Plan)
	return cmd.document(StateRecovered, r)
}

// document prints the Result, if JSON is wanted.
func (cmd *command) document(state string, r *control.Recovery) error {
	if !cmd.AsJSON {
		return nil
	}
	result := Result{State: state, Plan: r.Plan, Refusal: r.Refusal, Stopped: cmd.start != ""}
	if r.Refusal != nil {
		result.Refusals = []prose.Problem{r.Refusal.Problem}
	}
	return cmd.PrintJSON(result)
}
