//go:build !linux

package socket

import "time"

// Silence returns 0: only on Linux does the proxy ask the kernel what the peer has acknowledged.
func (c *Conn) Silence() (silent time.Duration, owes bool) { return 0, false }

// Unsent returns false, for the same reason.
func (c *Conn) Unsent() bool { return false }
