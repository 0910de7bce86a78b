//go:build !linux

package ports

import (
	"context"
	"errors"
	"net"
)

// ListenTCP listens on an address. Sharing a port with etcd needs Linux.
func ListenTCP(ctx context.Context, address string, _ bool) (net.Listener, error) {
	var lc net.ListenConfig
	return lc.Listen(ctx, "tcp", address)
}

// attach fails: only Linux can select which socket gets new connections.
func attach(net.Listener, int) error { return errors.New("sharing a port with etcd needs Linux") }

// queued returns 0: only Linux reports the length of the accept queue.
func queued(net.Listener) int { return 0 }

// isOnlyListener returns false: without attach, the answer doesn't matter.
func isOnlyListener(net.Listener) bool { return false }
