package clients

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"etcdops/proxy/socket"
)

// addProcess adds a process to a fake /proc, and returns its connection. Spaces separate the arguments.
func addProcess(t *testing.T, proc string, pid int, comm, args string) socket.Peer {
	t.Helper()
	dir := fmt.Sprint(proc, "/", pid)
	if err := errors.Join(
		os.MkdirAll(dir+"/fd", 0o700),
		os.WriteFile(dir+"/comm", []byte(comm+"\n"), 0o600),
		os.WriteFile(dir+"/cmdline", []byte(strings.ReplaceAll(args+" ", " ", "\x00")), 0o600),
		os.Symlink(fmt.Sprintf("socket:[%d]", pid+1000), dir+"/fd/3"),
	); err != nil {
		t.Fatal(err)
	}
	return socket.Peer{Address: "127.0.0.1:1", UID: os.Geteuid(), Inode: uint32(pid + 1000)}
}

func TestProgramNames(t *testing.T) {
	for _, c := range []struct{ comm, args, want string }{
		{"confd", "/bin/confd --password secret", "confd"},
		{"python3", "python3 /usr/bin/patroni secret", "patroni"},
		{"python3.12", "python3.12 -u -m app.main", "app.main"},
		{"node", "node --max-old-space-size=64 --no-warnings server.js", "server.js"},
		{"python3", "python3", "python3"},
		{"python3", "python3 - secret", "python3"},
		{"python3", "python3 -c secret", "python3"},
		{"python3", "python3 -uc secret", "python3"},
		{"python3", "python3 -cput()#a/secret", "python3"},
		{"perl", "perl -e secret", "perl"},
		{"node", "node --eval put()//secret", "node"},
		{"node", "node --no-warnings --print secret", "node"},
		{"node", "node --eval=put() secret", "node"},
		{"php", "php --run put();//secret", "php"},
		{"kube-controller", "/bin/kube-controller-manager -v", "kube-controller-manager"},
		{"fifteen-letters", "other", "fifteen-letters"},
		{strings.Repeat("x", 15), strings.Repeat("x", 99), strings.Repeat("x", maxNameLen)},
		{"a\x1b[2J\n\xff", "a", `a\x1b[2J\n\xff`},
	} {
		proc := t.TempDir()
		peer := addProcess(t, proc, 7, c.comm, c.args)
		if got := NewPrograms(proc).Client(&peer); got.Name != c.want+", pid 7" {
			t.Errorf("%q: got %q, want %q", c.args, got.Name, c.want)
		}
	}
}

func TestClients(t *testing.T) {
	proc := t.TempDir()
	p := NewPrograms(proc)
	short := addProcess(t, proc, 8, "etcdctl", "etcdctl")
	addProcess(t, proc, 9, "confd", "confd")
	p.Connected(&short)
	os.RemoveAll(proc + "/8")
	for peer, want := range map[socket.Peer]string{
		short:                             "etcdctl, pid 8",
		{UID: 5, PID: 9}:                  "confd, pid 9",
		{UID: 5, PID: 10}:                 "uid 5",
		{UID: 5, Inode: 1}:                "uid 5",
		{UID: -1}:                         "unix socket",
		{UID: -1, Address: "[fd00::1]:2"}: "fd00::1",
	} {
		if got := p.Client(&peer); got.Name != want || !got.is(want) {
			t.Errorf("%+v: got %q, want %q", peer, got.Name, want)
		}
	}
}

// A daemon that opens a connection for each request is older than many other processes.
func TestConnectionOfOldProgram(t *testing.T) {
	proc := t.TempDir()
	p := NewPrograms(proc)
	peer := addProcess(t, proc, 7, "poller", "poller")
	p.list()
	for pid := range 2 * likelyLimit {
		addProcess(t, proc, 100+pid, "other", "other")
	}
	p.Connected(&peer)
	os.Remove(proc + "/7/fd/3")
	if got := p.Client(&peer); got.Name != "poller, pid 7" {
		t.Errorf("got %q", got.Name)
	}
}

func TestReusedProcessID(t *testing.T) {
	proc, peer := t.TempDir(), socket.Peer{PID: 7}
	p := NewPrograms(proc)
	for _, name := range []string{"first", "second"} {
		os.RemoveAll(proc + "/7")
		addProcess(t, proc, 7, name, name)
		if p.Connected(&peer); p.Client(&peer).Program != name {
			t.Errorf("got %q, want %s", p.Client(&peer).Name, name)
		}
	}
}
