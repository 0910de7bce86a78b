package memberrecover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"etcdops/commands/config"
	"etcdops/commands/console"
	"etcdops/commands/control"
	"etcdops/commands/lookup/local"
	"etcdops/commands/platform"
	"etcdops/discover/datadir"
	"etcdops/discover/prose"
	"etcdops/promote"
	"etcdops/promote/recovery"
)

const nameDataHint prose.Text = "name the member's data directory with --data-dir"

// find returns the member that the flags name, or else a promoted member, or else the member in this machine's etcd
// settings.
func (cmd *command) find(ctx context.Context) (localMember, error) {
	cmd.unit = platform.ReadUnit(cmd.Root)
	file, err := cmd.namedFile(ctx)
	if err != nil {
		return nil, err
	}
	dataDir := cmd.DataDir
	if file != nil {
		if dataDir, err = cmd.dataDirOf(file); err != nil {
			return nil, err
		}
	}

	if dataDir == "" || datadir.Exists(filepath.Join(dataDir, datadir.StateDir)) {
		agent, err := cmd.Agent(ctx, dataDir)
		if err == nil {
			switch state, err := agent.Client().State(ctx); {
			case control.IsNotRunning(err):
				dataDir = agent.NamedDir
			case err != nil:
				return nil, agent.Failure(ctx, err)
			case state.Phase != promote.PhaseProxy:
				return &running{cmd, agent}, cmd.checkVariables(ctx, agent.DataDir)
			}
		} else if !errors.Is(err, local.ErrNoProxy) {
			return nil, console.Fail(console.ExitRefused, err, nameDataHint+", as its user or as root")
		}
	}

	if file == nil {
		if file, err = cmd.localFile(dataDir); err != nil {
			return nil, err
		}
	}
	switch {
	case file == nil || !file.Platform.ManagesMembers():
	case cmd.snapshot != nil && file.Platform.Restore != "":
		return nil, console.Fail(console.ExitRefused, fmt.Errorf("%s manages this member, and has its own way to restore a snapshot", file.Platform.Name), file.Platform.Restore)
	case cmd.snapshot == nil && cmd.Flags["data-dir"].Text == "":
		hint := prose.F("a recovery loses the writes that this member lacks; only if `etcdops members` advises one here, keep all other members off, and %s", file.Platform.Recover)
		if file.Platform.Restore == "" { // its way needs a good log, and it has no other
			hint += prose.F("; if the data is damaged, see what is left with: `etcdops member recover --dry-run --data-dir %s`", console.Quote(cmp.Or(file.DataDir(), "DIR")))
		}
		return nil, console.Fail(console.ExitRefused, fmt.Errorf("%s manages this member, and has its own way to recover it", file.Platform.Name), hint)
	}

	if dataDir == "" {
		if dataDir, err = cmd.dataDirOf(file); err != nil {
			return nil, err
		}
	}
	if err := cmd.checkVariables(ctx, dataDir); err != nil {
		return nil, err
	}
	return cmd.openStopped(ctx, dataDir, file)
}

// dataDirOf returns --data-dir, or else the directory with which etcd starts the member in a file.
func (cmd *command) dataDirOf(file *platform.Etcd) (string, error) {
	if dir := cmd.Flags["data-dir"].Text; dir != "" {
		return dir, nil
	}
	if file.DataDir() == "" {
		cmd.showNeededSettings()
	}
	return cmd.unit.DataDirOf(file)
}

// checkVariables returns an error if a variable names another member's data directory, unless --data-dir decides.
func (cmd *command) checkVariables(ctx context.Context, chosen string) error {
	if cmd.HasFlag("data-dir") {
		return nil
	}

	inFile := cmd.Variables[config.FileFlag]
	file, err := platform.Named(ctx, cmd.Root, inFile.Text)
	file = cmp.Or(file, &platform.Etcd{Err: err})
	if inFile.Text != "" && file.Err != nil {
		cmd.Notef("%s ignored: %v", inFile.Where, file.Err)
	}
	inFile.Text = file.DataDir()

	for _, other := range []config.Value{cmd.Variables["data-dir"], inFile} {
		isProxys := datadir.Exists(filepath.Join(other.Text, datadir.ProxyDir))
		if other.Text != "" && !platform.SamePath(other.Text, chosen) && !isProxys {
			return console.UsageError(prose.F("for the first, add `--data-dir %s`; for the second, use only `--data-dir %s`", console.Quote(chosen), console.Quote(other.Text)),
				"can't tell which is meant: the member in %s or the one in %s (through %s)", chosen, other.Text, other.Where)
		}
	}
	return nil
}

// namedFile returns the settings in --config-file, or nil without that flag.
func (cmd *command) namedFile(ctx context.Context) (file *platform.Etcd, err error) {
	path := cmd.Flags[config.FileFlag].Text
	if path == "" {
		return file, nil
	}
	if file, err = platform.Named(ctx, cmd.Root, path); err != nil {
		return nil, console.UsageError(prose.F("check it with: `ls -lL %s`", console.Quote(path)), "--%s: %w", config.FileFlag, err)
	}
	file.AddUnit(cmd.unit)
	return file, file.Err
}

// localFile returns this machine's settings for the member in a data directory, or nil if there are none. If dataDir
// is "", it returns the settings of the only member, or an error.
func (cmd *command) localFile(dataDir string) (*platform.Etcd, error) {
	var unread error
	var found, withoutData []*platform.Etcd
	for _, file := range platform.Find(cmd.Root) {
		unread = cmp.Or(unread, file.Err)
		isEmpty := file.IsEmpty() // a package leaves an empty file and a unit, even if its etcd isn't used
		file.AddUnit(cmd.unit)
		isIn := func(dir string) bool { return platform.SamePath(dir, file.DataDir()) }
		switch {
		case !file.IsMember(), slices.ContainsFunc(found, func(other *platform.Etcd) bool { return isIn(other.DataDir()) }):
			// The file describes no member, or a member that an earlier file has described.
		case isIn(dataDir), dataDir == "" && (file.Platform.ManagesMembers() || mayHaveData(file.DataDir())):
			found = append(found, file)
		case dataDir == "" && file.DataDir() != "" && !isEmpty:
			withoutData = append(withoutData, file)
		}
	}
	// A restore needs no data. A recovery is refused later, with the directories that the file and the unit name.
	if len(found) == 0 {
		found = withoutData
	}

	switch {
	case dataDir != "":
		return cmp.Or(found...), nil
	case unread != nil: // the unreadable file may describe the member that is meant
		return nil, unread
	case len(found) == 0 && cmd.snapshot != nil:
		cmd.showNeededSettings()
		return nil, console.UsageError(recovery.SettingsHint+"; kubeadm's etcd.yaml works too; for a promoted member, add --data-dir",
			"found no member's settings on this machine")
	case len(found) == 0:
		return nil, console.UsageError(nameDataHint, "found no member's data on this machine")
	case len(found) > 1:
		return nil, console.UsageError(nameDataHint, "both %s and %s describe a member", found[0].Path, found[1].Path)
	}
	return found[0], nil
}

func mayHaveData(dataDir string) bool {
	_, err := os.Stat(filepath.Join(dataDir, datadir.MemberDir))
	return dataDir != "" && (err == nil || errors.Is(err, os.ErrPermission))
}
