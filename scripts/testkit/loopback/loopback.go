// Package loopback finds unused loopback addresses for tests: [Reserve] finds one, and [Claim] a network with fixed ports.
package loopback

import (
	"context"
	"errors"
	"fmt"
	"net"
	"syscall"
)

// Reserve returns an address, host:port, that refuses connections until somebody listens on it.
// Until ctx is done, the system doesn't assign the port to a process that asks for any free port.
func Reserve(ctx context.Context) (string, error) {
	syscall.ForkLock.RLock()
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0)
	if err == nil {
		syscall.CloseOnExec(fd)
	}
	syscall.ForkLock.RUnlock()
	if err != nil {
		return "", err
	}
	context.AfterFunc(ctx, func() { _ = syscall.Close(fd) })
	err = errors.Join(
		syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1), // as package net does for listeners
		syscall.Bind(fd, &syscall.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}),
	)
	if err != nil {
		return "", err
	}
	name, err := syscall.Getsockname(fd)
	if err != nil {
		return "", err
	}
	return fmt.Sprintf("127.0.0.1:%d", name.(*syscall.SockaddrInet4).Port), nil
}

// Listen listens on an address from [Reserve]. If the listener is closed before ctx is done, the
// address refuses connections, and doesn't pass to another test's server.
func Listen(ctx context.Context) (net.Listener, error) {
	address, err := Reserve(ctx)
	if err != nil {
		return nil, err
	}
	return net.Listen("tcp", address)
}
