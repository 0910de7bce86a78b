package etcd

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"etcdops/scripts/testkit/wait"
	"etcdops/scripts/testkit/watchdog"
)

// roleVariable makes the test binary run as another program.
const roleVariable = "PROMOTE_TEST_ROLE"

func TestMain(m *testing.M) {
	if os.Getenv(roleVariable) == "etcd" { // run by Find
		fmt.Println("etcd Version: 3.7.3\n  --data-dir 'default.etcd'")
		return
	}
	watchdog.Start()
	flag.Parse()
	if err := flag.Set("test.parallel", "32"); err != nil { // parallel tests mostly wait for timers
		panic(err)
	}
	os.Exit(m.Run())
}

// inShell runs a shell script in place of etcd. The scripts promote-*.txtar run a real etcd.
func inShell(t *testing.T, script string, log io.Writer) *Process {
	t.Helper()
	p, err := Start(exec.CommandContext(t.Context(), "/bin/sh", "-c", script), log)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// poll calls Poll with a function that is done after the given number of calls.
func poll(t *testing.T, p *Process, needed int) error {
	t.Helper()
	calls := 0
	return p.Poll(t.Context(), func(context.Context) (bool, error) {
		calls++
		return calls == needed, nil
	})
}

func TestEtcdServesAndStops(t *testing.T) {
	var log bytes.Buffer
	p := inShell(t, "echo ready >&2; exec sleep 1000", &log)
	if err := poll(t, p, 2); err != nil {
		t.Fatal(err)
	}
	wait.Until(t, "a line in the log", func() bool {
		p.lastLog.mu.Lock()
		defer p.lastLog.mu.Unlock()
		return len(p.lastLog.lines) > 0
	})
	if err := p.Err(); err != nil {
		t.Errorf("Err of a running etcd: %v", err)
	}
	for range 2 {
		if err := p.Stop(t.Context(), time.Minute); err != nil {
			t.Fatal(err)
		}
	}
	if err := p.Err(); err != nil {
		t.Errorf("Err of an etcd that we stopped: %v", err)
	}
	if err := poll(t, p, -1); err == nil || !strings.Contains(err.Error(), "stopped") {
		t.Errorf("poll of a stopped etcd: %v", err)
	}
	if log.String() != "ready\n" {
		t.Errorf("the log was not forwarded: %q", log.String())
	}
}

// Stop doesn't kill an etcd that exits within the grace period.
func TestStopWaitsForEtcd(t *testing.T) {
	p := inShell(t, "trap 'sleep 0.1; exit 3' TERM; echo ready >&2; while :; do sleep 0.05; done", io.Discard)
	wait.Until(t, "the shell handles SIGTERM", func() bool {
		p.lastLog.mu.Lock()
		defer p.lastLog.mu.Unlock()
		return len(p.lastLog.lines) > 0
	})

	if err := p.Stop(t.Context(), time.Minute); err != nil {
		t.Fatal(err)
	}

	if code, signal := p.Exit(); code != 3 {
		t.Errorf("got code %d and signal %d, want code 3", code, signal)
	}
}

func TestEtcdExitHasACause(t *testing.T) {
	p := inShell(t, `echo '{"level":"fatal","msg":"failed","error":"bind: address already in use"}' >&2; exit 1`, io.Discard)
	err := poll(t, p, -1)
	if err == nil || !strings.Contains(err.Error(), "(exit status 1): failed: bind: address already in use") || !errors.Is(err, p.Err()) {
		t.Errorf("poll: %v, Err: %v", err, p.Err())
	}
}

func TestEtcdStartFails(t *testing.T) {
	if _, err := Start(Binary{Path: filepath.Join(t.TempDir(), "absent")}.Command(), io.Discard); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("Start: %v", err)
	}
}

func TestEnvironment(t *testing.T) {
	got := Environment([]string{
		"PATH=/bin", "ETCD_NAME=a", "ETCD_UNSUPPORTED_ARCH=arm", "ETCDCTL_API=3", "HTTP_PROXY=p", "https_proxy=p",
		"No_Proxy=p", "ALL_PROXY=p", "NOTIFY_SOCKET=/x", "HOME=/h=1",
	})
	want := []string{"PATH=/bin", "ETCD_UNSUPPORTED_ARCH=arm", "ETCDCTL_API=3", "HOME=/h=1"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestLastLinesCause(t *testing.T) {
	for name, test := range map[string]struct{ log, want string }{
		"nothing": {log: "", want: ""},
		"no errors": {
			log: `{"level":"info","msg":"starting"}` + "\n" + `{"level":"warn","msg":"slow"}` + "\n", want: "",
		},
		"last error wins": {
			log:  `{"level":"error","msg":"first","error":"a"}` + "\n" + `{"level":"fatal","msg":"second","error":"b"}` + "\n",
			want: "second: b",
		},
		"start failed": {
			log:  `{"level":"fatal","msg":"discovery failed","error":"listen tcp 127.0.0.1:2379: bind: address already in use"}` + "\n",
			want: "listen tcp 127.0.0.1:2379: bind: address already in use",
		},
		"message without an error": {log: `{"level":"panic","msg":"broken"}` + "\n", want: "broken"},
		"incomplete line":          {log: `{"level":"fatal","msg":"cut"}`, want: "cut"},
		"locked database":          {log: `{"level":"info","msg":"db file is flocked by another process, or taking too long"}` + "\n", want: "the data directory is in use by another process"},
		"removed": {
			log:  `{"level":"warn","msg":"server error","error":"the member has been permanently removed from the cluster"}` + "\n" + `{"level":"error","msg":"x"}`,
			want: RemovedText,
		},
		"go panic":             {log: "panic: oh\n\ngoroutine 1 [running]:\n" + strings.Repeat("main.main()\n", keptLines), want: "panic: oh"},
		"panic after an error": {log: `{"level":"error","msg":"unrelated"}` + "\npanic: oh\n", want: "panic: oh"},
		"panic in a job": {
			log:  `{"level":"panic","msg":"execute job failed","panic":"detected disallowed v2 WAL","stacktrace":"` + strings.Repeat("x", keptLineSize) + "\"}\npanic: execute job failed\n",
			want: "panic: detected disallowed v2 WAL",
		},
		"flags refused": {
			log:  `{"level":"warn","msg":"failed to verify flags","error":"--a and --b"}` + "\n",
			want: "--a and --b",
		},
		"3.4": {
			log:  "2026-11-22 17:44:15.9 I | etcdmain: starting\n2026-11-22 17:44:15.917775 E | etcdmain: error verifying flags, a: b. See 'etcd --help'.\n",
			want: "error verifying flags, a: b. See 'etcd --help'.",
		},
		"3.4, fatal": {log: "2026-11-22 17:44:15.917775 C | etcdmain: listen tcp 127.0.0.1:2379: bind: address already in use\n", want: "listen tcp 127.0.0.1:2379: bind: address already in use"},
		"console": {
			log:  "2026-11-22T17:44:15.9Z\tfatal\tetcdmain/etcd.go:183\tdiscovery failed\t{\"error\": \"bind: address already in use\"}\nmain.main\n\tmain.go:31\n",
			want: "bind: address already in use",
		},
		"console, named logger": {log: "2026-11-22T17:44:15.9Z\tpanic\traft\tv3/log.go:322\ttocommit is out of range\n", want: "tocommit is out of range"},
		"unknown flag":          {log: "flag provided but not defined: -x\nUsage:\n", want: "flag provided but not defined: -x"},
	} {
		t.Run(name, func(t *testing.T) {
			var passed bytes.Buffer
			l := newLastLines(&passed)
			for _, b := range []byte(test.log) {
				if _, err := l.Write([]byte{b}); err != nil {
					t.Fatal(err)
				}
			}
			if got := l.cause(); got != test.want {
				t.Errorf("got %q, want %q", got, test.want)
			}
			if passed.String() != test.log {
				t.Errorf("forwarded %q", passed.String())
			}
		})
	}
}

func TestLastLinesStaysSmall(t *testing.T) {
	l := newLastLines(new(bytes.Buffer))
	for range 3 * keptLines {
		_, _ = l.Write([]byte(strings.Repeat("x", 3*keptLineSize) + "\n"))
	}
	if len(l.lines) != keptLines || len(l.lines[0]) != keptLineSize {
		t.Errorf("kept %d lines of %d bytes", len(l.lines), len(l.lines[0]))
	}
}

func TestRejectionInPlainLog(t *testing.T) {
	log := newLastLines(io.Discard)
	for _, cause := range []string{"remote error: tls: bad certificate", "EOF"} {
		log.keep(`2027-01-01 15:00:00.000000 I | embed: rejected connection from "10.0.0.1:4321" (error "` + cause + `", ServerName "")`)
	}
	if got := log.rejection(); got != "remote error: tls: bad certificate" {
		t.Errorf("got %q", got)
	}
}
