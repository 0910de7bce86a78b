package commands

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/dustin/go-humanize/english"
	"github.com/urfave/cli/v2"

	"etcdops/commands/config"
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
	Config  func() (*config.Config, error) // for the TLS files in the variables
}

func newProxyStatusCommand(env *Env) *cli.Command {
	return &cli.Command{
		Name:     "status",
		Category: categoryLook,
		Usage:    "is the proxy ready, and what is it doing?",
		Description: `Finds the proxy on this machine, also if it is a service. Shows the health of the members, and
the same data as /metrics at --listen-metrics-urls. Users other than root and the proxy's own only
see what its client URL tells them.

Examples:
  etcdops proxy status
  etcdops proxy status --data-dir /tmp/proxy.etcd -o json
  etcdops proxy status --check`,
		Flags: []cli.Flag{
			dataDirFlag(),
			&cli.BoolFlag{Name: "check", Usage: "exit with 0 if the proxy is ready and writes work, 8 if none is found, and otherwise 1"},
			flags.OutputFlag(console.FormatWide, console.FormatJSON),
		},
		Action: interruptible(func(ctx context.Context, c *cli.Context) error {
			return runProxyStatus(ctx, env, statusOptions{
				DataDir: env.namedDataDir(c), Check: c.Bool("check"), Output: c.String(flags.Output),
				Config: func() (*config.Config, error) { return readConfig(c, env) },
			})
		}),
	}
}

type statusReport struct {
	admin.Report
	Health    member.Health `json:"health"`
	Promotion string        `json:"promotion,omitempty"` // if one is in progress or was interrupted
	Unit      string        `json:"unit,omitempty"`      // the systemd service
	Source    string        `json:"source,omitempty"`    // see control.Members
	Limited   bool          `json:"limited,omitempty"`   // only the client URL was asked, so there are no counters
	member    string        // the name of this machine's member, if it has replaced the proxy
	dataDir   string        // unlike Status.DataDir, it is valid in this process's folder
	members   []discover.MemberStatus
}

func runProxyStatus(ctx context.Context, env *Env, opts statusOptions) error {
	proxy, err := env.runningProxy(ctx, &opts.DataDir)
	if err != nil {
		return err
	}
	t := &target{env: env, proxy: proxy, dataDir: opts.DataDir}
	status := t.status
	if t.isLimited() {
		if t.conf, err = opts.Config(); err != nil {
			return err
		}
		status = t.limitedStatus
	}
	r, err := status(ctx)
	if err != nil {
		return err
	}
	r.Unit, r.dataDir = proxy.Unit, proxy.DataDir
	if err := env.Print(opts.Output, r, statusPage(&env.Console, r)); err != nil {
		return err
	}
	if t.isLimited() {
		t.noteLimited("the proxy's counters")
	}
	switch notReady := r.Status.NotReady; {
	case opts.Check && len(notReady) > 0:
		return console.FailShown(console.ExitFailed, errors.New("not ready: "+strings.Join(notReady, "; ")), "see each step with: etcdops proxy discover"+forDataDir(opts.DataDir))
	case opts.Check && !r.Health.Writable():
		return console.FailShown(console.ExitFailed, errors.New(r.Health.String()), "see the members' own logs")
	}
	return nil
}

// status asks the proxy through its control socket.
func (t *target) status(ctx context.Context) (*statusReport, error) {
	r, client := &statusReport{}, t.proxy.Client()
	report, err := client.Report(ctx)
	if err == nil && report.Status.ClusterID != 0 {
		var cluster *control.Members
		if cluster, err = t.membersByControl(ctx, promote.User{}); err == nil {
			r.Health, r.members, r.Source = cluster.Health, cluster.Members, cluster.Source
			report, err = client.Report(ctx) // the proxy has just checked the members too, so its state may have changed
		}
	}
	var state *control.State
	if err == nil {
		state, err = client.State(ctx)
	}
	if errors.As(err, new(*control.OldAgentError)) { // the agent of ba54547 doesn't know the journal
		onDisk, _, _ := promote.ReadState(t.proxy.DataDir)
		state, err = &control.State{State: onDisk}, nil
	}
	if err != nil {
		return nil, t.env.controlFailure(ctx, t.dataDir, err)
	}
	r.Report = *report
	if state.Phase.IsMember() {
		r.member = state.Plan.Name
	}
	if state.Phase.IsChanging() {
		change := control.ChangeOf(state.Phase.IsDemotion())
		r.Promotion = fmt.Sprintf("The %s of %s isn't finished: see %s%s", change.Noun, state.Plan.Name, change.Command, forDataDir(t.dataDir))
	}
	return r, nil
}

// limitedStatus asks the proxy at its client URLs.
func (t *target) limitedStatus(ctx context.Context) (*statusReport, error) {
	p := t.proxy
	r := &statusReport{Limited: true, Report: admin.Report{Status: admin.Status{
		PID: p.PID, Mode: "unknown", DataDir: p.DataDir, ListenClientURLs: p.ListenClientURLs, Started: p.Started,
		PeerURLs: []string{}, Endpoints: []admin.Endpoint{}, NotReady: []string{},
	}}}
	t.askClientURL()
	switch cluster, err := t.membersBySources(ctx, promote.User{}); {
	case errors.Is(err, errCannotServe):
		r.Status.NotReady = []string{err.Error()}
	case err != nil:
		return nil, console.Fail(console.ExitFailed, err, console.Hint(err))
	default:
		r.Status.ClusterID, r.Health, r.members = cluster.ClusterID, cluster.Health, cluster.Members
	}
	return r, nil
}

func statusPage(c *console.Console, r *statusReport) console.Page {
	page, stats := console.Page{Verdict: statusVerdict(c.Out, r), Lines: simple.Status(&r.Report)}, &r.Stats
	addOrigin(c, &page, r.origin())
	page.Note("", r.Promotion)
	if r.member != "" || r.Limited {
		noteMembers(&page, slices.DeleteFunc(slices.Clone(r.members), func(m discover.MemberStatus) bool { return r.Limited && m.ID == 0 }))
		return page // there are no counters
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

// origin says which proxy was asked, and how it has found the cluster.
func (r *statusReport) origin() string {
	name := processName(&control.Registration{PID: r.Status.PID, Unit: r.Unit})
	switch r.Source {
	case "":
		return fmt.Sprintf("This is %s (data in %s).", name, r.dataDir)
	case discover.SourceClusterFile:
		return fmt.Sprintf("Found by %s through the saved member list in %s.", name, r.dataDir)
	}
	return fmt.Sprintf("Found by %s through %s (data in %s).", name, r.Source, r.dataDir)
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
	if r.Limited {
		return first + health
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
