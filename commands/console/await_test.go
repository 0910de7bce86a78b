package console

import (
	"context"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// lockedScreen is a terminal that Await's goroutine may write to.
type lockedScreen struct {
	mu   sync.Mutex
	text strings.Builder
}

func (s *lockedScreen) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text.Write(p)
}

func TestAwait(t *testing.T) {
	const erase = "\r\033[K"
	wait := func(c *Console, text string, d time.Duration) {
		defer c.Await(text)()
		time.Sleep(d)
	}

	for name, test := range map[string]struct {
		run  func(c *Console)
		want string
	}{
		"a short wait leaves no trace": {func(c *Console) { wait(c, "asking", 900*time.Millisecond) }, ""},
		"a long one is counted":        {func(c *Console) { wait(c, "asking", 2500*time.Millisecond) }, erase + "asking: 1s" + erase + "asking: 2s" + erase},
		"a note gets its own line": {func(c *Console) {
			defer c.Await("asking")()
			time.Sleep(1500 * time.Millisecond)
			c.Notef("hello")
		}, erase + "asking: 1s" + erase + "note: hello\n"},
		"the outer one has the line": {func(c *Console) {
			defer c.Await("outer")()
			wait(c, "inner", 1500*time.Millisecond)
		}, erase + "outer: 1s" + erase},
		"so has a Progress": {func(c *Console) {
			p := Progress{Console: c}
			p.Show("saving", 0)
			wait(c, "asking", 1500*time.Millisecond)
			p.End()
		}, erase + "saving: 0s" + erase + "saving: 1s" + erase},
		"--wait holds back all other output": {func(c *Console) {
			_ = c.Wait(context.Background(), time.Minute, func(_ context.Context, c Console) error {
				c.Sayf("result")
				wait(&c, "asking", 1500*time.Millisecond)
				return nil
			})
		}, erase + "asking: 1s" + erase + "result\n"},
		"a pipe gets nothing": {func(c *Console) { wait(new(New(nil, c.Stderr, c.Stderr)), "asking", time.Minute) }, ""},
		"nor does a terminal that can't erase": {func(c *Console) {
			c.Environ = []string{"TERM=dumb"}
			wait(c, "asking", time.Minute)
		}, ""},
	} {
		synctest.Test(t, func(t *testing.T) {
			screen := new(lockedScreen)
			test.run(&Console{Stdout: screen, Stderr: screen, StderrWidth: 80, line: &statusLine{terminal: screen}})
			if got := screen.text.String(); got != test.want {
				t.Errorf("%s: got %q, want %q", name, got, test.want)
			}
		})
	}
}
