package etcd

import (
	"bytes"
	"errors"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"etcdops/scripts/testkit/needs"
	"etcdops/scripts/testkit/wait"
)

// A connection ends once its listener is closed, whatever the kind of address. A TCP client gets an error, not an end of file.
func TestDisconnectClients(t *testing.T) {
	for _, test := range []struct{ name, network, address, complaint string }{
		{"one address", "tcp", "127.0.0.1:0", "reset"},
		{"all addresses", "tcp", "0.0.0.0:0", "reset"},
		{"IPv6", "tcp", "[::1]:0", "reset"},
		{"unix socket", "unix", filepath.Join(t.TempDir(), "s"), ""},
	} {
		t.Run(test.name, func(t *testing.T) {
			if test.name == "IPv6" {
				needs.IPv6(t)
			}
			closing := listen(t, test.network, test.address)
			client, accepted := connect(t, closing)
			result := readElsewhere(t, client)

			stopHolding(t, new(sync.Mutex), closing, accepted)
			if got := result(); !strings.Contains(got, test.complaint) {
				t.Errorf("the client says %q, want %q", got, test.complaint)
			}
		})
	}
}

// Raft's connections in both directions stay, and so does ours, which may have to transfer the leadership.
func TestDisconnectClientsKeepsOthers(t *testing.T) {
	closing, peerPort := listen(t, "tcp", "127.0.0.1:0"), listen(t, "tcp", "0.0.0.0:0")
	client, accepted := connect(t, closing)
	ours, fromUs := connect(t, closing)
	peer, fromPeer := connect(t, peerPort)
	toPeer, otherPeer := connect(t, listen(t, "tcp", "127.0.0.1:0"))
	result := readElsewhere(t, client)
	readElsewhere(t, peer)

	delay := new(sync.Mutex)
	p := stopHolding(t, delay, closing, accepted, fromUs, peerPort, fromPeer, toPeer)
	result()
	delay.Lock() // all connections at that address have been looked at
	defer delay.Unlock()
	if !isOpen(t, ours) || !isOpen(t, otherPeer) {
		t.Error("our connection, or the one to a peer, was closed")
	}
	now, err := p.sockets()
	if err != nil {
		t.Fatal(err)
	}
	local := fromPeer.LocalAddr().(*net.TCPAddr).AddrPort()
	if at := (address{ip: local.Addr().Unmap(), port: local.Port()}); !now.accepted[at] || !now.hasListener(at, now) {
		t.Errorf("the connection from a peer has no listener in %v", now)
	}
}

// A removed etcd is killed when it has closed its last listener, without the rest of its grace. Until then it may run.
func TestStopRemoved(t *testing.T) {
	peerPort := listen(t, "tcp", "127.0.0.1:0")
	_, fromPeer := connect(t, peerPort)
	cmd := exec.CommandContext(t.Context(), "/bin/sh", "-c", `trap "" TERM; echo; read -r line; exec 3>&-; read -r line`)
	cmd.ExtraFiles = []*os.File{detach(t, peerPort), detach(t, fromPeer)}
	input, inErr := cmd.StdinPipe()
	output, outErr := cmd.StdoutPipe()
	p, err := Start(cmd, os.Stderr)
	if err := errors.Join(inErr, outErr, err); err != nil {
		t.Fatal(err)
	}
	for _, file := range cmd.ExtraFiles {
		file.Close()
	}
	_, _ = output.Read(make([]byte, 1)) // it ignores SIGTERM now
	_, err = p.sockets()
	needs.Check(t, "pidfd_getfd", err)

	go p.StopRemoved(t.Context(), time.Hour)
	time.Sleep(10 * listenerInterval)
	if _, err := input.Write([]byte("\n")); err != nil {
		t.Fatal("it was killed with an open listener:", err)
	}
	wait.Until(t, "it is killed", func() bool { return !p.IsRunning() })
}

// etcd may listen at one port both on localhost and on all addresses, and closes those listeners one after another.
func TestTwoListenersAtOnePort(t *testing.T) {
	one, all := addressOf(&unix.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}, Port: 2379}, nil), addressOf(&unix.SockaddrInet6{Port: 2379}, nil)
	before := sockets{listening: map[address]bool{one: true, all: true}}
	for open, want := range map[address]bool{one: true, all: false} {
		if got := (sockets{listening: map[address]bool{open: true}}).hasListener(one, before); got != want {
			t.Errorf("with only %v open, hasListener is %v", open, got)
		}
	}
}

func listen(t *testing.T, network, address string) net.Listener {
	t.Helper()
	l, err := new(net.ListenConfig).Listen(t.Context(), network, address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return l
}

// connect returns both ends of a new connection.
func connect(t *testing.T, l net.Listener) (dialed, accepted net.Conn) {
	t.Helper()
	to := strings.Replace(l.Addr().String(), "[::]", "127.0.0.1", 1)
	dialed, err := new(net.Dialer).DialContext(t.Context(), l.Addr().Network(), to)
	if err == nil {
		accepted, err = l.Accept()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { dialed.Close(); accepted.Close() })
	return dialed, accepted
}

// detach turns a listener or a connection into a file for another process, and closes the original.
func detach(t *testing.T, socket any) *os.File {
	t.Helper()
	s := socket.(interface {
		File() (*os.File, error)
		Close() error
	})
	defer s.Close()
	file, err := s.File()
	if err != nil {
		t.Fatal(err)
	}
	return file
}

// readElsewhere moves a connection to a process that reads it. result waits for its end, and returns the error message.
func readElsewhere(t *testing.T, c net.Conn) (result func() string) {
	t.Helper()
	file := detach(t, c)
	defer file.Close()
	if err := syscall.SetNonblock(int(file.Fd()), false); err != nil {
		t.Fatal(err)
	}
	var complaint bytes.Buffer
	cmd := exec.CommandContext(t.Context(), "cat")
	cmd.Stdin, cmd.Env = file, []string{"LC_ALL=C"}
	p, err := Start(cmd, &complaint)
	if err != nil {
		t.Fatal(err)
	}
	return func() string {
		wait.Until(t, "the client is disconnected", func() bool { return !p.IsRunning() })
		return complaint.String()
	}
}

// stopHolding moves sockets to a process that stands in for etcd, calls DisconnectClients, and makes it close the first one.
func stopHolding(t *testing.T, delay *sync.Mutex, sockets ...any) *Process {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "/bin/sh", "-c", "read -r line; exec 3>&-; read -r line")
	for _, socket := range sockets {
		file := detach(t, socket)
		cmd.ExtraFiles = append(cmd.ExtraFiles, file)
	}
	input, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	p, err := Start(cmd, os.Stderr)
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range cmd.ExtraFiles {
		file.Close()
	}
	needs.Check(t, "pidfd_getfd", p.DisconnectClients(time.Millisecond, delay))
	if _, err := input.Write([]byte("\n")); err != nil {
		t.Fatal(err)
	}
	return p
}

// isOpen reports whether the other end of a connection is still there.
func isOpen(t *testing.T, c net.Conn) bool {
	t.Helper()
	_, err := c.Write([]byte{0})
	return err == nil
}
