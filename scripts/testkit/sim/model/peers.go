package model

import (
	"bufio"
	"context"
	"encoding/json"
	"net"
	"net/http"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/encoding/protodelim"

	"etcdops/discover/clock"
	"etcdops/discover/member"
	"etcdops/scripts/testkit/memnet"
)

// These are the limits of etcd's streams between members (server/etcdserver/api/rafthttp).
const (
	streamTimeout = 5 * time.Second
	dialTimeout   = 2 * time.Second
	dialPause     = 100 * time.Millisecond
	outboxSize    = 4096
)

// connectRaft keeps a stream to each other member, and accepts theirs.
func (p *process) connectRaft() {
	p.raftSockets.UserTimeout = streamTimeout
	p.outboxes = map[uint64]chan *raftpb.Message{}
	for _, other := range p.cluster.Members {
		if other != p.Member {
			outbox := make(chan *raftpb.Message, outboxSize)
			p.outboxes[other.ID] = outbox
			go p.keepStream(other, outbox)
		}
	}
	l := p.raftSockets.Listen(raftPort)
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			go p.readStream(c)
		}
	}()
}

func (p *process) send(messages []*raftpb.Message) {
	for _, message := range messages {
		select {
		case p.outboxes[message.GetTo()] <- message:
		default:
		}
	}
}

// keepStream loses the messages that are sent while there is no connection.
func (p *process) keepStream(to *Member, outbox <-chan *raftpb.Message) {
	for pause := time.Duration(0); !to.isRemoved.Load() && clock.Sleep(p.ctx, pause) == nil; pause = dialPause {
		c, err := p.raftSockets.Dial(p.ctx, "tcp", to.address(raftPort), dialTimeout)
		for len(outbox) > 0 {
			<-outbox
		}
		if err == nil {
			p.writeStream(c.(*memnet.Conn), outbox)
		}
		p.node.ReportUnreachable(to.ID)
	}
}

func (p *process) writeStream(c *memnet.Conn, outbox <-chan *raftpb.Message) {
	defer c.Close()
	ctx, cancel := context.WithCancel(p.ctx)
	defer cancel()
	c.NotifyGone(cancel)
	for w := bufio.NewWriter(c); w.Flush() == nil; {
		select {
		case message := <-outbox:
			_, _ = protodelim.MarshalTo(w, message) // Flush returns the error
		case <-ctx.Done():
			return
		}
	}
}

func (p *process) readStream(c net.Conn) {
	defer c.Close()
	for r := bufio.NewReader(c); ; {
		message := &raftpb.Message{}
		switch {
		case protodelim.UnmarshalFrom(r, message) != nil:
			return
		case message.GetType() == raftpb.MsgProp: // it blocks while there is no leader
			go p.node.Step(p.ctx, message)
		default:
			_ = p.node.Step(p.ctx, message)
		}
	}
}

// servePeers answers at the peer URL.
func (p *process) servePeers() {
	p.peerClient = &http.Client{Transport: &http.Transport{DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
		return p.sockets.Dial(ctx, network, address, dialTimeout)
	}}}
	routes := http.NewServeMux()
	routes.HandleFunc("/leases/{id}", p.serveRenewal)
	routes.HandleFunc("/members", func(w http.ResponseWriter, _ *http.Request) {
		var list []member.Member
		for _, m := range p.cluster.Voters() {
			list = append(list, member.Member{ID: member.MemberID(m.ID), Name: m.Name, PeerURLs: []string{m.PeerURL()}, ClientURLs: []string{m.ClientURL()}})
		}
		_ = json.NewEncoder(w).Encode(list)
	})
	go http.Serve(p.sockets.Listen(peerPort), routes)
}
