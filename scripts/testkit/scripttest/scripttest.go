package scripttest

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"etcdops/scripts/testkit/confine"
	"etcdops/scripts/testkit/faststart/onecore"
	"etcdops/scripts/testkit/scripttest/session"
	"etcdops/scripts/testkit/watchdog"
)

const (
	timeout   = time.Minute            // how long a script waits for a condition
	pause     = 50 * time.Millisecond  // between two checks of a condition
	longPause = 800 * time.Millisecond // maximum between two runs of a program; each costs 15 ms of CPU
)

// RetriedVariable is set in the environment of commands that "until" repeats.
const RetriedVariable = "RETRIED"

// Environment variables of the tests that affect every script.
const (
	// etcdopsVariable is the path of a different etcdops to test, for example one built with the
	// race detector. It must be a test binary like this one.
	etcdopsVariable = "ETCDOPS"
	// etcdsVariable is the path of a directory with other versions of etcd: 3.5/etcd and so on.
	etcdsVariable = "ETCDS"
	// releasesVariable is the path of a directory with test binaries of the releases: ba54547/etcdops and so on.
	releasesVariable = "RELEASES"
	// resultsVariable is the path of a directory in which scripts can leave files for scripts/verify to print.
	resultsVariable = "RESULTS"
)

var commands = map[string]func(ts *testscript.TestScript, neg bool, args []string){
	"start": start, "startmany": startMany, "again": again, "restart": restart, "signal": signal, "exited": exited, "pid": pid,
	"until": until, "untillog": untilLog, "publicdir": publicDir, "needs": need,
	"cluster": cluster, "join": join, "healthy": healthy, "advertise": advertise, "partition": partition, "heal": heal, "leader": leader, "auth": auth,
	"snapshot": snapshot, "picture": picture,
	"unit":     unit,
	"machines": machines, "firewall": firewall, "nat": nat, "address": address, "certificate": certificate, "new-ca": newCA,
}

// Main runs the tests of m. If the binary was started under the name of a program, Main runs that program
// instead. No process of a script outlives the tests: see package watchdog.
func Main(m *testing.M, programs map[string]func(args []string) error) {
	// A script waits for timers most of the time, so it takes about seven to keep a core busy. The
	// -parallel flag overrides this.
	if err := flag.Set("test.parallel", strconv.Itoa(min(7*onecore.Normal, 48))); err != nil {
		panic(err)
	}
	programs["nobody"] = func(args []string) error { return nobody(programs, args) }
	programs["running"], programs["damage"] = running, damage
	programs["tear"] = tear
	programs["on"] = on
	programs["terminal"], programs["follow"] = terminal, follow
	mains := map[string]func(){}
	for name, main := range programs {
		mains[name] = func() {
			args := os.Args[1:]
			if name != "on" && outsideMachines() { // on the host, it would send packets to the host's network
				main, args = on, slices.Concat([]string{"0"}, os.Args)
			}
			if os.Getenv(machineVariable) == "" && !isInBox() {
				confine.Connections()
			}
			if err := main(args); err != nil {
				fmt.Fprintf(os.Stderr, "%s: %v\n", name, err)
				os.Exit(1)
			}
		}
	}
	if mains[filepath.Base(os.Args[0])] == nil {
		runtime.GOMAXPROCS(onecore.Normal)
		prepareProcess()
		setTimerSlack()
		watchdog.Start()
	}
	testscript.Main(m, mains)
}

func params(file string, update bool, environ ...string) testscript.Params {
	return testscript.Params{
		Files: []string{file}, Cmds: commands, UpdateScripts: update, RequireExplicitExec: true, RequireUniqueNames: true,
		Setup: func(env *testscript.Env) error {
			env.Vars = append(env.Vars, environ...)
			env.Values[updateKey{}] = update
			return setUp(env)
		},
		// The condition [VAR=VALUE] is true if "#each" has set VAR to VALUE.
		Condition: func(condition string) (bool, error) {
			name, _, _ := strings.Cut(condition, "=")
			known := slices.ContainsFunc(environ, func(v string) bool { return strings.HasPrefix(v, name+"=") })
			if !known {
				return false, fmt.Errorf("unknown condition %s", condition)
			}
			return slices.Contains(environ, condition), nil
		},
	}
}

func setUp(env *testscript.Env) error {
	env.Values[testKey{}] = env.T()
	root, err := os.Getwd()
	if err != nil {
		return err
	}
	run := filepath.Join(env.WorkDir, "run")
	for name, value := range map[string]string{
		"XDG_RUNTIME_DIR": run, "NO_COLOR": "1", "GORACE": "atexit_sleep_ms=0 log_path=" + filepath.Join(env.WorkDir, "data-race"),
		"DOCS": filepath.Join(root, "docs"), "REQUESTS": filepath.Join(root, "testdata", "requests"),
		"DATA_DIRS": filepath.Join(root, "testdata", "data-dirs"), "HOSTIP": confine.HostIP(), session.Variable: session.ID(),
		"GODEBUG": "memprofilerate=0", // a test binary would record a heap profile
	} {
		env.Setenv(name, value)
	}
	for _, name := range []string{etcdsVariable, releasesVariable, resultsVariable} {
		if dir := os.Getenv(name); dir != "" {
			env.Setenv(name, dir)
		}
	}
	if etcdops := os.Getenv(etcdopsVariable); etcdops != "" {
		env.Setenv("PATH", filepath.Dir(etcdops)+string(filepath.ListSeparator)+env.Getenv("PATH"))
	}
	p := &processes{environ: slices.Clone(env.Vars), byName: map[string]*process{}}
	env.Values[processesKey{}] = p
	work, err := filepath.EvalSymlinks(env.WorkDir)
	if err != nil {
		return err
	}
	env.Defer(func() {
		p.killAll()
		killLeftovers(work)
		races, _ := filepath.Glob(filepath.Join(env.WorkDir, "data-race.*"))
		for _, race := range races {
			report, _ := os.ReadFile(race)
			env.T().Fatal(string(report))
		}
		if t, ok := env.T().(interface{ Failed() bool }); ok && t.Failed() {
			env.T().Log(p.tails())
		}
	})
	return os.Mkdir(run, 0o700)
}
