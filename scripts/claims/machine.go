//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"runtime"
	"strings"

	"golang.org/x/sys/unix"
)

// network is a bridge with machines. Each seed has its own, so all seeds use the same addresses.
type network struct {
	bridge   *machine
	machines []*machine
}

// machine is a network namespace with an address and a firewall.
type machine struct {
	address   string
	namespace *os.File
}

func newNetwork(ctx context.Context) (*network, error) {
	bridge, err := newMachine("")
	if err != nil {
		return nil, err
	}
	if err := bridge.ip(ctx, "link add name lan type bridge", "link set dev lan up"); err != nil {
		return nil, errors.Join(err, bridge.namespace.Close())
	}
	return &network{bridge: bridge}, nil
}

// add connects a new machine to the bridge. The first one has the address 10.77.0.1, and so on.
func (n *network) add(ctx context.Context) (*machine, error) {
	number := len(n.machines) + 1
	m, err := newMachine(fmt.Sprintf("10.77.0.%d", number))
	if err != nil {
		return nil, err
	}
	n.machines = append(n.machines, m)
	err = n.bridge.ip(ctx,
		fmt.Sprintf("link add name port%d type veth peer name eth0 netns /proc/%d/fd/%d", number, os.Getpid(), m.namespace.Fd()),
		fmt.Sprintf("link set dev port%d master lan up", number))
	if err != nil {
		return nil, err
	}
	if err := m.ip(ctx, "link set dev lo up", "link set dev eth0 up", "address add "+m.address+"/24 dev eth0"); err != nil {
		return nil, err
	}
	return m, m.configure(ctx, emptyFirewall, "nft", "-f", "-")
}

// close lets the kernel delete the namespaces when their processes have ended.
func (n *network) close() {
	for _, m := range n.machines {
		m.namespace.Close()
	}
	n.bridge.namespace.Close()
}

func newMachine(address string) (*machine, error) {
	m := &machine{address: address}
	err := onOwnThread(func() (err error) {
		if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
			return fmt.Errorf("make a network namespace: %w", err)
		}
		m.namespace, err = os.Open("/proc/thread-self/ns/net")
		return err
	})
	return m, err
}

// do calls f on the machine. Sockets and processes that f creates stay there.
func (m *machine) do(f func() error) error {
	return onOwnThread(func() error {
		if err := unix.Setns(int(m.namespace.Fd()), unix.CLONE_NEWNET); err != nil {
			return fmt.Errorf("enter a network namespace: %w", err)
		}
		return f()
	})
}

// onOwnThread calls f on a thread that ends afterwards, so f may change its namespace.
func onOwnThread(f func() error) error {
	done := make(chan error)
	go func() {
		runtime.LockOSThread()
		done <- f()
	}()
	return <-done
}

// dial opens a connection from the machine to an IP address with a port.
func (m *machine) dial(ctx context.Context, address string) (conn net.Conn, err error) {
	err = m.do(func() (err error) {
		conn, err = new(net.Dialer).DialContext(ctx, "tcp", address)
		return err
	})
	return conn, err
}

func (m *machine) ip(ctx context.Context, commands ...string) error {
	return m.configure(ctx, strings.Join(commands, "\n"), "ip", "-batch", "-")
}

// configure runs a program on the machine, with text as its input.
func (m *machine) configure(ctx context.Context, text, program string, args ...string) error {
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Stdin = strings.NewReader(text + "\n")
	return m.do(func() error {
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("%s %q: %w: %s", program, text, err, out)
		}
		return nil
	})
}
