package control

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"etcdops/scripts/testkit/needs"
)

// frozenProxy listens but never accepts, like a suspended proxy.
func frozenProxy(t *testing.T, dir string) string {
	t.Helper()
	path := filepath.Join(dir, "control.sock")
	l, err := net.Listen("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	return path
}

func TestFrozenProxyTimesOut(t *testing.T) {
	client := &Client{Path: frozenProxy(t, t.TempDir())}
	for name, ask := range map[string]func(context.Context) error{
		"get":  func(ctx context.Context) error { _, err := client.Report(ctx); return err },
		"post": func(ctx context.Context) error { _, err := client.AcceptCluster(ctx, 1); return err },
	} {
		t.Run(name, func(t *testing.T) {
			ctx, cancel := context.WithTimeoutCause(t.Context(), 10*time.Millisecond, ErrNoAnswer)
			defer cancel()
			if err := ask(ctx); !errors.Is(err, ErrNoAnswer) || errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("got %v", err)
			}
			ctx, stop := context.WithCancel(t.Context())
			time.AfterFunc(10*time.Millisecond, stop)
			if err := ask(ctx); !errors.Is(err, context.Canceled) || errors.Is(err, ErrNoAnswer) {
				t.Errorf("after a signal: %v", err)
			}
		})
	}
}

func TestExitingProxy(t *testing.T) {
	client := &Client{Path: filepath.Join(t.TempDir(), "control.sock")}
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
	if _, err := client.Report(t.Context()); !errors.Is(err, ErrExiting) {
		t.Errorf("got %v", err)
	}
}

func TestRoutesHaveATimeout(t *testing.T) {
	soon := ReportRoute
	soon.timeout = time.Millisecond
	if _, err := soon.call(t.Context(), &Client{Path: frozenProxy(t, t.TempDir())}, struct{}{}); !errors.Is(err, ErrNoAnswer) {
		t.Errorf("got %v", err)
	}
}

// Registered asks suspended proxies in parallel, and lists them.
func TestRegisteredWithFrozenProxies(t *testing.T) {
	run := t.TempDir()
	const frozen = 6
	var asked atomic.Int32
	var together atomic.Bool // two were asked at the same time
	for i := range frozen {
		r := Registration{PID: i, DataDir: fmt.Sprint(i), Control: filepath.Join(t.TempDir(), "control.sock"), Network: networkNamespace()}
		l, err := net.Listen("unix", r.Control)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = l.Close() })
		go func() {
			c, err := l.Accept()
			if err != nil {
				return
			}
			defer c.Close()
			if asked.Add(1) > 1 {
				together.Store(true)
			}
			_, _ = io.Copy(io.Discard, c)
			asked.Add(-1)
		}()
		body, err := json.Marshal(r)
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(run, fmt.Sprint(i)+".json"), body, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	elsewhere := `{"pid":99,"data_dir":"elsewhere","control":"/x","network":"net:[1]"}` // a proxy in a container
	if err := os.WriteFile(filepath.Join(run, "99.json"), []byte(elsewhere), 0o600); err != nil {
		t.Fatal(err)
	}
	// Another user could have written this file.
	text, err := os.ReadFile(filepath.Join(run, "0.json"))
	theirs := filepath.Join(run, "98.json")
	if err = errors.Join(err, os.WriteFile(theirs, text, 0o600), os.Chmod(theirs, 0o666)); err != nil {
		t.Fatal(err)
	}
	// A proxy that restarts has written this file, and is about to rename it.
	if err := os.WriteFile(filepath.Join(run, "0.json.new"), text, 0o600); err != nil {
		t.Fatal(err)
	}
	found := Registered(t.Context(), []string{run})
	if !together.Load() {
		t.Error("the proxies were asked one after the other")
	}
	if len(found) != frozen || found[0].DataDir != "0" || found[frozen-1].DataDir != fmt.Sprint(frozen-1) || found[1].Forbidden {
		t.Errorf("got %+v", found)
	}
	t.Run("directory of another user", func(t *testing.T) {
		needs.Root(t)
		if err := os.Chown(run, 12345, -1); err != nil || len(Registered(t.Context(), []string{run})) > 0 {
			t.Errorf("the directory was read, or is still ours: %v", err)
		}
		if dirs := RunDirs(func(string) string { return run }); len(dirs) != 1 {
			t.Errorf("the directory is used: %q", dirs)
		}
	})
}
