package etcdctl

import (
	"context"
	"slices"

	"etcdops/commands/backup"
	"etcdops/commands/config"
	"etcdops/commands/console"
	"etcdops/commands/lookup"
	"etcdops/discover/datadir"
	"etcdops/discover/health"
	"etcdops/discover/member"
	"etcdops/discover/prose"
	"etcdops/discover/remote"
)

// A backup replaces an older file, and nobody looks at it until it is needed. So it doesn't guess whose data counts.

// checkBackup returns an error if the member that would be saved may lack the cluster's data.
func (cmd *command) checkBackup(ctx context.Context, answer *lookup.Members) error {
	choices := answer.ByPreference(answer.Here(ctx))
	if len(choices) == 0 { // endpointOf says why
		return nil
	}
	if err := cmd.confirmForBackup(ctx, answer, &choices[0], config.LoginOfEtcdctl(cmd.line.Given["user"], cmd.line.Given["password"])); err != nil {
		return err
	}
	if err := backup.CheckStray(&choices[0], answer.Evidence, choices[0].Revision); err != nil {
		return err
	}

	// The silent URLs may be those of the real cluster, or of members that haven't been added yet.
	if m, file := &choices[0], cmd.line.SnapshotFile(); m.Revision == member.EmptyRevision && len(answer.Silent) > 0 && datadir.Exists(file) {
		return console.UsageError(prose.F("if %s has lost its data, start the other members; to replace the file anyway, add `%s`", m.Name, console.Quote("--endpoints", m.AnsweredAt)),
			"%s isn't replaced: %s has never stored a key, and %s doesn't answer", file, m.Name, answer.Silent[0])
	}
	return nil
}

// confirmForBackup asks again with etcdctl's login if auth has hidden a member list, and there are several endpoints.
// Only the lists show a stray member or a split, and nobody would notice that a backup has their old data.
// It never changes the choice of the endpoint, but returns an error if that choice is in doubt.
func (cmd *command) confirmForBackup(ctx context.Context, answer *lookup.Members, chosen *health.Row, login remote.Credentials) error {
	isOursHidden := answer.ListUnconfirmed && len(answer.Evidence.Members) > 1 && !answer.HasProxy // a proxy has pinned its cluster
	isOtherHidden := slices.ContainsFunc(answer.Foreign, func(other member.Foreign) bool { return other.NeedsUser })
	if !isOursHidden && !isOtherHidden {
		return nil
	}

	if login.Password == "" { // etcdctl will ask for it
		cmd.Notef("not checked without a login: whether the member runs alone, with old data; to check that, set ETCDCTL_PASSWORD")
		return nil
	}

	asUser, err := cmd.target.MembersAs(ctx, login)
	if err != nil { // etcdctl reports why the login fails
		return nil
	}

	// The first answer was a stray member's if its cluster answers at the address of a member in the full list.
	firstAnswerWasStray := slices.ContainsFunc(asUser.Evidence.Members, func(m health.Row) bool { return m.OtherClusterID == answer.ClusterID })
	if firstAnswerWasStray {
		return lookup.HiddenStrayFailure(asUser, answer)
	}

	if asUser.ClusterID != answer.ClusterID {
		return nil
	}
	if verdict := health.Judge(asUser.Evidence); verdict.Has(health.Split) {
		return cmd.confirmHalf(chosen, verdict)
	}
	return backup.CheckStray(chosen, asUser.Evidence, chosen.Revision)
}

// confirmHalf returns an error if the chosen member is in the smaller half of a split cluster, and the larger one serves.
// The revisions can't show whose writes count, because a recovery raises them.
func (cmd *command) confirmHalf(chosen *health.Row, verdict *health.Verdict) error {
	larger := verdict.Halves[0].Serving()
	if len(larger) == 0 || larger.ByID(chosen.AnsweredBy) != nil {
		cmd.Notef("%s", prose.Text("the cluster is split, and the backup only has one half's data: see `etcdops help split`"))
		return nil
	}
	return console.UsageError(
		prose.F("for the larger half, add `%s`; for the other, add `%s`", console.Quote("--endpoints", larger[0].AnsweredAt), console.Quote("--endpoints", chosen.AnsweredAt)),
		"can't tell which half of the split cluster to save: %s", verdict.HalfNames())
}
