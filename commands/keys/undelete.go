package keys

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"slices"

	"etcdops/commands/backup"
	"etcdops/commands/console"
	"etcdops/commands/lookup"
	"etcdops/commands/lookup/ask"
	"etcdops/commands/maintenance"
	"etcdops/discover/health"
	"etcdops/discover/member"
	"etcdops/discover/prose"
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

// undelete is one use of the command. The list and the JSON are written to standard output, everything else to standard error.
type undelete struct {
	*console.Console
	UndeleteOptions
	Result

	answer  *ask.Members
	verdict *health.Verdict
	// connect opens a new connection each time, because the operator may take long to confirm.
	connect func(context.Context) (transactor, error)

	keyspace      *storage.Keyspace
	verified      fs.FileInfo // the file before its verification
	lacksChecksum bool
	written       Revisions // from the first to the last transaction that has created keys
}

// Undelete lists the deletions under a prefix. If the options select keys, it shows the plan, asks for confirmation, and
// creates those that are missing.
func Undelete(ctx context.Context, c *console.Console, target *lookup.Target, opts UndeleteOptions) error {
	u := &undelete{Console: c, UndeleteOptions: opts}
	u.connect = func(ctx context.Context) (transactor, error) { return u.connectTo(ctx, target) }

	err := u.run(ctx, target)

	if u.Refusals = console.RefusalsOf(err); len(u.Refusals) > 0 {
		u.State = StateRefused
	}
	if u.Format != console.FormatJSON || u.State == "" {
		return err
	}
	return errors.Join(c.PrintJSON(u.Result), err)
}

func (u *undelete) run(ctx context.Context, target *lookup.Target) error {
	if err := u.askCluster(ctx, target); err != nil {
		return err
	}
	if err := u.readSnapshot(ctx, target); err != nil {
		return err
	}
	defer u.keyspace.Close()
	if err := u.plan(ctx); err != nil || u.State != StatePlanned || u.DryRun {
		return err
	}

	// The snapshot and the question may have taken minutes.
	if err := u.askCluster(ctx, target); err != nil {
		return err
	}
	if err := u.checkRoom(); err != nil {
		return err
	}
	return u.finish(ctx)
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
		return refusal(backUp+"; then see what to do with `etcdops members`", "no voter with a quorum answers")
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
	u.lacksChecksum = errors.Is(err, storage.ErrNoChecksum)
	if err == nil || (u.lacksChecksum && u.Snapshot != "") {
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

// plan lists the deletions and selects the keys. If the state is then StatePlanned, the plan is confirmed, or is a dry run.
func (u *undelete) plan(ctx context.Context) error {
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
	case err != nil:
		return err
	case len(u.Keys) > 0:
		return u.confirm(ctx)
	case len(u.Deletions) > 0 && !u.Yes: // a script would take the list for a success
		return nil
	}
	u.State = StateFailed
	return u.nothingFound()
}

// finish creates the keys, and says how that has ended.
func (u *undelete) finish(ctx context.Context) error {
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

// confirm shows the plan, and returns an error unless it is confirmed.
func (u *undelete) confirm(ctx context.Context) error {
	u.State = StatePlanned
	missing := with(u.Keys, Missing)
	if len(missing) == 0 {
		return u.ToStderr().Print("", nil, u.idlePage())
	}
	if err := u.checkRoom(); err != nil {
		return err
	}

	switch err := u.ToStderr().Print("", nil, u.planPage(missing)); {
	case err != nil, u.DryRun:
		return err
	case !u.Yes && u.Snapshot == "-":
		return console.WithReason(console.ReasonNotConfirmed, refusal("if the plan is right, add --yes", "standard input has the snapshot, so nobody can be asked"))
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
func (u *undelete) checkRoom() error {
	const revisionBytes = 40 // of each record
	var packing storage.Packing
	var largest int64
	for _, k := range with(u.Keys, Missing) {
		packing.Add(k.Size + revisionBytes)
		largest = max(largest, k.Size)
	}

	// Each write copies the last leaf, which has up to four records, and the pages above it. Up to three copies are in use.
	const copies, recordsInLeaf, branchBytes = 3, 4, 32 << 10
	needed := packing.Size()*11/10 + copies*(min(recordsInLeaf*largest, packing.Size())+branchBytes)

	for _, m := range u.verdict.Members {
		if largest > 0 && m.DBQuota > 0 && m.DBSize+needed > m.DBQuota {
			return u.noRoom("the keys need about %s, but the file of %s is only %s below its quota", size(needed), m.Name, size(max(m.DBQuota-m.DBSize, 0)))
		}
	}
	return nil
}
