package lookup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/urfave/cli/v2"

	"etcdops/commands/config"
	"etcdops/commands/console"
	"etcdops/discover/remote"
)

// Finder chooses the target of a command.
type Finder struct {
	*console.Console // the source of the variables, and the output for notes about the choice
	Machine
}

// DataDirFlag returns the flag that selects an agent.
func DataDirFlag() cli.Flag {
	return &cli.StringFlag{Name: "data-dir", Usage: "`DIR` of the proxy or member, if several run here or another user has started it"}
}

// ForMembers returns the target of "proxy members" and "defrag". login is from the flags, and may be empty.
func (f Finder) ForMembers(ctx context.Context, c *cli.Context, purpose Purpose, login remote.Credentials) (*Target, error) {
	given := config.NewGiven(c, f.Getenv)
	if err := f.DropEmpty(ctx, purpose, given); err != nil {
		return nil, err
	}

	k, err := f.readSettings(ctx, purpose, given)
	if err != nil {
		return nil, err
	}
	f.addEtcdctl(k)

	t, err := f.find(ctx, k, login)
	if err == nil {
		err = t.checkRivals(ctx, k)
	}
	return t, err
}

// find chooses the target for settings that have been read. After an error, the target is only good for identify.
func (f Finder) find(ctx context.Context, k *facts, login remote.Credentials) (*Target, error) {
	f.addMachine(ctx, k)
	used, err := f.try(ctx, k, choose(k), login)
	t := &Target{attempt: cmp.Or(used, &attempt{err: err}), finder: f, login: login, purpose: k.purpose}
	if err != nil {
		return t, err
	}

	if own := config.EtcdctlLogin(f.Getenv); used.reason == byEtcdctl && own.Password != "" {
		t.login = cmp.Or(login, own)
	}
	conf := k.conf
	if used.cluster != nil {
		conf = used.cluster.conf
	}
	t.pin, t.rivals = conf.Sources.ClusterID, rivalsOf(k, used)
	return t, nil
}

// ForDiscover returns the target of "proxy discover".
func (f Finder) ForDiscover(ctx context.Context, c *cli.Context) (*Target, error) {
	return f.ForMembers(ctx, c, toDiscover, remote.Credentials{})
}

// ForStatus returns the target of "proxy status", which is always an agent.
func (f Finder) ForStatus(ctx context.Context, c *cli.Context) (*Target, error) {
	namedDir, err := f.NamedDir(c)
	if err != nil {
		return nil, err
	}
	a, err := f.chooseAgent(ctx, &facts{purpose: toControl, dataDir: namedDir})
	if err != nil {
		return nil, err
	}
	if !a.Forbidden {
		return a.target(a.asker(ctx, nil)), nil
	}

	values, err := config.NewGiven(c, f.Getenv).Read(ctx) // for the TLS files in the variables
	if err != nil {
		return nil, err
	}
	conf, err := values.Parse()
	if err != nil {
		return nil, err
	}
	return a.target(a.asker(ctx, conf)), nil
}

// Agent is like ForStatus, for a command that needs the control socket. namedDir is from NamedDir. An agent in a
// named data directory may not be running.
func (f Finder) Agent(ctx context.Context, namedDir string) (*Agent, error) {
	a, err := f.chooseAgent(ctx, &facts{purpose: toControl, dataDir: namedDir})
	if err == nil && a.Forbidden {
		return nil, console.Fail(console.ExitFailed, fmt.Errorf("this user may not control %s: %w", a.Describe(ctx), os.ErrPermission), AsRoot)
	}
	return a, err
}

// NamedDir returns --data-dir, or else demoDir, or the data directory in the variables and the config file, or "".
// The variables and the file may be meant for an etcd on this machine, so they only count if etcdops has used that
// directory. The error is that of DropEmpty.
func (f Finder) NamedDir(c *cli.Context) (string, error) {
	given := config.NewGiven(c, f.Getenv)
	if err := f.DropEmpty(c.Context, toControl, given); err != nil {
		return "", err
	}
	if dir := f.namedDir(given, nil); dir != "" {
		return dir, nil
	}
	all, err := given.Read(c.Context)
	f.noteUnread(c.Context, given, err)
	return f.namedDir(given, all), nil
}

// Quiet returns a Finder that prints no notes.
func (f Finder) Quiet() Finder {
	f.Console = &console.Console{Stderr: io.Discard, Environ: f.Environ}
	return f
}

// chooseAgent returns the agent for a command that needs one. There is never a second candidate.
func (f Finder) chooseAgent(ctx context.Context, k *facts) (*Agent, error) {
	f.addMachine(ctx, k)
	c := choose(k)
	switch {
	case errors.Is(c.otherwise, ErrNoProxy):
		return nil, f.noAgentFailure(ctx)
	case c.otherwise != nil:
		return nil, c.otherwise
	}
	f.note(c.candidates[0])
	return f.agentOf(c.candidates[0]), nil
}

func (f Finder) agentOf(c candidate) *Agent { return &Agent{c.agent, c.dataDir, f} }

func (a *Agent) target(way asker) *Target {
	return &Target{attempt: &attempt{candidate: candidate{agent: a.Registration}, asker: way}, finder: a.finder}
}

// asker decides how an agent is asked. conf has the command's own settings.
func (a *Agent) asker(ctx context.Context, conf *config.Config) asker {
	switch {
	case a.Forbidden:
		return newGuest(ctx, a, conf)
	case a.NamedDir != "" && !a.Client().IsListening(ctx):
		return &savedList{agent: a, conf: conf}
	}
	return &socket{agent: a, conf: conf}
}
