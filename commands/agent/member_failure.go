package agent

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"etcdops/commands/console"
	"etcdops/commands/control"
	"etcdops/discover/datadir"
	"etcdops/discover/member"
	"etcdops/discover/prose"
	"etcdops/discover/quote"
	"etcdops/discover/remote"
	"etcdops/promote/etcd"
)

// If a member's etcd fails, people need to know why, and how the rest of the cluster is. So the agent keeps answering
// commands between its attempts. If it gives up, it leaves a control.FailedMember for them.

// settleTime is how long etcd must run until its last failure is over, unless it answers before.
const settleTime = 3 * time.Second

// canStayOpen reports whether this agent can outlast an attempt: it runs a member, and has never run a proxy, whose ports
// it might still have.
func (a *agent) canStayOpen() bool {
	return a.promoter.Phase().IsMember() && a.server.Load() == nil && a.counted.Load() == nil && len(a.metrics) == 0
}

// canTryAgain reports whether a new agent would start etcd in the same way as this one.
func (a *agent) canTryAgain() bool {
	own := a.promoter.State().MemberID
	isListed := slices.ContainsFunc(a.follower.Last().Members, func(m member.Member) bool { return m.ID == own })
	return !a.hasEnded() && a.promoter.IsUnchanged() && (isListed || !a.conf.DiscardData)
}

// explainClone replaces the hint for an etcd that can't listen at its address, if the same member answers there. The
// usual hint would make this machine take that member's place.
func (a *agent) explainClone(err error) error {
	state := a.promoter.State()
	if exit, ok := errors.AsType[*etcd.ExitError](err); !ok || !exit.BadAddress() || !state.Phase.IsMember() {
		return err
	}
	plan := state.Plan
	own := member.Member{ClusterID: plan.ClusterID, ID: state.MemberID, Name: plan.Name, ClientURLs: plan.AdvertiseClientURLs}
	original := a.follower.Inspector(remote.Credentials{}).Inspect(a.ctx, []member.Member{own})[0]
	if !original.Answers() {
		return err
	}

	return console.Fail(console.ExitFailed, fmt.Errorf("%w; %s already runs at %s, so this machine is a clone", err, plan.Name, original.AnsweredAt),
		prose.F("stop etcdops, move everything in %s aside, and start etcdops again, as a proxy; don't remove or update %s",
			strings.TrimSuffix(plan.DataDir+" and "+plan.WALDir, " and "), plan.Name))
}

// noteResult records how a member's etcd has ended.
func (a *agent) noteResult(err error) {
	if err == nil || !a.promoter.Phase().IsMember() {
		a.forgetFailure()
		return
	}
	retryTimeout, explained := explainStart(a.conf, err)
	a.failure.Store(&control.MemberFailure{
		Reason: quote.OneLine(prose.OfError(explained)), Hint: console.Hint(explained), At: time.Now(), Retries: retryTimeout > 0,
	})
}

// recallFailure takes over the failure with which the last agent has ended. If it lasts, this one may end too soon
// for a command to learn the cause.
func (a *agent) recallFailure() error {
	if failed := control.ReadFailedMember(a.conf.DataDir); failed != nil {
		failed.Retries = true
		a.failure.Store(&failed.MemberFailure)
	}
	return nil
}

func (a *agent) forgetFailure() {
	a.failure.Store(nil)
	_ = datadir.Delete(control.FailedMemberPath(a.conf.DataDir)) // commands ignore it while the member answers
}

// leaveFailure writes the last failure, if there is one, into the data directory.
func (a *agent) leaveFailure() {
	failure := a.failure.Load()
	if failure == nil {
		return
	}
	last := a.follower.Last()
	failed := &control.FailedMember{MemberFailure: *failure, Own: (&handlers{agent: a}).own(nil), Settings: a.promoter.ClusterSettings(last.PeerURLs)}
	failed.Retries, failed.Own.PID = false, 0
	failed.Settings["endpoints"] = strings.Join(a.conf.Sources.Endpoints, ",")
	if err := failed.Write(a.conf.DataDir); err != nil {
		a.logger.Warn("other commands won't know why the member has stopped", "error", err)
	}
}
