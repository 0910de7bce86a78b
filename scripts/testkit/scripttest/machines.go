package scripttest

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"github.com/rogpeppe/go-internal/testscript"
)

// subnet is the beginning of the machines' addresses. It only exists in a script's own namespaces.
const subnet = "10.55.0."

// machine is a network namespace with a directory in the script's directory.
type machine struct {
	name   string // the first argument of "on"
	dir    string
	pid    int      // of the process that holds the namespace
	router *machine // nil unless the machine is behind NAT
}

// machines makes machine 0, which has the bridge, and connects machines 1 to N to it.
func machines(ts *testscript.TestScript, neg bool, args []string) {
	const usage = "machines N"
	check(ts, !neg && len(args) == 1, usage)
	n, err := strconv.Atoi(args[0])
	check(ts, err == nil && n >= 1 && n <= 9, usage)
	all := processesOf(ts)
	if len(all.machines) > 0 || len(all.byName) > 0 {
		ts.Fatalf("use machines only once, and before any process is started")
	}
	for i := 1; i <= addresses; i++ {
		export(ts, fmt.Sprintf("IP%d", i), subnet+strconv.Itoa(i))
	}
	export(ts, "IP0", subnet+"254")
	for i := range n + 1 {
		all.machines = append(all.machines, newMachine(ts, strconv.Itoa(i)))
	}
	all.machines[0].ip(ts, "link set lo up", "link add name eth0 type bridge", "link set eth0 up", "address add "+ts.Getenv("IP0")+"/24 dev eth0")
	for _, m := range all.machines[1:] {
		m.connect(ts, "port"+m.name, ts.Getenv("IP"+m.name))
		m.nft(ts, defaultFirewall)
	}
}

// export sets a variable for the script and for all programs that it starts from now on.
func export(ts *testscript.TestScript, name, value string) {
	ts.Setenv(name, value)
	all := processesOf(ts)
	all.environ = append(all.environ, name+"="+value) // the last value of a variable is used
}

// newMachine starts the process that holds a new network namespace, and makes the machine's directory.
func newMachine(ts *testscript.TestScript, name string) *machine {
	holder := exec.Command("sleep", "infinity")
	holder.Dir = "/" // so it doesn't count as one of the script's processes
	holder.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
	if err := holder.Start(); err != nil {
		ts.Fatalf("make a network namespace, which needs root: %v", err)
	}
	ts.Defer(func() {
		_ = holder.Process.Kill()
		_ = holder.Wait()
	})
	m := &machine{name: name, dir: machineDir(ts.Getenv("WORK"), name), pid: holder.Process.Pid}
	ts.Check(os.MkdirAll(filepath.Join(m.dir, "run"), 0o700))
	ts.Check(os.Symlink(fmt.Sprintf("/proc/%d/ns/net", m.pid), filepath.Join(m.dir, namespaceFile)))
	for _, list := range []string{"client", "user", "login", "member"} {
		m.setFlags(ts, list)
	}
	return m
}

// machineAt returns the machine with a number. Machine 0 isn't accepted.
func machineAt(ts *testscript.TestScript, number string) *machine {
	all := processesOf(ts).machines
	i, err := strconv.Atoi(number)
	if err != nil || i < 1 || i >= len(all) {
		ts.Fatalf("there is no machine %s", number)
	}
	return all[i]
}

// connect gives the machine an interface eth0, whose other end is a port of the bridge.
func (m *machine) connect(ts *testscript.TestScript, port, address string) {
	processesOf(ts).machines[0].ip(ts,
		fmt.Sprintf("link add name %s type veth peer name eth0 netns %d", port, m.pid),
		"link set "+port+" master eth0 up")
	m.ip(ts, "link set lo up", "link set eth0 up", "address add "+address+"/24 dev eth0")
}

// setFlags defines what "on" puts in the place of the argument @list.
func (m *machine) setFlags(ts *testscript.TestScript, list string, flags ...string) {
	ts.Check(os.WriteFile(flagsFile(m.dir, list), []byte(strings.Join(flags, "\n")), 0o600))
}

// on returns a line that runs a program on the machine.
func (m *machine) on(line ...string) []string { return append([]string{"on", m.name}, line...) }

func (m *machine) ip(ts *testscript.TestScript, commands ...string) {
	m.configure(ts, strings.Join(commands, "\n"), "ip", "-batch", "-")
}

func (m *machine) nft(ts *testscript.TestScript, rules string) {
	m.configure(ts, rules, "nft", "-f", "-")
}

// configure runs a program on the machine, with text as its input.
func (m *machine) configure(ts *testscript.TestScript, text string, line ...string) {
	cmd := command(context.Background(), ts, m.on(line...))
	cmd.Stdin = strings.NewReader(text + "\n")
	if out, err := cmd.CombinedOutput(); err != nil {
		ts.Fatalf("%s on machine %s: %v\n%s\n%s", line[0], m.name, err, text, out)
	}
}
