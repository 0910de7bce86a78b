package commands

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dustin/go-humanize/english"
	"github.com/urfave/cli/v2"

	"etcdops/commands/config"
	"etcdops/commands/console"
	"etcdops/commands/control"
	"etcdops/commands/flags"
	"etcdops/commands/look"
	"etcdops/commands/simple"
	"etcdops/discover"
	"etcdops/discover/member"
)

func newProxyDiscoverCommand(env *Env) *cli.Command {
	return &cli.Command{
		Name:     "discover",
		Category: categoryLook,
		Usage:    "how the proxy finds its cluster, or why it can't",
		Description: `Without flags, the proxy on this machine repeats its search. To try other settings, add the
flags of "proxy start". The command shows the places that may know the cluster (the sources) in the
order in which they are tried, the peers that were asked, and the client URLs. With -o wide, it also shows the
responses of DNS and discovery services. It changes nothing. It exits with 3 if no cluster
is found, or if the cluster doesn't bootstrap within 10 s.

Examples:
  etcdops proxy discover
  etcdops proxy discover --initial-cluster http://127.0.0.1:2380
  etcdops proxy discover --discovery-srv example.org
  etcdops proxy discover --discovery http://127.0.0.1:2379/v2/keys/T
  etcdops proxy discover --discovery-srv example.org -o json`,
		Flags: append([]cli.Flag{flags.OutputFlag(console.FormatWide, console.FormatJSON)}, config.Flags(nil)...),
		Action: interruptible(func(ctx context.Context, c *cli.Context) error {
			t, err := targetToDiscover(ctx, env, c)
			if err != nil {
				return err
			}
			return runProxyDiscover(ctx, t, c.String(flags.Output))
		}),
	}
}

// targetToDiscover is like findTarget. But a running proxy can't try other settings, so if flags contain
// any, the command searches itself.
func targetToDiscover(ctx context.Context, env *Env, c *cli.Context) (*target, error) {
	isSetting := func(flag cli.Flag) bool { name := flag.Names()[0]; return name != "data-dir" && c.IsSet(name) }
	t, err := findTarget(ctx, env, c)
	if err == nil && !t.isLimited() && slices.ContainsFunc(config.Flags(nil), isSetting) && !c.IsSet(config.FileFlag) {
		t.proxy = nil
	}
	return t, err
}

func runProxyDiscover(ctx context.Context, t *target, format string) error {
	d, err := t.discover(ctx)
	if err != nil {
		return err
	}
	origin := ""
	switch source := d.Resolution.UsedSource(); {
	case t.isLimited():
		origin = "This only shows the answer of " + t.describe(ctx, source) + "."
	case t.proxy != nil:
		origin = "This is the search of " + t.describe(ctx, source) + "."
	case source != "" && !strings.HasPrefix(t.describe(ctx, source), "--"):
		origin = "That is " + t.describe(ctx, source) + "."
	}
	if err := t.env.Print(format, d.Resolution, resolutionPage(&t.env.Console, d.Resolution, origin)); err != nil {
		return err
	}
	if t.isLimited() {
		t.noteLimited("the proxy's own search")
	}
	if d.Failure != nil {
		return console.FailShown(d.Failure.Code, d.Failure, t.noClusterHint(d.Failure.Hint))
	}
	return nil
}

// discover lets the proxy search. If that isn't possible, this command searches itself.
func (t *target) discover(ctx context.Context) (*control.Discovery, error) {
	if t.proxy != nil && !t.isLimited() {
		d, err := t.proxy.Client().Discover(ctx)
		old, isOld := errors.AsType[*control.OldAgentError](err)
		switch {
		case err == nil:
			return d, nil
		case isOld:
			t.env.notef("%s runs version %s, which can't show its search; using its saved member list", describeProxy(ctx, t.proxy), old.Version)
			t.conf.DataDir, t.conf.Sources.PreferFile = t.proxy.DataDir, true
		case t.dataDir == "" || errors.Is(err, control.ErrNoAnswer):
			return nil, t.env.controlFailure(ctx, t.dataDir, err)
		}
		t.proxy = nil
	}
	if err := t.conf.CheckDataDir(); err != nil {
		return nil, err
	}
	sources, err := t.sources(ctx)
	if err != nil {
		return nil, err
	}
	sources.Waiting = sayWaiting(t.env)
	if t.isLimited() { // without the proxy's certificates, a check of the client URLs would prove nothing
		r, err := discover.Resolve(ctx, sources)
		if err != nil {
			return nil, t.limitedFailure(ctx, err)
		}
		return &control.Discovery{Resolution: r}, nil
	}
	d, err := control.Discover(ctx, sources, t.conf.ListenClientURLs)
	return &d, err
}

func sayWaiting(env *Env) func(*discover.WaitingError) {
	said := ""
	return func(w *discover.WaitingError) {
		if text := w.Error(); text != said {
			said = text
			env.notef("%s", console.OneLine(text))
		}
	}
}

func resolutionPage(c *console.Console, r *discover.Resolution, origin string) console.Page {
	page := console.Page{Verdict: c.Out.Bad.Sprint("No cluster found."), Origin: origin, Lines: simple.Resolution(r)}
	if source := r.UsedSource(); source != "" {
		page.Verdict = c.Out.Good.Sprintf("Found cluster %s through %s: %s.", r.ClusterID, source, english.Plural(len(r.Members), "member", ""))
	}
	if len(r.Others) > 0 {
		page.Verdict += " " + c.Out.Bad.Sprint("It is split, and this is only one half.")
		page.Advise("To see the halves:", "etcdops proxy members")
	}
	page.Healthy = r.UsedSource() != "" && len(r.Others) == 0
	sources := console.Table{Header: []string{"SOURCE", "STATE"}, Wide: []string{"TIME", "URL"}}
	dns := console.Table{Wide: []string{"DNS NAME", "STATE", "TARGET", "PRIORITY", "ADDRESS", "PEER URL", "TIME"}}
	registered := console.Table{Wide: []string{"REGISTERED", "NAME", "PEER URL", "CREATED", "IN CLUSTER"}}
	for _, s := range r.Sources {
		if s.State == discover.SourceNotSet || s.Name == discover.SourceDefault && s.State == discover.SourceNotUsed {
			continue
		}
		sources.Add(s.Name, look.Paint(c.Out, s.State), rounded(s.Took), []string(s.URLs))
		if s.State != discover.SourceUsed && (s.State != discover.SourceFailed || len(s.URLs) == 0) { // otherwise the notes on its peers explain the failure
			page.Note(s.Name, s.Reason)
		}
		for _, name := range s.DNS {
			state, took := look.Paint(c.Out, name.State), rounded(name.Took)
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
		peers.Add(p.URL, look.Paint(c.Out, p.State), rounded(p.Took), p.ClusterID, p.Members, subject, expires)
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

func rounded(d member.Milliseconds) time.Duration {
	return time.Duration(d).Round(10 * time.Microsecond)
}
