package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"etcdops/discover/member"
	"etcdops/discover/quote"
)

const (
	// readyBehind is how many log entries a learner may be behind when it becomes a voter. etcd
	// only requires 90 % of the leader's index (readyPercentThreshold,
	// server/etcdserver/server.go). In an old cluster, the missing 10 % can be millions of entries.
	readyBehind = 1000
	readyPolls  = 2 // how many checks in a row must find the learner within readyBehind
)

// CatchUp waits until the learner has caught up, and makes it a voter. If the member is already a voter,
// CatchUp returns nil. If the learner makes no progress for stallTimeout, CatchUp fails.
//
// After a *LearnerError, or after the learner's process has exited, the learner can't become a voter.
func (c *Cluster) CatchUp(ctx context.Context, l *Learner, stallTimeout time.Duration) error {
	if voter, err := c.IsVoter(ctx, l.ID); voter || isPermanent(err) {
		return err
	}

	defer c.Reporter.Progress(nil)
	var pace pace
	var oldLog uint64 // the first index that the voters have reported
	near, isUnknown, said := 0, false, ""
	err := l.Process.Poll(ctx, func(ctx context.Context) (bool, error) {
		index, dbSize, err := c.status(ctx)
		if isPermanent(err) {
			return true, err
		}

		oldLog = cmp.Or(oldLog, index)
		applied, learnerErr := l.applied(ctx)
		pace.add(sample{at: time.Now(), known: learnerErr == nil, applied: applied, index: index, received: l.received()})
		progress := pace.progress(dbSize)
		c.Reporter.Progress(&progress)

		switch err = errors.Join(err, learnerErr); {
		case len(c.alarms) > 0 && !isUnknown: // writes fail, and only a learner can be undone
			return true, c.failForAlarms(l.ID)
		case err != nil:
			near = 0
		case progress.Behind > readyBehind, applied < oldLog:
			near, err = 0, fmt.Errorf("it is %d entries behind", progress.Behind)
		default:
			near++
			if near < readyPolls || ctx.Err() != nil {
				return false, errors.New("it has just caught up")
			}
			// The leader needs the votes of a majority for this change. Together with the new
			// member, these voters are also a majority of the enlarged cluster.
			if err = c.promote(ctx, l.ID); err == nil || isPermanent(err) {
				if err == nil && c.silent != nil {
					c.Reporter.Sayf("most members are healthy, but not all: %s", quote.OneLine(c.silent.Error()))
				}
				return true, err
			}
			isUnknown = isUnknown || classify(err) == unknown
			if text := quote.OneLine(err.Error()); text != said && ctx.Err() == nil {
				said = text
				c.Reporter.Sayf("can't become a voter yet: %s", text)
			}
		}

		if idle := pace.idle(); idle >= stallTimeout {
			message := fmt.Sprintf("the new member got no data for %s: %s", idle.Round(time.Second), quote.OneLine(err.Error()))
			return true, l.explainStall(dbSize, NewLearnerError(message, ""))
		}
		return false, err
	})
	if isUnknown && ctx.Err() != nil {
		return &UnknownOutcomeError{context.Cause(ctx)}
	}
	return err
}

// promote asks the leader to make the learner a voter. A follower would forward the request without
// the user, and a cluster with auth enabled would refuse it (promoteMemberHTTP,
// server/etcdserver/cluster_util.go).
func (c *Cluster) promote(ctx context.Context, id member.MemberID) error {
	err := c.call(ctx, c.leader, changeTimeout, func(ctx context.Context, client *clientv3.Client) error {
		_, err := client.MemberPromote(ctx, uint64(id))
		return err
	})
	if errors.Is(err, rpctypes.ErrMemberNotLearner) || errors.Is(err, rpctypes.ErrMemberNotFound) {
		if voter, listErr := c.IsVoter(ctx, id); voter || isPermanent(listErr) {
			return listErr
		}
	}
	return err
}

// IsVoter reports whether a member is a voter. If it was removed, the error is a *LearnerError.
func (c *Cluster) IsVoter(ctx context.Context, id member.MemberID) (bool, error) {
	members, err := c.Members(ctx)
	if err != nil {
		return false, err
	}
	i := slices.IndexFunc(members, func(m member.Member) bool { return m.ID == id })
	if i < 0 {
		return false, NewLearnerError(fmt.Sprintf("member %s was removed from the cluster", id), "")
	}
	return !members[i].IsLearner, nil
}

// WaitServing waits until the new member serves requests. A new voter may need seven seconds: if a
// snapshot already contains the member's publish request, etcd waits until a timeout for a response that
// never comes (publishV3, server/etcdserver/server.go).
func (c *Cluster) WaitServing(ctx context.Context, l *Learner, timeout time.Duration) error {
	problem := fmt.Sprintf("the new member is a voter, but didn't serve requests within %s", timeout)
	return c.Wait(ctx, l, timeout, "etcd to serve", problem, func(ctx context.Context) error {
		err := l.Read(ctx)
		if err != nil {
			_, _, statusErr := c.status(ctx) // this may add the log entry that etcd is waiting for
			err = errors.Join(err, statusErr)
		}
		return err
	})
}

// Wait repeats f until f returns nil, and regularly reports what it is waiting for. After the timeout, it
// returns a *LearnerError that begins with the given problem.
func (c *Cluster) Wait(ctx context.Context, l *Learner, timeout time.Duration, what, problem string, f func(context.Context) error) error {
	began := time.Now()
	said := began
	return l.Process.Poll(ctx, func(ctx context.Context) (bool, error) {
		err := f(ctx)
		switch {
		case err == nil:
			return true, nil
		case time.Since(began) >= timeout:
			return true, NewLearnerError(problem+": "+quote.OneLine(err.Error()), "")
		case time.Since(said) >= sayInterval:
			said = time.Now()
			c.Reporter.Sayf("waiting for %s, %v so far: %s", what, time.Since(began).Round(time.Second), quote.OneLine(err.Error()))
		}
		return false, err
	})
}
