package agent

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"etcdops/commands/config"
	"etcdops/commands/console"
	"etcdops/commands/logs"
	"etcdops/promote/etcd"
	"etcdops/proxy/ports"
)

// A person learns how to stop a start that waits without a limit. A program's log keeps its message.
func TestEndlessRetryNamesCtrlC(t *testing.T) {
	for width, want := range map[int]bool{80: true, 0: false} {
		var log strings.Builder
		ctx, stop := context.WithCancel(t.Context())
		hangups := make(chan os.Signal, 1)
		hangups <- syscall.SIGHUP
		attempts := 0
		screen := &console.Console{Stderr: &log, StderrWidth: width}
		screen.SetColor(console.ColorNever)
		_ = keepStarting(ctx, hangups, logs.New(screen, slog.LevelInfo, false), func() (time.Duration, error) {
			if attempts++; attempts == 2 {
				stop()
			}
			return forever, os.ErrNotExist
		})
		stop()
		if !strings.Contains(log.String(), "can't start yet") || strings.Contains(log.String(), "Ctrl-C") != want {
			t.Errorf("%d columns: %s", width, &log)
		}
	}
}

// Each new error restarts the retry timeout. A proxy that has waited for a file still retries when a
// port is in use, but not forever.
func TestRetryTimeoutBeginsWithItsError(t *testing.T) {
	absent, inUse := errors.New("no such file"), errors.New("address in use")
	for _, test := range []struct {
		name  string
		freed time.Duration // when the address is no longer in use
		want  error
	}{{"the process ends", time.Minute + 3*time.Second, nil}, {"the process stays", time.Hour, inUse}} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				began := time.Now()
				err := keepStarting(t.Context(), nil, logs.Output{To: io.Discard}, func() (time.Duration, error) {
					switch since := time.Since(began); {
					case since < time.Minute:
						return forever, absent
					case since < test.freed:
						return shortRetryTimeout, inUse
					}
					return 0, nil
				})
				if !errors.Is(err, test.want) {
					t.Errorf("got %v, want %v", err, test.want)
				}
			})
		})
	}
}

func TestExplainStart(t *testing.T) {
	for _, test := range []struct {
		name         string
		err          error
		retryTimeout time.Duration
		hint         string
	}{
		{"an address that comes late", &ports.ListenError{URL: "http://10.0.0.1:80", Err: syscall.EADDRNOTAVAIL}, forever, "choose an address of this machine"},
		{"an address in use", &ports.ListenError{URL: "http://10.0.0.1:80", Err: syscall.EADDRINUSE}, shortRetryTimeout, "ss -ltnp"},
		{"a port for root", &ports.ListenError{URL: "http://10.0.0.1:80", Err: syscall.EACCES}, 0, "CAP_NET_BIND_SERVICE"},
		{"a directory for root", &ports.ListenError{URL: "unix:///run/p", Err: syscall.EACCES}, forever, "where a socket can be created"},
		{"a socket on a full disk", &ports.ListenError{URL: "unix:///p", Err: syscall.ENOSPC}, forever, "the disk is full"},
		{"a quota", fmt.Errorf("lock: %w", syscall.EDQUOT), forever, "the disk quota is used up"},
		{"a failing disk", fmt.Errorf("lock: %w", syscall.EIO), forever, "journalctl -k"},
		{"too many open files", fmt.Errorf("lock: %w", syscall.EMFILE), forever, "LimitNOFILE="},
		{"etcd's disk is full", &etcd.ExitError{Code: 1, Text: "etcd exited: open wal: no space left on device"}, forever, "the disk is full"},
		{"a read-only log file", &etcd.ExitError{Code: 1, Text: `etcd exited: open sink "/proc/etcd.log": read-only file system`}, forever, "/proc is on a read-only"},
		{"no file", errors.New("unknown"), forever, "fix the cause"},
		{"a mistake", console.UsageError("write a", "b"), 0, "write a"},
	} {
		t.Run(test.name, func(t *testing.T) {
			retryTimeout, err := explainStart(&config.Config{}, test.err)
			if retryTimeout != test.retryTimeout || !strings.Contains(console.Hint(err).String(), test.hint) {
				t.Errorf("got %v and %q, want %v and %q", retryTimeout, console.Hint(err), test.retryTimeout, test.hint)
			}
		})
	}
}
