package socket

import (
	"net"
	"net/netip"
	"strconv"

	"github.com/tailscale/peercred"
)

// Peer is what the kernel knows about the other end of a connection.
type Peer struct {
	Address string // host and port; "" for a unix socket
	UID     int    // -1 unless the peer is on this machine
	PID     int    // the ID of the process that has connected to a unix socket, or 0
	Inode   uint32 // the inode of the peer's TCP socket, as in /proc/PID/fd, or 0
	To      string // the host and port that the peer's socket is connected to; set only with Inode
}

// HasClosed reports whether the peer's TCP socket is no longer open in any process. Any process in the same network
// namespace may ask.
func (p *Peer) HasClosed() bool {
	from, err := netip.ParseAddrPort(p.Address)
	to, err2 := netip.ParseAddrPort(p.To)
	if err != nil || err2 != nil {
		return false
	}
	_, inode := ownerOf(from, to)
	return inode != p.Inode
}

// Peer returns the other end of the connection. The first call asks the kernel, and must come
// before the peer closes the connection.
func (c *Conn) Peer() *Peer {
	if p := c.peer.Load(); p != nil {
		return p
	}

	p := &Peer{UID: -1}
	if remote, ok := c.RemoteAddr().(*net.TCPAddr); ok {
		p.Address = remote.String()
		if local := c.LocalAddr().(*net.TCPAddr); remote.IP.IsLoopback() || remote.IP.Equal(local.IP) {
			if p.UID, p.Inode = ownerOf(remote.AddrPort(), local.AddrPort()); p.Inode != 0 {
				p.To = local.String()
			}
		}
	} else if creds, err := peercred.Get(c.Conn); err == nil {
		user, _ := creds.UserID()
		if uid, err := strconv.Atoi(user); err == nil {
			p.UID = uid
		}
		p.PID, _ = creds.PID()
	}

	c.peer.CompareAndSwap(nil, p)
	return c.peer.Load()
}
