package console

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"strings"

	"etcdops/discover/prose"
)

// Confirm asks a question on the terminal, and returns an error unless the answer is yes. Call it before the first
// change, unless --yes is set.
func (c *Console) Confirm(ctx context.Context, question string) error {
	if !c.StdinTTY {
		return notConfirmed("add --yes, or run this command in a terminal")
	}
	c.ReleaseNotes()
	fmt.Fprintf(c.Stderr, "%s [y/N] ", question)
	typed := make(chan string, 1)
	go func() {
		// Reading from a terminal can't be interrupted, but after a signal the process exits anyway.
		line, _ := bufio.NewReader(c.Stdin).ReadString('\n')
		typed <- strings.ToLower(strings.TrimSpace(line))
	}()
	select {
	case line := <-typed:
		if line == "y" || line == "yes" {
			return nil
		}
		return notConfirmed("run this command again and answer y, or add --yes")
	case <-ctx.Done():
		fmt.Fprintln(c.Stderr)
		return fmt.Errorf("nothing was changed: %w", context.Cause(ctx))
	}
}

func notConfirmed(hint prose.Text) error {
	return WithReason(ReasonNotConfirmed, Fail(ExitRefused, errors.New("not confirmed, nothing was changed"), hint))
}
