package memberrecover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"etcdops/commands/backup"
	"etcdops/commands/config"
	"etcdops/commands/console"
	"etcdops/commands/control"
	"etcdops/commands/platform"
	"etcdops/discover/datadir"
	"etcdops/discover/member"
	"etcdops/discover/prose"
	"etcdops/promote/etcd"
	"etcdops/promote/recovery"
	"etcdops/promote/recovery/storage"
)

// openSnapshot verifies the file of --snapshot. This comes first, because the data's owner usually can't read a backup.
func (cmd *command) openSnapshot(ctx context.Context) (*os.File, error) {
	file, content, err := backup.Verify(ctx, cmd.Console, cmd.Snapshot)
	if errors.As(err, new(storage.DamagedError)) {
		refusal := &recovery.RefusedError{Code: recovery.Damaged, Problem: prose.Problem{Message: err.Error(), Hint: console.Hint(err)}}
		return nil, cmd.finish(ctx, control.RecoveryOf(nil, refusal))
	} else if err != nil {
		return nil, err
	}

	path, _ := filepath.Abs(cmd.Snapshot) // hints and the agent have other working directories
	cmd.snapshot = &recovery.Snapshot{Path: path, Snapshot: *content, Members: content.Members}
	cmd.content = io.NewSectionReader(file, 0, content.Size)
	return file, nil
}

// The places of kubeadm's manifest while etcd runs, and while it is stopped.
const (
	manifests       = "/etc/kubernetes/manifests"
	stoppedManifest = "/etc/kubernetes/etcd.yaml"
)

// addSettings takes from a file what a restore needs.
func (cmd *command) addSettings(m *stopped, file *platform.Etcd) {
	own := file.Member()
	own.Name = file.Name()
	if advertised := file.AdvertisedPeerURLs(); len(advertised) > 0 {
		own.PeerURLs = member.AppendNew(nil, advertised...)
	}
	m.Settings = recovery.Settings{Own: own, Members: membersIn(file.InitialCluster())}
	if cmd.Etcd == "" {
		m.Settings.Image = etcd.Binary{Path: file.Image, Version: file.ImageVersion()}
	}

	switch {
	case file.Platform.ManagesMembers(): // without its manifest, this command wouldn't find the member again
		m.Settings.StopHint = prose.F("run `%s`, wait until etcd has exited, and run: `%s`", console.Quote("mv", file.Path, filepath.Join(cmd.Root, stoppedManifest)),
			console.Quote("etcdops", "member", "recover", "--snapshot", cmd.snapshot.Path, "--config-file", filepath.Join(cmd.Root, stoppedManifest)))
	case file.Platform != nil:
		m.Settings.StopHint = prose.F("stop it with %s, and run this command again", file.Platform.Stop)
	case file.Image != "" && datadir.Exists(filepath.Join(cmd.Root, manifests)):
		path, _ := filepath.Abs(file.Path)
		m.Settings.StopHint = "keep its manifest out of " + manifests + ", wait until etcd has exited, and run this command again"
		cmd.start = prose.F("Start etcd: `%s`", console.Quote("mv", path, filepath.Join(cmd.Root, manifests)))
	}
}

// membersIn returns a member for each entry of an --initial-cluster.
func membersIn(initialCluster string) (members []member.Member) {
	for _, entry := range config.SplitList(initialCluster) {
		if name, url, found := strings.Cut(entry, "="); found {
			members = append(members, member.Member{Name: name, PeerURLs: []string{url}})
		}
	}
	return members
}

// ownersFile returns the file or directory whose owner gets the restored data. file may be nil.
func (m *stopped) ownersFile(file *platform.Etcd) (string, error) {
	for path := m.Database(); len(path) >= len(m.DataDir); path = filepath.Dir(path) {
		if _, err := os.Stat(path); !errors.Is(err, os.ErrNotExist) {
			return path, nil
		}
	}

	// The data directory is gone. Debian's is in a directory of etcd's user, and kubeadm's etcd runs as root.
	parent := filepath.Dir(m.DataDir)
	owner, err := datadir.OwnerOf(parent)
	isEtcds := filepath.Base(parent) == "etcd" && owner.UID != 0
	runsAsRoot := file != nil && file.RunsAsRoot && owner.UID == 0
	if err != nil || (!isEtcds && !runsAsRoot) {
		return "", console.Fail(console.ExitRefused, errors.New("there is no directory "+m.Shown+", so the owner of the data is unknown"),
			prose.F("if the path is right, create it for etcd's user, and run this command again: `%s`", console.Quote("install", "-d", "-m", "700", "-o", "etcd", m.Shown)))
	}
	return parent, nil
}

// checkLogPlace refuses if the member has no log where a file of variables says, and flags may be the reason. etcd would
// ignore a database in the wrong place, and replay a log in another place over the snapshot. file may be nil.
func (cmd *command) checkLogPlace(m *stopped, file *platform.Etcd) error {
	if file == nil || file.IsYAML || file.Image != "" || m.WALDir != "" || datadir.Exists(m.WAL()) {
		return nil
	}
	flags := platform.UnitWithDirectories(cmd.Root)
	if file.Platform == nil && datadir.Exists(m.Database()) { // it is unknown what starts this etcd
		flags = cmp.Or(flags, "etcd's command line")
	}
	if flags == "" {
		return nil
	}
	return console.Fail(console.ExitRefused, fmt.Errorf("there is no log in %s, and %s may name other directories", m.Shown, flags),
		prose.F("add the member's --data-dir and --wal-dir; if only its log is lost, add `%s`", console.Quote("--wal-dir", m.WAL())))
}
