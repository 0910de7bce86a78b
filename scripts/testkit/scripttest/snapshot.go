package scripttest

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/prometheus/procfs"
	"github.com/rogpeppe/go-internal/testscript"
)

// snapshot records everything that the undo of a promotion must restore: a line for each member,
// file, process and listening socket, sorted.
func snapshot(ts *testscript.TestScript, neg bool, args []string) {
	check(ts, !neg && len(args) >= 2, "snapshot FILE [user=NAME:PASSWORD] [but=GLOB]... DIR...")
	var user string
	var but, lines []string
	for _, arg := range args[1:] {
		switch name, value, _ := strings.Cut(arg, "="); name {
		case "user":
			user = value
		case "but":
			but = append(but, value)
		default:
			lines = append(lines, fileLines(ts, arg, but)...)
		}
	}
	lines = slices.Concat(lines, memberLines(ts, user), processLines(ts))
	slices.Sort(lines)
	ts.Check(os.WriteFile(ts.MkAbs(args[0]), []byte(strings.Join(lines, "\n")+"\n"), 0o600))
}

func memberLines(ts *testscript.TestScript, user string) []string {
	args := []string{"member", "list"}
	if user != "" {
		args = append(args, "--user", user)
	}
	stdout, stderr, err := etcdctl(ts, ts.Getenv("MEMBERS"), find(ts, "m1").member.tls, args...)
	if err != nil {
		ts.Fatalf("member list: %v %s", err, stderr)
	}
	return strings.Split(strings.TrimSpace(stdout), "\n")
}

// fileLines lists the names, modes and owners of files, but not their content.
func fileLines(ts *testscript.TestScript, dir string, but []string) []string {
	// etcd leaves .touch behind if it is killed while it checks its write permission.
	line := []string{"find", dir, "!", "-name", ".touch", "-printf", "file %p %M %U:%G\\n"}
	for _, path := range but {
		line = slices.Insert(line, 2, "!", "-path", path)
	}
	stdout, stderr, err := output(ts, line)
	if err != nil {
		ts.Fatalf("find %s: %v %s", dir, err, stderr)
	}
	return strings.Split(strings.TrimSpace(stdout), "\n")
}

// processLines lists the processes that are running in the script's directory, and their listening sockets.
func processLines(ts *testscript.TestScript) []string {
	listening := listeningSockets(ts)
	work, err := filepath.EvalSymlinks(ts.Getenv("WORK"))
	ts.Check(err)
	var lines []string
	for _, p := range processesIn(work) {
		words, err := p.CmdLine()
		stat, statErr := p.Stat()
		if err != nil || statErr != nil || len(words) == 0 {
			continue // the process has exited
		}
		words[0] = filepath.Base(words[0])
		which := fmt.Sprintf(" pid=%d started=%d", p.PID, stat.Starttime)
		lines = append(lines, "process "+strings.Join(words, " ")+which)
		targets, _ := p.FileDescriptorTargets()
		for _, target := range targets {
			if socket := listening[target]; socket != "" {
				lines = append(lines, "listens "+socket+" "+strings.Join(words[:min(len(words), 3)], " ")+which)
			}
		}
	}
	return lines
}

func processesIn(dir string) []procfs.Proc {
	all, _ := procfs.AllProcs()
	return slices.DeleteFunc(all, func(p procfs.Proc) bool {
		cwd, err := p.Cwd()
		cwd = strings.TrimSuffix(cwd, " (deleted)")
		return err != nil || cwd != dir && !strings.HasPrefix(cwd, dir+"/")
	})
}

func killLeftovers(dir string) {
	eventually(func() bool {
		leftovers := processesIn(dir)
		for _, p := range leftovers {
			if p.PID != os.Getpid() {
				_ = syscall.Kill(p.PID, syscall.SIGKILL)
			}
		}
		return len(leftovers) == 0
	})
}

// listeningSockets maps the names of sockets in /proc/PID/fd to their addresses.
func listeningSockets(ts *testscript.TestScript) map[string]string {
	found := map[string]string{}
	addListeningSockets(ts, found, "/proc/self")
	for _, m := range processesOf(ts).machines {
		addListeningSockets(ts, found, fmt.Sprintf("/proc/%d", m.pid))
	}
	return found
}

// addListeningSockets adds the sockets in the network namespace of the process with the directory dir.
func addListeningSockets(ts *testscript.TestScript, found map[string]string, dir string) {
	const (
		tcpListen  = 0x0a    // TCP_LISTEN in the kernel's include/net/tcp_states.h
		unixListen = 1 << 16 // __SO_ACCEPTCON in include/uapi/linux/net.h
	)
	proc, err := procfs.NewFS(dir)
	ts.Check(err)
	for _, table := range []func() (procfs.NetTCP, error){proc.NetTCP, proc.NetTCP6} {
		sockets, err := table()
		ts.Check(err)
		for _, s := range sockets {
			if s.St == tcpListen {
				found[fmt.Sprintf("socket:[%d]", s.Inode)] = fmt.Sprintf("tcp %s:%d", s.LocalAddr, s.LocalPort)
			}
		}
	}
	sockets, err := proc.NetUNIX()
	ts.Check(err)
	for _, s := range sockets.Rows {
		if s.Flags&unixListen != 0 {
			// Only the last part of the path is comparable, because the rest may contain the number
			// of a file descriptor: see datadir.ListenSocket.
			name := filepath.Base(s.Path)
			if strings.HasPrefix(s.Path, "@etcdops/") { // the last part is the process ID
				name = "@etcdops"
			}
			found[fmt.Sprintf("socket:[%d]", s.Inode)] = "unix " + name
		}
	}
}
