package commands

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/dustin/go-humanize/english"
	"github.com/urfave/cli/v2"

	"etcdops/commands/console"
	"etcdops/commands/control"
	"etcdops/commands/flags"
	"etcdops/commands/simple"
	"etcdops/discover"
	"etcdops/discover/member"
	"etcdops/promote"
	"etcdops/proxy/admin"
)

type statusOptions struct {
	DataDir string // "" if not set
	Check   bool
	Output  string
}

func newProxyStatusCommand(env *Env) *cli.Command {
	return &cli.Command{
		Name:     "status",
		Category: categoryLook,
		Usage:    "is the proxy ready, and what is it doing?",
		Description: `Asks the proxy through its control socket. Shows the health of the members, and the same
data as /metrics at --listen-metrics-urls.

Examples:
  etcdops proxy status
  etcdops proxy status --data-dir /tmp/proxy.etcd -o json
  etcdops proxy status --check`,
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "data-dir", Usage: "`DIR` of the proxy, needed if it runs as another user or if several proxies run here"},
			&cli.BoolFlag{Name: "check", Usage: "exit with 0 if the proxy is ready and writes work, 8 if no proxy is running, and otherwise 1"},
			flags.OutputFlag(console.FormatWide, console.FormatJSON),
		},
		Action: interruptible(func(ctx context.Context, c *cli.Context) error {
			return runProxyStatus(ctx, env, statusOptions{
				DataDir: c.String("data-dir"), Check: c.Bool("check"), Output: c.String(flags.Output),
			})
		}),
	}
}

type statusReport struct {
	admin.Report
	Health    member.Health `json:"health"`
	Promotion string        `json:"promotion,omitempty"` // if one is in progress or was interrupted
	member    string        // the name of this machine's member, if it has replaced the proxy
	members   []discover.MemberStatus
}

func runProxyStatus(ctx context.Context, env *Env, opts statusOptions) error {
	client, err := runningProxy(ctx, env, &opts.DataDir)
	if err != nil {
		return err
	}
	var r statusReport
	report, err := client.Report(ctx)
	if err == nil && report.Status.ClusterID != 0 {
		cluster, membersErr := membersByControl(ctx, client, promote.User{})
		if membersErr != nil {
			return membersErr
		}
		r.Health, r.members = cluster.Health, cluster.Members
		report, err = client.Report(ctx) // the proxy has just checked the members too, so its state may have changed
	}
	var state *control.State
	if err == nil {
		state, err = client.State(ctx)
	}
	if errors.As(err, new(*control.OldAgentError)) { // the agent of ba54547 doesn't know the journal
		onDisk, _, _ := promote.ReadState(filepath.Dir(filepath.Dir(client.Path)))
		state, err = &control.State{State: onDisk}, nil
	}
	if err != nil {
		return controlFailure(opts.DataDir, err)
	}
	r.Report = *report
	s := &r.Status
	if state.Phase.IsMember() {
		r.member = state.Plan.Name
	}
	if state.Phase.IsChanging() {
		change := control.ChangeOf(state.Phase.IsDemotion())
		r.Promotion = fmt.Sprintf("The %s of %s isn't finished: see %s%s", change.Noun, state.Plan.Name, change.Command, forDataDir(opts.DataDir))
	}
	if err := env.Print(opts.Output, &r, statusPage(&env.Console, &r)); err != nil {
		return err
	}
	switch {
	case opts.Check && len(s.NotReady) > 0:
		return console.FailShown(console.ExitFailed, errors.New("not ready: "+strings.Join(s.NotReady, "; ")), "to see each step, run etcdops proxy discover with the flags of that proxy")
	case opts.Check && !r.Health.Writable():
		return console.FailShown(console.ExitFailed, errors.New(r.Health.String()), "see the members' own logs")
	}
	return nil
}

func statusPage(c *console.Console, r *statusReport) console.Page {
	page, stats := console.Page{Verdict: statusVerdict(c.Out, r), Lines: simple.Status(&r.Report)}, &r.Stats
	page.Note("", r.Promotion)
	if r.member != "" {
		noteMembers(&page, r.members)
		return page // etcd serves the clients
	}
	requests, connections, bytes := map[string]int64{}, map[string]int64{}, map[string]admin.ByteCount{}
	results := console.Table{Wide: []string{"API", "METHOD", "RESULT", "MEMBER", "REQUESTS"}}
	for _, q := range stats.Requests {
		requests[q.Member] += q.Count
		results.Add(q.API, q.Method, q.Result, q.Member, q.Count)
	}
	for _, n := range stats.MemberConnections {
		connections[n.Member] += n.Count
	}
	for _, b := range stats.MemberBytes {
		bytes[b.Member] = b
	}
	members := console.Table{
		Header: []string{"NAME", "STATUS", "REQUESTS", "CONNECTIONS", "CLIENT URL"},
		Wide:   []string{"RECEIVED", "SENT"},
	}
	for _, m := range r.members {
		members.Add(m.Name, paintStatus(c.Out, &m), humanize.Comma(requests[m.Name]), humanize.Comma(connections[m.Name]), []string(m.ClientURLs),
			humanize.Bytes(uint64(bytes[m.Name].Received)), humanize.Bytes(uint64(bytes[m.Name].Sent)))
	}
	noteFallbacks(&page, r.Status.UsedFallbacks())
	noteMembers(&page, r.members)
	if limit := int64(stats.ConnectionLimit); limit > 0 && sum(stats.Connections, "") >= limit {
		page.Note("", "All places for connections are taken: a new one replaces an idle one, or is refused. Raise --max-connections or the limit on open files.")
	}
	for _, load := range stats.TLSLoads {
		if load.Error != "" {
			page.Note("TLS files for "+load.Use, "the old ones are still in use: "+load.Error)
		}
	}
	counters := console.Table{Wide: []string{"COUNTER", "REASON", "COUNT"}}
	for _, counter := range []struct {
		name   string
		counts []admin.Count
	}{
		{"clients", stats.Connections},
		{"open requests", stats.Open},
		{"retried", stats.Retries},
		{"refused", stats.Refusals},
		{"list refreshes", stats.Refreshes},
	} {
		for _, n := range counter.counts {
			if n.Count > 0 {
				counters.Add(counter.name, n.Reason, n.Count)
			}
		}
	}
	certificates := console.Table{Wide: []string{"CERTIFICATE", "SUBJECT", "EXPIRES"}}
	for _, cert := range stats.Certificates {
		certificates.Add(cert.Use, cert.Subject, cert.NotAfter.UTC().Format(time.DateOnly))
	}
	page.Tables = []console.Table{members, results, counters, certificates}
	return page
}

// statusVerdict returns one line each for the proxy, the cluster and the clients.
func statusVerdict(p console.Palette, r *statusReport) string {
	s, stats := &r.Status, &r.Stats
	urls, health := strings.Join(s.ListenClientURLs, ", "), ""
	if s.ClusterID != 0 {
		health = "\n" + paintHealth(p, r.Health)
	}
	if r.member != "" {
		return fmt.Sprintf("%s belongs to member %s of cluster %s.%s", urls, r.member, s.ClusterID, health)
	}
	first := p.Bad.Sprint("Not ready: " + console.OneLine(strings.Join(s.NotReady, "; ")))
	if len(s.NotReady) == 0 {
		does, ready := "serves", p.Good
		if s.Mode == "readonly" {
			does = "serves reads of"
		}
		if !r.Health.Writable() {
			ready = p.Warn
		}
		first = fmt.Sprintf("%s %s %s cluster %s.", ready.Sprint("Ready."), urls, does, s.ClusterID)
	}
	answered := int64(0)
	for _, q := range stats.Requests {
		answered += q.Count
	}
	up := time.Since(s.Started).Round(time.Second).String()
	if days := int(time.Since(s.Started).Hours() / 24); days > 1 {
		up = fmt.Sprintf("%d days", days)
	}
	return fmt.Sprintf("%s%s\n%s in %s: %s failed, %s refused. %s, %s.", first, health, counted(answered, "request"), up, humanize.Comma(stats.Failed),
		humanize.Comma(sum(stats.Refusals, "")-sum(stats.Refusals, "idle")), counted(sum(stats.Connections, ""), "client"), counted(sum(stats.Open, "watch"), "watch"))
}

func counted(n int64, word string) string {
	return humanize.Comma(n) + " " + english.PluralWord(int(n), word, "")
}

// sum returns the total of the counts for a reason, or of all counts if reason is "".
func sum(counts []admin.Count, reason string) (total int64) {
	for _, c := range counts {
		if reason == "" || c.Reason == reason {
			total += c.Count
		}
	}
	return total
}
