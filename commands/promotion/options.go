package promotion

import (
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"etcdops/commands/cmdline"
	"etcdops/commands/config"
	"etcdops/commands/console"
	"etcdops/commands/control"
	"etcdops/commands/lookup"
	"etcdops/discover/member"
	"etcdops/discover/prose"
	"etcdops/promote"
)

// Options are the options of promote and demote.
type Options struct {
	DataDir      string // "" = the only proxy on this machine
	Request      promote.Request
	StallTimeout time.Duration
	Wait         time.Duration // how long to wait for other changes, and for members that are starting
	DryRun       bool
	Yes          bool
	Continue     bool
	Abort        bool
	Discard      bool // delete the data of members that have left, after a demotion
	EnvFormat    string
	HasEnvFormat bool // the operator has chosen EnvFormat, and so has asked for all variables
	Output       string
	User         string
	PasswordFile string
	Environ      []string // the operator's variables, for the commands in hints
}

// Flags returns the flags that promote and demote have in common.
func Flags(abortUsage string) []cli.Flag {
	return []cli.Flag{
		&cli.BoolFlag{Name: "dry-run", Usage: "show the plan, but change nothing"},
		cmdline.YesFlag(),
		&cli.DurationFlag{Name: "wait", Usage: "wait for at most this `TIME`, such as 5m, while another member joins, leaves or starts"},
		&cli.BoolFlag{Name: "continue", Usage: "continue after an interruption"},
		&cli.BoolFlag{Name: "abort", Usage: abortUsage},
		lookup.DataDirFlag(),
		&cli.StringFlag{Name: "user", Usage: "`NAME` or NAME:PASSWORD of an etcd user that has the root role, if the cluster has auth enabled"},
		&cli.StringFlag{Name: "password-file", Usage: "`FILE` with the user's password on its first line"},
		cmdline.OutputFlag(console.FormatJSON),
	}
}

// ReadOptions returns the values of Flags.
func ReadOptions(finder lookup.Finder, c *cli.Context, environ []string) (*Options, error) {
	dataDir, err := finder.NamedDir(c)
	return &Options{
		DataDir: dataDir, DryRun: c.Bool("dry-run"), Yes: c.Bool("yes"), Continue: c.Bool("continue"), Abort: c.Bool("abort"),
		Output: c.String(cmdline.Output), User: c.String("user"), PasswordFile: c.String("password-file"), Environ: environ,
		Wait: c.Duration("wait"),
	}, err
}

// check returns an error if the options of a promotion are invalid.
func (o *Options) check() error {
	r := &o.Request
	for _, pair := range []struct {
		both        bool
		first, last string
	}{
		{o.Continue && r.AddOnly, "--continue", "--stage"},
		{o.Abort && r.AddOnly, "--abort", "--stage"},
		{o.Abort && o.DryRun, "--abort", "--dry-run"},
		{r.Update && o.Continue, "--update", "--continue"},
		{r.Update && o.Abort, "--update", "--abort"},
		{r.Update && r.AddOnly, "--update", "--stage"},
		{r.Update && r.Replace != "", "--update", "--replace"},
		{r.AddOnly && r.Replace != "", "--stage", "--replace"},
	} {
		if pair.both {
			return console.UsageError("use one of them", "%s and %s contradict each other", pair.first, pair.last)
		}
	}

	if o.StallTimeout <= 0 {
		return console.UsageError("for example: --stall-timeout=10m", "--stall-timeout must be greater than zero")
	}
	if strings.ContainsAny(r.Name, " \t\n\"'=,/%$\\") {
		return console.UsageError("use letters, digits, dots and dashes", "%q isn't a valid member name", r.Name)
	}

	if err := config.CheckEtcdPath(r.Etcd); err != nil {
		return err
	}
	if strings.Contains(r.Etcd, "/") { // the proxy may have another working directory
		r.Etcd, _ = filepath.Abs(r.Etcd)
	}

	for _, list := range []struct {
		flag string
		urls []string
	}{
		{"peer-urls", r.PeerURLs}, {"listen-peer-urls", r.ListenPeerURLs}, {"advertise-client-urls", r.AdvertiseClientURLs},
	} {
		for _, raw := range list.urls {
			if u, err := member.ParseURL(raw); err != nil || strings.HasPrefix(u.Scheme, "unix") || strings.Trim(u.Path, "/") != "" || u.User != nil {
				return console.UsageError("use scheme, host and port, such as http://10.0.0.4:2380", "--%s: %q isn't a valid URL for etcd", list.flag, raw)
			}
		}
	}
	return nil
}

// checkPromotion returns an error if the options don't fit the phase.
func (o *Options) checkPromotion(state *control.State) error {
	r, plan, isProxy := &o.Request, state.Plan, state.Phase == promote.PhaseProxy
	switch {
	case isProxy && state.Running: // usually with --stage env, which has no journal
		return refusal("run this command again in a few seconds", "another command is adding a member")
	case isProxy && r.Name+r.Replace == "" && len(r.PeerURLs) == 0 && state.Failure != nil: // how the last promotion ended
		return state.Failure
	case isProxy && (o.Continue || o.Abort):
		return refusal("start one with: `etcdops proxy promote NAME`; to remove a learner that was added with --stage env: `etcdops etcdctl member remove ID`", "no promotion is in progress")
	case isProxy:
		return nil
	case state.Phase.IsDemotion():
		return refusal("see its progress with: `etcdops proxy demote`", "%s is becoming a proxy", plan.Name)
	case r.AddOnly, r.Name != "" && r.Name != plan.Name:
		now := "being promoted to "
		if state.Phase.IsMember() {
			now = "member "
		}
		return refusal("see its state with: `etcdops proxy promote`", "this machine is already %s%s", now, plan.Name)
	case state.Phase.IsMember() && o.Abort:
		return refusal("to run a proxy here again: `etcdops proxy demote`", "%s is already a member", plan.Name)
	}

	if flag := otherFlag(r, &plan.Request); flag != "" && !state.Phase.IsMember() {
		hint := prose.Text("continue it with: `etcdops proxy promote --continue`")
		if state.Phase.CanAbort() {
			hint += "; or undo it with --abort and start again"
		}
		return refusal(hint, "%s is already being promoted with a different %s", plan.Name, flag)
	}
	return nil
}

// otherFlag returns a flag that was set differently for the promotion in progress, or "".
func otherFlag(asked, has *promote.Request) string {
	for _, flag := range []struct {
		name       string
		asked, has []string
	}{
		{"--peer-urls", asked.PeerURLs, has.PeerURLs},
		{"--listen-peer-urls", asked.ListenPeerURLs, has.ListenPeerURLs},
		{"--advertise-client-urls", asked.AdvertiseClientURLs, has.AdvertiseClientURLs},
		{"flag after --", asked.EtcdFlags, withAbsolutePaths(has.EtcdFlags)},
		{"--etcd", strings.Fields(asked.Etcd), strings.Fields(has.Etcd)},
		{"--replace", strings.Fields(asked.Replace), strings.Fields(has.Replace)},
	} {
		if len(flag.asked) > 0 && !slices.Equal(flag.asked, flag.has) {
			return flag.name
		}
	}
	return ""
}

// forUser returns the flags for logging in, for a command in a hint. They contain no password.
func (o *Options) forUser() (flags string) {
	if name, _, _ := strings.Cut(o.User, ":"); name != "" {
		flags = " --user " + console.Quote(name)
	}
	if o.PasswordFile != "" {
		flags += " --password-file " + console.Quote(o.PasswordFile)
	}
	return flags
}
