// Package model is a small etcd for simulated time. Call [NewCluster] in a bubble of testing/synctest.
//
// Members run etcd's own raft, gRPC server and JSON gateway on package memnet, so elections, lost proposals and GOAWAY
// are real. The rest imitates etcd 3.7 with one http client URL: single keys, transactions that compare values,
// watches, leases and simple tokens. There is no TLS, compaction, lock service or v2 API; a test can add answers with
// [Member.Intercept] and [Member.InterceptHTTP].
package model

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"etcdops/scripts/testkit/memnet"
)

// ClusterID is the ID of every cluster.
const ClusterID = 7

// Config describes a cluster.
type Config struct {
	Size            int
	ElectionTimeout time.Duration // ten heartbeats
	Auth            bool          // calls need a token, which any user and password get
	// Logf receives changes of the leader, and the calls that a proxy makes for itself.
	Logf func(member, format string, args ...any)
}

// Cluster is a set of members, each on its own machine.
type Cluster struct {
	Config
	Members []*Member // m1, m2 …, including removed ones

	lastRequest atomic.Uint64
	quietUntil  atomic.Int64 // see SkipHeartbeats, in Unix nanoseconds
}

// NewCluster starts the members, and makes m1 begin an election.
func NewCluster(network *memnet.Network, config Config) *Cluster {
	c, voters := &Cluster{Config: config}, &raftpb.ConfState{}
	for id := uint64(1); id <= uint64(config.Size); id++ {
		voters.Voters = append(voters.Voters, id)
		c.Members = append(c.Members, &Member{
			ID: id, Name: fmt.Sprint("m", id), Machine: network.Machine(fmt.Sprint("192.0.2.", id)),
			cluster: c, log: raft.NewMemoryStorage(), store: newStore(),
		})
	}
	first := new(uint64(1))
	for _, m := range c.Members {
		check(m.log.ApplySnapshot(&raftpb.Snapshot{Metadata: &raftpb.SnapshotMetadata{ConfState: voters, Index: first, Term: first}}))
		check(m.log.SetHardState(&raftpb.HardState{Term: first, Commit: first}))
		m.Start()
	}
	time.Sleep(c.heartbeat() / 10) // for the connections between the members
	check(c.Members[0].process.Load().node.Campaign(context.Background()))
	return c
}

// Leader returns the running member that leads in the highest term, or nil.
func (c *Cluster) Leader() (leader *Member) {
	var term uint64
	for _, m := range c.Members {
		if p := m.process.Load(); p.ctx.Err() == nil && p.leads() && p.term.Load() > term {
			leader, term = m, p.term.Load()
		}
	}
	return leader
}

// Voters returns the members that haven't been removed.
func (c *Cluster) Voters() []*Member {
	return slices.DeleteFunc(slices.Clone(c.Members), func(m *Member) bool { return m.isRemoved.Load() })
}

// Events returns all changes that any member has applied, in order.
func (c *Cluster) Events() (longest []*mvccpb.Event) {
	for _, m := range c.Members {
		m.mu.Lock()
		if len(m.store.events) > len(longest) {
			longest = m.store.events
		}
		m.mu.Unlock()
	}
	return longest
}

// SkipHeartbeats stops raft's clocks for a while, so that long times are cheap to simulate. Requests still work, but
// there are no elections, and no lease expires.
func (c *Cluster) SkipHeartbeats(d time.Duration) { c.quietUntil.Store(time.Now().Add(d).UnixNano()) }

func (c *Cluster) heartbeat() time.Duration { return c.ElectionTimeout / electionTicks }

// requestTimeout limits a request, and the wait for clients in a stop (server/config/config.go, ReqTimeout).
func (c *Cluster) requestTimeout() time.Duration { return 5*time.Second + 2*c.ElectionTimeout }

// check is for errors that only a bug in the model can cause.
func check(err error) {
	if err != nil {
		panic(err)
	}
}
