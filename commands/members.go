package commands

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"
	"golang.org/x/term"

	"etcdops/commands/advice"
	"etcdops/commands/config"
	"etcdops/commands/console"
	"etcdops/commands/control"
	"etcdops/commands/flags"
	"etcdops/commands/look"
	"etcdops/discover"
	"etcdops/discover/datadir"
	"etcdops/discover/member"
	"etcdops/promote"
)

func newProxyMembersCommand(env *Env) *cli.Command {
	return &cli.Command{
		Name:     "members",
		Category: categoryLook,
		Usage:    "is the cluster healthy?",
		Description: `Asks the proxy on this machine, unless flags or ETCD_ variables name a cluster. Without a proxy,
it uses ETCDCTL_ENDPOINTS and the other variables of etcdctl. It works even if the cluster has no
quorum. If something fails, the last lines say what to do.

Examples:
  etcdops proxy members
  etcdops proxy members --data-dir /tmp/proxy.etcd
  etcdops proxy members --endpoints http://127.0.0.1:2379 -o json
  etcdops proxy members --check
  etcdops proxy members --may-stop m2 --wait 5m`,
		Flags: slices.Concat([]cli.Flag{
			&cli.BoolFlag{Name: "check", Usage: "exit with 1 unless every member has started and is healthy, there is a leader, and no member is cut off from it"},
			&cli.StringFlag{Name: "may-stop", Usage: "exit with 0 if the cluster survives without the member `NAME`, and otherwise with 1"},
		}, look.RepeatFlags("--check or --may-stop"), []cli.Flag{flags.OutputFlag(console.FormatWide, console.FormatJSON)}, accessFlags(), config.SourceFlags()),
		Action: interruptible(func(ctx context.Context, c *cli.Context) error {
			if err := look.CheckModes(c, "check", "may-stop"); err != nil {
				return err
			}
			if c.IsSet("may-stop") && c.String("may-stop") == "" {
				return console.UsageError("see the names with: etcdops proxy members", "--may-stop requires a member's name")
			}
			user, err := credentials(env, c.String("user"), c.String("password-file"))
			if err != nil {
				return err
			}
			var links discover.Links
			return look.Repeat(ctx, c, &env.Console, func(ctx context.Context, out console.Console) error {
				t, err := findTarget(ctx, env.with(out), c)
				if err != nil {
					return err
				}
				if c.IsSet("endpoints") {
					t.askOnly(t.conf.Sources.Endpoints)
				}
				t.links = &links
				return runProxyMembers(ctx, t, user, c)
			})
		}),
	}
}

func runProxyMembers(ctx context.Context, t *target, user promote.User, c *cli.Context) error {
	answers, err := t.members(ctx, user)
	if err != nil {
		return err
	}
	r, format := t.summarize(answers, user), c.String(flags.Output)
	if c.IsSet("may-stop") {
		return mayStop(t, r, user, c.String("may-stop"), format)
	}
	if t.isLimited() {
		t.noteLimited("the proxy's own view")
	}
	if err := t.env.Print(format, r, r.Page(&t.env.Console, format)); err != nil {
		return err
	}
	if err := loginFailure(r, user); err != nil || !c.Bool("check") {
		return err
	}
	if r.Health.Limit != "" {
		return console.Final(console.FailShown(console.ExitFailed, errors.New(r.Health.String()), asRoot))
	}
	var problems []string
	for _, m := range r.Rows() {
		if m.Status != member.Healthy {
			problems = append(problems, fmt.Sprintf("%s: %s", m.Name, cmp.Or(m.Reason, m.Why)))
		} else if m.PeerLink == discover.LinkDown {
			problems = append(problems, fmt.Sprintf("%s: %s", m.Name, m.PeerLinkReason))
		}
	}
	if len(problems) > 0 || !r.Health.IsGood() {
		return checkFailure(errors.New(r.Health.String()+" "+strings.Join(problems, "; ")), r.Advice, troubleHint)
	}
	return nil
}

const troubleHint = "see etcdops help trouble"

// checkFailure is the error of a check. Its hint is the most urgent advice, for logs that only have errors.
func checkFailure(err error, list []console.Advice, otherHint string) error {
	if len(list) == 0 {
		return console.FailShown(console.ExitFailed, err, otherHint)
	}
	last := list[len(list)-1]
	return console.FailAdvised(console.ExitFailed, err, last.Text+" "+strings.Join(last.Commands, "; "))
}

// loginFailure returns an error if a member has refused the user.
func loginFailure(r *look.Members, user promote.User) error {
	for _, m := range r.Rows() {
		if user.Name != "" && m.NeedsUser {
			return console.Final(console.Fail(console.ExitFailed, fmt.Errorf("member %s, for user %s: %s", m.Name, user.Name, m.Reason), "check --user and --password-file"))
		}
	}
	return nil
}

// mayStop answers --may-stop for the member with this name or ID.
func mayStop(t *target, r *look.Members, user promote.User, name, format string) error {
	named := r.Rows().Where(func(m *discover.MemberStatus) bool {
		return m.Name == name || fmt.Sprintf("%016s", name) == m.ID.String()
	})
	switch err := loginFailure(r, user); {
	case err != nil:
		return err
	case r.Health.Limit != "":
		return console.Final(console.Fail(console.ExitFailed, errors.New("can't tell whether a member may stop. "+r.Health.Limit), asRoot))
	case slices.ContainsFunc(r.Rows(), func(m discover.MemberStatus) bool { return m.ID == 0 }):
		err = console.Fail(console.ExitFailed, errors.New("can't tell whether a member may stop: the member list needs a login"), "ask with --endpoints and --user")
		if user.Name == "" { // with a user, the list returns with the quorum
			err = console.Final(err)
		}
		return err
	case len(named) == 0:
		return console.UsageError("use "+r.Rows().Names("or"), "--may-stop: the cluster has no member %q", name)
	case len(named) > 1:
		return console.UsageError("use the ID that -o wide shows", "--may-stop: %d members have the name %q", len(named), name)
	}
	stop := advice.MayStop(r.Rows(), named[0])
	r.Stop = &stop
	switch err := t.env.Print(format, r, r.StopPage(&t.env.Console)); {
	case err != nil || stop.MayStop:
		return err
	case len(stop.PreventedBy) == 0:
		return console.Final(console.FailShown(console.ExitFailed, errors.New(stop.Reason), "first grow the cluster to 3 members with: etcdops proxy promote"))
	}
	return checkFailure(errors.New(stop.Reason), r.Advice, "ask again with --wait 5m")
}

// members asks the proxy. If none is running in the named data directory, it asks the saved members.
func (t *target) members(ctx context.Context, user promote.User) (*control.Members, error) {
	if t.proxy == nil || t.isLimited() {
		return t.membersBySources(ctx, user)
	}
	report, err := t.membersByControl(ctx, user)
	switch dir := t.dataDir; {
	case err == nil:
		report.Through = describeProxy(ctx, t.proxy)
		return report, nil
	case dir == "" || !noProxyThere(err):
		return nil, t.env.controlFailure(ctx, dir, err)
	}
	if _, err := os.Stat(filepath.Join(t.dataDir, datadir.ProxyFolder, datadir.ClusterFile)); errors.Is(err, os.ErrNotExist) && !t.conf.Sources.NamesCluster() {
		return nil, t.env.noProxyFailure(ctx, t.dataDir, "use the proxy's --data-dir, or name the cluster with --initial-cluster or --endpoints; or "+startAgain)
	}
	t.env.notef("no proxy answers in %s; using the saved member list there", t.dataDir)
	t.proxy, t.conf.Sources.PreferFile = nil, true
	return t.membersBySources(ctx, user)
}

func (t *target) membersByControl(ctx context.Context, user promote.User) (*control.Members, error) {
	report, err := t.proxy.Client().Members(ctx, user)
	if errors.Is(err, os.ErrPermission) {
		return nil, console.Fail(console.ExitFailed, err, asRoot+", or add --endpoints URL")
	}
	if err != nil {
		return nil, err
	}
	if report.ClusterID == 0 {
		return nil, console.Fail(console.ExitNoCluster, fmt.Errorf("%s has found no cluster yet: %s", report.Via, report.RefreshError),
			"see why with: etcdops proxy discover"+forDataDir(t.dataDir))
	}
	return report, nil
}

// summarize adds the verdict, and commands that reach the cluster as this one has.
func (t *target) summarize(answers *control.Members, user promote.User) *look.Members {
	caller := advice.Caller{User: user.Name, Environ: t.env.Environ}
	if t.proxy != nil {
		caller.HasProxy, caller.DataDir = true, t.dataDir
	}
	return look.NewMembers(answers, caller)
}

func (t *target) membersBySources(ctx context.Context, user promote.User) (*control.Members, error) {
	sources, err := t.sources()
	if err != nil {
		return nil, err
	}
	inspector := &sources.Inspector
	if user.Name != "" {
		inspector.Username, inspector.Password = user.Name, user.Password
	}
	r, err := discover.Resolve(ctx, sources)
	inspect := inspector.InspectWithFallbacks
	switch {
	case err != nil && t.isLimited():
		return nil, t.limitedFailure(ctx, err)
	case err != nil && sources.NamesCluster():
		return nil, console.Fail(console.ExitNoCluster, err, "to see each step, run etcdops proxy discover with the same settings")
	case err != nil:
		return nil, console.Fail(console.ExitNoCluster, err, t.noClusterHint("start a proxy, or name the cluster with --initial-cluster, --endpoints or --config-file"))
	case t.isLimited():
		inspect = inspector.InspectThroughProxy
	}
	report := &control.Members{
		Via: r.UsedSource(), Through: t.describe(ctx, r.UsedSource()), ClusterID: r.ClusterID, ListAt: time.Now(),
		Members: inspect(ctx, r.Members, r.Fallbacks),
	}
	if !t.isLimited() {
		report.TLSFiles = &inspector.Files
	}
	if discover.Health(report.Members).Limit == "" {
		cmp.Or(t.links, new(discover.Links)).Mark(ctx, inspector, report.Members)
	}
	return report, nil
}

// accessFlags returns flags for connecting to members, as in etcdctl.
func accessFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "user", Usage: "`NAME` or NAME:PASSWORD of an etcd user, if the cluster has auth enabled"},
		&cli.StringFlag{Name: "password-file", Usage: "`FILE` with the user's password on its first line"},
	}
}

// credentials returns the user and the password from --user and --password-file. If there is a
// terminal, it asks for a missing password.
func credentials(env *Env, nameFlag, file string) (promote.User, error) {
	name, password, inLine := strings.Cut(nameFlag, ":")
	user := promote.User{Name: name, Password: password}
	switch {
	case name == "" && file != "":
		return user, console.UsageError("add --user NAME", "--password-file requires --user")
	case name == "" || inLine:
		return user, nil
	case file != "":
		text, err := os.ReadFile(file)
		if err != nil {
			return user, console.UsageError("check the path and the permissions with: ls -l "+file, "--password-file: %v", err)
		}
		line, _, _ := strings.Cut(string(text), "\n")
		if user.Password = strings.TrimRight(line, "\r"); user.Password == "" {
			return user, console.UsageError("write the password on the first line of that file", "no password in --password-file %s", file)
		}
		return user, nil
	}
	stdin, ok := env.Stdin.(*os.File)
	if !ok || !env.StdinTTY {
		return user, console.UsageError("add --password-file FILE", "--user requires a password, and there is no terminal to ask for it")
	}
	fmt.Fprintf(env.Stderr, "password for %s: ", name)
	typed, err := term.ReadPassword(int(stdin.Fd()))
	fmt.Fprintln(env.Stderr)
	return promote.User{Name: name, Password: string(typed)}, err
}
