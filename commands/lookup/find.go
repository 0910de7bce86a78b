package lookup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"etcdops/commands/config"
	"etcdops/commands/console"
	"etcdops/commands/control"
	"etcdops/commands/lookup/choose"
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

// ForCluster returns the target of a command that doesn't need an agent. login is from the flags, and may be empty.
// Before a change, call Target.CheckRivals. If the settings can be read, there is a target even after an error.
func (f Finder) ForCluster(ctx context.Context, command choose.Command, given config.Given, login remote.Credentials) (*Target, error) {
	if err := f.DropEmpty(ctx, command, given); err != nil {
		return nil, err
	}
	k, err := f.readSettings(ctx, command, given)
	if err != nil {
		return nil, err
	}

	t := f.find(ctx, k, login)
	return t, t.withAlternative(ctx, t.err)
}

// find chooses the target for settings that have been read. If that fails, the target has the error.
func (f Finder) find(ctx context.Context, k *facts, login remote.Credentials) *Target {
	defer f.Await(searching)()
	f.addMachine(ctx, k)
	ways, err := choose.Ways(k.Facts)
	t := &Target{attempt: &attempt{err: f.refusal(ctx, k, err)}, finder: f, login: login, facts: k, ways: ways}
	if err != nil {
		return t
	}

	var tried []*attempt
	t.attempt, tried = f.try(ctx, k, ways, login)
	f.explain(ctx, k, t.attempt, tried)
	if t.conf != nil {
		t.pin = t.conf.Sources.ClusterID
	}
	if own := config.EtcdctlLogin(f.Getenv); t.Place == choose.EtcdctlVariables && own.Password != "" {
		t.login = cmp.Or(login, own)
	}
	return t
}

// refusal returns an error of choose.Ways with an exit code and a hint. err may be nil.
func (f Finder) refusal(ctx context.Context, k *facts, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, choose.ErrSeveralProxies):
		return severalFailure(k.agents.proxies)
	case len(k.agents.others) > 0:
		return skippedFailure(k.agents.others)
	case k.agents.hidden:
		return console.Fail(console.ExitNoProxy, errors.New("found no proxy, but can't see all processes"),
			"if one is running, add its --data-dir, or run this command as root")
	}
	return f.noAgentFailure(ctx)
}

// ForStatus returns the target of "proxy status", which is always an agent.
func (f Finder) ForStatus(ctx context.Context, c *cli.Context) (*Target, error) {
	namedDir, err := f.NamedDir(c)
	if err != nil {
		return nil, err
	}
	a, err := f.chooseAgent(ctx, inDir(namedDir))
	if err != nil {
		return nil, err
	}
	if !a.Forbidden {
		return a.target(ctx, nil), nil
	}

	values, err := config.NewGiven(c, f.Getenv).Read(ctx) // for the TLS files in the variables
	if err != nil {
		return nil, err
	}
	conf, err := values.Parse()
	if err != nil {
		return nil, err
	}
	return a.target(ctx, conf), nil
}

// Agent is like ForStatus, for a command that needs the control socket. namedDir is from NamedDir. An agent in a
// named data directory may not be running.
func (f Finder) Agent(ctx context.Context, namedDir string) (*Agent, error) {
	a, err := f.chooseAgent(ctx, inDir(namedDir))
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
	if err := f.DropEmpty(c.Context, choose.Status, given); err != nil {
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

// WithoutEtcdctl returns a Finder that doesn't see etcdctl's variables.
func (f Finder) WithoutEtcdctl() Finder {
	f.Console = new(*f.Console)
	f.Environ = slices.DeleteFunc(slices.Clone(f.Environ), func(entry string) bool { return strings.HasPrefix(entry, "ETCDCTL_") })
	return f
}

// inDir returns the facts of a command that only reads a data directory: see NamedDir.
func inDir(namedDir string) *facts {
	return &facts{Facts: choose.Facts{Command: choose.Status, DataDirFlag: namedDir != ""}, dataDir: namedDir}
}

// chooseAgent returns the agent for a command that needs one. There is never a second way.
func (f Finder) chooseAgent(ctx context.Context, k *facts) (*Agent, error) {
	defer f.Await("looking for the proxy")()
	f.addMachine(ctx, k)
	ways, err := choose.Ways(k.Facts)
	if err != nil {
		return nil, f.refusal(ctx, k, err)
	}
	if ways[0].Place == choose.Proxy {
		f.noteOtherAgents(k)
	}
	return f.agentAt(k, ways[0].Place), nil
}

// agentAt returns the agent that a place stands for, or nil.
func (f Finder) agentAt(k *facts, place choose.Place) *Agent {
	switch place {
	case choose.DataDir:
		return &Agent{k.inDir, k.dataDir, f}
	case choose.Proxy:
		return &Agent{k.agents.proxies[0].Registration, "", f}
	case choose.Service:
		return &Agent{control.Named(f.ServiceDataDir), f.ServiceDataDir, f}
	default:
		return nil
	}
}

func (a *Agent) target(ctx context.Context, conf *config.Config) *Target {
	return &Target{attempt: &attempt{agent: a, asker: a.asker(ctx, conf)}, finder: a.finder}
}

// asker decides how an agent is asked. conf has the command's own settings.
func (a *Agent) asker(ctx context.Context, conf *config.Config) asker {
	switch {
	case a.Forbidden:
		return newGuest(ctx, a, conf)
	case a.NamedDir != "" && !a.Client().IsListening(ctx):
		return &clusterFile{agent: a, conf: conf}
	}
	return &socket{agent: a, conf: conf}
}
