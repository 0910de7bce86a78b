package agent

import (
	"context"
	"errors"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"etcdops/commands/config"
	"etcdops/commands/console"
	"etcdops/commands/control"
	"etcdops/discover/datadir"
	"etcdops/proxy/ports"
	"etcdops/scripts/testkit/loopback"
	"etcdops/scripts/testkit/needs"
	"etcdops/scripts/testkit/wait"
)

// running is an agent whose cluster doesn't answer.
type running struct {
	*agent
	logFile string
	done    chan struct{}
	err     error // set before done is closed
	stop    func()
}

func reserve(t *testing.T) string {
	t.Helper()
	addr, err := loopback.Reserve(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return "http://" + addr
}

// attempt makes one attempt to start an agent. The settings replace the defaults.
func attempt(t *testing.T, settings map[string]string) *running {
	t.Helper()
	values := config.Values{"data-dir": {Text: t.TempDir()}, "listen-client-urls": {Text: reserve(t)}, "initial-cluster": {Text: "m1=" + reserve(t)}}
	for name, text := range settings {
		values[name] = config.Value{Text: text}
	}
	conf, err := values.Parse()
	if err != nil {
		t.Fatal(err)
	}
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	if err != nil {
		t.Fatal(err)
	}
	env := Env{Console: &console.Console{Stderr: log}, RunDir: t.TempDir(), Journaled: io.Discard}
	p := &running{agent: newAgent(t.Context(), env, conf, nil), logFile: log.Name(), done: make(chan struct{})}
	ctx, cancel := context.WithCancel(t.Context())
	p.stop = func() { cancel(); <-p.done }
	t.Cleanup(func() { p.stop(); log.Close() })
	go func() { defer close(p.done); defer p.close(); p.err = p.run(ctx) }()
	return p
}

func start(t *testing.T, settings map[string]string) *running {
	t.Helper()
	p := attempt(t, settings)
	wait.Until(t, "the agent has started", func() bool { return p.count("msg=listening") > 0 })
	return p
}

// count returns how often the log contains a text.
func (p *running) count(text string) int {
	log, _ := os.ReadFile(p.logFile)
	return strings.Count(string(log), text)
}

func (p *running) failure(t *testing.T) error {
	t.Helper()
	wait.Receive(t, "the agent has given up", p.done)
	return p.err
}

func TestSameDataDir(t *testing.T) {
	first := start(t, nil)
	err := attempt(t, map[string]string{"data-dir": first.conf.DataDir}).failure(t)
	if locked, ok := errors.AsType[*datadir.LockedError](err); !ok || locked.PID != os.Getpid() {
		t.Errorf("got %v", err)
	}
}

func TestSamePort(t *testing.T) {
	first, dir := start(t, nil), filepath.Join(t.TempDir(), "data")
	err := attempt(t, map[string]string{"data-dir": dir, "listen-client-urls": first.conf.ListenClientURLs[0].String()}).failure(t)
	if !errors.As(err, new(*ports.ListenError)) || !errors.Is(err, syscall.EADDRINUSE) {
		t.Errorf("got %v", err)
	}
	if _, err := os.Stat(dir); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("a failed start created the data directory: %v", err)
	}
}

// During a promotion, an agent may take the client URLs from another process. But if that process is an
// agent with the same data directory, the second one must leave them alone.
func TestSecondAgentDuringAPromotion(t *testing.T) {
	dir := t.TempDir()
	socket, state := filepath.Join(dir, "p.sock"), filepath.Join(dir, datadir.StateDir)
	if err := errors.Join(os.Mkdir(state, 0o700), os.WriteFile(filepath.Join(state, "promotion.journal"), []byte(`{"name":"m2"}`+"\n"), 0o600)); err != nil {
		t.Fatal(err)
	}
	settings := map[string]string{"data-dir": dir, "listen-client-urls": "unix://" + socket}
	start(t, settings)
	if err := attempt(t, settings).failure(t); !errors.As(err, new(*datadir.LockedError)) {
		t.Errorf("got %v", err)
	}
	c, err := datadir.DialSocket(t.Context(), socket)
	if err != nil {
		t.Fatal(err)
	}
	c.Close()
}

func TestFileAtTheSocketPath(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte("mine"), 0o600); err != nil {
		t.Fatal(err)
	}
	if attempt(t, map[string]string{"listen-client-urls": "unix://" + path}).failure(t) == nil {
		t.Error("the agent started")
	}
	if body, err := os.ReadFile(path); err != nil || string(body) != "mine" {
		t.Errorf("the file is %q, %v", body, err)
	}
}

// On Linux, the control socket works even if its path is too long for a unix socket.
func TestControlAndRegistration(t *testing.T) {
	dir := filepath.Join(t.TempDir(), strings.Repeat("d", 100), strings.Repeat("e", 100))
	p := start(t, map[string]string{"data-dir": dir})
	run := p.RunDir
	found := control.Registered(t.Context(), []string{filepath.Join(run, "none"), run})
	if len(found) != 1 || found[0].DataDir != dir || found[0].PID != os.Getpid() || found[0].Forbidden {
		t.Fatalf("registered: %+v", found)
	}
	report, err := (&control.Client{Path: found[0].Control}).Report(t.Context())
	if err != nil || report.Status.DataDir != dir || report.Status.Mode != "on" || report.Status.Phase != "proxy" {
		t.Fatalf("report %+v, %v", report, err)
	}
	if info, err := os.Stat(found[0].Control); err != nil || info.Mode().Perm() != 0o600 {
		t.Fatalf("control socket: %v %v", info, err)
	}
	// The registration of a killed proxy is ignored.
	stale := `{"pid":1,"data_dir":"/gone","control":"` + filepath.Join(run, "gone.sock") + `"}`
	if err := os.WriteFile(filepath.Join(run, "stale.json"), []byte(stale), 0o600); err != nil {
		t.Fatal(err)
	}
	if found := control.Registered(t.Context(), []string{run}); len(found) != 1 {
		t.Fatalf("registered: %+v", found)
	}
	p.stop()
	if found := control.Registered(t.Context(), []string{run}); len(found) != 0 {
		t.Fatalf("still registered: %+v", found)
	}
	if _, err := os.Stat(found[0].Control); !errors.Is(err, os.ErrNotExist) {
		t.Fatalf("the control socket still exists: %v", err)
	}
}

// Root's requests may contain a password. They are sent to another user's proxy only if root has
// named that user's directory.
func TestForeignProxies(t *testing.T) {
	needs.Root(t)
	p := start(t, nil)
	run := p.RunDir
	names, err := filepath.Glob(filepath.Join(run, "*.json"))
	if err != nil || len(names) != 1 || len(control.Registered(t.Context(), []string{run})) != 1 {
		t.Fatalf("registered: %q, %v", names, err)
	}
	for name, path := range map[string]string{"a registration": names[0], "a directory": run} {
		if err := os.Chown(path, 12345, 12345); err != nil {
			t.Fatal(err)
		}
		if found := control.Registered(t.Context(), []string{run}); len(found) != 0 {
			t.Errorf("%s of another user was accepted: %+v", name, found)
		}
		if err := os.Chown(path, 0, 0); err != nil {
			t.Fatal(err)
		}
	}
	link := filepath.Join(t.TempDir(), "control.sock")
	if err := os.Symlink(control.Socket(p.conf.DataDir), link); err != nil {
		t.Fatal(err)
	}
	if _, err := (&control.Client{Path: link}).Report(t.Context()); err == nil {
		t.Error("a symbolic link was followed")
	}
}

func TestMetricsPortIsQuiet(t *testing.T) {
	metrics := reserve(t)
	p := start(t, map[string]string{"auto-tls": "true", "listen-metrics-urls": strings.Replace(metrics, "http", "https", 1)})
	res, err := http.Get(metrics + "/metrics")
	if err != nil || res.StatusCode != http.StatusBadRequest {
		t.Fatalf("got %v, %v", res, err)
	}
	if p.stop(); p.count("handshake") != 0 {
		t.Error("a failed handshake was logged")
	}
}

func TestRefusalsDontFloodTheLog(t *testing.T) {
	p, began := start(t, map[string]string{"proxy": "readonly"}), time.Now()
	for range 10 * logBurst {
		res, err := http.Post(p.conf.ListenClientURLs[0].String()+"/v3/kv/put", "", nil)
		if err != nil || res.StatusCode != http.StatusNotImplemented {
			t.Fatalf("got %v, %v", res, err)
		}
		res.Body.Close()
	}
	intervals := int(time.Since(began)/logInterval) + 2
	if n := p.count("msg=refused"); n < 1 || n > intervals*(logBurst+1) {
		t.Errorf("%d lines in %d intervals", n, intervals)
	}
}
