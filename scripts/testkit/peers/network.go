package peers

import (
	"context"
	"io"
	"net"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
)

// Network forwards connections to the peer ports of etcd members, and can partition a member.
type Network struct {
	mu          sync.Mutex
	healed      *sync.Cond
	partitioned map[string]bool // by peer URL
}

// NewNetwork forwards connections until ctx is done. The keys of targets are the peer URLs that the
// members advertise. The values are the addresses, host:port, that the members listen on. Peers
// can't use TLS.
func NewNetwork(ctx context.Context, targets map[string]string) (*Network, error) {
	n := &Network{partitioned: map[string]bool{}}
	n.healed = sync.NewCond(&n.mu)
	for peerURL, target := range targets {
		l, err := net.Listen("tcp", strings.TrimPrefix(peerURL, "http://"))
		if err != nil {
			return nil, err
		}
		context.AfterFunc(ctx, func() {
			_ = l.Close()
			n.Heal(peerURL)
		})
		go n.serve(l, peerURL, target)
	}
	return n, nil
}

// Partition stops all data between this member and the others, as if packets were lost.
func (n *Network) Partition(peerURL string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.partitioned[peerURL] = true
}

// Heal ends the partition of a member.
func (n *Network) Heal(peerURL string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.partitioned, peerURL)
	n.healed.Broadcast()
}

func (n *Network) serve(l net.Listener, peerURL, target string) {
	for {
		c, err := l.Accept()
		if err != nil {
			return
		}
		go n.forward(c, peerURL, target)
	}
}

func (n *Network) forward(c net.Conn, peerURL, target string) {
	from := &sender{}
	from.peerURL.Store(new(""))
	forward(&peerConn{c, io.TeeReader(c, from), func() { n.wait(*from.peerURL.Load(), peerURL) }}, target, 0)
}

// sender finds the member that uses a connection. The first request may not name it, because etcd also sends raft
// messages on connections that it has opened for its probes.
type sender struct{ peerURL atomic.Pointer[string] }

var peerURLsField = regexp.MustCompile(`(?i)\r\nX-PeerURLs: ([^\r]+)\r`) // only members send it

func (s *sender) Write(p []byte) (int, error) {
	if *s.peerURL.Load() == "" {
		if field := peerURLsField.FindSubmatch(p); field != nil {
			s.peerURL.Store(new(string(field[1])))
		}
	}
	return len(p), nil
}

// wait blocks while one of the two members is partitioned. If the client isn't a member, client is ""
// and wait returns immediately.
func (n *Network) wait(client, server string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for client != "" && (n.partitioned[client] || n.partitioned[server]) {
		n.healed.Wait()
	}
}

type peerConn struct {
	net.Conn
	reader io.Reader
	wait   func()
}

func (c *peerConn) Read(p []byte) (int, error) {
	n, err := c.reader.Read(p)
	c.wait()
	return n, err
}

func (c *peerConn) Write(p []byte) (int, error) {
	c.wait()
	return c.Conn.Write(p)
}
