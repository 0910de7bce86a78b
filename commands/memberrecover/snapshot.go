package memberrecover

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"etcdops/commands/config"
	"etcdops/commands/console"
	"etcdops/commands/platform"
	"etcdops/discover/datadir"
	"etcdops/discover/member"
	"etcdops/discover/prose"
	"etcdops/promote/etcd"
	"etcdops/promote/recovery"
	"etcdops/promote/recovery/storage"
)

// openSnapshot opens the file of --snapshot. This comes first, because the data's owner usually can't read a backup.
func openSnapshot(path string) (*os.File, error) {
	hint := prose.F("check it with: `ls -lL %s`", console.Quote(path))
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() { // opening a named pipe would block
		return nil, console.UsageError(hint, "--snapshot: %s isn't a regular file", path)
	}
	file, err := os.Open(path)
	if err != nil {
		return nil, console.UsageError(hint, "--snapshot: %w", err)
	}
	return file, nil
}

// checkSnapshot reads the whole file. If that is damaged, the error is a *recovery.RefusedError.
func (cmd *command) checkSnapshot(ctx context.Context, file *os.File) error {
	content, err := storage.VerifySnapshot(ctx, file)
	if damage, ok := errors.AsType[storage.DamagedError](err); ok {
		problem := prose.Problem{Message: cmd.Snapshot + " " + string(damage), Hint: "use another backup; for a copy of a database, see docs/restore.md"}
		return &recovery.RefusedError{Code: recovery.Damaged, Problem: problem}
	}
	if err != nil {
		return console.Fail(console.ExitFailed, fmt.Errorf("read %s: %w", cmd.Snapshot, err), "check the file, or use another backup")
	}

	path, _ := filepath.Abs(cmd.Snapshot) // hints and the agent have other working directories
	cmd.snapshot = &recovery.Snapshot{Path: path, Snapshot: *content, Members: content.Members}
	cmd.content = io.NewSectionReader(file, 0, content.Size)
	return nil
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
