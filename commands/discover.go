package commands

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dustin/go-humanize/english"
	"github.com/urfave/cli/v2"

	"etcdops/commands/config"
	"etcdops/commands/console"
	"etcdops/commands/flags"
	"etcdops/commands/simple"
	"etcdops/discover"
	"etcdops/discover/member"
	"etcdops/proxy/admin"
	"etcdops/proxy/policy"
)

const bootstrapWait = 10 * time.Second // only "proxy start" waits without a limit

func newProxyDiscoverCommand(env *Env) *cli.Command {
	return &cli.Command{
		Name:     "discover",
		Category: categoryLook,
		Usage:    "how the proxy finds its cluster, or why it can't",
		Description: `Takes the same flags as "proxy start". It shows the sources in the order in which they are
tried, the peers that were asked, and the client URLs. With -o wide, it also shows the
responses of DNS and discovery services. It changes nothing. It exits with 3 if no cluster
is found, or if the cluster doesn't bootstrap within 10 s.

Examples:
  etcdops proxy discover --initial-cluster m1=http://127.0.0.1:2380
  etcdops proxy discover --discovery-srv example.org
  etcdops proxy discover --discovery http://127.0.0.1:2379/v2/keys/T
  etcdops proxy discover --discovery-srv example.org -o json`,
		Flags: append([]cli.Flag{flags.OutputFlag(console.FormatWide, console.FormatJSON)}, config.Flags(nil)...),
		Action: interruptible(func(ctx context.Context, c *cli.Context) error {
			conf, err := readConfig(c, env)
			if err != nil {
				return err
			}
			env.note(conf.Notes)
			return runProxyDiscover(ctx, env, conf, c.String(flags.Output))
		}),
	}
}

func runProxyDiscover(ctx context.Context, env *Env, conf *config.Config, format string) error {
	if err := conf.CheckDataDir(); err != nil {
		return err
	}
	t, err := conf.LoadTLS(slog.New(slog.DiscardHandler), config.Peers, config.Members, config.Discovery)
	if err != nil {
		return err
	}
	sources := conf.Discovery(t, nil)
	sources.AskAll, sources.BootstrapWait, sources.Waiting = true, bootstrapWait, sayWaiting(env)
	resolution, err := discover.Resolve(ctx, sources)
	if err != nil && !errors.Is(err, discover.ErrNoCluster) {
		return err
	}
	isOwn := policy.IsOwnURL(ctx, conf.ListenClientURLs)
	for i := range resolution.Clients {
		if c := &resolution.Clients[i]; c.Used && isOwn(c.URL) { // a proxy doesn't forward requests to itself
			c.Used, c.Why = false, admin.WhyOwnAddress
		}
	}
	resolution.CheckFallbacks(ctx, &sources.Inspector, isOwn)
	if printErr := env.Print(format, resolution, resolutionPage(&env.Console, resolution)); printErr != nil {
		return printErr
	}
	if err != nil {
		return console.FailShown(console.ExitNoCluster, err, noClusterHint(conf, resolution, err))
	}
	return nil
}

func noClusterHint(conf *config.Config, r *discover.Resolution, err error) string {
	var wrong *member.WrongClusterError
	switch {
	case errors.As(err, &wrong):
		return fmt.Sprintf("if that is the right cluster, for example after a restore, run this on the proxy's machine: etcdops proxy accept-cluster %s", wrong.Seen)
	case errors.As(err, new(*discover.WaitingError)):
		return "start the missing members; to wait for them without a time limit, run: etcdops proxy start"
	case !conf.NamesSource():
		return "set a source: --initial-cluster, --endpoints, --discovery, --discovery-token or --discovery-srv"
	case slices.ContainsFunc(r.Peers, func(p discover.PeerAnswer) bool {
		return strings.Contains(p.Reason, ": see ") || strings.Contains(p.Reason, " is ignored, because ")
	}):
		return "correct the TLS flags named in the error"
	case len(r.Peers) > 0:
		return "check the URL, and whether a member is listening there"
	case conf.Sources.DiscoveryURL != "":
		u, _ := discover.ParseDiscoveryURL(conf.Sources.DiscoveryURL) // the URL has already been checked
		return "check the token with: curl -i " + u.Redacted() + "/_config/size"
	case conf.Sources.DiscoveryToken != "":
		return fmt.Sprintf("check the token with: etcdctl --endpoints %s get --prefix /_etcd/registry/%s",
			strings.Join(conf.Sources.DiscoveryEndpoints, ","), conf.Sources.DiscoveryToken)
	default:
		return "check the records with: dig +short SRV _etcd-server._tcp." + conf.Sources.SRVDomain
	}
}

func sayWaiting(env *Env) func(*discover.WaitingError) {
	said := ""
	return func(w *discover.WaitingError) {
		if text := w.Error(); text != said {
			said = text
			fmt.Fprintf(env.Stderr, "note: %s\n", console.OneLine(text))
		}
	}
}

func resolutionPage(c *console.Console, r *discover.Resolution) console.Page {
	page := console.Page{Verdict: c.Out.Bad.Sprint("No cluster found."), Lines: simple.Resolution(r)}
	sources := console.Table{Header: []string{"SOURCE", "STATE"}, Wide: []string{"TIME", "URL"}}
	dns := console.Table{Wide: []string{"DNS NAME", "STATE", "TARGET", "PRIORITY", "ADDRESS", "PEER URL", "TIME"}}
	registered := console.Table{Wide: []string{"REGISTERED", "NAME", "PEER URL", "CREATED", "IN CLUSTER"}}
	for _, s := range r.Sources {
		if s.State == discover.SourceNotSet || s.Name == discover.SourceDefault && s.State == discover.SourceNotUsed {
			continue
		}
		sources.Add(s.Name, paint(c.Out, s.State), rounded(s.Took), []string(s.URLs))
		if s.State == discover.SourceUsed {
			page.Verdict = c.Out.Good.Sprintf("Found cluster %s through %s: %s.", r.ClusterID, s.Name, english.Plural(len(r.Members), "member", ""))
		} else if s.State != discover.SourceFailed || len(s.URLs) == 0 { // otherwise the notes on its peers explain the failure
			page.Note(s.Name, s.Reason)
		}
		for _, name := range s.DNS {
			state, took := paint(c.Out, name.State), rounded(name.Took)
			if len(name.Records) == 0 {
				dns.Add(name.Name, state, "", "", "", "", took)
			}
			for _, record := range name.Records {
				dns.Add(name.Name, state, fmt.Sprintf("%s:%d", record.Target, record.Port), strconv.Itoa(int(record.Priority)), []string(record.Addresses), record.PeerURL, took)
				page.Note(record.Target, record.Reason)
			}
		}
		if s.Registry == nil {
			continue
		}
		for _, m := range s.Registry.Members {
			registered.Add(m.ID, m.Name, []string(m.PeerURLs), m.Created, m.InCluster)
			page.Note(m.Name, m.Problem)
			if m.Problem == "" && !m.InCluster {
				page.Note(m.Name, fmt.Sprintf("registered when the cluster already had all %d members", s.Registry.Size))
			}
		}
	}
	peers := console.Table{Header: []string{"URL", "ANSWER"}, Wide: []string{"TIME", "CLUSTER ID", "MEMBERS", "CERTIFICATE", "EXPIRES"}}
	for _, p := range r.Peers {
		subject, expires := "", ""
		if cert := p.Certificate; cert != nil {
			subject, expires = cmp.Or(cert.Subject, strings.Join(cert.Names, " ")), cert.NotAfter.UTC().Format(time.DateOnly)
		}
		peers.Add(p.URL, paint(c.Out, p.State), rounded(p.Took), p.ClusterID, p.Members, subject, expires)
		page.Note(p.URL, p.Reason)
	}
	clients := console.Table{Header: []string{"CLIENT URL", "MEMBER", "USED"}, Wide: []string{"MEMBER ID"}}
	for _, u := range r.Clients {
		clients.Add(u.URL, cmp.Or(u.Member, u.MemberID.String()), u.Used, u.MemberID)
		page.Note(cmp.Or(u.URL, u.Member, u.MemberID.String()), u.Why)
	}
	page.Tables = []console.Table{sources, dns, registered, peers, clients}
	return page
}

func rounded(d discover.Milliseconds) time.Duration {
	return time.Duration(d).Round(10 * time.Microsecond)
}
