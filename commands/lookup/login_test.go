package lookup

import (
	"context"
	"errors"
	"io"
	"testing"
	"time"

	"github.com/creack/pty"
	"golang.org/x/term"

	"etcdops/commands/config"
	"etcdops/commands/console"
)

// A signal ends the question for a password, and the terminal shows what is typed again.
func TestPasswordPromptEnds(t *testing.T) {
	keyboard, terminal, err := pty.Open()
	if err != nil {
		t.Fatal(err)
	}
	defer keyboard.Close()
	defer terminal.Close()
	state := func() term.State {
		now, _ := term.GetState(int(terminal.Fd()))
		return *now
	}
	before := state()
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		for state() == before {
			time.Sleep(time.Millisecond)
		}
		cancel()
	}()
	env := &console.Console{Stdin: terminal, StdinTTY: true, Stderr: io.Discard}
	if _, err := (Finder{Console: env}).Login(ctx, config.Given{}, "root", ""); !errors.Is(err, context.Canceled) || state() != before {
		t.Errorf("got %v, and the terminal is restored: %v", err, state() == before)
	}
}
