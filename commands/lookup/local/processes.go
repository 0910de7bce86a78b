package local

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/prometheus/procfs"

	"etcdops/commands/control"
	"etcdops/discover/datadir"
)

// processTable finds the agents that can't register, such as those of services with User=. Any user can
// give a process any name and any open files. Only its user and its control group are reliable.
type processTable struct {
	dir      string
	all      procfs.Procs
	isHidden bool
}

func readProcessTable(dir string) *processTable {
	t := &processTable{dir: dir}
	if dir == "" {
		return t
	}
	if fs, err := procfs.NewFS(dir); err == nil {
		t.all, _ = fs.AllProcs()
	}
	_, err := datadir.ReadKernelFile(filepath.Join(dir, "1", "cmdline")) // fails with hidepid=
	t.isHidden = err != nil
	return t
}

// process is a process that looks like an agent.
type process struct {
	pid, uid   int
	args       []string
	isAgent    bool   // its lock or its command line shows that; otherwise it may be another program, such as sudo
	unit       string // the service that root has set up for it, or ""
	dataDir    string // the one that it has locked; "" if there is none, or if this user can't see it
	hasDataDir bool   // dataDir is the same directory for this process
}

// agents returns the processes in this network namespace that may be agents.
func (t *processTable) agents() (agents []*process) {
	for _, proc := range t.all {
		args, _ := proc.CmdLine()
		line, dir := strings.Join(args, " ")+" ", filepath.Join(t.dir, strconv.Itoa(proc.PID))
		if !agentCommand.MatchString(line) || !sameFile(dir+"/net/dev", "/proc/self/net/dev") {
			continue
		}
		p := &process{pid: proc.PID, uid: userOf(proc), args: args}
		p.dataDir, p.hasDataDir = t.lockedDataDir(proc.PID)
		isStarting := strings.Contains(filepath.Base(args[0]), "etcdops") && (slices.Index(args, "start") == 1 || strings.Contains(line, " proxy start "))
		p.isAgent = p.dataDir != "" || isStarting
		if p.uid >= 0 {
			p.unit = t.unitOf(proc, p.uid)
			agents = append(agents, p)
		}
	}
	return agents
}

var agentCommand = regexp.MustCompile(` (start|demo) `)

// userOf returns the effective user of a process, or -1 if it has exited.
func userOf(proc procfs.Proc) int {
	status, err := proc.NewStatus()
	if err != nil {
		return -1
	}
	return int(status.UIDs[1])
}

// lockedDataDir returns the data directory whose lock file is open in a process, and reports whether that
// path is valid here.
func (t *processTable) lockedDataDir(pid int) (dataDir string, isValid bool) {
	for link, path := range datadir.OpenFiles(t.dir, pid) {
		if dataDir, found := strings.CutSuffix(path, "/"+datadir.StateDir+"/lock"); found {
			return dataDir, sameFile(link, path)
		}
	}
	return "", false
}

// unitOf returns the active service whose main process is the given one, or a shell that has started it. So a
// job doesn't count as the service that runs jobs, such as cron.service.
func (t *processTable) unitOf(proc procfs.Proc, uid int) string {
	group := controlGroup(proc)
	unit := systemService(group)
	own, err := proc.Stat()
	if unit == "" || err != nil || (uid != 0 && t.isHidden) {
		return ""
	}
	if _, err := os.Lstat("/run/systemd/units/invocation:" + unit); err != nil { // systemd deletes it when the unit stops
		return ""
	}

	// The main process is the oldest one in the service's group.
	for _, other := range t.all {
		stat, err := other.Stat()
		isOlder := err == nil && (stat.Starttime < own.Starttime || other.PID == own.PPID)
		if !isOlder || controlGroup(other) != group {
			continue
		}
		isParentShell := other.PID == own.PPID && userOf(other) == uid && isShell(other)
		if !isParentShell {
			return ""
		}
	}
	return unit
}

func isShell(proc procfs.Proc) bool {
	args, _ := proc.CmdLine() // for a script, the first one is its interpreter
	return len(args) > 0 && slices.Contains([]string{"sh", "bash", "dash"}, filepath.Base(args[0]))
}

// systemService returns the service that a control group belongs to, or "" if a user can make such a group.
func systemService(group string) string {
	if !serviceGroup.MatchString(group) || strings.HasPrefix(group, "/user.slice/") {
		return ""
	}
	return filepath.Base(group)
}

var serviceGroup = regexp.MustCompile(`^(/[^/]+\.slice)+/[^/]+\.service$`)

// controlGroup returns the control group in which systemd has put a process: cgroups(7).
func controlGroup(proc procfs.Proc) (path string) {
	groups, _ := proc.Cgroups()
	for _, group := range groups {
		if group.HierarchyID == 0 && group.Path != "/" { // cgroup v2
			return group.Path
		} else if slices.Contains(group.Controllers, "name=systemd") {
			path = group.Path
		}
	}
	return path
}

// registration returns what is known about the process without asking it.
func (p *process) registration() *control.Registration {
	r := &control.Registration{PID: p.pid, DataDir: p.dataDir, Unit: p.unit, UID: p.uid}
	for i, arg := range p.args {
		if name, dir, hasValue := strings.Cut(arg, "="); r.DataDir == "" && strings.TrimLeft(name, "-") == "data-dir" {
			if !hasValue && i+1 < len(p.args) {
				dir = p.args[i+1]
			}
			if filepath.IsAbs(dir) {
				r.DataDir = dir
			}
		}
	}
	return r
}

// contact completes r as far as this user may ask the process, and reports whether that is an agent.
func (p *process) contact(ctx context.Context, r *foundAgent) bool {
	self := os.Geteuid()
	switch {
	case p.dataDir != "" && !p.hasDataDir: // it holds an agent's lock, at a path that leads elsewhere from here
		r.skipReason = inContainer
		return true
	case p.uid != 0 && p.uid != self && p.unit == "": // it isn't trusted, so it isn't asked
		r.skipReason = otherUser
		return p.isAgent
	}

	// The process is this user's, root's or a service's. An agent that has started holds its lock, which only its own user
	// and root can see, and announces itself to everybody.
	hasStarted := p.dataDir != "" || r.ReadAnnouncement(ctx)
	r.Forbidden = p.uid != self && self != 0
	switch {
	case r.Forbidden && !hasStarted:
		r.skipReason = silent
	case !r.Forbidden:
		r.Control = control.Socket(r.DataDir)
		if !hasStarted || !r.Ask(ctx) {
			r.skipReason = notStarted
		}
	}
	return hasStarted || p.isAgent
}
