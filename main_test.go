package main

import (
	"context"
	"flag"
	"net"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	boltcommand "go.etcd.io/bbolt/cmd/bbolt/command"
	"go.etcd.io/etcd/server/v3/etcdmain"
	"go.etcd.io/etcd/server/v3/storage/wal"

	"etcdops/commands"
	"etcdops/commands/agent"
	"etcdops/commands/builtin"
	"etcdops/scripts/testkit/certs"
	"etcdops/scripts/testkit/clients"
	"etcdops/scripts/testkit/faststart"
	"etcdops/scripts/testkit/hostile"
	"etcdops/scripts/testkit/load"
	"etcdops/scripts/testkit/peers"
	"etcdops/scripts/testkit/requests"
	"etcdops/scripts/testkit/scripttest"
)

var (
	scripts = flag.String("scripts", "testdata/script", "directory of scripts")
	update  = flag.Bool("update", false, "update the expected output in the scripts")
)

// TestMain lets this test binary run as each of the programs that the scripts start.
func TestMain(m *testing.M) {
	// etcd allocates two log files when it starts. With the default size of 64 MB, they would fill the
	// scripts' directory in memory, which also takes much CPU time.
	wal.SegmentSizeBytes = 1 << 20
	scripttest.Main(m, map[string]func(args []string) error{
		"etcdops": etcdops,
		"etcd":    etcd,
		"etcdctl": etcdctl,
		"etcdutl": tool,
		"bbolt":   bbolt,

		"certs":    certs.Main,
		"http":     clients.HTTP,
		"grpc":     clients.GRPC,
		"proof":    clients.Proof,
		"fill":     clients.Fill,
		"alarm":    clients.Alarm,
		"steady":   clients.Steady,
		"load":     load.Main,
		"hostile":  hostile.Main,
		"compare":  requests.CompareMain,
		"readonly": requests.ReadonlyMain,
		"forward":  peers.Forward,
		"gateway":  peers.Gateway,
		"hold":     peers.Hold,
		"dns":      peers.DNS,
		"notified": peers.Notified,
	})
}

// TestScripts runs the scripts; see scripts/testkit/scripttest for their commands.
func TestScripts(t *testing.T) {
	if testing.Short() {
		t.Skip("the scripts run etcd")
	}
	scripttest.Run(t, *scripts, *update)
}

// etcdops runs etcdops with these additional variables for scripts:
//
//	NAME_SERVER        host:port to ask instead of the system's name server
//	PROC_DIR           instead of /proc, to find proxies that aren't registered
//	ROOT_DIR           instead of /, to find the files of this machine's etcd
//	SERVICE_DATA_DIR   instead of /var/lib/etcdops
//	STDIN_IS_TERMINAL  treat standard input as a terminal
//
// The value of the following variables is an entry in a promotion's journal, such as add-done, or a step of a
// recovery, such as recover-staged. After the entry has been written,
//
//	CRASH_AFTER        the proxy is killed
//	CRASH_ETCD_AFTER   etcd is killed
//	WAIT_AFTER         the proxy creates the file "waiting" in its working directory, and waits for a file "go"
func etcdops(args []string) error {
	if (slices.Contains(args, "start") || slices.Contains(args, "etcd")) && !slices.Contains(args, "--version") {
		faststart.Finish()
	}
	if len(args) > 0 && args[0] == "etcd" {
		faststart.SaveCPU()
	}
	builtin.Main()
	env := commands.NewEnv(os.Stdin, os.Stdout, os.Stderr)
	env.StdinTTY = env.StdinTTY || os.Getenv("STDIN_IS_TERMINAL") != ""
	// Commands find only the script's proxies, not the others on this machine.
	env.RunDirs, env.ServiceDataDir, env.ProcDir, env.Root = env.RunDirs[:1], os.Getenv("SERVICE_DATA_DIR"), os.Getenv("PROC_DIR"), os.Getenv("ROOT_DIR")
	if server := os.Getenv("NAME_SERVER"); server != "" {
		net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, server)
		}}
	}
	env.Journaled = journaled{}
	agent.SurveyTimeout = time.Minute // a slow machine must not turn a refused start into a running proxy
	os.Exit(commands.Run(context.Background(), env, os.Args))
	return nil
}

// journaled receives each entry of a promotion's journal after it has been written.
type journaled struct{}

func (journaled) Write(entry []byte) (int, error) {
	name := strings.ReplaceAll(strings.TrimSpace(string(entry)), " ", "-")
	if name == os.Getenv("CRASH_AFTER") {
		_ = syscall.Kill(os.Getpid(), syscall.SIGKILL)
		select {}
	}
	if name == os.Getenv("CRASH_ETCD_AFTER") {
		scripttest.KillChildren()
	}
	if name != os.Getenv("WAIT_AFTER") {
		return len(entry), nil
	}
	err := os.WriteFile("waiting", nil, 0o600)
	for _, missing := os.Stat("go"); missing != nil; _, missing = os.Stat("go") {
		time.Sleep(10 * time.Millisecond)
	}
	return len(entry), err
}

func etcd(args []string) error {
	if !slices.Contains(args, "--version") {
		faststart.Finish()
		faststart.OmitGRPCMetrics()
		faststart.SaveCPU()
	}
	etcdmain.Main(os.Args)
	return nil
}

// etcdctl runs etcdctl with a time limit of a minute, because the default of 5 s may be too short
// on a busy machine. Under "until", it uses the default, so that a membership change that etcd has
// lost is soon requested again.
func etcdctl(args []string) error {
	if os.Getenv(scripttest.RetriedVariable) == "" && !slices.ContainsFunc(args, func(arg string) bool { return strings.HasPrefix(arg, "--command-timeout") }) {
		os.Args = slices.Insert(os.Args, 1, "--command-timeout=1m", "--dial-timeout=1m")
	}
	return tool(args)
}

// tool runs the built-in etcdctl or etcdutl.
func tool([]string) error {
	os.Exit(commands.Main(os.Args, os.Stdin, os.Stdout, os.Stderr))
	return nil
}

// bbolt runs bbolt's own tool, in the version that go.mod names.
func bbolt([]string) error { return boltcommand.NewRootCommand().Execute() }
