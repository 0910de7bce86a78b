package cluster

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/procfs"
	clientv3 "go.etcd.io/etcd/client/v3"

	"etcdops/discover/clock"
	"etcdops/discover/member"
	"etcdops/discover/quote"
)

const (
	linkInterval = 200 * time.Millisecond // the time between two readings of the voters' metrics
	// longElection is assumed as the members' election timeout if they don't reveal it.
	longElection = 5 * time.Second
	established  = 1 // the state of a socket in proc_net(5)
)

// UnreachedError reports that voters can't connect to the new member.
type UnreachedError struct{ By []string }

func (e *UnreachedError) Error() string { return strings.Join(e.By, ", ") + " can't connect to it" }

// link is a voter's connection to the learner.
type link struct {
	serial uint64    // 0 if the link is down; changes if the link was down between two readings
	since  time.Time // when this serial was first seen
}

// anyMember stands for the voters if the leader's link is unknown.
const anyMember member.MemberID = 0

// AwaitReached waits until the voters can connect to the learner, which listens for them on these URLs. A
// voter's link also comes up when the learner connects, so the link has to stay up until the voter's own attempt
// would have timed out: see remote.Metrics.Link. If the timeout ends first, the error is an *UnreachedError,
// or a *LearnerError if the learner's disk is full. The leader keeps sending the database to such a learner, so only a
// timeout ends the wait.
func (c *Cluster) AwaitReached(ctx context.Context, l *Learner, listenURLs []string, timeout time.Duration) error {
	began, names := time.Now(), map[member.MemberID]string{anyMember: "the other members"}
	members, _ := c.Members(ctx) // only for messages
	for _, m := range members {
		names[m.ID] = m.Name
	}

	dialTimeout, links, said := time.Second+c.electionTimeout(ctx), map[member.MemberID]link{}, began
	return l.Process.Poll(ctx, func(ctx context.Context) (bool, error) {
		_, dbSize, err := c.status(ctx)
		if err != nil {
			return isPermanent(err) || time.Since(began) > timeout+dialTimeout, err
		}
		if len(c.alarms) > 0 { // writes fail while we wait
			return true, c.failForAlarms(l.ID)
		}

		asked, unreached, left := time.Now(), &UnreachedError{}, time.Duration(0)
		serials, unread := c.links(ctx, l.ID, listenURLs)
		for _, id := range slices.Sorted(maps.Keys(serials)) {
			if links[id].serial != serials[id] || serials[id] == 0 {
				links[id] = link{serials[id], time.Now()}
			}
			left = max(left, dialTimeout-asked.Sub(links[id].since))
			if serials[id] == 0 {
				unreached.By = append(unreached.By, cmp.Or(names[id], id.String()))
			}
		}

		switch took := time.Since(began); {
		case left == 0 && unread != nil:
			c.Reporter.Sayf("other machines connect to the new member; not confirmed by the leader, whose metrics can't be read: %s", quote.OneLine(unread.Error()))
			return true, nil
		case left == 0:
			c.Reporter.Sayf("the other members can reach the new member")
			return true, nil
		case len(unreached.By) > 0 && took > timeout:
			return true, l.explainStall(dbSize, unreached)
		case took > timeout+2*dialTimeout: // the links go down again and again
			return true, l.explainStall(dbSize, &UnreachedError{[]string{names[anyMember]}})
		case len(unreached.By) > 0 && time.Since(said) >= sayInterval:
			said = time.Now()
			c.Reporter.Sayf("waiting for connections to %s, %v so far: %v", strings.Join(listenURLs, ","), took.Round(time.Second), unreached)
		}

		if len(unreached.By) == 0 || time.Since(began) > sayInterval {
			_ = clock.Sleep(ctx, min(left, linkInterval))
		}
		return false, errors.New("the other members haven't reached it yet")
	})
}

// links returns the serial of the link of each voter that has a leader and metrics. If the leader's metrics
// can't be read, unread is the cause, and the oldest connection to the learner counts as anyMember's link.
func (c *Cluster) links(ctx context.Context, learner member.MemberID, listenURLs []string) (serials map[member.MemberID]uint64, unread error) {
	serials, unread = map[member.MemberID]uint64{}, errors.New("it doesn't answer")
	for id, endpoint := range c.inQuorum {
		asking, cancel := context.WithTimeout(ctx, readTimeout)
		metrics, err := c.dialer().Metrics(asking, id, endpoint)
		cancel()
		if id == c.leaderID {
			unread = err
		}
		if isUp, losses := metrics.Link(id, learner); isUp {
			serials[id] = uint64(1 + losses)
		} else if err == nil {
			serials[id] = 0
		}
	}
	if unread != nil {
		serials[anyMember] = oldestConnection(listenURLs)
	}
	return serials, unread
}

// oldestConnection returns the inode of the oldest connection that was accepted at one of the URLs, or 0.
func oldestConnection(listenURLs []string) (inode uint64) {
	self, err := procfs.NewFS("/proc/self")
	if err != nil {
		return 0
	}
	v4, _ := self.NetTCP()
	v6, _ := self.NetTCP6() // missing if IPv6 is switched off
	for _, raw := range listenURLs {
		u, _ := url.Parse(raw) // etcd listens there
		ip := net.ParseIP(u.Hostname())
		for _, s := range slices.Concat(v4, v6) {
			isThere := ip.IsUnspecified() || ip.Equal(s.LocalAddr) || (ip == nil && s.LocalAddr.IsLoopback())
			if s.St == established && s.Inode != 0 && isThere && u.Port() == strconv.FormatUint(s.LocalPort, 10) {
				inode = min(cmp.Or(inode, s.Inode), s.Inode)
			}
		}
	}
	return inode
}

// electionTimeout returns an upper limit for the members' election timeout. They don't report it, but their
// shortest lease lasts one and a half times as long (minTTL in server/etcdserver/server.go).
func (c *Cluster) electionTimeout(ctx context.Context) time.Duration {
	limit := longElection
	if len(c.Endpoints) == 0 {
		return limit
	}
	_ = c.call(ctx, c.voter(), changeTimeout, func(ctx context.Context, client *clientv3.Client) error {
		lease, err := client.Grant(ctx, 1)
		if err == nil {
			limit = time.Duration(lease.TTL) * time.Second * 2 / 3
			_, err = client.Revoke(ctx, lease.ID)
		}
		return err
	})
	return limit
}
