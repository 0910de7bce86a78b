package memberrecover

import (
	"context"
	"errors"
	"time"

	"etcdops/commands/console"
	"etcdops/commands/control"
	"etcdops/commands/lookup"
)

// followInterval is the time between two requests for the agent's progress.
const followInterval = 100 * time.Millisecond

// running is a promoted member whose agent runs, and does the work.
type running struct {
	*console.Console
	agent *lookup.Agent
	etcd  string
}

func (m *running) check(ctx context.Context) (*control.Recovery, error) {
	r, err := m.agent.Client().Recover(ctx, control.RecoverRequest{Etcd: m.etcd, DryRun: true})
	if err != nil {
		return nil, m.agent.Failure(ctx, err)
	}
	return r, nil
}

func (m *running) recover(ctx context.Context) (*control.Recovery, error) {
	client := m.agent.Client()
	r, err := client.Recover(ctx, control.RecoverRequest{Etcd: m.etcd})
	for shown := 0; ; r, err = client.Recovery(ctx) {
		switch {
		case ctx.Err() != nil:
			return nil, console.Fail(console.ExitInterrupted, errors.New("interrupted, but the recovery continues without this command"),
				"run this command again to see the progress")
		case errors.Is(err, control.ErrNoAnswer):
			continue
		case err != nil, r.Plan == nil && r.Failure == nil: // a new agent knows nothing about it
			return nil, console.Fail(console.ExitHalfway, errors.New("the member's process has exited; its data is either unchanged or recovered"),
				"start it again with the same flags as before, then repeat this command")
		}
		for ; shown < len(r.Lines); shown++ {
			m.Sayf("%s", r.Lines[shown])
		}
		if !r.Running {
			return r, nil
		}
		time.Sleep(followInterval)
	}
}
