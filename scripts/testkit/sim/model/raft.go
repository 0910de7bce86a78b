package model

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"log"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"etcdops/discover/clock"
)

const (
	electionTicks  = 10
	syncTime       = time.Millisecond
	readIndexRetry = 500 * time.Millisecond
)

func (p *process) startRaft() {
	p.node = raft.RestartNode(&raft.Config{
		ID: p.ID, ElectionTick: electionTicks, HeartbeatTick: 1, CheckQuorum: true, PreVote: true, MaxSizePerMsg: 1 << 20, MaxInflightMsgs: 512,
		Storage: p.log, Applied: p.store.applied, Logger: &raft.DefaultLogger{Logger: log.New(io.Discard, "", 0)},
	})
	state, _, _ := p.log.InitialState()
	p.term.Store(state.GetTerm())
	p.connectRaft()
	p.tasks.Go(p.run)
	p.tasks.Go(p.serveReads)
}

func (p *process) stopRaft() {
	p.update(p.cancel)
	p.node.Stop()
}

func (p *process) leads() bool { return p.leader.Load() == p.ID }

// run drives raft. As in etcd, a slow disk also delays the ticks.
func (p *process) run() {
	clock := time.NewTimer(p.untilTick())
	for ticks, withoutLeader := 0, 0; p.awaitResume(); {
		select {
		case <-p.ctx.Done():
		case ready := <-p.node.Ready():
			p.handle(ready)
		case <-clock.C:
			clock.Reset(p.untilTick())
			p.node.Tick()
			p.expireLeases()
			if ticks++; ticks%electionTicks == 0 {
				withoutLeader = p.monitorLeader(withoutLeader)
			}
		}
	}
}

// untilTick gives each member its own phase. Clocks that tick at the very same time would split many votes.
func (p *process) untilTick() time.Duration {
	c, now := p.cluster, time.Now().UnixNano()
	from, period := max(now, c.quietUntil.Load()), int64(c.heartbeat())
	return time.Duration(from - now + period - (from+period*int64(p.ID)/int64(c.Size))%period)
}

// monitorLeader ends the streams that need a leader if there has been none three times in a row. It returns the new
// count (server/etcdserver/api/v3rpc/interceptor.go).
func (p *process) monitorLeader(withoutLeader int) int {
	if p.leader.Load() != 0 {
		return 0
	}
	if withoutLeader++; withoutLeader >= 3 {
		p.update(func() {
			p.loseLeader()
			p.leaderLost, p.loseLeader = context.WithCancel(context.Background())
		})
	}
	return withoutLeader
}

// handle stores, sends and applies what raft has produced. A leader sends while it writes to its disk.
func (p *process) handle(ready raft.Ready) {
	if !raft.IsEmptyHardState(ready.HardState) {
		p.term.Store(ready.HardState.GetTerm())
	}
	if ready.SoftState != nil {
		p.follow(ready.Lead)
	}
	if p.leads() {
		p.send(ready.Messages)
	}
	if ready.MustSync && (clock.Sleep(p.ctx, syncTime+time.Duration(p.diskDelay.Load())) != nil || !p.awaitResume()) {
		return
	}
	check(p.log.Append(ready.Entries))
	if !raft.IsEmptyHardState(ready.HardState) {
		check(p.log.SetHardState(ready.HardState))
	}
	if !p.leads() {
		p.send(ready.Messages)
	}
	for _, entry := range ready.CommittedEntries {
		p.apply(entry)
	}
	for _, read := range ready.ReadStates {
		p.update(func() { p.answer(binary.BigEndian.Uint64(read.RequestCtx), read.Index) })
	}
	p.node.Advance()
}

// follow records who leads, or 0.
func (p *process) follow(leader uint64) {
	switch {
	case p.leader.Swap(leader) == leader:
		return
	case leader == 0:
		p.cluster.Logf(p.Name, "has no leader")
		return
	case leader == p.ID:
		p.cluster.Logf(p.Name, "leads in term %d", p.term.Load())
	}
	p.update(func() {
		p.leaderChanges++
		p.leaderChangedAt = time.Now()
		for id := range p.store.leases {
			p.extendLease(id, p.cluster.ElectionTimeout)
		}
	})
}

func (p *process) apply(entry *raftpb.Entry) {
	request := &pb.InternalRaftRequest{}
	if entry.GetType() == raftpb.EntryConfChange {
		change := &raftpb.ConfChange{}
		check(proto.Unmarshal(entry.GetData(), change))
		if voters := p.node.ApplyConfChange(change); len(voters.GetVoters()) > 0 { // otherwise, raft has stopped
			_, _ = p.log.CreateSnapshot(entry.GetIndex(), voters, nil) // a restart reads the voters from there
		}
		p.cluster.Members[change.GetNodeId()-1].leave()
	} else {
		check(proto.Unmarshal(entry.GetData(), request))
	}
	p.update(func() {
		if p.ctx.Err() == nil {
			p.store.applied = entry.GetIndex()
			p.answer(request.GetID(), p.execute(request))
		}
	})
}

// answer keeps the result of a request, if it is open at this member. The caller must hold mu.
func (p *process) answer(id uint64, result any) {
	if _, isOpen := p.results[id]; isOpen {
		p.results[id] = result
	}
}

// open returns the ID for a new request.
func (p *process) open() (id uint64, end func()) {
	id = p.cluster.lastRequest.Add(1)
	p.update(func() { p.results[id] = nil })
	return id, func() { p.update(func() { delete(p.results, id) }) }
}

// limit adds etcd's time limit to a request.
func (p *process) limit(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeoutCause(ctx, p.cluster.requestTimeout(), rpctypes.ErrGRPCTimeout)
}

// propose returns the response once this member has applied the request. If a follower's proposal is lost on its way,
// nobody tells it.
func propose[Response any](ctx context.Context, p *process, request *pb.InternalRaftRequest) (response *Response, err error) {
	ctx, cancel := p.limit(ctx)
	defer cancel()
	id, end := p.open()
	defer end()
	request.ID = id
	data, err := proto.Marshal(request)
	check(err)
	if err := p.node.Propose(ctx, data); err != nil {
		return nil, cmp.Or(context.Cause(ctx), err)
	}
	err = p.await(ctx, func() (ok bool) { response, ok = p.results[id].(*Response); return ok })
	return response, err
}

// catchUp blocks until the member has applied all that was committed before the call. As in etcd, a read waits for those
// that the member has already begun, and so doesn't get their errors (server/etcdserver/v3_server.go, linearizableReadLoop).
func (p *process) catchUp(ctx context.Context) error {
	ctx, cancel := p.limit(ctx)
	defer cancel()
	var batch *readBatch
	p.update(func() {
		if p.nextReads == nil {
			p.nextReads = &readBatch{}
		}
		batch = p.nextReads
	})
	if err := p.await(ctx, func() bool { return batch.isDone }); errors.Is(err, raft.ErrStopped) {
		return rpctypes.ErrGRPCStopped
	} else if err != nil {
		return err
	}
	return batch.err
}

// readBatch is the reads that share one question to the leader.
type readBatch struct {
	isDone bool
	err    error
}

func (p *process) serveReads() {
	for p.await(p.ctx, func() bool { return p.nextReads != nil }) == nil && p.ctx.Err() == nil {
		var batch *readBatch
		p.update(func() { batch, p.nextReads = p.nextReads, nil })
		err := p.readIndex()
		p.update(func() { batch.isDone, batch.err = true, err })
	}
}

func (p *process) readIndex() error {
	ctx, cancel := p.limit(context.Background())
	defer cancel()
	id, end := p.open()
	defer end()
	var changes int
	p.update(func() { changes = p.leaderChanges })
	var index uint64
	for hasIndex, hasChanged := false, false; !hasIndex; {
		if err := p.node.ReadIndex(ctx, binary.BigEndian.AppendUint64(nil, id)); err != nil || ctx.Err() != nil || p.ctx.Err() != nil {
			return cmp.Or(context.Cause(ctx), rpctypes.ErrGRPCStopped)
		}
		attempt, cancel := context.WithTimeout(ctx, readIndexRetry)
		_ = p.await(attempt, func() bool {
			index, hasIndex = p.results[id].(uint64)
			hasChanged = p.leaderChanges != changes
			return hasIndex || hasChanged
		})
		cancel()
		if hasChanged {
			return rpctypes.ErrGRPCLeaderChanged
		}
	}
	return p.await(ctx, func() bool { return p.store.applied >= index })
}
