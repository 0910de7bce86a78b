package lookup

import (
	"context"

	"etcdops/commands/config"
	"etcdops/commands/console"
	"etcdops/commands/control"
	"etcdops/discover/datadir"
	"etcdops/discover/prose"
)

// failedMember returns what the agent has left if it has ended because etcd has failed, or nil.
func (a *Agent) failedMember() (failed *control.FailedMember) {
	if a.DataDir != "" {
		_ = datadir.AsOwner(a.DataDir, func(path string) error {
			failed = control.ReadFailedMember(path)
			return nil
		})
	}
	return failed
}

// askInstead asks the members as the agent of a failed member would have, and as its user, who has chosen the files.
func (a *Agent) askInstead(ctx context.Context, failed *control.FailedMember, q Question) (answer *Members, err error) {
	err = datadir.AsOwner(a.DataDir, func(string) error {
		conf, err := config.AgentValues(failed.Settings, nil).Parse()
		if err == nil {
			conf.DataDir = ""
			answer, err = (&cluster{finder: a.finder, conf: conf}).Members(ctx, q)
		}
		return err
	})
	if err != nil {
		return nil, withoutCluster(&failed.MemberFailure, prose.OfError(err))
	}
	answer.Own, answer.Through, answer.guard = failed.Own, "the member's data in "+a.DataDir, a.guard()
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
