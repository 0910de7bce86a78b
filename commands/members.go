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

	"github.com/dustin/go-humanize"
	"github.com/urfave/cli/v2"
	"golang.org/x/term"

	"etcdops/commands/config"
	"etcdops/commands/console"
	"etcdops/commands/control"
	"etcdops/commands/flags"
	"etcdops/commands/simple"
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
quorum. If something is unknown, it shows the reason.

Examples:
  etcdops proxy members
  etcdops proxy members --data-dir /tmp/proxy.etcd
  etcdops proxy members --endpoints http://127.0.0.1:2379 -o json
  etcdops proxy members --check`,
		Flags: slices.Concat([]cli.Flag{
			&cli.BoolFlag{Name: "check", Usage: "exit with 1 unless every member has started and is healthy, there is a leader, and no member is cut off from it"},
			flags.OutputFlag(console.FormatWide, console.FormatJSON),
		}, accessFlags(), config.SourceFlags()),
		Action: interruptible(func(ctx context.Context, c *cli.Context) error {
			t, err := findTarget(ctx, env, c)
			if err != nil {
				return err
			}
			if c.IsSet("endpoints") {
				t.askOnly(t.conf.Sources.Endpoints)
			}
			user, err := credentials(env, c.String("user"), c.String("password-file"))
			if err != nil {
				return err
			}
			return runProxyMembers(ctx, t, user, c.Bool("check"), c.String(flags.Output))
		}),
	}
}

func runProxyMembers(ctx context.Context, t *target, user promote.User, check bool, format string) error {
	report, err := t.members(ctx, user)
	if err != nil {
		return err
	}
	if err := t.env.Print(format, report, membersPage(&t.env.Console, report)); err != nil {
		return err
	}
	if t.isLimited() {
		t.noteLimited("the proxy's own view")
	}
	for _, m := range report.Members {
		if user.Name != "" && m.NeedsUser {
			return console.Fail(console.ExitFailed, fmt.Errorf("member %s, for user %s: %s", m.Name, user.Name, m.Reason), "check --user and --password-file")
		}
	}
	if !check {
		return nil
	}
	if report.Health.Limit != "" {
		return console.FailShown(console.ExitFailed, errors.New(report.Health.String()), asRoot)
	}
	var problems []string
	for _, m := range report.Members {
		if m.Status != member.Healthy {
			problems = append(problems, fmt.Sprintf("%s: %s", m.Name, cmp.Or(m.Reason, m.Why)))
		} else if m.PeerLink == discover.LinkDown {
			problems = append(problems, fmt.Sprintf("%s: %s", m.Name, m.PeerLinkReason))
		}
	}
	if len(problems) > 0 || !report.Health.IsGood() {
		return console.FailShown(console.ExitFailed, errors.New(report.Health.String()+" "+strings.Join(problems, "; ")), "see the members' own logs")
	}
	return nil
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
	return summarize(report), nil
}

func summarize(r *control.Members) *control.Members {
	r.Health = discover.Health(r.Members)
	slices.SortFunc(r.Members, func(a, b discover.MemberStatus) int { return cmp.Compare(a.Name, b.Name) })
	return r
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
	if discover.Health(report.Members).Limit == "" {
		new(discover.Links).Mark(ctx, inspector, report.Members)
	}
	return summarize(report), nil
}

func membersPage(c *console.Console, r *control.Members) console.Page {
	page := console.Page{Verdict: paintHealth(c.Out, r.Health), Lines: simple.Members(r.Members)}
	addOrigin(c, &page, fmt.Sprintf("Cluster %s, through %s.", r.ClusterID, r.Through))
	t := console.Table{
		Header: []string{"NAME", "STATUS", "ROLE", "VERSION", "DB SIZE", "CLIENT URL"},
		Wide:   []string{"ID", "PEER URL", "USED", "RAFT TERM", "RAFT INDEX"},
	}
	for _, m := range r.Members {
		role, size := m.Role, ""
		if m.Leader {
			role = "leader"
		}
		if m.DBSize != discover.DBSizeUnknown {
			size = humanize.Bytes(uint64(m.DBSize))
		}
		t.Add(m.Name, paintStatus(c.Out, &m), role, m.Version, size, []string(m.ClientURLs),
			m.ID, []string(m.PeerURLs), m.Used, m.RaftTerm, m.RaftIndex)
	}
	noteFallbacks(&page, r.Fallbacks)
	noteMembers(&page, r.Members)
	if r.RefreshError != "" {
		page.Note("", fmt.Sprintf("This list is %v old. The last refresh failed: %s", time.Since(r.ListAt).Round(time.Second), r.RefreshError))
	}
	page.Tables = []console.Table{t}
	return page
}

func noteMembers(page *console.Page, members []discover.MemberStatus) {
	for _, m := range members {
		if m.NeedsUser && m.Status == member.Healthy {
			m.Reason += ": run etcdops proxy members --user NAME"
		}
		for _, text := range []string{m.Reason, m.Why, m.Skew, m.PeerLinkReason} {
			page.Note(m.Name, text)
		}
		if m.ID == 0 {
			page.Note("", "These are the given endpoints, because the member list needs a login. There may be more members: ask with --endpoints and --user.")
		}
		if m.Fallback != "" {
			page.Note(m.Name, "it answers at "+m.Fallback+", but not at a client URL of its own")
		}
		if m.GRPCOnly {
			page.Note(m.Name, "the client URL serves only gRPC, no HTTP (--listen-client-http-urls)")
		}
	}
}

func noteFallbacks(page *console.Page, urls []string) {
	if len(urls) > 0 {
		page.Note("", "The proxy uses "+strings.Join(urls, ", ")+" until it reaches a member at its own URL. Check firewalls and the members' --advertise-client-urls.")
	}
}

func paintHealth(p console.Palette, h member.Health) string {
	switch {
	case h.IsGood() && h.Warning == "":
		return p.Good.Sprint(h)
	case h.Writable():
		return p.Warn.Sprint(h)
	}
	return p.Bad.Sprint(h)
}

// paintStatus returns a member's cell in the column STATUS.
func paintStatus(p console.Palette, m *discover.MemberStatus) string {
	if m.PeerLink == discover.LinkDown {
		return p.Bad.Sprint("cut off")
	}
	return paint(p, m.Status)
}

// paint returns the state of a member, source, peer or DNS name in its colour.
func paint(p console.Palette, state string) string {
	switch state {
	case member.Healthy, discover.SourceUsed, discover.PeerAnswered, discover.DNSFound:
		return p.Good.Sprint(state)
	case member.Unstarted, member.Unknown:
		return p.Warn.Sprint(state)
	case member.Unhealthy, member.Unreachable, discover.SourceFailed, discover.PeerRefused, discover.DNSNearMiss:
		return p.Bad.Sprint(state)
	}
	return p.Faint.Sprint(state)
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
