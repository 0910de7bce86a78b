// Package backup is "etcdops backup": it saves a snapshot of a cluster, and checks snapshot files. Call [Run] or [Check].
//
// source.go chooses the member, and keep.go decides what happens to the older backups, both without I/O. directory.go
// has the files. etcdutl.go protects "etcdops etcdutl snapshot" from damaged files.
package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/dustin/go-humanize"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"etcdops/commands/console"
	"etcdops/commands/defrag/maintenance"
	"etcdops/commands/lookup"
	"etcdops/discover/datadir"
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
}

// Run saves the target's cluster, and prints the result in a format.
func Run(ctx context.Context, c *console.Console, target *lookup.Target, to *Destination, format string) error {
	answer, err := target.Members(ctx, lookup.Question{Depth: health.DepthStatus, ToMaintain: true})
	if err != nil {
		return err
	}
	if err := target.CheckStock(ctx, answer.Evidence.Members); err != nil {
		return err
	}
	from, err := chooseSource(answer.Evidence, answer.ByPreference(answer.Here(ctx)), target.NamedMember(ctx, answer))
	if err != nil {
		return err
	}
	direct, err := target.Direct(ctx, answer)
	if err != nil {
		return err
	}

	// Nobody can log in without a quorum, but a client certificate may name a user.
	request := maintenance.Request{Operation: maintenance.Snapshot, ClusterID: answer.ClusterID, Member: cmp.Or(from.ID, from.AnsweredBy), URL: from.AnsweredAt}
	if from.Serves {
		request.User = answer.Login
	}

	began := time.Now()
	temp, err := to.create(from.DBSize)
	if err != nil {
		return saveFailure(err, from, to, request.User)
	}
	defer to.discard(temp)
	snapshot, err := download(ctx, c, temp, from, func(w io.Writer) error { return direct.Snapshot(ctx, request, w) })
	if err != nil {
		return saveFailure(err, from, to, request.User)
	}

	result := &Result{Snapshot: *snapshot, ClusterID: answer.ClusterID, Member: from.Name, Quorum: from.Serves, Deleted: []string{}}
	doubt := doubtAbout(from, answer.Evidence, snapshot.Alarms)
	return finish(c, to, temp, result, newBackup{answer.ClusterID, began, snapshot.Revision, doubt}, format)
}

// download fills a file with a snapshot, verifies it, and syncs it.
func download(ctx context.Context, c *console.Console, file *os.File, from *health.Row, stream func(io.Writer) error) (*storage.Snapshot, error) {
	progress := console.Progress{Console: c}
	defer progress.End()
	if err := stream(io.MultiWriter(file, progress.ShowBar("saving "+from.Name, from.DBSize))); err != nil {
		return nil, err
	}

	// The disk writes while the processor checks.
	progress.End()
	defer c.Await("checking the file")()
	synced := make(chan error, 1)
	go func() { synced <- file.Sync() }()
	snapshot, err := storage.VerifySnapshot(ctx, file)
	if err = cmp.Or(err, <-synced); err != nil {
		return nil, err
	}

	// Behind a proxy, another member may have sent the file. A member may also have restarted without its data.
	if snapshot.Revision < from.Revision {
		return nil, fmt.Errorf("the snapshot has revision %d, but the member has just had %d", snapshot.Revision, from.Revision)
	}
	return snapshot, nil
}

// saveFailure adds an exit code and a hint to an error after which no file has changed.
func saveFailure(err error, from *health.Row, to *Destination, user remote.Credentials) error {
	hint := cmp.Or(datadir.Hint(err, to.shown), "run this command again; to see which members serve: `etcdops members`")
	switch {
	case errors.Is(err, maintenance.ErrNotRoot) && !from.Serves:
		return loginFailure(err, prose.F("nobody can log in without a quorum: use a client certificate of such a user, or stop %s and copy its data directory", from.Name))
	case errors.Is(err, rpctypes.ErrAuthFailed):
		return loginFailure(err, user.Hint())
	case errors.Is(err, maintenance.ErrNotRoot):
		return loginFailure(err, "name a user with the root role in --user, and add --password-file FILE unless you want to type the password")
	case errors.Is(err, maintenance.ErrBalanced):
		hint = "run this command where a member's own URL can be reached"
	case errors.As(err, new(storage.DamagedError)):
		err = fmt.Errorf("the snapshot %w", err)
		hint = prose.F("check the disks of this machine and of %s, and save another member with --endpoints URL", from.Name)
	}
	return console.Fail(console.ExitFailed, fmt.Errorf("nothing was saved from %s: %w", from.Name, err), hint)
}

func loginFailure(err error, hint prose.Text) error {
	return console.WithReason(console.ReasonLoginFailed, console.Fail(console.ExitRefused, err, hint))
}

// finish gives a verified file its name, deletes the backups that it replaces, and prints the result.
func finish(c *console.Console, to *Destination, temp *os.File, result *Result, saved newBackup, format string) error {
	outcome := decide(saved, to.place)
	if err := to.name(temp, outcome.name); err != nil {
		return fileFailure(err, to, "nothing was saved")
	}
	result.File = to.path(outcome.name)

	var problem error
	if outcome.objection != "" {
		problem = console.Fail(console.ExitFailed, errors.New(outcome.objection), outcome.hint)
	}
	for _, name := range outcome.expired {
		if err := datadir.Delete(to.dir.Path(name)); err != nil {
			problem = fileFailure(err, to, "an older backup wasn't deleted")
			continue
		}
		result.Deleted = append(result.Deleted, to.path(name))
	}

	if saved.doubt != "" {
		c.Notef("%s; no older backup is deleted", saved.doubt)
	}
	line := console.Textf("Saved %s from %s: %s", result.File, result.Member, describe(&result.Snapshot))
	if n := len(result.Deleted); n > 0 {
		line += console.Textf("; deleted %s", console.Counted(int64(n), "older backup"))
	}
	return cmp.Or(c.Print(format, result, console.Page{Verdict: line + "."}), problem)
}

func fileFailure(err error, to *Destination, consequence string) error {
	return console.Fail(console.ExitFailed, fmt.Errorf("%s: %w", consequence, err), datadir.Hint(err, to.shown))
}

func describe(s *storage.Snapshot) string {
	return fmt.Sprintf("revision %d, %s, %s", s.Revision, console.Counted(s.Keys, "key"), humanize.Bytes(uint64(s.Size)))
}
