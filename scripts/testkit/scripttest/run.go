package scripttest

import (
	"flag"
	"os"
	ossignal "os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"etcdops/scripts/testkit/loopback"
)

var (
	eachLine = regexp.MustCompile(`(?m)^#each (\w+): (.*)$`)
	slowLine = regexp.MustCompile(`(?m)^#slow$`)
)

// script is a file with a script.
type script struct{ path, text string }

// runner starts scripts in a given order, which t.Parallel doesn't.
type runner struct {
	update  bool
	network *loopback.Network
	slots   chan struct{} // has a value for each script that is running
}

// Run runs the scripts in a directory as subtests with the names of their files.
func Run(t *testing.T, dir string, update bool) {
	// Background jobs of a shell ignore SIGINT, and nohup ignores SIGHUP. The scripts' processes would inherit this.
	for _, sig := range []os.Signal{os.Interrupt, syscall.SIGHUP} {
		if ossignal.Ignored(sig) {
			ossignal.Notify(make(chan os.Signal, 1), sig)
		}
	}
	if filepath.Base(dir) == "systemd" && !isInBox() {
		t.Fatal("these scripts would change this machine's services\nhint: run them with: scripts/verify systemd")
	}
	all := readScripts(t, dir)
	r := runner{update, claimNetwork(t, all), make(chan struct{}, flag.Lookup("test.parallel").Value.(flag.Getter).Get().(int))}
	var running sync.WaitGroup
	for _, s := range all {
		if each := eachLine.FindStringSubmatch(s.text); each != nil {
			r.startEach(t, &running, s, each[1], strings.Split(each[2], " | "))
		} else {
			r.start(&running, func() { r.run(t, s) })
		}
	}
	running.Wait()
	if scripts.Load() == 0 {
		t.Errorf("no script was run")
	}
}

// readScripts returns the scripts in a directory, first the slow ones and then the others by length, so
// that none runs alone at the end.
func readScripts(t *testing.T, dir string) []script {
	paths, err := filepath.Glob(filepath.Join(dir, "*.txtar"))
	if err != nil || len(paths) == 0 {
		t.Fatalf("no scripts in %s: %v", dir, err)
	}
	var slow, others []script
	for _, path := range paths {
		text, err := os.ReadFile(path)
		switch {
		case err != nil:
			t.Fatal(err)
		case slowLine.Match(text):
			slow = append(slow, script{path, string(text)})
		default:
			others = append(others, script{path, string(text)})
		}
	}
	slices.SortStableFunc(others, func(a, b script) int { return len(b.text) - len(a.text) })
	return append(slow, others...)
}

// startEach starts a script once for each value of a variable, and blocks until all have started.
func (r runner) startEach(t *testing.T, running *sync.WaitGroup, s script, variable string, values []string) {
	started := make(chan struct{})
	setStarted := sync.OnceFunc(func() { close(started) })
	running.Go(func() {
		defer setStarted() // -run may leave out the script
		t.Run(strings.TrimSuffix(filepath.Base(s.path), ".txtar"), func(t *testing.T) {
			var cases sync.WaitGroup
			for _, value := range values {
				r.start(&cases, func() {
					t.Run(value, func(t *testing.T) { r.run(t, s, variable+"="+value) })
				})
			}
			setStarted()
			cases.Wait()
		})
	})
	<-started
}

// start blocks until a slot is free, and calls f in the background.
func (r runner) start(running *sync.WaitGroup, f func()) {
	r.slots <- struct{}{}
	running.Go(func() {
		defer func() { <-r.slots }()
		f()
	})
}

// run runs a script as a subtest, and blocks until it has ended.
func (r runner) run(t *testing.T, s script, environ ...string) {
	t.Run(strings.TrimSuffix(filepath.Base(s.path), ".txtar"), func(t *testing.T) {
		p := params(s.path, r.update, append(environ, addressVariables(t, s, r.network)...)...)
		p.Deadline, _ = t.Deadline()
		testscript.RunT(inlineT{t}, p)
	})
}

// inlineT makes testscript run a script in the test itself, instead of in a parallel subtest.
type inlineT struct{ *testing.T }

func (inlineT) Parallel()                            {}
func (inlineT) Verbose() bool                        { return testing.Verbose() }
func (t inlineT) Run(_ string, f func(testscript.T)) { f(t) }
