package memberrecover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"etcdops/commands/config"
	"etcdops/commands/console"
	"etcdops/commands/control"
	"etcdops/commands/platform"
	"etcdops/discover/datadir"
	"etcdops/discover/health/collect"
	"etcdops/discover/prose"
	"etcdops/promote"
	"etcdops/promote/etcd"
	"etcdops/promote/recovery"
)

// copyHint is the way to recover a promoted member's data without its journal.
const copyHint = "copy its directory member into an empty directory, recover that, and start etcd there"

// stopped is a member that no agent runs. This process does the work.
type stopped struct {
	recovery.Recovery
	content io.Reader // the snapshot's file, if there is one
}

func (m *stopped) check(ctx context.Context) (*control.Recovery, error) {
	return control.RecoveryOf(m.Check(ctx)), nil
}

func (m *stopped) recover(ctx context.Context) (*control.Recovery, error) {
	if m.Snapshot != nil && !m.Snapshot.NoChecksum {
		if err := m.Receive(ctx, m.content); err != nil {
			return control.RecoveryOf(&recovery.Plan{DataDir: m.Shown}, err), nil
		}
		defer m.Close()
	}
	return control.RecoveryOf(m.Run(ctx)), nil
}

// openStopped makes this process the owner of the data, before it reads any data or runs a program. file may be nil.
func (cmd *command) openStopped(ctx context.Context, dataDir string, file *platform.Etcd) (_ localMember, err error) {
	m := &stopped{
		Recovery: recovery.Recovery{Etcd: cmd.Etcd, Environ: cmd.Environ, Progress: cmd.Console, Journaled: cmd.Journaled, Snapshot: cmd.snapshot},
		content:  cmd.content,
	}
	m.WALDir, cmd.start = cmd.Flags["wal-dir"].Text, "Start etcd as usual."
	if file != nil {
		m.WALDir, cmd.file = cmp.Or(m.WALDir, file.WALDir()), file
		if file.Platform != nil {
			cmd.start = prose.F("Start etcd: %s", file.Platform.Start)
		}
		m.Settings.Members = membersIn(file.InitialCluster())
		if m.Snapshot != nil {
			cmd.addSettings(m, file)
		}
	}

	if m.DataDir, err = filepath.Abs(dataDir); err == nil && m.WALDir != "" {
		m.WALDir, err = filepath.Abs(m.WALDir)
	}
	m.Shown, cmd.dataDir = m.DataDir, m.DataDir
	if err != nil {
		return nil, err
	}

	owner, err := m.owner(file)
	if err != nil {
		return nil, err
	}
	if user := cmd.unit.UserOf(file); owner.UID == 0 && user != "" { // as on a new disk
		cmd.start = prose.F("The data belongs to root, but etcd.service runs as %s, so first run: `%s`\n%s", user, console.Quote("chown", "-R", user+":", m.Shown), cmd.start)
	}
	if m.Snapshot != nil {
		m.Settings.KnowsLog = m.WALDir != "" && !cmd.HasFlag("wal-dir", config.FileFlag) // nobody has typed it just now
	}
	if m.Inspector, err = cmd.inspector(ctx, file); err != nil {
		return nil, err
	}
	dir, missing := m.DataDir, ""
	if !datadir.Exists(dir) { // a restore creates it
		dir, missing = filepath.Split(dir)
	}
	if dir, err = owner.Become(dir); err != nil {
		return nil, fmt.Errorf("become user %s: %w", datadir.UserName(owner.UID), err)
	}
	m.DataDir = filepath.Join(dir, missing)

	state, _, err := promote.ReadState(m.DataDir)
	if err != nil {
		return nil, console.Fail(console.ExitRefused, err, "restore that file; or "+copyHint)
	}
	if state.Phase == promote.PhaseProxy { // the member wasn't promoted, so no journal names its log
		return m, cmd.checkLogInUnit(m, file)
	}
	return m, cmd.addPromotion(m, state)
}

// checkLogInUnit returns an error if etcd.service may have the member's log elsewhere, unless --wal-dir decides. file may be nil.
func (cmd *command) checkLogInUnit(m *stopped, file *platform.Etcd) error {
	if file != nil && file.Image != "" { // no unit starts a pod's etcd
		return nil
	}
	if cmd.HasFlag("wal-dir") {
		m.Settings.UnitsLog = cmd.unit.WALDir()
		return nil
	}
	return cmd.unit.CheckWALDir(file, m.Shown, m.WALDir)
}

// owner returns the user who has the data, if this process may work as that user.
func (m *stopped) owner(file *platform.Etcd) (owner datadir.Owner, err error) {
	path := m.Database()
	if m.Snapshot != nil {
		if path, err = m.ownersFile(file); err != nil {
			return owner, err
		}
	}

	owner, err = datadir.OwnerOf(path)
	name := datadir.UserName(owner.UID)
	switch {
	case errors.Is(err, os.ErrPermission):
		return owner, console.Fail(console.ExitRefused, err, "run this command as etcd's user or as root")
	case err != nil:
		return owner, console.UsageError(nameDataHint+"; if no member has its data, see `etcdops help restore`",
			"there is no member's data in %s: %s: %v", m.Shown, etcd.Database, etcd.Cause(err))
	case os.Geteuid() != 0 && os.Geteuid() != owner.UID:
		return owner, console.Fail(console.ExitRefused, fmt.Errorf("the data belongs to user %s: %w", name, os.ErrPermission), "run this command as that user or as root")
	case os.Geteuid() != 0:
		return owner, nil
	case file != nil && !file.IsNamed() && file.Guard.Author != 0 && int(file.Guard.Author) != owner.UID:
		return owner, console.Fail(console.ExitRefused, fmt.Errorf("the data belongs to user %s, but another user can change %s", name, file.Path),
			prose.F("if you trust its content, add: %s", file.Flag()))
	}

	if err := cmp.Or(owner.CheckPath(m.Database()), owner.CheckPath(m.WAL())); err != nil {
		return owner, console.Fail(console.ExitRefused, err, "give all of the data to etcd's user, and run this command as that user")
	}
	return owner, nil
}

// inspector returns how to ask the other members. Without TLS files, it still sees whether they run.
func (cmd *command) inspector(ctx context.Context, file *platform.Etcd) (*collect.Inspector, error) {
	flags := maps.Clone(cmd.Flags)
	delete(flags, config.FileFlag)
	values, err := config.Given{Flags: flags}.WithoutFile()
	if err != nil {
		return nil, err
	}
	conf, err := values.Parse()
	if err != nil {
		return nil, err
	}

	if file != nil {
		if own, err := file.Config(ctx, values); err != nil {
			cmd.Notef("the other members are asked without the TLS files of %s: %v", file.Path, err)
		} else {
			conf = own
		}
	}

	files, err := conf.LoadTLS(ctx, slog.New(slog.DiscardHandler), config.Peers, config.Members)
	if err != nil {
		return nil, err
	}
	sources := conf.Discovery(files, nil)
	return sources.Inspector(), nil
}

// addPromotion takes the log's directory and the program from the journal of a promoted member.
func (cmd *command) addPromotion(m *stopped, state promote.State) error {
	if !state.Phase.IsMember() && !slices.Contains([]promote.Phase{promote.PhaseVoter, promote.PhaseLeaving}, state.Phase) {
		// The agent's next steps could delete the data.
		return console.Fail(console.ExitRefused, fmt.Errorf("%s hasn't finished joining its cluster, or has left it", state.Plan.Name),
			"recover another member; if this one has the only data, "+copyHint)
	}
	m.WALDir, m.Etcd, m.IsOwnEtcd = cmp.Or(m.WALDir, state.Plan.WALDir), cmp.Or(cmd.Etcd, state.Plan.EtcdPath()), cmd.Etcd == ""
	if m.Snapshot != nil {
		m.Settings = recovery.Settings{Own: state.Member(), Members: membersIn(state.InitialCluster), KnowsLog: !cmd.HasFlag("wal-dir")}
		m.Settings.Quota = cmp.Or(etcd.FlagValues(state.Plan.EtcdFlags)[recovery.QuotaFlag], state.Plan.Inherited[recovery.QuotaFlag])
		m.Settings.StopHint = prose.F("stop its service, and run: %s", m.Snapshot.Command(m.Shown))
	}
	cmd.start = "Start the member's service as usual."
	return nil
}
