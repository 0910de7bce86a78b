package clients

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/procfs"

	"etcdops/discover/datadir"
	"etcdops/discover/quote"
	"etcdops/proxy/socket"
)

const (
	likelyLimit = 32      // processes
	cacheLimit  = 100_000 // connections, and sockets
	// Searches may take searchBurst at once, and half of the time in the long run, so that they don't hold up the
	// records.
	searchBurst = 500 * time.Millisecond
)

// Programs finds the process at the other end of a connection: see proc(5). Only root sees the sockets
// of other users' processes.
type Programs struct {
	dir       string
	processes map[int]bool   // the process IDs in the last listing
	likely    []int          // the processes that have started or connected lately, the latest first
	owners    map[uint32]int // process IDs by the inodes of their sockets
	clients   map[socket.Peer]*Client
	users     map[int]string
	busyUntil time.Time // the rate limit of searches: each one adds twice its duration; see searchBurst
}

// NewPrograms reads the sockets of all processes in a directory such as /proc.
func NewPrograms(dir string) *Programs {
	p := &Programs{dir: dir, owners: map[uint32]int{}, clients: map[socket.Peer]*Client{}, users: map[int]string{}}
	for _, pid := range p.list() {
		p.read(pid)
	}
	return p
}

// Connected finds the program of a new connection at once, because the program may be about to close the connection.
func (p *Programs) Connected(peer *socket.Peer) {
	delete(p.clients, *peer) // another program may have had its process ID
	p.Client(peer)
}

// Client returns the client at the other end of a connection.
func (p *Programs) Client(peer *socket.Peer) *Client {
	if c := p.clients[*peer]; c != nil {
		return c
	}
	if len(p.clients) >= cacheLimit {
		clear(p.clients)
	}

	c, pid, isFinal := remoteClient(peer), peer.PID, true
	if peer.Inode != 0 {
		pid, isFinal = p.owner(peer)
	}

	if peer.UID >= 0 {
		if p.users[peer.UID] == "" {
			p.users[peer.UID] = quote.Key(datadir.UserName(peer.UID))
		}
		local := Client{UID: new(peer.UID), User: p.users[peer.UID], Program: p.name(pid)}
		if local.Program != "" {
			local.PID = pid
			p.readOrigin(&local)
		}
		c = local.named()
	}

	if isFinal {
		p.clients[*peer] = c
	}
	return c
}

// owner returns the process that has a socket, or 0. isFinal is false if a later search may still find the process.
func (p *Programs) owner(peer *socket.Peer) (pid int, isFinal bool) {
	began, self := time.Now(), os.Geteuid()
	switch pid = p.owners[peer.Inode]; {
	case pid != 0 || (self != 0 && peer.UID != self):
		return pid, true
	case p.busyUntil.Sub(began) > 2*searchBurst:
		return 0, false
	case p.busyUntil.Before(began):
		p.busyUntil = began
	}

	pid = p.search(peer)
	p.busyUntil = p.busyUntil.Add(2 * time.Since(began))
	return pid, true
}

// search reads one process after another, the likely ones first. It gives up as soon as the socket is closed, so that
// the search for the next socket doesn't come too late as well.
func (p *Programs) search(peer *socket.Peer) int {
	const checkEvery = 8 // processes
	if peer.HasClosed() {
		return 0
	}
	if len(p.owners) >= cacheLimit {
		clear(p.owners)
	}

	all := p.list()
	slices.Reverse(all) // the kernel's threads last
	for i, pid := range slices.Concat(p.likely, all) {
		p.read(pid)
		if p.owners[peer.Inode] != 0 {
			p.prefer(pid)
			return pid
		} else if i%checkEvery == 0 && peer.HasClosed() {
			break
		}
	}
	return 0
}

// list returns all processes, and adds the new ones to p.likely.
func (p *Programs) list() (pids []int) {
	now := make(map[int]bool, len(p.processes))
	var all procfs.Procs
	if table, err := procfs.NewFS(p.dir); err == nil {
		all, _ = table.AllProcs()
	}

	for _, process := range all {
		pid := process.PID
		pids, now[pid] = append(pids, pid), true
		if !p.processes[pid] {
			p.prefer(pid)
		}
	}

	p.processes = now
	p.likely = slices.DeleteFunc(p.likely, func(pid int) bool { return !now[pid] })
	return pids
}

func (p *Programs) prefer(pid int) {
	p.likely = slices.Insert(slices.DeleteFunc(p.likely, func(other int) bool { return other == pid }), 0, pid)
	p.likely = p.likely[:min(len(p.likely), likelyLimit)]
}

// read adds the sockets of a process to owners. A socket that several processes share keeps its first owner.
func (p *Programs) read(pid int) {
	for _, target := range datadir.OpenFiles(p.dir, pid) {
		if number, ok := strings.CutPrefix(target, "socket:["); ok {
			if inode, _ := strconv.ParseUint(strings.TrimSuffix(number, "]"), 10, 32); p.owners[uint32(inode)] == 0 {
				p.owners[uint32(inode)] = pid
			}
		}
	}
}

func (p *Programs) path(pid int, name string) string {
	return filepath.Join(p.dir, strconv.Itoa(pid), name)
}

var (
	interpreter = regexp.MustCompile(`^(python|pypy|node|ruby|perl|php)[\d.]*$`)
	// script matches the arguments of an interpreter, but not code in an argument, which may contain secrets.
	script = regexp.MustCompile(`^[^\0]*\0(?:-[BIOmsSu]+\0|--[\w-]+(?:=[^\0]*)?\0)*(?:(?:[^\0\s-][^\0\s]*)?/)?(\w[\w.-]*)\0`)
	shell  = regexp.MustCompile(`^(ba|da|a|k|z)?sh$`)
	// shellScript is like script, for a shell.
	shellScript = regexp.MustCompile(`^[^\0]*\0(?:-[eux]+\0)*(?:(?:[^\0\s-][^\0\s]*)?/)?(\w[\w.-]*)\0`)
	// codeOption matches the long options of node and php after which no script follows.
	codeOption = regexp.MustCompile(`\0--(?:eval|print|run|process-(?:begin|code|end))[=\0]`)
)

const (
	maxCommLen = 15 // the kernel cuts a process's name there
	maxNameLen = 30
)

// name returns the name of a process, or of the script that it interprets. It is "" if the process has ended.
func (p *Programs) name(pid int) string {
	comm, err := datadir.ReadKernelFile(p.path(pid, "comm"))
	if err != nil {
		return ""
	}
	name := strings.TrimSuffix(string(comm), "\n")
	if len(name) == maxCommLen || interpreter.MatchString(name) || shell.MatchString(name) {
		args, _ := datadir.ReadKernelFile(p.path(pid, "cmdline"))
		first, _, _ := strings.Cut(string(args), "\x00")
		if file := script.FindSubmatch(args); file != nil && interpreter.MatchString(name) && !codeOption.Match(file[0]) {
			name = string(file[1])
		} else if file := shellScript.FindSubmatch(args); file != nil && shell.MatchString(name) {
			name = string(file[1])
		} else if whole := filepath.Base(first); strings.HasPrefix(whole, name) {
			name = whole
		}
	}
	return quote.Key(name[:min(len(name), maxNameLen)])
}
