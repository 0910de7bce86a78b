package memnet

import (
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// pair is a connection from machine a to machine b.
type pair struct {
	*Network
	a, b           *Machine
	client, server *Conn
}

func connect(t *testing.T) pair {
	t.Helper()
	n := New(1, time.Millisecond)
	a, b := n.Machine("192.0.2.1"), n.Machine("192.0.2.2")
	l := b.Start().Listen(80)
	client, err := a.Start().DialAddress(t.Context(), "192.0.2.2:80")
	if err != nil {
		t.Fatal(err)
	}
	server, _ := l.Accept()
	return pair{n, a, b, client.(*Conn), server.(*Conn)}
}

func (p pair) set(to Path) { p.Change(p.a, p.b, func(path *Path) { *path = to }) }

// After each fault, the client sends a byte to an echo server, and then dials again.
func TestFaults(t *testing.T) {
	const s = time.Second
	for name, test := range map[string]struct {
		fault      func(pair)
		read, dial error
		took       time.Duration // for the read, rounded down to seconds
	}{
		"none":          {fault: func(pair) {}},
		"delay":         {func(p pair) { p.set(Path{Delay: s}) }, nil, os.ErrDeadlineExceeded, 2 * s},
		"refusal":       {func(p pair) { p.set(Path{Refuses: true}) }, syscall.ECONNRESET, syscall.ECONNREFUSED, 0},
		"silence":       {func(p pair) { p.set(Path{Silent: true}) }, syscall.ETIMEDOUT, os.ErrDeadlineExceeded, 25 * s},
		"loss for 2 s":  {func(p pair) { p.set(Path{Loss: 1}); time.AfterFunc(2*s, func() { p.set(Path{}) }) }, nil, nil, 3 * s},
		"lost":          {func(p pair) { p.LoseConnections(p.b, p.a) }, syscall.ETIMEDOUT, nil, 25 * s},
		"reset":         {func(p pair) { p.ResetConnections(p.b, p.a) }, syscall.ECONNRESET, nil, 0},
		"kill":          {func(p pair) { p.server.process.Kill() }, io.EOF, syscall.ECONNREFUSED, 0},
		"pause":         {func(p pair) { p.server.process.SetPaused(true) }, os.ErrDeadlineExceeded, nil, 60 * s},
		"reboot in 5 s": {func(p pair) { p.b.PowerOff(); p.server.process.Kill(); time.AfterFunc(5*s, p.b.PowerOn) }, syscall.ECONNRESET, syscall.ECONNREFUSED, 6 * s},
	} {
		synctest.Test(t, func(t *testing.T) {
			p := connect(t)
			defer p.server.Close()
			go func() { _, _ = io.Copy(p.server, p.server) }()
			test.fault(p)
			began := time.Now()
			_ = p.client.SetDeadline(began.Add(time.Minute))
			_, _ = p.client.Write([]byte("x"))
			_, read := p.client.Read(make([]byte, 1))
			took := time.Since(began).Truncate(s)
			_, dial := p.a.Start().Dial(t.Context(), "tcp", "192.0.2.2:80", s)
			if !errors.Is(read, test.read) || took != test.took || !errors.Is(dial, test.dial) {
				t.Errorf("%s: read: %v after %v; dial: %v", name, read, took, dial)
			}
		})
	}
}

func TestKeepAlivesFindDeadMachine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := connect(t)
		p.b.PowerOff()
		time.Sleep(12 * time.Second)
		if silent, owes := p.client.Silence(); silent != 12*time.Second || !owes {
			t.Errorf("got %v, %v", silent, owes)
		}
		if _, err := p.client.Read(make([]byte, 1)); !errors.Is(err, syscall.ETIMEDOUT) {
			t.Error(err)
		}
	})
}

func TestFullBuffer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := connect(t)
		size := p.client.process.Buffer
		_ = p.client.SetWriteDeadline(time.Now().Add(time.Second))
		if n, err := p.client.Write(make([]byte, 2*size)); n != size || !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("wrote %d bytes: %v", n, err)
		}
		_ = p.client.SetWriteDeadline(time.Time{})
		go func() { _, _ = p.client.Write(make([]byte, 2*size)); _ = p.client.Close() }()
		if all, err := io.ReadAll(p.server); len(all) != 3*size || err != nil {
			t.Errorf("read %d bytes: %v", len(all), err)
		}
		if err := p.client.Close(); !errors.Is(err, net.ErrClosed) {
			t.Error(err)
		}
	})
}
