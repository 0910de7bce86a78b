package lookup

import (
	"context"
	"os"

	"etcdops/commands/config"
	"etcdops/commands/console"
	"etcdops/commands/control"
	"etcdops/discover/datadir"
	"etcdops/discover/prose"
)

// askMembersDirectly asks the members as the agent would have, if that has ended because its etcd has failed. Otherwise, both
// results are nil. It runs as the agent's user, who has chosen the URLs and the files.
func (a *Agent) askMembersDirectly(ctx context.Context, q Question) (answer *Members, err error) {
	if a.DataDir == "" || !datadir.Exists(control.FailedMemberPath(a.DataDir)) {
		return answer, nil
	}
	caller := os.Geteuid()
	err = datadir.AsOwner(a.DataDir, func(path string) (err error) {
		if failed := control.ReadFailedMember(path); failed != nil {
			answer, err = a.askFor(ctx, failed, q)
		}
		if answer != nil && os.Geteuid() != caller {
			answer.guard = &config.Guard{Author: uint32(os.Geteuid())}
		}
		return err
	})
	return answer, err
}

func (a *Agent) askFor(ctx context.Context, failed *control.FailedMember, q Question) (answer *Members, _ error) {
	conf, err := config.AgentValues(failed.Settings, nil).Parse()
	if err == nil {
		conf.DataDir = ""
		answer, err = (&cluster{finder: a.finder, conf: conf}).Members(ctx, q)
	}
	if err != nil {
		return nil, withoutCluster(&failed.MemberFailure, prose.OfError(err))
	}
	answer.Own, answer.Through = failed.Own, "the member's data in "+a.DataDir
	if !answer.OwnAnswers() { // somebody may have started etcd without etcdops
		answer.OwnFailure = &failed.MemberFailure
	}
	return answer, nil
}

// withoutCluster ends a command that has found a failed member, but can't reach its cluster.
func withoutCluster(failure *control.MemberFailure, cause prose.Text) error {
	text := prose.F("the member on this machine %s; its cluster can't be asked: %s", failure.Describe(), cause)
	return console.Fail(console.ExitNoCluster, &prose.Error{Text: text}, failure.Hint)
}
