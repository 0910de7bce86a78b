package promotion

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"etcdops/commands/console"
	"etcdops/commands/control"
	"etcdops/promote"
	"etcdops/promote/cluster"
	"etcdops/promote/etcd"
	"etcdops/promote/preflight"
	"etcdops/scripts/testkit/screentest"
)

func TestConfirm(t *testing.T) {
	for name, test := range map[string]struct {
		typed    string
		terminal bool
		yes      bool
		refused  bool
	}{
		"yes":         {typed: "yes\n", terminal: true},
		"Y":           {typed: "Y \n", terminal: true},
		"--yes":       {yes: true},
		"no":          {typed: "no\n", terminal: true, refused: true},
		"enter":       {typed: "\n", terminal: true, refused: true},
		"end of file": {typed: "", terminal: true, refused: true},
		"no terminal": {typed: "yes\n", refused: true},
	} {
		t.Run(name, func(t *testing.T) {
			env, stdout, _ := testEnv()
			env.Stdin, env.StdinTTY = strings.NewReader(test.typed), test.terminal
			err := (&command{env: env, opts: &Options{Yes: test.yes}}).confirm(t.Context(), "Continue?")
			var failure *console.Failure
			if refused := errors.As(err, &failure) && failure.Code == console.ExitRefused; refused != test.refused {
				t.Errorf("got %v", err)
			}
			if stdout.Len() > 0 {
				t.Errorf("stdout: %s", stdout)
			}
		})
	}
}

// TestAddingMember tests a command that starts while --stage env adds a member.
func TestAddingMember(t *testing.T) {
	err := new(Options).checkPromotion(&control.State{State: promote.State{Phase: promote.PhaseProxy, Running: true}})
	if want := "run this command again in a few seconds"; err == nil || console.Hint(err).String() != want {
		t.Errorf("got %v, want the hint %q", err, want)
	}
}

func TestDescribeProgress(t *testing.T) {
	for want, progress := range map[string]cluster.Progress{
		"catching up: 5 entries behind":                          {Behind: 5, Rate: -1},
		"catching up: 5 entries behind, 0/s":                     {Behind: 5},
		"catching up: 1 B of 9 B received":                       {Unknown: true, SnapshotBytes: 1, SnapshotTotal: 9, Rate: -1},
		"catching up: 1 B of 9 B received, 2 B/s, about 4s left": {Unknown: true, SnapshotBytes: 1, SnapshotTotal: 9, Rate: 2, Left: 4 * time.Second},
	} {
		if got := describeProgress(&progress); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestConfirmIsInterrupted(t *testing.T) {
	env, _, stderr := testEnv()
	reader, writer := io.Pipe() // nobody types
	defer writer.Close()
	env.Stdin, env.StdinTTY = reader, true
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := (&command{env: env, opts: &Options{}}).confirm(ctx, "Continue?"); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
	if want := "Continue? [y/N] \n"; stderr.String() != want {
		t.Errorf("stderr %q, want %q", stderr, want)
	}
}

// TestPlanFits tests that a long value in the plan continues in its own column.
func TestPlanFits(t *testing.T) {
	env, _, stderr := testEnv()
	env.StderrWidth = 80
	plan := &promote.Plan{}
	plan.PeerURLs = []string{"http://10.0.0.4:2380"}
	plan.Binary = etcd.Binary{Version: "3.7.3", Path: "/opt/" + strings.Repeat("a", 50) + "/etcd", Args: []string{"etcd"}}
	terminal := &command{env: env, opts: &Options{}}
	terminal.showPromotionPlan(&preflight.Preview{Plan: plan, Members: 3})
	if want := "/etcd\n              etcd\n  quorum"; !strings.Contains(stderr.String(), want) {
		t.Errorf("%q is missing in\n%s", want, stderr)
	}
}

func TestScreensOfPromote(t *testing.T) {
	plan := &promote.Plan{
		Request: promote.Request{
			Name: "m4", PeerURLs: []string{"http://10.0.0.4:2380"}, ListenPeerURLs: []string{"http://10.0.0.4:2380"}, AdvertiseClientURLs: []string{"http://10.0.0.4:2379"},
		},
		DataDir: "/var/lib/etcdops", ClusterID: 0x6f0216a79109344e, Binary: etcd.Binary{Version: "3.7.3", Path: "/usr/bin/etcd"},
	}
	promoter := &promote.Promoter{ClientURLs: []string{"http://localhost:2379"}}
	plan.MoreClientURLs = plan.AdvertiseClientURLs
	var screens strings.Builder
	for _, test := range []struct {
		name, first  string // of the screen, and of the first member
		width        int
		hasEnvFormat bool
	}{
		{"on a terminal", "m1", 80, false},
		{"with --env-format", "m1", 80, true},
		{"in a pipe", "m1", 0, false},
		{"a name that a shell would run", "$(reboot now)", 80, false},
	} {
		fmt.Fprintf(&screens, "==== %s\n", test.name)
		env, _, _ := testEnv()
		env.Stdout, env.Stderr, env.StdoutWidth, env.StderrWidth = &screens, &screens, test.width, test.width
		variables := promoter.Variables(plan, test.first+"=http://10.0.0.1:2380,m2=http://10.0.0.2:2380,m3=http://10.0.0.3:2380,m4=http://10.0.0.4:2380")
		d := &command{env: env, opts: &Options{EnvFormat: promote.FormatShell, HasEnvFormat: test.hasEnvFormat}, through: "the proxy at localhost:2379 (etcdops.service)"}
		d.service = service{"etcdops.service", mainProcess, "enabled"}
		d.showPromotionPlan(&preflight.Preview{Plan: plan, Members: 3, Unit: "etcdops.service", Variables: variables, MustBeEqual: []string{"--max-txn-ops=128"}})
		state := &control.State{State: promote.State{Phase: promote.PhaseMember, Plan: plan, Variables: variables, Took: 3700 * time.Millisecond, AddedAt: 1, Lines: []string{
			"added m4 as a learner (ae687868b10d0eb3)", "started etcd 3.7.3, process 260", "the other members can reach the new member",
			"m4 has all the data and is now a voter",
			"clients now connect to etcd instead of the proxy", "stopped the proxy", "deleted /var/lib/etcdops/proxy",
		}}}
		if err := errors.Join(d.show(state), d.show(state), d.finishPromotion(state)); err != nil {
			t.Fatal(err)
		}
		screens.WriteString("\n")
	}
	screentest.Compare(t, "../../testdata/screens/promote.txt", screens.String())
}

func TestStepsOnATerminal(t *testing.T) {
	env, _, stderr := testEnv()
	env.StderrWidth = 80
	terminal := &command{Change: control.ChangeOf(false), env: env, opts: &Options{}}
	terminal.showState(&control.State{State: promote.State{
		Phase: promote.PhaseMaybeVoter, Plan: &promote.Plan{Request: promote.Request{Name: "m4"}},
		Done: []string{promote.StepAdd, promote.StepStart}, Left: []string{promote.StepCatchUp, promote.StepHandOver, promote.StepFinish},
	}})
	const want = `The promotion of m4 was interrupted.
  done  add the member
  done  start etcd
  left  copy the data and become a voter
  left  move the clients to etcd
  left  stop the proxy and clean up
`
	if stderr.String() != want {
		t.Errorf("got\n%s", stderr)
	}
}

// testEnv returns a console without terminals, and its two outputs.
func testEnv() (env *console.Console, stdout, stderr *bytes.Buffer) {
	stdout, stderr = new(bytes.Buffer), new(bytes.Buffer)
	env = &console.Console{Stdout: stdout, Stderr: stderr}
	env.SetColor(console.ColorNever)
	return env, stdout, stderr
}

// An update is sent again if the agent closes the connection without an answer.
func TestUpdateWaitsForAnAgentThatExits(t *testing.T) {
	client := &control.Client{Path: filepath.Join(t.TempDir(), "control.sock")}
	l, err := net.Listen("unix", client.Path)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	go func() {
		if conn, err := l.Accept(); err == nil {
			_, _ = conn.Read(make([]byte, 4096))
			_ = conn.Close()
		}
	}()
	if answer, err := client.Change(t.Context(), control.Update, control.ChangeRequest{}); !isRestarting(answer, err) {
		t.Errorf("got %v, and no second attempt", err)
	}
}
