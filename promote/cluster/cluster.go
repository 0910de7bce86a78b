// Package cluster changes the members of a cluster: Cluster.Add adds a learner, Cluster.CatchUp
// waits until it has caught up and then makes it a voter, Cluster.WaitServing waits until it serves
// requests, and Cluster.Remove removes it. Package promote calls these functions and runs the new
// member's process.
package cluster

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/types"
	clientv3 "go.etcd.io/etcd/client/v3"

	"etcdops/discover/clock"
	"etcdops/discover/member"
	"etcdops/discover/prose"
	"etcdops/discover/quote"
	"etcdops/discover/remote"
)

const (
	// retryTimeout is how long a request is repeated if it was refused for a temporary reason. For
	// example, "unhealthy cluster" lasts for about five seconds after a member has started
	// (HealthInterval, server/etcdserver/server.go).
	retryTimeout = 20 * time.Second
	// unknownOutcomeTimeout is how long to watch the member list for a change if the request to make that change
	// got no response. An election takes less time.
	unknownOutcomeTimeout = time.Minute

	firstPause  = 250 * time.Millisecond // the pause before the second request; the pause doubles after each request
	maxPause    = 2 * time.Second
	sayInterval = 5 * time.Second // the time between two reports while waiting
)

// Reporter receives the progress of a change.
type Reporter interface {
	// Sayf reports an event, or what the change is waiting for, in one line.
	Sayf(format string, args ...any)
	// Progress reports the learner's progress. nil means that the catch-up has ended.
	Progress(*Progress)
}

// Cluster is the cluster that gets a new member. Only voters are asked for the member list and for
// changes, never the new member. A Cluster isn't safe for concurrent use, and must be closed.
//
// These tables describe the changes. ADD and REMOVE read the member list, linearizably,
// before each request.
//
//	ADD: the list has              action
//	no member with our name or     send the request
//	  one of our peer URLs
//	a learner with our peer URLs,  done: this is our member
//	  never started
//	another member with our name   refuse
//	  or one of our peer URLs
//	another unstarted member       refuse: etcd's --initial-cluster can't name it
//
//	REMOVE: the list has           action
//	no such ID                     done
//	a voter with this ID           refuse with *VoterError, if onlyLearner is set
//	a member with this ID          send the request
//
//	ADD, REMOVE: the response is   action
//	success                        read the list again
//	unhealthy cluster, bad token,  ask the next voter, for up to 20 s
//	  too many requests
//	member not found, exists,      the same. The list shows whether the member is ours. If not, etcd chose
//	  or its URLs exist              the ID of a removed member. It derives IDs from the URLs and the time in
//	                                 seconds, so a later request gets another ID.
//	auth required, wrong password, fail with remote.ErrNeedsUser, ErrWrongPassword,
//	  permission denied              ErrNeedsRoot
//	from another cluster           fail with *member.WrongClusterError
//	any other refusal              fail
//	missing, or a timeout          try to read the list for up to a minute, and send the request again. That
//	                                 is safe, because etcd accepts peer URLs only once. If the result is still
//	                                 unknown, fail with *UnknownOutcomeError.
//
//	CATCH-UP: the new member is    action
//	not in the list                fail with *LearnerError
//	a voter                        done
//	a learner, during an alarm     fail with *LearnerError
//	running, but doesn't answer    watch the size of the snapshot
//	still replaying the old log    wait: that may raise an alarm, and only a learner can be undone
//	over 1,000 entries behind      wait
//	at most 1,000, twice in a row  ask the leader to promote it
//	without progress for too long  fail with *LearnerError
//
//	CATCH-UP: the response is      action
//	success                        done
//	not a learner, not found       read the list
//	not in sync, unhealthy, not    continue to watch
//	  enough started members,
//	  missing, or a timeout
//	about users or the cluster ID  fail as above
type Cluster struct {
	ID member.ClusterID // every response must contain this ID
	// TLS is for https endpoints. If nil, the system's CAs are trusted and no client certificate is sent.
	TLS *tls.Config
	// Login is the name and password of a user with the root role, if the cluster has auth enabled.
	Login     remote.Credentials
	OnlyTLS   bool     // with a Login, endpoints without TLS aren't asked
	Endpoints []string // client URLs of started voters
	Reporter  Reporter

	next     int                         // index in Endpoints of the voter to ask next
	clients  map[string]*clientv3.Client // the open connections, by endpoint
	leader   string                      // endpoint of the leader, when status was last called
	leaderID member.MemberID
	inQuorum map[member.MemberID]string // the endpoints of the voters that had a leader at the last status
	alarms   []remote.Alarm             // the alarms that were active at the last status
	index    uint64                     // the last known index of the log
	silent   error                      // why some endpoints didn't answer the last status request; nil = all answered
	moved    time.Time                  // when index last grew
	setUp    time.Duration              // how long Members took on a new connection; long if the voters are far away

	explained LearnerError // the error that failForAlarms has returned, so that Disarm doesn't repeat it
}

// Add adds the member as a learner. If an earlier attempt has already added it, and it has never
// started, Add doesn't add it again. Add returns the member's ID and the value for its
// --initial-cluster.
//
// After an *UnknownOutcomeError, the cluster may have added the member. After other errors, the
// cluster hasn't changed.
func (c *Cluster) Add(ctx context.Context, name string, peerURLs []string) (id member.MemberID, initialCluster string, err error) {
	// clientv3 checks the URLs, too, but its error looks like a lost response.
	if _, err := types.NewURLs(peerURLs); err != nil {
		return 0, "", err
	}
	isDone := func(members []member.Member) (bool, error) {
		for _, m := range members {
			if !m.Started() && m.IsLearner && member.SamePeerURLs(m.PeerURLs, peerURLs) {
				id, initialCluster = m.ID, InitialCluster(members, name, peerURLs)
				return true, nil
			}
		}
		return false, inTheWay(members, name, peerURLs)
	}
	err = c.change(ctx, isDone, func(ctx context.Context, client *clientv3.Client) error {
		_, err := client.MemberAddAsLearner(ctx, peerURLs)
		return err
	})
	return id, initialCluster, err
}

// inTheWay returns an error if a member in the list would prevent the new member from being added
// or started.
func inTheWay(members []member.Member, name string, peerURLs []string) error {
	for _, m := range members {
		switch {
		case m.Name == name:
			return fmt.Errorf("%s already has the name %s", Describe(m), name)
		case slices.ContainsFunc(peerURLs, func(u string) bool { return slices.Contains(m.PeerURLs, u) }):
			return fmt.Errorf("%s already has that peer URL", Describe(m))
		case !m.Started():
			return fmt.Errorf("%s %w", Describe(m), errUnstarted)
		}
	}
	return nil
}

// InitialCluster returns etcd's --initial-cluster for a new member: all started members and the new
// one, each with all its peer URLs. etcd only starts if this value matches the cluster's member
// list (ValidateClusterAndAssignIDs, server/etcdserver/api/membership/cluster.go).
func InitialCluster(members []member.Member, name string, peerURLs []string) string {
	var pairs []string
	for _, m := range append(slices.Clone(members), member.Member{Name: name, PeerURLs: peerURLs}) {
		for _, peerURL := range m.PeerURLs {
			if m.Started() {
				pairs = append(pairs, m.Name+"="+peerURL)
			}
		}
	}
	return strings.Join(pairs, ",")
}

// Remove removes a member. With onlyLearner, it fails with a *VoterError if the member is a voter. But etcd has
// no request that only removes learners: if somebody else promotes the member between our read of the list and
// our request, a voter is removed. After the removal of a voter, only the other members are asked.
func (c *Cluster) Remove(ctx context.Context, id member.MemberID, onlyLearner bool) error {
	isDone := func(members []member.Member) (bool, error) {
		i := slices.IndexFunc(members, func(m member.Member) bool { return m.ID == id })
		switch {
		case i < 0:
			return true, nil
		case onlyLearner && !members[i].IsLearner:
			return false, &VoterError{id}
		case !onlyLearner:
			c.Endpoints = ClientURLs(members, id)
		}
		return false, nil
	}
	err := c.change(ctx, isDone, func(ctx context.Context, client *clientv3.Client) error {
		_, err := client.MemberRemove(ctx, uint64(id))
		return err
	})
	if err != nil {
		return fmt.Errorf("remove member %s: %w", id, err)
	}
	return nil
}

// MoveLeader transfers the leadership to the voter "to". It does nothing unless "from" is the leader.
func (c *Cluster) MoveLeader(ctx context.Context, from, to member.MemberID) error {
	_, _, err := c.status(ctx)
	for began := time.Now(); errors.Is(err, remote.ErrNoResponse) && ctx.Err() == nil && time.Since(began) < readTimeout; {
		_, _, err = c.status(ctx) // the time limit of status is too short for a busy machine
	}
	if err != nil || c.leaderID != from {
		return err
	}
	return c.call(ctx, c.leader, changeTimeout, func(ctx context.Context, client *clientv3.Client) error {
		_, err := client.MoveLeader(ctx, uint64(to))
		return err
	})
}

// change repeats a request until the member list shows the result. See the tables in the comment of
// Cluster. isDone returns an error if the change is impossible.
func (c *Cluster) change(ctx context.Context, isDone func([]member.Member) (bool, error), change request) (failed error) {
	began, pause := time.Now(), firstPause
	limit, what := retryTimeout, "waiting until the cluster accepts the change"
	var said time.Time
	isUnknown := false // true if the cluster may have made the change although we got no response
	defer func() {
		if failed != nil && isUnknown {
			failed = &UnknownOutcomeError{failed}
		}
	}()

	for {
		members, err := c.Members(ctx)
		if err == nil {
			if done, impossible := isDone(members); done || impossible != nil {
				return impossible
			}
			if isUnknown && time.Since(began) >= retryTimeout {
				return errors.New("the member list doesn't show the change, and there was no response")
			}

			err = c.call(ctx, c.voter(), changeTimeout, change)
			outcome := classify(err)
			if outcome == refused && !isPermanent(err) {
				return prose.AlsoWrap(fmt.Errorf("the cluster refused: %s", quote.OneLine(err.Error())), err)
			}
			if outcome == unknown && !isUnknown {
				isUnknown = true
				limit, what = time.Since(began)+unknownOutcomeTimeout, "looking for the change in the member list"
			}
			if err == nil {
				continue
			}
		}

		switch {
		case isPermanent(err):
			return err
		case time.Since(began) >= limit:
			return prose.AlsoWrap(fmt.Errorf("gave up after %s: %s", time.Since(began).Round(time.Second), quote.OneLine(err.Error())), err)
		case ctx.Err() == nil && time.Since(said) >= sayInterval:
			said = time.Now()
			c.Reporter.Sayf("%s: %s", what, quote.OneLine(err.Error()))
		}

		if clock.Sleep(ctx, pause) != nil {
			return fmt.Errorf("%w: last error: %s", context.Cause(ctx), quote.OneLine(err.Error()))
		}
		pause = min(2*pause, maxPause)
		c.next++
	}
}

// ClientURLs returns the own client URLs of all usable members but the one with the ID except, which may be 0.
func ClientURLs(members []member.Member, except member.MemberID) (urls []string) {
	for _, m := range members {
		if usable, _ := m.Usable(); usable && (except == 0 || m.ID != except) {
			urls = append(urls, m.OwnURLs(members)...)
		}
	}
	return urls
}
