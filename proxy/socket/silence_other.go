//go:build !linux

package socket

import "time"

// silence returns 0: only on Linux does the proxy ask the kernel what the peer has acknowledged.
func (c *Conn) silence() (silent time.Duration, owes bool) { return 0, false }

// unsent returns false, for the same reason.
func (c *Conn) unsent() bool { return false }

func (c *Conn) acknowledged() uint64 { return 0 }
