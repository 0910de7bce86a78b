package keys

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"etcdops/commands/console"
	"etcdops/discover/member"
	"etcdops/discover/prose"
	"etcdops/discover/remote"
)

// Result is the JSON of "undelete".
type Result struct {
	State     State            `json:"state"`
	ClusterID member.ClusterID `json:"cluster_id"`
	Compacted int64            `json:"compact_revision"` // see storage.Keyspace
	Deletions []Deletion       `json:"deletions"`        // empty with Revisions
	Keys      []*Key           `json:"keys"`             // the selected keys
	Created   int              `json:"created"`
	IsForeign bool             `json:"other_members"` // the file has none of the cluster's members

	Refusals []prose.Problem `json:"refusals,omitempty"`
}

// State says how the command has ended.
type State string

// The states.
const (
	StateListed  State = "listed"
	StatePlanned State = "planned"
	StateRefused State = "refused"
	StateDone    State = "done"
	StateFailed  State = "failed"
)

// failure returns the error for a run that has left keys out, with what was done and how to go on. err may be nil.
func (u *undelete) failure(ctx context.Context, err error) error {
	code, hint := console.ExitHalfway, prose.Text("run this command again: it only creates the keys that are still missing")
	unknown, tooLarge := len(with(u.Keys, Unknown)), with(u.Keys, TooLarge)
	switch {
	case err == nil && len(with(u.Keys, Leased, Rewritten)) == len(u.Keys):
		return console.Fail(console.ExitFailed, errors.New("none of these keys can be put back"), prose.F("to list the deletions that can be undone: `%s`", u.undeleteCommand()))
	case err == nil && u.Yes && u.mayBeTooLate():
		return console.Fail(console.ExitFailed, errors.New("no key was put back, and the file may be from after the mistake"), "add --revision for one of the file's own deletions, or use an earlier backup")
	case err == nil && len(tooLarge) == 0:
		return nil
	case err == nil:
		err = fmt.Errorf("the member refuses the size of %s, such as %s", console.Counted(int64(len(tooLarge)), "key"), tooLarge[0].Key.short())
		hint = "raise the members' --max-request-bytes, because a key's comparison counts too; then " + hint
	case u.Created+unknown == 0:
		return u.unchanged(err)
	case ctx.Err() != nil:
		code, err = console.ExitInterrupted, errors.New("interrupted")
	case remote.IsDenied(err):
		hint = console.Hint(u.unchanged(err))
	case errors.Is(err, rpctypes.ErrNoSpace):
		hint = console.Hint(u.noRoom(""))
	}

	done := "created: " + console.Counted(int64(u.Created), "key")
	if unknown > 0 {
		done += fmt.Sprintf(", and perhaps %d more", unknown)
	}
	return console.Fail(code, fmt.Errorf("%w; %s", err, done), hint)
}

// mayBeTooLate reports whether the file has deletions of its own, and none of its keys has had to come back. After an earlier
// run, the keys that it has created are newer than the file.
func (u *undelete) mayBeTooLate() bool {
	wasLost := func(k *Key) bool {
		return k.Outcome == Created || k.Outcome == TooLarge || k.createdIn > u.keyspace.Revision
	}
	return len(u.Deletions) > 0 && !slices.ContainsFunc(u.Keys, wasLost)
}

// unchanged adds an exit code and a hint to the error of a call before the first change. err may be nil.
func (u *undelete) unchanged(err error) error {
	switch {
	case err == nil, errors.As(err, new(*console.Failure)):
		return err
	case errors.Is(err, rpctypes.ErrAuthFailed):
		return console.WithReason(console.ReasonLoginFailed, refusal(u.answer.Login.Hint(), "%w", err))
	case remote.IsDenied(err):
		return console.WithReason(console.ReasonLoginFailed, refusal(
			"name a user who may read and write these keys in --user, and add --password-file FILE unless you want to type the password", "%w", err))
	}
	return console.Fail(console.ExitFailed, fmt.Errorf("nothing was changed: %w", err), "run this command again; to see which members serve: `etcdops members`")
}

func refusal(hint prose.Text, format string, args ...any) error {
	return console.Fail(console.ExitRefused, fmt.Errorf("refused, nothing was changed: "+format, args...), hint)
}

// noRoom returns the refusal for a full database. The usual way to make room would delete the keys' history.
func (u *undelete) noRoom(format string, args ...any) error {
	hint := prose.Text("make room as in `etcdops help database-full`, and run this command again")
	if u.Snapshot == "" {
		hint = prose.F("run `%s` before any `defrag --compact`, which deletes the history; then make room as in `etcdops help database-full`, and add --snapshot FILE to this command", u.backupCommand())
	}
	return console.WithReason(console.ReasonNoRoom, refusal(hint, format, args...))
}
