//go:build linux

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"

	"etcdops/commands/console"
	"etcdops/discover/health"
	"etcdops/scripts/claims/lab"
)

const (
	// maxSteps is about twice as many as any three faults need.
	maxSteps = 20
	// adviceTimeout is how long the advice may stay the same after it was followed.
	adviceTimeout = 90 * time.Second
	// settleTime passes between two questions.
	settleTime = 2 * time.Second
)

// follower is the run of one seed with -follow. It does what the advice says, and only that.
type follower struct {
	*trial
	way    *way
	writer *writer
	seen   map[string]bool // the states whose advice was followed
	// recovered is set after a recovery, whose last step is to promote proxies.
	recovered bool
}

// page is an answer of "proxy members".
type page struct {
	answer
	Members []row            `json:"members"`
	Advice  []console.Advice `json:"advice"`
	Error   struct {
		Action health.Action `json:"action"`
	} `json:"error"`
	ClusterID string `json:"cluster_id"`
}

// row is a member on a page.
type row struct {
	ID             string   `json:"id"`
	Name           string   `json:"name"`
	PeerLink       string   `json:"peer_link"`
	Role           string   `json:"role"`
	PeerURLs       []string `json:"peer_urls"`
	ClientURLs     []string `json:"client_urls"`
	Version        string   `json:"version"`
	ClusterVersion string   `json:"cluster_version"`
}

// followSeed runs a follower in a new directory below dir, and cleans up after it.
func followSeed(ctx context.Context, opts options, etcds lab.Etcds, seed int, dir string) *way {
	w := &way{}
	f := &follower{trial: newTrial(opts, newFollowPlan(seed), dir, &w.record), way: w, seen: map[string]bool{}}
	f.cluster.etcds = etcds
	f.writer = &writer{cluster: f.cluster}
	f.cluster.etcd, w.err = f.plan.firstEtcd(etcds)
	if w.err == nil {
		w.err = f.run(ctx, []phase{
			{"set up", f.setUp},
			{"install the programs", f.installPrograms},
			{"start the writer", f.writer.start},
			{"cause the faults", f.causeFaults},
			{"follow the advice", f.follow},
			{"look for the writes", f.checkWrites},
		})
	}
	f.writer.stop()
	f.finish(opts.verbose && w.failed())
	return w
}

// installPrograms fills the directory that is first on the PATH of pasted commands.
func (f *follower) installPrograms(context.Context) error {
	etcdctl, err := f.cluster.etcds.Etcdctl(f.cluster.etcd.Minor)
	if err != nil {
		return err
	}
	bin := filepath.Join(f.cluster.dir, "bin")
	return errors.Join(os.Mkdir(bin, 0o700),
		os.Symlink(etcdctl, filepath.Join(bin, "etcdctl")),
		os.Symlink(f.tool.path, filepath.Join(bin, "etcdops")),
		// These machines have no services, and must not reach those of the real one.
		os.Symlink("/bin/false", filepath.Join(bin, "systemctl")))
}

// follow takes steps until the cluster is healthy.
func (f *follower) follow(ctx context.Context) error {
	for len(f.way.taken) < maxSteps {
		p, err := f.nextPage(ctx)
		switch {
		case err != nil:
		case p.exitCode == console.ExitNoCluster:
			err = f.reachEndpoints(ctx, p)
		case len(p.Advice) > 0:
			err = f.take(ctx, p, p.first())
		case f.recovered && len(p.Members) < 3:
			err = f.grow(ctx, p)
		default:
			return nil
		}
		if err != nil {
			return f.withScreen(ctx, err)
		}
	}
	return f.withScreen(ctx, failure{endless, fmt.Sprintf("%d steps weren't enough", maxSteps)})
}

// heartbeatsOnce makes --check count heartbeats, without asking again.
const heartbeatsOnce = "--wait=0s"

// withScreen keeps what a person would see now, and returns err.
func (f *follower) withScreen(ctx context.Context, err error) error {
	screen, _ := f.tool.run(ctx, "members", "--check", heartbeatsOnce)
	f.way.screen = screen.stdout + screen.stderr
	return err
}

// nextPage asks until there is advice that wasn't followed yet, or until the cluster is healthy. Advice
// only counts if it is given twice in a row, because elections and new connections take a moment.
func (f *follower) nextPage(ctx context.Context) (*page, error) {
	var previous string
	var lastErr error
	// On a slow machine, a few answers can use up all the time.
	for deadline, asked := time.Now().Add(adviceTimeout), 0; time.Now().Before(deadline) || asked < 5; asked++ {
		p, err := f.tool.ask(ctx)
		if err == nil && (p.needsCheck() || f.seen[p.state()]) {
			p, err = f.tool.ask(ctx, "--check", heartbeatsOnce)
		}
		if err != nil {
			return nil, err
		}
		state := p.state()
		switch {
		case p.exitCode == console.ExitNoCluster && !f.seen[state]:
			return p, nil
		case len(p.Advice) == 0:
			if lastErr = f.checkHealthy(ctx, p); lastErr == nil {
				return p, nil
			}
		case f.seen[state]:
			lastErr = failure{cameAgain, state}
		case state == previous:
			return p, nil
		default:
			lastErr = failure{unsteady, state}
		}
		previous = state
		time.Sleep(settleTime)
	}
	return nil, lastErr
}

// ask runs "proxy members". If that fails before it has a member list, the page is empty.
func (t *tool) ask(ctx context.Context, flags ...string) (*page, error) {
	a, err := t.run(ctx, append([]string{"members", "-o", "json"}, flags...)...)
	if err != nil {
		return nil, err
	}
	p := &page{answer: a}
	if a.stdout == "" && a.exitCode != 0 {
		json.Unmarshal([]byte(a.stderr), p) // only the error
		return p, nil
	}
	if err := json.Unmarshal([]byte(a.stdout), p); err != nil {
		return nil, fmt.Errorf("read the answer %q: %w", a.firstLine(), err)
	}
	return p, nil
}

// checkHealthy returns an error unless the check has passed, and a write works at each member.
func (f *follower) checkHealthy(ctx context.Context, check *page) error {
	if check.exitCode != 0 {
		return failure{noAdvice, fmt.Sprintf("--check exits with %d", check.exitCode)}
	}
	write := func(ctx context.Context, conn *grpc.ClientConn) error {
		_, err := put(ctx, conn, 1)
		return err
	}
	for _, r := range check.Members {
		m := f.cluster.find(r)
		if m == nil || firstSuccess(ctx, tryTimeout, []*member{m}, write) == nil {
			return failure{noAdvice, "writes fail at " + r.Name}
		}
	}
	f.way.members = len(check.Members)
	f.writer.reader = f.cluster.find(check.Members[0])
	return nil
}

// checkWrites fails if an acknowledged write is missing, and the advice hasn't warned of that.
func (f *follower) checkWrites(ctx context.Context) error {
	f.writer.stop()
	missing, err := f.writer.missing(ctx)
	if err != nil {
		return err
	}
	unwarned := slices.DeleteFunc(slices.Clone(missing), func(number int) bool { return number < f.writer.warnedBelow })
	f.way.writes, f.way.lostWrites = len(f.writer.acknowledged), len(missing)
	if len(unwarned) > 0 {
		return failure{lostWrite, fmt.Sprintf("%d, among them %s", len(unwarned), writerKey(unwarned[0]))}
	}
	return nil
}

// first returns the first step, or else the first warning.
func (p *page) first() console.Advice {
	return p.Advice[max(0, slices.IndexFunc(p.Advice, func(a console.Advice) bool { return a.Number == 1 }))]
}

// needsCheck reports whether to ask again with --check --wait, which also finds links that drop all packets: if
// nothing seems to fail, and before a promotion, as docs/promote.md says.
func (p *page) needsCheck() bool {
	return len(p.Advice) == 0 || p.first().Warning ||
		slices.ContainsFunc(p.first().IfLost, func(s console.Step) bool { return health.Action(s.Code) == health.Replace })
}

// state returns what must not come back: the member list, and the advice without its words.
func (p *page) state() string {
	var members []string
	steps := []string{string(p.Error.Action)}
	for _, r := range p.Members {
		members = append(members, fmt.Sprintf("%s %s %s", r.Role, r.Name, r.ID))
	}
	for _, a := range p.Advice {
		for _, step := range append([]console.Step{a.Step}, a.IfLost...) {
			steps = append(steps, fmt.Sprint(step.Code, step.MemberIDs))
		}
	}
	return strings.TrimSpace(strings.Join(steps, " ")) + " for " + strings.Join(members, ", ")
}

// isCutOff reports whether the leader's link to a member is down.
func (p *page) isCutOff(m *member) bool {
	return slices.ContainsFunc(p.Members, func(r row) bool { return r.Name == m.name && r.PeerLink == health.LinkDown })
}

// voters returns the rows of the voters.
func (p *page) voters() []row {
	return slices.DeleteFunc(slices.Clone(p.Members), func(r row) bool { return r.Role == health.RoleLearner })
}

// find returns the member in a row, or nil.
func (c *cluster) find(r row) *member {
	for _, m := range c.members {
		if slices.Contains(r.PeerURLs, m.peerURL()) || len(r.PeerURLs) == 0 && slices.Contains(r.ClientURLs, m.clientURL()) {
			return m
		}
	}
	return nil
}

// listed returns the members in some rows.
func (c *cluster) listed(rows []row) []*member {
	return c.where(func(m *member) bool {
		return slices.ContainsFunc(rows, func(r row) bool { return c.find(r) == m })
	})
}
