//go:build !linux

package socket

import "net/netip"

// ownerOf finds nothing: only Linux tells who owns a TCP socket.
func ownerOf(_, _ netip.AddrPort) (uid int, inode uint32) { return -1, 0 }
