package demo

import (
	"context"
	"fmt"

	"etcdops/commands/console"
	"etcdops/commands/smoke"
)

// smokeTest uses the proxy as a client does. If the cluster can lose a member, it kills the leader and
// does so again.
func (d *demo) smokeTest(ctx context.Context) error {
	if err := d.checkClient(ctx, "all members are running"); err != nil || d.Size < DefaultMembers {
		return err
	}
	var leader *demoMember
	err := d.poll(ctx, func(ctx context.Context) (err error) {
		leader, err = d.leaderIfHealthy(ctx)
		return err
	})
	if err == nil {
		err = leader.etcd.Kill()
	}
	if err != nil {
		return console.Fail(console.ExitFailed, fmt.Errorf("kill the leader: %w", err), seeLogs)
	}
	return d.checkClient(ctx, leader.name+", the leader, was killed")
}

const seeLogs = "run the demo again with --keep DIR and see the logs in DIR"

// checkClient tries until a write, a read and a watch work, because a write may fail during an election.
func (d *demo) checkClient(ctx context.Context, when string) error {
	err := d.poll(ctx, func(ctx context.Context) error {
		return smoke.Test{Prefix: smoke.DefaultPrefix}.Run(ctx, d.conf.ListenClientURLs[0].String()).Failure("")
	})
	if err != nil {
		return console.Fail(console.ExitFailed, fmt.Errorf("check failed (%s): %w", when, err), seeLogs)
	}
	d.say("%s put, get and watch work through the proxy (%s)", d.env.Err.Good.Sprint("✓"), when)
	return nil
}
