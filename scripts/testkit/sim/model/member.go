package model

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/health"

	"etcdops/scripts/testkit/memnet"
)

const clientPort, peerPort, raftPort = 2379, 2380, 2381

// Member is what outlasts a restart: the machine and its disk. Only one goroutine may start it.
type Member struct {
	ID      uint64
	Name    string
	Machine *memnet.Machine

	cluster   *Cluster
	log       *raft.MemoryStorage
	process   atomic.Pointer[process] // the last one
	diskDelay atomic.Int64
	isRemoved atomic.Bool

	mu            sync.Mutex // also guards the process's fields
	store         *store
	calls         []Call
	intercept     Interceptor
	interceptHTTP HTTPInterceptor
}

// process is one run of a member.
type process struct {
	*Member
	ctx                  context.Context // done when raft has stopped
	cancel               context.CancelFunc
	sockets, raftSockets *memnet.Process
	tasks                sync.WaitGroup

	node         raft.Node
	outboxes     map[uint64]chan *raftpb.Message
	leader, term atomic.Uint64

	grpc       *grpc.Server
	health     *health.Server
	http       *http.Server
	peerClient *http.Client
	isServing  atomic.Bool

	// These are guarded by mu.
	changed         sync.Cond // see await
	isPaused        bool
	results         map[uint64]any // of open proposals and reads, by request ID; nil until there is one
	nextReads       *readBatch     // nil if none is queued
	leaderChanges   int
	leaderChangedAt time.Time
	leaderLost      context.Context // done when the streams that need a leader have to end
	loseLeader      context.CancelFunc
	leaseEnds       map[int64]time.Time // only the leader's count
	tokenUses       map[string]time.Time
}

// ClientURL returns the URL for gRPC and JSON.
func (m *Member) ClientURL() string { return "http://" + m.address(clientPort) }

// PeerURL returns the URL at which /members has a JSON array of member.Member.
func (m *Member) PeerURL() string { return "http://" + m.address(peerPort) }

func (m *Member) address(port int) string { return fmt.Sprint(m.Machine.IP(), ":", port) }

// IsRunning reports whether the member has a process.
func (m *Member) IsRunning() bool { p := m.process.Load(); return p != nil && p.ctx.Err() == nil }

// IsServing reports whether the member accepts clients, and knows a leader.
func (m *Member) IsServing() bool {
	p := m.process.Load()
	return m.IsRunning() && p.isServing.Load() && p.leader.Load() != 0
}

// Follows reports whether the member takes that one for the leader.
func (m *Member) Follows(leader *Member) bool { return m.process.Load().leader.Load() == leader.ID }

// LeaderChangedAt returns when the member last got a new leader, or became one.
func (m *Member) LeaderChangedAt() time.Time {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.process.Load().leaderChangedAt
}

// Start starts the member, unless it is running or was removed.
func (m *Member) Start() {
	if m.IsRunning() || m.isRemoved.Load() {
		return
	}
	if last := m.process.Load(); last != nil {
		last.tasks.Wait()
	}
	p := &process{
		Member: m, sockets: m.Machine.Start(), raftSockets: m.Machine.Start(), changed: sync.Cond{L: &m.mu},
		results: map[uint64]any{}, leaseEnds: map[int64]time.Time{}, tokenUses: map[string]time.Time{},
	}
	p.ctx, p.cancel = context.WithCancel(context.Background())
	p.leaderLost, p.loseLeader = context.WithCancel(context.Background())
	p.startRaft()
	p.servePeers()
	p.serveClients()
	m.process.Store(p)
}

// Kill is SIGKILL.
func (m *Member) Kill() { m.process.Load().exit() }

func (p *process) exit() {
	p.sockets.Kill()
	p.raftSockets.Kill()
	p.stopRaft()
	p.grpc.Stop()
	_ = p.http.Close()
}

// Stop is SIGTERM, and blocks until the member has exited. It waits for its clients' requests, those in HTTP/1.1 first.
// Only then does a leader hand over (server/embed/etcd.go, Close).
func (m *Member) Stop() {
	p := m.process.Load()
	defer p.exit()
	if !p.awaitResume() || !p.isServing.Swap(false) {
		return
	}
	drain, cancel := context.WithTimeout(p.ctx, m.cluster.requestTimeout())
	defer cancel()
	if p.http.Shutdown(drain) == nil {
		go func() { p.grpc.GracefulStop(); cancel() }()
		<-drain.Done()
	}
	p.grpc.Stop()
	for _, other := range m.cluster.Voters() {
		if p.leads() && other != m && other.IsRunning() {
			other.Lead()
			return
		}
	}
}

// Put writes a key at the member, without a client. The member must have a working leader.
func (m *Member) Put(key, value string) {
	p := m.process.Load()
	_, err := propose[pb.PutResponse](p.ctx, p, &pb.InternalRaftRequest{Put: &pb.PutRequest{Key: []byte(key), Value: []byte(value)}})
	check(err)
}

// Lead makes the leader hand over to the member, like MoveLeader. It blocks until that has worked or timed out.
func (m *Member) Lead() {
	if old := m.cluster.Leader(); old != nil {
		p := old.process.Load()
		ctx, cancel := p.limit(p.ctx)
		defer cancel()
		p.node.TransferLeadership(ctx, old.ID, m.ID)
		_ = p.await(ctx, func() bool { return p.leader.Load() == m.ID })
	}
}

// Remove proposes to remove the member. Without a working leader, nothing happens.
func (m *Member) Remove() {
	if leader := m.cluster.Leader(); leader != nil {
		p := leader.process.Load()
		go p.node.ProposeConfChange(p.ctx, &raftpb.ConfChange{Type: new(raftpb.ConfChangeRemoveNode), NodeId: &m.ID})
	}
}

// leave ends a removed member, which sends no GOAWAY. For a moment, its writes fail because raft has stopped.
func (m *Member) leave() {
	if !m.isRemoved.Swap(true) {
		time.AfterFunc(40*time.Millisecond, func() { m.process.Load().stopRaft() })
		time.AfterFunc(50*time.Millisecond, m.Kill)
	}
}

// SetPaused is SIGSTOP or SIGCONT.
func (m *Member) SetPaused(isPaused bool) {
	p := m.process.Load()
	p.sockets.SetPaused(isPaused)
	p.raftSockets.SetPaused(isPaused)
	p.update(func() { p.isPaused = isPaused })
}

// SetDiskDelay makes each sync of the log take this much longer.
func (m *Member) SetDiskDelay(d time.Duration) { m.diskDelay.Store(int64(d)) }

// awaitResume blocks while the process is paused, and reports whether it still runs.
func (p *process) awaitResume() bool {
	return p.await(p.ctx, func() bool { return !p.isPaused }) == nil && p.ctx.Err() == nil
}

// update calls change with mu held, and wakes the callers of await.
func (p *process) update(change func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	change()
	p.changed.Broadcast()
}

// await blocks until the condition holds, ctx is done, or raft stops. It calls the condition with mu held.
func (p *process) await(ctx context.Context, condition func() bool) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	for isFirst := true; !condition(); isFirst = false {
		switch {
		case p.ctx.Err() != nil:
			return raft.ErrStopped
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case isFirst:
			defer context.AfterFunc(ctx, func() { p.update(func() {}) })()
		}
		p.changed.Wait()
	}
	return nil
}
