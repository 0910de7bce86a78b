package memberrecover

import (
	"cmp"
	"context"
	"errors"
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
	path, _ := filepath.Abs(cmd.Snapshot) // hints and the agent have other working directories
	source := cmp.Or(keptCopy(path), cmd.Snapshot)
	file, content, err := backup.Verify(ctx, cmd.Console, source)
	noChecksum := errors.Is(err, storage.ErrNoChecksum)
	if noChecksum { // the plan refuses it, unless it is the member's own database
		file, content, err = backup.VerifyDatabase(ctx, cmd.Console, source)
	}
	if errors.As(err, new(storage.DamagedError)) {
		refusal := &recovery.RefusedError{Code: recovery.Damaged, Problem: prose.Problem{Message: err.Error(), Hint: console.Hint(err)}}
		if strings.HasSuffix(path, "/"+etcd.Database) { // it is a member's own database, and no backup
			refusal.Hint = "recover another member, or restore a backup; " + recovery.RevertHint
		}
		return nil, cmd.finish(ctx, control.RecoveryOf(nil, refusal))
	} else if err != nil {
		return nil, err
	}

	info, _ := file.Stat() // nil is no member's file
	cmd.snapshot = &recovery.Snapshot{Path: path, Snapshot: *content, Members: content.Members, NoChecksum: noChecksum, File: info}
	cmd.content = io.NewSectionReader(file, 0, content.Size)
	return file, nil
}

// keptCopy returns the copy of a member's database that an interrupted restore has destroyed, or "" for any other file.
func keptCopy(path string) string {
	data := storage.Paths{DataDir: filepath.Join(path, "../../..")}
	if old, isInterrupted := data.OldData(); isInterrupted && filepath.Dir(path) == data.Snap() {
		return filepath.Join(old.Snap(), filepath.Base(path))
	}
	return ""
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
	m.Settings = recovery.Settings{Own: own, Members: membersIn(file.InitialCluster()), Quota: file.Quota()}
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
