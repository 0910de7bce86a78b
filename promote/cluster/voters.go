package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"etcdops/discover/member"
	"etcdops/discover/prose"
	"etcdops/discover/quote"
	"etcdops/discover/remote"
)

const (
	// loginTimeout is long because checking a password can be slow, depending on etcd's
	// --bcrypt-cost.
	loginTimeout = 10 * time.Second
	// readTimeout is the time limit for a read from one voter. Without a quorum, etcd itself would only
	// give up after seven seconds.
	readTimeout = 5 * time.Second
	// changeTimeout is the time limit for a change. If etcd forwards the request to the leader, its
	// own limit is seven seconds (ReqTimeout, server/config/config.go).
	changeTimeout = 10 * time.Second
	// statusTimeout is the time limit for a voter's status, in addition to Cluster.setUp. A voter that
	// hangs delays each check of the cluster by this long.
	statusTimeout = time.Second
	noOpInterval  = time.Second // how long the log may stay unchanged before status adds an entry

	// While a request is open, a connection gets a PING after pingInterval of silence. It is closed
	// if there is no answer within pingTimeout.
	pingInterval, pingTimeout = 10 * time.Second, 3 * time.Second
)

// Members returns the members. It asks one voter after another until one answers. The read is
// linearizable, so it fails without a quorum.
func (c *Cluster) Members(ctx context.Context) (members []member.Member, err error) {
	if len(c.Endpoints) == 0 {
		return nil, errors.New("no voter's client URL is known")
	}

	var causes []error
	for range c.Endpoints {
		began, isNew := time.Now(), c.clients[c.voter()] == nil
		err := c.call(ctx, c.voter(), readTimeout, func(ctx context.Context, client *clientv3.Client) error {
			// In etcd 3.4, listing members isn't linearizable. But after this read, the list
			// includes every change that was made before it, even if the user has no permission to
			// read the key.
			_, err := client.Get(ctx, "health", clientv3.WithCountOnly())
			if err != nil && !remote.IsDenied(err) {
				return err
			}
			list, err := client.MemberList(ctx)
			if err == nil {
				members = member.FromEtcd(c.ID, list.Members)
			}
			return err
		})

		if err == nil && isNew {
			c.setUp = time.Since(began)
		}
		switch {
		case err == nil, isPermanent(err):
			return members, err
		case ctx.Err() != nil:
			return nil, context.Cause(ctx)
		}
		causes = append(causes, fmt.Errorf("%s: %s", c.voter(), quote.OneLine(err.Error())))
		c.next++
	}
	return nil, errors.Join(causes...)
}

// voter returns the endpoint to ask next.
func (c *Cluster) voter() string { return c.Endpoints[c.next%len(c.Endpoints)] }

// status returns the index of the cluster's log and the size of the leader's database, in bytes.
// It asks all voters; one answer is enough.
//
// If no client writes, status adds a no-op entry to the log every second, by requesting the list of
// alarms (Alarm, server/etcdserver/v3_server.go). A new member with etcd 3.6 or 3.7 may need such
// an entry before it can serve requests. As long as its log ends with its snapshot, the member counts
// no entry as applied (applySnapshot, server/etcdserver/server.go). If the index is above 5,000, the
// member then refuses its own publish request with "too many requests"
// (maxGapBetweenApplyAndCommitIndex), and retries without a pause: 350,000 times in 20 s.
func (c *Cluster) status(ctx context.Context) (index uint64, dbSize int64, err error) {
	var best *clientv3.StatusResponse
	var causes []error
	c.inQuorum = map[member.MemberID]string{}
	for _, endpoint := range c.Endpoints {
		var now *clientv3.StatusResponse
		err := c.call(ctx, endpoint, statusTimeout+c.setUp, func(ctx context.Context, client *clientv3.Client) (err error) {
			now, err = client.Status(ctx, endpoint)
			return err
		})
		switch {
		case isPermanent(err):
			return 0, 0, err
		case err != nil:
			causes = append(causes, prose.AlsoWrap(fmt.Errorf("%s: %s", endpoint, quote.OneLine(err.Error())), err))
			continue
		}

		index = max(index, now.RaftIndex)
		if now.Leader != 0 {
			c.inQuorum[member.MemberID(now.Header.MemberId)] = endpoint
		}
		// After an election, the old leader may still think that it is the leader.
		if best == nil || (now.Leader == now.Header.MemberId && now.RaftTerm >= best.RaftTerm) {
			best, c.leader, c.leaderID = now, endpoint, member.MemberID(now.Leader)
		}
	}

	c.silent = errors.Join(causes...)
	if best == nil {
		return 0, 0, fmt.Errorf("no voter answers: %w", c.silent)
	}

	c.alarms = remote.ParseAlarms(best.Errors)
	switch {
	case index != c.index:
		c.index, c.moved = index, time.Now()
	case time.Since(c.moved) >= noOpInterval:
		c.addNoOp(ctx)
	}
	return index, best.DbSize, nil
}

// addNoOp tries to add an entry to the log, and waits until the leader has applied it.
func (c *Cluster) addNoOp(ctx context.Context) {
	_ = c.call(ctx, c.leader, statusTimeout+c.setUp, func(ctx context.Context, client *clientv3.Client) error {
		_, err := client.AlarmList(ctx)
		return err
	})
}

type request func(context.Context, *clientv3.Client) error

// call sends a request to an endpoint. If the request fails, call closes the connection, because a
// lost connection or an invalid token would take too long to recover.
func (c *Cluster) call(ctx context.Context, endpoint string, timeout time.Duration, send request) error {
	client := c.clients[endpoint]
	if client == nil {
		dialer := c.dialer()
		dialer.OnlyTLS = c.OnlyTLS && c.Login.Name != ""
		var err error
		if client, err = dialer.Connect(ctx, endpoint); err != nil {
			return authProblem(err)
		}
		if c.clients == nil {
			c.clients = map[string]*clientv3.Client{}
		}
		c.clients[endpoint] = client
	}

	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	err := send(ctx, client)
	if err != nil {
		_ = client.Close()
		delete(c.clients, endpoint)
	}
	return authProblem(err)
}

func (c *Cluster) dialer() remote.Dialer {
	return remote.Dialer{
		TLS: c.TLS, ClusterID: c.ID, Login: c.Login,
		DialTimeout: loginTimeout, DialKeepAliveTime: pingInterval, DialKeepAliveTimeout: pingTimeout,
	}
}

// Close closes all connections.
func (c *Cluster) Close() {
	for _, client := range c.clients {
		_ = client.Close() // no request is in progress
	}
	c.clients = nil
}

// CheckUser returns an error if the cluster would refuse a change because the user is missing or wrong. It
// changes nothing, and ignores all other errors.
func (c *Cluster) CheckUser(ctx context.Context) error {
	if len(c.Endpoints) == 0 {
		return nil
	}
	err := c.call(ctx, c.voter(), readTimeout, func(ctx context.Context, client *clientv3.Client) error {
		_, err := client.RoleList(ctx) // like a change, this needs the root role
		return err
	})
	if !IsAuth(err) {
		return nil
	}
	return err
}
