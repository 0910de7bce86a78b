// Package memnet is a TCP network in memory, for tests under testing/synctest. Call [New], add each machine with
// [Network.Machine], and start a [Process] there, which listens and dials. [Network.Change] sets the delay, loss,
// refusal or silence between two machines.
//
// It models what a program sees of Linux's TCP: full buffers, half-closed connections, resets, retransmission with
// backoff, keep-alives and the user timeout. A [Conn] implements socket.Simulated, so the relays can use it.
package memnet

import (
	"math/rand/v2"
	"net"
	"sync"
	"time"
)

// Path is the way between two machines, in both directions. The zero value delivers everything at once.
type Path struct {
	Delay   time.Duration // in one direction; up to a quarter is added at random
	Loss    float64       // the share of the packets that are lost, and sent again later
	Refuses bool          // a firewall answers each packet with a reset
	Silent  bool          // all packets are lost
}

// Network connects machines. All methods in this package may be called concurrently.
type Network struct {
	mu        sync.Mutex // guards all machines, processes, listeners and connections, too
	random    *rand.Rand
	usual     Path
	paths     map[[2]*Machine]Path
	machines  map[string]*Machine  // by IP address
	listeners map[string]*Listener // by host:port
	conns     map[*Conn]bool       // those that a kernel still knows
	lastPort  int
}

// New returns a network without machines, on which packets have this delay.
func New(seed uint64, delay time.Duration) *Network {
	return &Network{
		random: rand.New(rand.NewPCG(seed, 0)), usual: Path{Delay: delay}, paths: map[[2]*Machine]Path{},
		machines: map[string]*Machine{}, listeners: map[string]*Listener{}, conns: map[*Conn]bool{}, lastPort: 10000,
	}
}

// Machine is a host with one IP address.
type Machine struct {
	n     *Network
	ip    net.IP
	isOff bool
}

// Machine returns the machine with this IP address, and adds it if it is new.
func (n *Network) Machine(ip string) *Machine {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.machines[ip] == nil {
		n.machines[ip] = &Machine{n: n, ip: net.ParseIP(ip)}
	}
	return n.machines[ip]
}

// IP returns the machine's address.
func (m *Machine) IP() string { return m.ip.String() }

// PowerOff makes the machine forget its connections without telling their peers. It is silent until PowerOn.
func (m *Machine) PowerOff() {
	m.n.mu.Lock()
	defer m.n.mu.Unlock()
	m.isOff = true
	for c := range m.n.conns {
		if c.process.machine == m {
			c.abort(net.ErrClosed)
		}
	}
}

// PowerOn makes the machine answer again. It resets the connections that it has forgotten when they send something.
func (m *Machine) PowerOn() {
	m.n.mu.Lock()
	defer m.n.mu.Unlock()
	m.isOff = false
}

// Change edits the path between two machines. That affects open connections, too.
func (n *Network) Change(a, b *Machine, edit func(*Path)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	p := n.path(a, b)
	edit(&p)
	n.paths[[2]*Machine{a, b}], n.paths[[2]*Machine{b, a}] = p, p
}

// LoseConnections makes the open connections between two machines silent, as a NAT does that forgets them. New
// connections work.
func (n *Network) LoseConnections(a, b *Machine) {
	n.eachConn(a, b, func(c *Conn) { c.isLost, c.peer.isLost = true, true })
}

// LoseConnectionsTo is like LoseConnections, for the connections to one host:port.
func (n *Network) LoseConnectionsTo(address string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for c := range n.conns {
		if c.addr.String() == address {
			c.isLost, c.peer.isLost = true, true
		}
	}
}

// ResetConnections ends the open connections between two machines with a reset at both ends.
func (n *Network) ResetConnections(a, b *Machine) {
	n.eachConn(a, b, func(c *Conn) { c.abort(errReset); c.peer.abort(errReset) })
}

func (n *Network) eachConn(a, b *Machine, f func(*Conn)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for c := range n.conns {
		if c.process.machine == a && c.peer.process.machine == b {
			f(c)
		}
	}
}

func (n *Network) path(a, b *Machine) Path {
	if p, ok := n.paths[[2]*Machine{a, b}]; ok {
		return p
	}
	return n.usual
}

// delay returns the time for one packet.
func (n *Network) delay(a, b *Machine) time.Duration {
	minDelay := n.path(a, b).Delay
	return minDelay + time.Duration(n.random.Int64N(int64(minDelay/4)+1))
}

// fate is what happens to a packet.
type fate int

const (
	arrives fate = iota
	dropped
	refused
)

// fate decides what happens to the next packet. b is nil for an address that no machine has.
func (n *Network) fate(a, b *Machine) fate {
	switch p := n.path(a, b); {
	case b == nil, a.isOff, b.isOff, p.Silent, p.Loss > 0 && n.random.Float64() < p.Loss:
		return dropped
	case p.Refuses:
		return refused
	}
	return arrives
}
