package loopback

import (
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"syscall"

	"github.com/prometheus/procfs"
)

// Network is a network 127.N.0.0/16 in which only this process and its children listen.
type Network struct {
	N     int
	locks []net.Listener
}

// ErrTaken means that a program listens at a port on all addresses, and so in every Network.
var ErrTaken = errors.New("another program listens there on all addresses, and would get our requests")

// Claim returns an unused Network in which the ports are free. Until Close, it listens at these ports of 127.N.0.1, so
// that no program can begin to listen there on all addresses. If one already does, the error is [ErrTaken].
func Claim(ports ...int) (*Network, error) {
	n, err := unusedNetwork()
	if err != nil {
		return nil, err
	}
	for _, port := range slices.Compact(slices.Sorted(slices.Values(ports))) {
		l, err := net.Listen("tcp", fmt.Sprintf("127.%d.0.1:%d", n.N, port))
		if errors.Is(err, syscall.EADDRINUSE) {
			err = fmt.Errorf("can't use port %d: %w", port, ErrTaken)
		}
		if err != nil {
			n.Close()
			return nil, err
		}
		n.locks = append(n.locks, l)
	}
	return n, nil
}

// Close releases the network.
func (n *Network) Close() {
	for _, l := range slices.Backward(n.locks) {
		_ = l.Close()
	}
}

// unusedNetwork locks a network in which nobody listens, against other tests.
func unusedNetwork() (*Network, error) {
	const tcpListen = 0x0a // TCP_LISTEN in the kernel's include/net/tcp_states.h
	proc, err := procfs.NewDefaultFS()
	if err != nil {
		return nil, err
	}
	sockets, err := proc.NetTCP()
	if err != nil {
		return nil, err
	}
	var used [256]bool
	for _, s := range sockets {
		if s.St == tcpListen && s.LocalAddr.IsLoopback() {
			used[s.LocalAddr.To4()[1]] = true
		}
	}
	for i := range 250 {
		n := 1 + (os.Getpid()+i)%250
		if used[n] {
			continue
		}
		if lock, err := net.Listen("unix", fmt.Sprintf("@test-network-127.%d", n)); err == nil {
			return &Network{n, []net.Listener{lock}}, nil
		}
	}
	return nil, errors.New("no loopback network is free")
}
