package keys

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"etcdops/commands/backup"
	"etcdops/commands/console"
	"etcdops/commands/lookup"
	"etcdops/commands/lookup/ask"
	"etcdops/commands/maintenance"
	"etcdops/discover/health"
	"etcdops/discover/member"
	"etcdops/discover/prose"
	"etcdops/discover/remote"
	"etcdops/promote/recovery/storage"
)

// UndeleteOptions are the settings of "undelete". Without Revisions and a snapshot, it only lists the deletions.
type UndeleteOptions struct {
	Options
	Revisions Revisions
	DryRun    bool
	Yes       bool
	ClusterID member.ClusterID // from the flag, or 0
}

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

// undelete is one use of the command. The list and the JSON are written to standard output, everything else to standard error.
type undelete struct {
	*console.Console
	UndeleteOptions
	Result

	answer  *ask.Members
	verdict *health.Verdict
	// connect opens a new connection each time, because the operator may take long to confirm.
	connect func(context.Context) (transactor, error)

	keyspace *storage.Keyspace
	verified fs.FileInfo // the file before its verification
	written  Revisions   // from the first to the last transaction that has created keys
}

// Undelete lists the deletions under a prefix. If the options select keys, it shows the plan, asks for confirmation, and
// creates those that are missing.
func Undelete(ctx context.Context, c *console.Console, target *lookup.Target, opts UndeleteOptions) error {
	u := &undelete{Console: c, UndeleteOptions: opts}
	u.connect = func(ctx context.Context) (transactor, error) { return u.connectTo(ctx, target) }

	err := u.askCluster(ctx, target)
	if err == nil {
		err = u.readSnapshot(ctx, target)
	}
	if err == nil {
		defer u.keyspace.Close()
		err = u.work(ctx)
	}

	if u.Refusals = console.RefusalsOf(err); len(u.Refusals) > 0 {
		u.State = StateRefused
	}
	if u.Format != console.FormatJSON || u.State == "" {
		return err
	}
	return errors.Join(c.PrintJSON(u.Result), err)
}

func (u *undelete) onlyLists() bool { return u.Snapshot == "" && !u.Revisions.isSet() }

// askCluster returns an error unless the cluster could take the keys.
func (u *undelete) askCluster(ctx context.Context, target *lookup.Target) (err error) {
	depth := health.DepthLinks // older members only have their quotas in the metrics
	if u.onlyLists() {
		depth = health.DepthStatus
	}
	if u.answer, err = target.Members(ctx, ask.Question{Depth: depth}); err != nil {
		return err
	}
	u.verdict, u.Result.ClusterID = health.Judge(u.answer.Evidence), u.answer.ClusterID

	backUp := prose.F("first keep the history with `%s`", u.backupCommand())
	switch v := u.verdict; {
	case !v.HasQuorum():
		return refusal(backUp+"; then see what to do with `etcdops members`", "the cluster has no quorum")
	case v.Has(health.Corrupt), v.Has(health.DataDiffers):
		return refusal(backUp+"; then see `etcdops help data-differs`", "the members have different data")
	case v.Has(health.Full) && !u.onlyLists():
		return u.noRoom("the database is full (NOSPACE), so no key can be created")
	}
	return nil
}

// readSnapshot opens the keyspace.
func (u *undelete) readSnapshot(ctx context.Context, target *lookup.Target) error {
	if u.Snapshot == "" {
		_, err := backup.ReadCluster(ctx, u.Console, target, u.answer, u.open)
		return err
	}
	if err := u.readFile(ctx, u.Console, u.open); err != nil {
		return err
	}
	u.IsForeign = !slices.ContainsFunc(u.keyspace.Members, func(m member.Member) bool { return u.verdict.Members.ByID(m.ID) != nil })
	return nil
}

// open is a backup.Reader. A member's own database has no checksum, but all its pages and records are checked.
func (u *undelete) open(ctx context.Context, file *os.File) (*storage.Snapshot, error) {
	u.verified, _ = file.Stat() // the next line reports an error
	snapshot, err := storage.VerifySnapshot(ctx, file)
	if err == nil || (errors.Is(err, storage.ErrNoChecksum) && u.Snapshot != "") {
		u.keyspace, err = storage.OpenKeyspace(file)
	}
	return snapshot, err
}

// isOverwritten reports whether the values in the mapped file may no longer be the verified ones. A new file under the same
// name does no harm.
func (u *undelete) isOverwritten() bool {
	now, err := os.Stat(u.Snapshot)
	return err == nil && os.SameFile(now, u.verified) && !now.ModTime().Equal(u.verified.ModTime())
}

func (u *undelete) connectTo(ctx context.Context, target *lookup.Target) (transactor, error) {
	direct, err := target.Direct(ctx, u.answer)
	if err != nil {
		return nil, err
	}
	voters := slices.Concat(u.answer.ByPreference(u.answer.Here(ctx)), u.verdict.Members).Voters().Serving() // there is a quorum
	return direct.OpenKV(ctx, maintenance.Request{Operation: maintenance.Transact, ClusterID: u.answer.ClusterID, URL: voters[0].ClientURL(), User: u.answer.Login})
}

// work lists the deletions, and takes the steps for the selected keys.
func (u *undelete) work(ctx context.Context) error {
	u.Compacted = u.keyspace.Compacted
	all, err := lastValues(ctx, u.keyspace, u.Prefix, u.Revisions)
	if err != nil {
		return err
	}
	if u.onlyLists() {
		return u.list(all)
	}

	u.Keys = choose(all, u.Revisions)
	if u.Revisions.isSet() {
		err = u.findExisting(ctx, u.Keys)
	} else if err = u.findExisting(ctx, all); err == nil { // a backup may be from after the mistake
		err = u.list(all)
	}
	switch {
	case err != nil, len(u.Keys) == 0 && len(u.Deletions) > 0 && !u.Yes: // a script would take the list for a success
		return err
	case len(u.Keys) == 0:
		u.State = StateFailed
		return u.nothingFound()
	}

	if err := u.plan(ctx); err != nil || u.DryRun {
		return err
	}
	u.State = StateFailed
	if err := u.failure(ctx, u.create(ctx)); err != nil {
		return err
	}
	u.State = StateDone
	u.showEnd()
	return nil
}

func (u *undelete) findExisting(ctx context.Context, keys []*Key) error {
	defer u.Await("looking for the keys in the cluster")()
	kv, err := u.connect(ctx)
	if err == nil {
		defer kv.Close()
		err = markExisting(ctx, kv, keys, Exists)
	}
	return u.unchanged(err)
}

// plan shows the plan, and returns an error unless it is confirmed.
func (u *undelete) plan(ctx context.Context) error {
	u.State = StatePlanned
	missing := with(u.Keys, Missing)
	if len(missing) == 0 {
		return u.ToStderr().Print("", nil, u.idlePage())
	}
	if err := u.checkRoom(missing); err != nil {
		return err
	}

	switch err := u.ToStderr().Print("", nil, u.planPage(missing)); {
	case err != nil, u.DryRun:
		return err
	case !u.Yes:
		u.Sayf("")
		return u.Confirm(ctx, "Continue?")
	case u.IsForeign && u.UndeleteOptions.ClusterID != u.answer.ClusterID:
		return refusal(prose.F("if you mean this cluster, add --cluster-id %s", u.answer.ClusterID), "the file may be from another cluster, so --yes isn't enough")
	}
	return nil
}

// checkRoom returns an error if the keys could raise the alarm NOSPACE, which would stop the writes of all clients. Free pages
// don't count, because a large value needs several in a row.
func (u *undelete) checkRoom(keys []*Key) error {
	const revisionBytes = 40 // of each record
	var packing storage.Packing
	var largest int64
	for _, k := range keys {
		packing.Add(k.Size + revisionBytes)
		largest = max(largest, k.Size)
	}

	// Each write copies the last leaf, which has up to four records, and the pages above it. Up to three copies are in use.
	const copies, recordsInLeaf, branchBytes = 3, 4, 32 << 10
	needed := packing.Size()*11/10 + copies*(min(recordsInLeaf*largest, packing.Size())+branchBytes)

	for _, m := range u.verdict.Members {
		if m.DBQuota > 0 && m.DBSize+needed > m.DBQuota {
			return u.noRoom("the keys need about %s, but the file of %s is only %s below its quota", size(needed), m.Name, size(max(m.DBQuota-m.DBSize, 0)))
		}
	}
	return nil
}

func (u *undelete) noRoom(format string, args ...any) error {
	hint := prose.Text("make room as in `etcdops help database-full`, and run this command again")
	if u.Snapshot == "" {
		hint = prose.F("run `%s` before any `defrag --compact`, which deletes the history; then make room as in `etcdops help database-full`, and add --snapshot FILE to this command", u.backupCommand())
	}
	return console.WithReason(console.ReasonNoRoom, refusal(hint, format, args...))
}

func (u *undelete) create(ctx context.Context) error {
	missing := with(u.Keys, Missing)
	if len(missing) == 0 {
		return nil
	}
	kv, err := u.connect(ctx)
	if err != nil {
		return err
	}
	defer kv.Close()

	progress := console.Progress{Console: u.Console}
	defer progress.End()
	err = u.createMissing(ctx, kv, progress.ShowBar("creating the keys", sizeOf(missing)))
	u.Created = len(with(u.Keys, Created))
	return err
}

// failure returns the error for a run that has left keys out, with what was done and how to go on. err may be nil.
func (u *undelete) failure(ctx context.Context, err error) error {
	code, hint := console.ExitHalfway, prose.Text("run this command again: it only creates the keys that are still missing")
	unknown, tooLarge := len(with(u.Keys, Unknown)), with(u.Keys, TooLarge)
	switch {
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
