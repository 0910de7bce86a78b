package defrag

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"etcdops/commands/console"
	"etcdops/commands/lookup"
	"etcdops/commands/lookup/ask"
	"etcdops/commands/lookup/local"
	"etcdops/commands/maintenance"
	"etcdops/discover/clock"
	"etcdops/discover/health"
	"etcdops/discover/health/plan"
	"etcdops/discover/member"
	"etcdops/discover/prose"
	"etcdops/discover/remote"
)

const (
	retryPause = 500 * time.Millisecond
	// commitPause is longer than etcd waits until it commits a write to the file (--backend-batch-interval).
	commitPause = 150 * time.Millisecond
	// countMaxAge is how long a count of heartbeats stands for the links. A new count would take about as long.
	countMaxAge = 5 * time.Second

	seeMembers prose.Text = "see what to do with `etcdops members`, for the same cluster"
	reachEach  prose.Text = "run this command on a member's machine, or give --endpoints a URL of its own for each member"
	logInHint  prose.Text = "add --user root, and --password-file FILE unless you want to type the password"
)

// cluster is one reading of the cluster, and the way to its members. It never changes.
type cluster struct {
	*health.Verdict
	id      member.ClusterID
	through string // see ask.Members
	caller  maintenance.Caller
	user    remote.Credentials
	at      time.Time
}

// await reads the cluster until neither usable nor objection returns an error, or the time is up. It ends at once
// after an error for which Failure.Retryable isn't set.
func (r *run) await(ctx context.Context, depth health.Depth, limit time.Duration, objection func() error) error {
	defer r.progress.End()
	for deadline := time.Now().Add(limit); ; depth = health.DepthHeartbeats { // only this depth settles doubts about a link
		err := r.read(ctx, depth)
		if err == nil && objection != nil {
			err = objection()
		}
		if !isRetryable(err) || (depth == health.DepthHeartbeats && time.Now().After(deadline)) {
			return err
		}
		if limit > 0 {
			r.progress.Show("waiting: "+err.Error(), 0)
		}
		if err := clock.Sleep(ctx, retryPause); err != nil {
			return err
		}
	}
}

// read replaces r.cluster with a new reading, and returns an error if no member may be defragmented now. It doesn't
// count the heartbeats again if they have just proved the links of all members that serve.
func (r *run) read(ctx context.Context, depth health.Depth) error {
	if depth == health.DepthHeartbeats && r.counted != nil && time.Since(r.counted.at) < countMaxAge {
		if err := r.readAt(ctx, health.DepthFreshLinks); err != nil || r.counted.linksAll(r.cluster.voters()) {
			return err
		}
	}
	return r.readAt(ctx, depth)
}

// readAt is read at exactly this depth, unless etcd reports a lost link.
func (r *run) readAt(ctx context.Context, depth health.Depth) error {
	// One reading before any change must wait for each machine, to find a far half. That is the count of heartbeats. But
	// an alarm may be disarmed without a count.
	mayDisarm := r.counted == nil && r.cluster != nil && r.cluster.Has(health.Full)
	isQuick := depth != health.DepthHeartbeats && !mayDisarm
	answer, err := r.target.Members(ctx, ask.Question{Depth: depth, Collector: &r.collector, IsQuick: isQuick})
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case err != nil && r.cluster != nil && !errors.Is(err, lookup.ErrRefused): // the cluster has answered before
		return console.MarkRetryable(err)
	case err != nil:
		return err
	case answer.Limit == health.NeedsCertificates:
		return console.WithReason(console.ReasonPermission, refusal(local.AsRoot, "this user has no certificates for the members"))
	}

	r.cluster = &cluster{health.Judge(answer.Evidence), answer.ClusterID, answer.Through, answer.Caller, answer.Login, time.Now()}
	if depth == health.DepthHeartbeats && r.cluster.linksAll(r.cluster.voters()) {
		r.counted = r.cluster
	}
	return r.cluster.usable()
}

// linksAll reports whether these members all serve in this reading, and can connect to each other.
func (c *cluster) linksAll(members health.Rows) bool {
	own := c.voters().Where(members.Has)
	for n := range own {
		if slices.ContainsFunc(own[:n], func(other health.Row) bool { return !c.IsLinked(&own[n], &other) }) {
			return false
		}
	}
	return len(own) == len(members)
}

// usable returns the objections that no flag overrides.
func (c *cluster) usable() error {
	hidden := c.Members.Voters().Serving().Where(func(m *health.Row) bool { return m.NeedsUser })
	hasAuth := slices.ContainsFunc(c.Members, func(m health.Row) bool { return m.Auth })
	switch {
	case c.Has(health.Corrupt), c.Has(health.DataDiffers):
		return refusal("repair that first: see `etcdops help data-differs`", "the members have different data")
	case c.Voters > 1 && c.SoleEntrance() != "":
		return refusal(reachEach, "this machine only reaches the cluster at %s, as behind a load balancer, so it can't ask each member", c.SoleEntrance())
	case c.user.Name == "" && (len(hidden) > 0 || hasAuth): // during NOSPACE, old releases let anybody compact
		return loginFailure(logInHint, maintenance.ErrNotRoot)
	case len(hidden) > 0:
		return loginFailure(c.user.Hint(), fmt.Errorf("%s refuses the user %s: %s", hidden[0].Name, c.user.ShownName(), hidden[0].Reason))
	case c.Evidence().ListUnconfirmed:
		return console.MarkRetryable(refusal(seeMembers, "can't get the member list, which needs a login and therefore a quorum"))
	case len(plan.MayBeBlocked(c.Verdict)) > 0:
		return console.MarkRetryable(refusal("run this command again when that member serves, or has been stopped",
			"no answer from %s, where a defragmentation may be running", plan.MayBeBlocked(c.Verdict).Names("and")))
	case !c.HasQuorum():
		return console.MarkRetryable(refusal(seeMembers, "no voter serves"))
	}

	for _, m := range c.voters() {
		if !m.HasStatus() { // with auth, the status is only requested after the read
			return console.MarkRetryable(refusal(seeMembers, "%s hasn't reported its status: %s", m.Name, m.Reason))
		}
	}
	return nil
}

// call sends a request to a member.
func (c *cluster) call(ctx context.Context, m *health.Row, request maintenance.Request) (maintenance.Answer, error) {
	request.ClusterID, request.User = c.id, c.user
	request.Member, request.URL = m.ID, m.ClientURL()
	answer, err := c.caller.Call(ctx, request)
	switch {
	case errors.Is(err, maintenance.ErrNotRoot):
		err = loginFailure(logInHint, err)
	case errors.Is(err, rpctypes.ErrAuthFailed):
		err = loginFailure(c.user.Hint(), err)
	case errors.Is(err, maintenance.ErrBalanced):
		err = refusal(reachEach, "%w", err)
	}
	return answer, err
}

// voters returns the voters that serve. The leader is first, because it is the least likely to be blocked.
func (c *cluster) voters() health.Rows {
	voters := c.Members.Voters().Serving().LeaderLast()
	slices.Reverse(voters)
	return voters
}

// check returns an error if a voter couldn't be defragmented because of its URL, or of the user.
func (c *cluster) check(ctx context.Context) error {
	voters := c.voters()
	errs := make([]error, len(voters))
	var all sync.WaitGroup
	for n, m := range voters {
		all.Go(func() {
			if _, err := c.call(ctx, &m, maintenance.Request{Operation: maintenance.Check}); err != nil {
				errs[n] = fmt.Errorf("ask %s: %w", m.Name, err)
			}
		})
	}
	all.Wait()
	return cmp.Or(errs...)
}

// write grants and revokes a lease at a member. A lease needs space like any write, but changes no key and no revision.
func (c *cluster) write(ctx context.Context, m *health.Row) error {
	request := maintenance.Request{Lease: 1 + rand.Int64N(1<<62), TTL: time.Minute}
	for _, request.Operation = range []maintenance.Operation{maintenance.GrantLease, maintenance.RevokeLease} {
		if _, err := c.call(ctx, m, request); err != nil {
			return fmt.Errorf("write at %s: %w", m.Name, err)
		}
		if err := clock.Sleep(ctx, commitPause); err != nil {
			return err
		}
	}
	return nil
}

// countFreeSpace makes the members report what the last compaction has freed. bbolt only counts a page as free two
// commits later, and an idle cluster makes no commits.
func (c *cluster) countFreeSpace(ctx context.Context) error {
	if c.Has(health.Full) || isOverQuota(c.Verdict) {
		return nil
	}
	for range 2 {
		if err := c.write(ctx, &c.voters()[0]); err != nil && !errors.Is(err, rpctypes.ErrNoSpace) {
			return err
		}
	}
	return nil
}

func refusal(hint prose.Text, format string, args ...any) error {
	return console.Fail(console.ExitRefused, fmt.Errorf(format, args...), hint)
}

func loginFailure(hint prose.Text, err error) error {
	return console.WithReason(console.ReasonLoginFailed, refusal(hint, "%w", err))
}
