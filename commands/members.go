package commands

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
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

// membersQuery describes which proxy or cluster to ask for the members, and how.
type membersQuery struct {
	env          *Env
	conf         *config.Config
	namesCluster bool // a flag names the cluster
	namesDataDir bool // --data-dir is set
	user         promote.User
}

func newProxyMembersCommand(env *Env) *cli.Command {
	return &cli.Command{
		Name:     "members",
		Category: categoryLook,
		Usage:    "is the cluster healthy?",
		Description: `Without flags, the command asks the proxy on this machine. It works even if the cluster has no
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
			conf, err := readConfig(c, env)
			if err != nil {
				return err
			}
			env.note(conf.Notes)
			q := &membersQuery{
				env: env, conf: conf,
				namesCluster: slices.ContainsFunc(clusterFlags, c.IsSet), namesDataDir: c.IsSet("data-dir"),
			}
			if c.IsSet("endpoints") {
				q.askOnly(conf.Sources.Endpoints)
			}
			if q.user, err = credentials(env, c.String("user"), c.String("password-file")); err != nil {
				return err
			}
			return runProxyMembers(ctx, q, c.Bool("check"), c.String(flags.Output))
		}),
	}
}

// clusterFlags are the flags that name the cluster. If one of them is set, no running proxy is asked.
var clusterFlags = []string{"config-file", "discovery", "discovery-token", "discovery-endpoints", "discovery-srv", "initial-cluster", "endpoints"}

func runProxyMembers(ctx context.Context, q *membersQuery, check bool, format string) error {
	report, err := q.find(ctx)
	if err != nil {
		return err
	}
	if err := q.env.Print(format, report, membersPage(&q.env.Console, report)); err != nil {
		return err
	}
	for _, m := range report.Members {
		if q.user.Name != "" && m.NeedsUser {
			return console.Fail(console.ExitFailed, fmt.Errorf("member %s, for user %s: %s", m.Name, q.user.Name, m.Reason), "check --user and --password-file")
		}
	}
	if !check {
		return nil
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

// askOnly replaces all sources with these client URLs.
func (q *membersQuery) askOnly(endpoints []string) {
	q.conf.Sources, q.conf.DataDir = discover.Config{Endpoints: endpoints}, ""
}

// find asks the cluster or proxy that the flags name. Without such flags, it asks the proxy on this
// machine. If none is running, it finds the cluster as "proxy start" would.
func (q *membersQuery) find(ctx context.Context) (*control.Members, error) {
	switch {
	case q.namesCluster:
		return q.bySources(ctx)
	case q.namesDataDir:
		return q.byDataDir(ctx)
	}
	switch running := q.env.runningProxies(ctx); {
	case len(running) > 1:
		return nil, severalRun(running)
	case len(running) == 1 && running[0].Forbidden:
		fmt.Fprintf(q.env.Stderr, "note: this user can't use the proxy's control socket; asking its client URL %s\n",
			strings.Join(running[0].ListenClientURLs, ","))
		q.askOnly(running[0].ListenClientURLs)
		return q.bySources(ctx)
	case len(running) == 1:
		return membersByControl(ctx, running[0].Client(), q.user)
	}
	if other := q.env.otherUsersProxy(); other != nil {
		fmt.Fprintln(q.env.Stderr, "note:", other)
	}
	if info, err := os.Stat(q.conf.DataDir); err == nil && !datadir.Trusted(info) {
		q.conf.DataDir = "" // another user owns the folder, and may have put other servers into its cluster file
	}
	return q.bySources(ctx)
}

// byDataDir asks the proxy in the data directory. If none is running, it asks the cluster in its
// cluster file.
func (q *membersQuery) byDataDir(ctx context.Context) (*control.Members, error) {
	dir := q.conf.DataDir
	report, err := membersByControl(ctx, &control.Client{Path: control.Socket(dir), Named: true}, q.user)
	if err == nil || !noProxyThere(err) {
		return report, err
	}
	file := filepath.Join(dir, datadir.ProxyFolder, datadir.ClusterFile)
	if _, err := os.Stat(file); errors.Is(err, os.ErrNotExist) && !q.conf.NamesSource() {
		return nil, noProxyFailure(dir, "use the proxy's --data-dir, or name the cluster with --initial-cluster or --endpoints; or "+startAgain)
	}
	fmt.Fprintf(q.env.Stderr, "note: %v; using the cluster file in that directory\n", noProxyIn(dir, dir))
	q.conf.Sources.PreferFile = true
	return q.bySources(ctx)
}

func membersByControl(ctx context.Context, client *control.Client, user promote.User) (*control.Members, error) {
	report, err := client.Members(ctx, user)
	if errors.Is(err, os.ErrPermission) {
		return nil, console.Fail(console.ExitFailed, err, "run this command as the proxy's user or as root, or add --endpoints URL")
	}
	if err != nil {
		return nil, err
	}
	if report.ClusterID == 0 {
		return nil, console.Fail(console.ExitNoCluster, fmt.Errorf("%s has found no cluster yet: %s", report.Via, report.RefreshError),
			"to see why, run etcdops proxy discover with the flags of that proxy")
	}
	return summarize(report), nil
}

func summarize(r *control.Members) *control.Members {
	r.Health = discover.Health(r.Members)
	slices.SortFunc(r.Members, func(a, b discover.MemberStatus) int { return cmp.Compare(a.Name, b.Name) })
	return r
}

func (q *membersQuery) bySources(ctx context.Context) (*control.Members, error) {
	t, err := q.conf.LoadTLS(slog.New(slog.DiscardHandler), config.Peers, config.Members, config.Discovery)
	if err != nil {
		return nil, err
	}
	sources := q.conf.Discovery(t, nil)
	sources.BootstrapWait = bootstrapWait
	sources.Inspector.Username, sources.Inspector.Password = q.user.Name, q.user.Password
	resolution, err := discover.Resolve(ctx, sources)
	if err != nil {
		return nil, console.Fail(console.ExitNoCluster, err, "see each step with: etcdops proxy discover; or set a source with --initial-cluster, --data-dir or --endpoints")
	}
	via := "sources"
	for _, s := range resolution.Sources {
		if s.State == discover.SourceUsed {
			via = s.Name
		}
	}
	report := &control.Members{
		Via: via, ClusterID: resolution.ClusterID, ListAt: time.Now(),
		Members: sources.Inspector.InspectWithFallbacks(ctx, resolution.Members, resolution.Fallbacks),
	}
	new(discover.Links).Mark(ctx, &sources.Inspector, report.Members)
	return summarize(report), nil
}

func membersPage(c *console.Console, r *control.Members) console.Page {
	page := console.Page{Verdict: paintHealth(c.Out, r.Health), Lines: simple.Members(r.Members)}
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
