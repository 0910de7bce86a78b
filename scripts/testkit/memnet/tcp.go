package memnet

import (
	"syscall"
	"time"
)

// This file is the kernel's side of a connection. Except in timers, the caller must hold Network.mu.

const (
	firstRetransmission = 200 * time.Millisecond // Linux's minimum; it doubles after each loss
	congestionWindow    = 10                     // in segments, on a quiet connection

	// These are the keep-alives of package dial.
	keepAliveIdle, keepAliveInterval = 10 * time.Second, time.Second
	keepAliveCount                   = 15

	errReset = syscall.ECONNRESET
)

// segment is one write, or the end of the stream. It counts as acknowledged when it arrives.
type segment struct {
	data      []byte
	fin, rst  bool
	sent, due time.Time
}

// enqueue passes a segment from the process to its kernel.
func (c *Conn) enqueue(s segment) {
	if c.err == nil {
		c.unsent = append(c.unsent, s)
		c.unread += len(s.data)
		c.transmit()
	}
}

// transmit sends the segments that the process has written, unless it is paused.
func (c *Conn) transmit() {
	if c.process.isPaused {
		return
	}
	now := time.Now()
	for _, s := range c.unsent {
		s.sent, s.due = now, now.Add(c.n.delay(c.process.machine, c.peer.process.machine))
		c.inFlight = append(c.inFlight, s)
	}
	wasIdle := len(c.inFlight) == len(c.unsent)
	c.unsent = c.unsent[:0]
	if wasIdle {
		c.deliver()
	}
}

// deliver passes the segments that are due to the peer, in order, and sets the timer for the next one.
func (c *Conn) deliver() {
	for now := time.Now(); len(c.inFlight) > 0; {
		s := &c.inFlight[0]
		if s.due.After(now) {
			c.delivery.Reset(s.due.Sub(now))
			return
		}
		rtt := 2 * c.n.path(c.process.machine, c.peer.process.machine).Delay
		left := c.userTimeoutStart(rtt).Add(c.process.UserTimeout).Sub(now)
		switch fate := c.fate(); {
		case c.losses > 0 && left <= 0:
			c.abort(syscall.ETIMEDOUT)
		case fate == dropped:
			s.due = now.Add(min(firstRetransmission<<c.losses, left))
			c.losses++
		case fate == refused:
			c.abort(errReset)
		default:
			c.inFlight, c.losses = c.inFlight[1:], 0
			c.acknowledged += uint64(len(s.data))
			c.peer.receive(*s)
		}
	}
	if c.isClosed && len(c.unsent) == 0 {
		c.abort(errReset)
	}
}

// userTimeoutStart returns when TCP_USER_TIMEOUT begins to count: at the first retransmission, which follows a tail loss
// probe. Each write within two round trips postpones that probe, until the congestion window is full. So on a far link,
// clientv3 delays its own timeout by seconds, because it repeats an unanswered renewal every 500 ms.
func (c *Conn) userTimeoutStart(rtt time.Duration) time.Time {
	last := c.inFlight[0].sent
	for _, s := range c.inFlight[:min(len(c.inFlight), congestionWindow)] {
		if s.sent.Sub(last) < 2*rtt {
			last = s.sent
		}
	}
	return last.Add(2 * (firstRetransmission + rtt))
}

// fate decides what happens to the connection's next packet. If it arrives, both ends have heard of each other.
func (c *Conn) fate() fate {
	switch fate := c.n.fate(c.process.machine, c.peer.process.machine); {
	case c.isLost:
		return dropped
	case fate != arrives:
		return fate
	case c.peer.err != nil:
		return refused
	}
	c.heard, c.probes = time.Now(), 0
	c.peer.heard, c.peer.probes = c.heard, 0
	return arrives
}

func (c *Conn) receive(s segment) {
	c.received.Write(s.data)
	switch {
	case s.rst:
		c.abort(errReset)
	case s.fin:
		c.gotFIN = true
	}
	c.notify()
}

// probe sends a keep-alive if the connection has been silent for long enough, and sets the timer for the next one.
func (c *Conn) probe() {
	switch silent := time.Since(c.heard); {
	case c.err != nil:
	case silent < keepAliveIdle || len(c.inFlight) > 0:
		c.keepAlive.Reset(max(keepAliveIdle-silent, keepAliveInterval))
	case c.probes == keepAliveCount:
		c.abort(syscall.ETIMEDOUT)
	default:
		c.probes++
		c.keepAlive.Reset(keepAliveInterval)
		if c.fate() == refused {
			c.abort(errReset)
		}
	}
}

// abort makes the kernel forget the connection, without telling the peer. Data that has arrived can still be read.
func (c *Conn) abort(err error) {
	if c.err != nil {
		return
	}
	c.err, c.unsent, c.inFlight = err, nil, nil
	c.delivery.Stop()
	c.keepAlive.Stop()
	delete(c.n.conns, c)
	c.notify()
}

// notify wakes whoever waits for the connection.
func (c *Conn) notify() {
	c.changed.Broadcast()
	if c.onGone != nil && !c.isClosed && (c.gotFIN || c.err != nil) {
		go c.onGone()
		c.onGone = nil
	}
}

// close sends FIN, or a reset if there is unread data.
func (c *Conn) close() {
	c.isClosed = true
	delete(c.process.open, c)
	if c.resets && c.losses > 0 { // nothing is retransmitted any more
		c.abort(errReset)
	}
	c.enqueue(segment{fin: true, rst: c.resets || c.received.Len() > 0})
	c.notify()
}
