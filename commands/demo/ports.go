package demo

import (
	"context"
	"fmt"
	"net"
)

// reservePorts returns n loopback addresses, host:port, to listen on. Until ctx is done, the system gives none of them
// to a program that asks for any free port: not before a member listens there, and not while it is down.
func reservePorts(ctx context.Context, n int) ([]string, error) {
	var addrs []string
	for range n {
		addr, err := reservePort(ctx)
		if err != nil {
			return nil, fmt.Errorf("find a free port: %w", err)
		}
		addrs = append(addrs, addr)
	}
	return addrs, nil
}

// reservePort keeps a port in use with an accepted connection. A server can still listen there, because package net
// sets SO_REUSEADDR. A socket that is only bound would allow that on Linux, but not on macOS.
func reservePort(ctx context.Context) (string, error) {
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return "", err
	}
	defer l.Close()
	dialed, err := new(net.Dialer).DialContext(ctx, "tcp", l.Addr().String())
	if err != nil {
		return "", err
	}
	context.AfterFunc(ctx, func() { _ = dialed.Close() })
	accepted, err := l.Accept()
	if err != nil {
		return "", err
	}
	context.AfterFunc(ctx, func() { _ = accepted.Close() })
	return l.Addr().String(), nil
}
