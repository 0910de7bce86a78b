// Package backup is "etcdops backup": it saves a snapshot of a cluster, and checks snapshot files. Call [Run] or [Check].
// Commands that look into a snapshot get theirs from [ReadCluster] or [ReadFile].
//
// source.go chooses the members, and keep.go decides what happens to the older backups, both without I/O. A backup is
// downloaded into a draft, and then goes to a directory or a pipe. etcdutl.go protects "etcdops etcdutl snapshot" from
// damaged files.
package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"time"

	"github.com/dustin/go-humanize"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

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

// Result is what the command prints as JSON.
type Result struct {
	File string `json:"file"`
	storage.Snapshot
	ClusterID member.ClusterID `json:"cluster_id"`
	Member    string           `json:"member"`
	Quorum    bool             `json:"quorum"` // the member has proved that it has all writes
	Deleted   []string         `json:"deleted"`
	Owner     string           `json:"owner,omitempty"` // these two are only set if the mount has changed one of them
	Mode      string           `json:"mode,omitempty"`
}

// Destination is where a backup goes. Call [Open] for one.
type Destination interface {
	io.Closer
	receiver
}

// receiver takes a snapshot from a member.
type receiver interface {
	// create returns an empty draft. It may delete leftovers to make room for about size bytes.
	create(size int64) (*draft, error)
	// finish delivers a verified draft, and prints the result.
	finish(ctx context.Context, d *draft, result *Result, saved newBackup, format string) error
}

// Open checks the path of a backup, which is a file, a directory or "-", and --keep, which may be 0. It changes nothing.
func Open(c *console.Console, path string, keep int) (Destination, error) {
	if path == stdio {
		return openPipe(c, keep)
	}
	return openDirectory(c, path, keep)
}

// run is one run of the command.
type run struct {
	*console.Console
	to     receiver
	read   Reader
	format string
	answer *ask.Members
	direct maintenance.Direct

	damaged health.Rows // the members whose own database has turned out to be damaged
}

// Run saves the target's cluster, and prints the result in a format.
func Run(ctx context.Context, c *console.Console, target *lookup.Target, to Destination, format string) error {
	pool := new(remote.Pool)
	defer pool.Close()
	answer, err := target.Members(ctx, ask.Question{Depth: health.DepthAnswers, Pool: pool})
	if err != nil {
		return err
	}
	r := &run{Console: c, to: to, read: storage.VerifySnapshot, format: format, answer: answer}
	return r.withDamaged(r.saveCluster(ctx, target))
}

// saveCluster chooses the members, and saves one of them.
func (r *run) saveCluster(ctx context.Context, target *lookup.Target) error {
	answer := r.answer
	sources, err := chooseSources(answer.Evidence, answer.ByPreference(answer.Here(ctx)), target.NamedMember(ctx, answer))
	if _, isPipe := r.to.(*pipe); isPipe && err == nil {
		err = checkForPipe(doubtAbout(&sources[0], answer.Evidence, nil))
	}
	if err != nil {
		return err
	}

	if r.direct, err = target.Direct(ctx, answer); err != nil {
		return err
	}
	return r.saveOneOf(ctx, sources)
}

// saveOneOf tries the members in order, until one has given an intact snapshot.
func (r *run) saveOneOf(ctx context.Context, sources health.Rows) error {
	from, others := &sources[0], sources[1:]
	err := r.save(ctx, from)
	fault, isMembersFault := errors.AsType[*memberError](err)
	if !isMembersFault {
		return err
	}

	if errors.Is(fault, storage.ErrBadSource) {
		r.damaged = append(r.damaged, *from)
	}
	if len(others) == 0 || ctx.Err() != nil {
		return console.Fail(console.ExitFailed, fmt.Errorf("nothing was saved from %s: %w", from.Name, fault), r.hintFor(fault, from))
	}
	r.Notef("nothing was saved from %s: %s; trying %s", from.Name, prose.OfError(fault.error), others[0].Name)
	return r.saveOneOf(ctx, others)
}

// memberError is a failure after which another member may do better.
type memberError struct{ error }

func (e *memberError) Unwrap() error { return e.error }

// save makes a backup of one member.
func (r *run) save(ctx context.Context, from *health.Row) error {
	began := time.Now()
	d, err := r.to.create(from.DBSize)
	if err != nil {
		return err
	}
	defer d.discard()
	if err := d.checkRoom(from.DBSize); err != nil {
		return d.failure(err)
	}

	if err := r.download(ctx, d, from); err != nil {
		return err
	}
	snapshot, err := r.verify(ctx, d)
	if err != nil {
		return err
	}

	// Behind a proxy, another member may have sent the file. A member may also have restarted without its data.
	if snapshot.Revision < from.Revision {
		return &memberError{fmt.Errorf("the snapshot has revision %d, but the member has just had %d", snapshot.Revision, from.Revision)}
	}

	e := r.answer.Evidence
	result := &Result{Snapshot: *snapshot, ClusterID: r.answer.ClusterID, Member: from.Name, Quorum: from.Serves, Deleted: []string{}}
	saved := newBackup{r.answer.ClusterID, began, snapshot.Revision, doubtAbout(from, e, snapshot.Alarms), health.Judge(e).Has(health.Split)}
	return r.to.finish(ctx, d, result, saved, r.format)
}

func (r *run) download(ctx context.Context, d *draft, from *health.Row) error {
	// Nobody can log in without a quorum, but a client certificate may name a user.
	request := maintenance.Request{Operation: maintenance.Snapshot, ClusterID: r.answer.ClusterID, Member: cmp.Or(from.ID, from.AnsweredBy), URL: from.AnsweredAt}
	if from.Serves {
		request.User = r.answer.Login
	}

	progress := console.Progress{Console: r.Console}
	defer progress.End()
	switch err := r.direct.Snapshot(ctx, request, io.MultiWriter(d, progress.ShowBar("saving "+from.Name, from.DBSize))); {
	case err == nil:
		return nil
	case errors.As(err, new(*fs.PathError)):
		return d.failure(err)
	case errors.Is(err, maintenance.ErrNotRoot) && !from.Serves:
		return loginFailure(err, prose.F("nobody can log in without a quorum: use a client certificate of such a user, or stop %s and copy its data directory", from.Name))
	case errors.Is(err, rpctypes.ErrAuthFailed):
		return loginFailure(err, request.User.Hint())
	case errors.Is(err, maintenance.ErrNotRoot):
		return loginFailure(err, "name a user with the root role in --user, and add --password-file FILE unless you want to type the password")
	default:
		return &memberError{err}
	}
}

func loginFailure(err error, hint prose.Text) error {
	return console.WithReason(console.ReasonLoginFailed, console.Fail(console.ExitRefused, err, hint))
}

// verify checks a draft, and syncs it.
func (r *run) verify(ctx context.Context, d *draft) (*storage.Snapshot, error) {
	defer r.Await("checking the file")()

	// The disk writes while the processor checks.
	synced := make(chan error, 1)
	go func() { synced <- d.sync() }()
	snapshot, err := r.read(ctx, d.file)

	switch syncErr := <-synced; {
	case syncErr != nil:
		return nil, d.failure(syncErr)
	case errors.As(err, new(storage.DamagedError)):
		return nil, &memberError{fmt.Errorf("the snapshot %w", err)}
	case isUnsupported(err):
		return nil, console.Fail(console.ExitFailed, fmt.Errorf("nothing was saved, because a file in %s can't be verified: %w", d.dir, err), d.elsewhere)
	case err != nil:
		return nil, d.failure(fmt.Errorf("verify the snapshot: %w", err))
	}
	return snapshot, nil
}

// hintFor returns the hint for the error of the last member that was tried.
func (r *run) hintFor(err error, from *health.Row) prose.Text {
	canBeTried := r.answer.Evidence.Members.Voters().Without(r.damaged...)
	switch {
	case errors.Is(err, maintenance.ErrBalanced):
		return "run this command where a member's own URL can be reached"
	case len(canBeTried) == 0:
		return prose.F("%s may not start again, so let it run while you copy its keys to a new cluster with `etcdops etcdctl make-mirror`; "+
			"or restore an earlier backup: see `etcdops help restore`", from.Name)
	case len(r.damaged) > 0:
		return prose.F("save another member with --endpoints URL; then %s", r.repair())
	case errors.As(err, new(storage.DamagedError)):
		return prose.F("check the disks of this machine and of %s, and run this command again", from.Name)
	}
	return "run this command again; to see which members serve: `etcdops members`"
}

// withDamaged turns a success into a failure if a member's database is damaged. Nothing else would show that before the
// member's next start.
func (r *run) withDamaged(err error) error {
	if err != nil || len(r.damaged) == 0 {
		return err
	}
	return console.Fail(console.ExitFailed, fmt.Errorf("the backup is good, but the database of %s is damaged", r.damaged.Names("and")), r.repair())
}

func (r *run) repair() prose.Text {
	return prose.F("check the disk of %s, and give it new data before its next restart: see `etcdops help lost-data`", r.damaged.Names("and"))
}

// page returns the result for people. place says where the backup is.
func (r *Result) page(place string) console.Page {
	line := console.Textf("Saved %s from %s: %s", place, r.Member, describe(&r.Snapshot))
	if n := len(r.Deleted); n > 0 {
		line += console.Textf("; deleted %s", console.Counted(int64(n), "older backup"))
	}
	if r.Owner != "" {
		line += console.Textf(". The mount has given the file to user %s, with mode %s", r.Owner, r.Mode)
	}
	return console.Page{Verdict: line + "."}
}

func describe(s *storage.Snapshot) string {
	return fmt.Sprintf("revision %d, %s, %s", s.Revision, console.Counted(s.Keys, "key"), humanize.Bytes(uint64(s.Size)))
}
