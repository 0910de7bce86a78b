package scripttest

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/rogpeppe/go-internal/testscript"

	"etcdops/scripts/testkit/certs"
)

type processes struct {
	environ []string // of all processes; "env" in a script doesn't change it
	byName  map[string]*process

	machines []*machine       // by number; empty if the script has no machines
	ca       *certs.Authority // nil until a certificate is needed
}

type processesKey struct{}

type process struct {
	line []string // VAR=VALUE..., the program and its arguments
	cmd  *exec.Cmd
	log  string
	done chan struct{}

	member *member // nil if the process isn't a member
}

func processesOf(ts *testscript.TestScript) *processes {
	return ts.Value(processesKey{}).(*processes)
}

func find(ts *testscript.TestScript, name string) *process {
	found := processesOf(ts).byName[name]
	if found == nil {
		ts.Fatalf("no process is named %s", name)
	}
	return found
}

func (p *processes) killAll() {
	for _, one := range p.byName {
		_ = one.cmd.Process.Kill()
	}
	for _, one := range p.byName { // a traced process may only end after its tracer
		<-one.done
	}
}

func (p *processes) tails() string {
	const count = 12
	var text strings.Builder
	for name, one := range p.byName {
		lines := strings.Split(strings.TrimSpace(one.output()), "\n")
		fmt.Fprintf(&text, "-- %s.log --\n%s\n", name, strings.Join(lines[max(0, len(lines)-count):], "\n"))
	}
	return text.String()
}

func check(ts *testscript.TestScript, ok bool, usage string) {
	if !ok {
		ts.Fatalf("usage: %s", usage)
	}
}

func start(ts *testscript.TestScript, neg bool, args []string) {
	check(ts, !neg && len(args) >= 2, "start NAME [VAR=VALUE...] CMD [ARG...]")
	run(ts, args[0], args[1:], nil)
}

func startMany(ts *testscript.TestScript, neg bool, args []string) {
	check(ts, !neg && len(args) >= 4, "startmany N NAME FIRST CMD [ARG...]")
	count, err := strconv.Atoi(args[0])
	ts.Check(err)
	first, err := strconv.Atoi(args[2])
	ts.Check(err)
	for n := range count {
		fill := strings.NewReplacer("%n", strconv.Itoa(n+1), "%ip", ts.Getenv(fmt.Sprintf("IP%d", first+n)))
		var line []string
		for _, word := range args[3:] {
			line = append(line, fill.Replace(word))
		}
		run(ts, fmt.Sprintf("%s%d", args[1], n+1), line, nil)
	}
}

func again(ts *testscript.TestScript, neg bool, args []string) {
	check(ts, !neg && len(args) >= 1, "again NAME [VAR=VALUE...]")
	old := find(ts, args[0])
	program := slices.IndexFunc(old.line, func(word string) bool { return !strings.Contains(word, "=") })
	run(ts, args[0], slices.Insert(slices.Clone(old.line), program, args[1:]...), old.member) // the last value of a variable is used
}

func restart(ts *testscript.TestScript, neg bool, args []string) {
	check(ts, !neg && len(args) >= 1, "restart NAME...")
	for _, name := range args {
		ts.Check(find(ts, name).cmd.Process.Signal(syscall.SIGTERM))
	}
	for _, name := range args {
		find(ts, name).wait(ts)
	}
	for _, name := range args {
		again(ts, false, []string{name})
	}
}

func run(ts *testscript.TestScript, name string, line []string, m *member) {
	p := &process{line: line, log: ts.MkAbs(name + ".log"), done: make(chan struct{}), member: m}
	log, err := os.OpenFile(p.log, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	ts.Check(err)
	defer log.Close()
	p.cmd = command(context.Background(), ts, line)
	p.cmd.Stdout, p.cmd.Stderr = log, log
	all := processesOf(ts)
	if old := all.byName[name]; old != nil && !old.ended() {
		ts.Fatalf("%s is still running", name)
	}
	ts.Check(p.cmd.Start())
	go func() {
		_ = p.cmd.Wait()
		close(p.done)
	}()
	all.byName[name] = p
}

// command returns the command for a line: VAR=VALUE..., a program and its arguments.
func command(ctx context.Context, ts *testscript.TestScript, line []string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "env", line...) // env replaces itself with the program
	// Linux divides the CPU equally between sessions: sched(7), autogroup. In one session, all members and
	// proxies together would get as much as one busy program in another terminal.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	cmd.Dir, cmd.Env = ts.MkAbs("."), processesOf(ts).environ
	return cmd
}

var signals = map[string]syscall.Signal{
	"INT": syscall.SIGINT, "TERM": syscall.SIGTERM, "HUP": syscall.SIGHUP,
	"KILL": syscall.SIGKILL, "STOP": syscall.SIGSTOP, "CONT": syscall.SIGCONT,
}

func signal(ts *testscript.TestScript, neg bool, args []string) {
	check(ts, !neg && len(args) == 2 && signals[args[1]] != 0, "signal NAME INT|TERM|HUP|KILL|STOP|CONT")
	p := find(ts, args[0])
	ts.Check(p.cmd.Process.Signal(signals[args[1]]))
	if args[1] == "KILL" {
		<-p.done
	}
	if args[1] == "STOP" && !eventually(p.suspended) {
		ts.Fatalf("%s is still running after %v", args[0], timeout)
	}
}

// stoppedState matches the status of a thread that has stopped. Under strace, the state is "t".
var stoppedState = regexp.MustCompile(`\nState:\t[Tt]`)

// suspended reports whether no thread of the process runs. Linux gives SIGSTOP to one thread, and the others keep
// answering requests until that one gets CPU time.
func (p *process) suspended() bool {
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/status", p.cmd.Process.Pid))
	return !slices.ContainsFunc(threads, func(file string) bool {
		status, err := os.ReadFile(file)
		return err == nil && !stoppedState.Match(status)
	})
}

func exited(ts *testscript.TestScript, neg bool, args []string) {
	check(ts, !neg && len(args) == 2, "exited NAME CODE")
	p := find(ts, args[0])
	p.wait(ts)
	got := strconv.Itoa(p.cmd.ProcessState.ExitCode())
	if got == "-1" {
		got = "signal"
	}
	if got != args[1] {
		ts.Fatalf("%s exited with %s, want %s\n%s", args[0], got, args[1], p.output())
	}
}

func (p *process) wait(ts *testscript.TestScript) {
	if !eventually(p.ended) {
		ts.Fatalf("%s is still running after %v\n%s", strings.Join(p.line, " "), timeout, p.output())
	}
}

func (p *process) ended() bool {
	select {
	case <-p.done:
		return true
	default:
		return false
	}
}

func (p *process) output() string {
	log, _ := os.ReadFile(p.log)
	return string(log)
}

func pid(ts *testscript.TestScript, neg bool, args []string) {
	check(ts, !neg && len(args) == 2, "pid NAME VAR")
	ts.Setenv(args[1], strconv.Itoa(find(ts, args[0]).cmd.Process.Pid))
}

func publicDir(ts *testscript.TestScript, neg bool, args []string) {
	check(ts, !neg && len(args) == 1, "publicdir VAR")
	dir, err := os.MkdirTemp("/tmp", "etcdops-script-")
	ts.Check(err)
	ts.Defer(func() {
		killLeftovers(dir)
		_ = os.RemoveAll(dir)
	})
	ts.Check(os.Chmod(dir, 0o755))
	ts.Setenv(args[0], dir)
}
