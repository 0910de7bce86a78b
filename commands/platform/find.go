package platform

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"etcdops/commands/config"
	"etcdops/commands/console"
	"etcdops/discover/datadir"
	"etcdops/discover/prose"
	"etcdops/discover/userfile"
)

// Find returns what the platforms have left below root, which is usually "/", in the order of preference. If root
// is "", it finds nothing.
func Find(root string) (found []*Etcd) {
	if root == "" {
		return nil
	}
	for _, p := range places {
		e := &Etcd{Path: filepath.Join(root, p.path), Platform: p.platform, Guard: new(config.Guard)}
		switch _, err := os.Stat(e.Path); {
		case errors.Is(err, fs.ErrNotExist), errors.Is(err, syscall.ENOTDIR):
			continue
		case err != nil:
			e.Err = unreadable(e.Path+", if it exists,", err)
		default:
			var content []byte
			if content, e.Err = e.read(e.Path); e.Err == nil {
				e.Err = e.parse(root, content)
			}
		}
		found = append(found, e.completed())
	}
	return found
}

// Named returns the settings in a file that the operator has named, and therefore trusts. It returns nil and the cause
// if the file can't be read. A mistake in the content is in Etcd.Err.
func Named(ctx context.Context, root, path string) (*Etcd, error) {
	content, err := userfile.Read(ctx, path, userfile.TextLimit)
	if err != nil {
		return nil, err
	}
	e := &Etcd{Path: path}
	absolute, _ := filepath.Abs(path)
	for _, p := range places {
		if root != "" && absolute == filepath.Join(root, p.path) {
			e.Platform = p.platform
		}
	}
	e.Err = e.parse(root, content)
	return e.completed(), nil
}

// completed adapts the platform to the file, which has been read.
func (e *Etcd) completed() *Etcd {
	if e.Platform == kubeadm {
		e.Platform = kubeadmFor(e)
	}
	if e.Platform != nil && e.Platform.inDataDir { // the platform writes that file again at each start
		e.ConfigFile = ""
	}
	return e
}

// These users may choose the servers that root asks.
const (
	etcdUser = "etcd" // runs one of them
	kubeUser = "kube" // owns kubespray's manifests, and so decides which etcd runs
)

// read returns the content of the file, or of one that it names.
func (e *Etcd) read(path string) ([]byte, error) {
	if e.Guard == nil {
		content, err := userfile.ReadStored(path, userfile.TextLimit)
		return content, unreadable(path, err)
	}
	file, err := datadir.OpenNamedBy(path, e.Guard.Author)
	if err != nil {
		return nil, unreadable(path, err)
	}
	defer file.Close()
	if err := e.trust(path, file); err != nil {
		return nil, console.Fail(console.ExitNoCluster, err, prose.F("if you trust its content, add: %s", e.Flag()))
	}
	content, err := userfile.ReadOpen(file, path, userfile.TextLimit)
	return content, unreadable(path, err)
}

// trust returns an error if the wrong user can change a file. Otherwise, it tells the guard who may have written it.
func (e *Etcd) trust(path string, file *datadir.Found) error {
	name := datadir.UserName(int(file.Other))
	isPod := strings.HasSuffix(filepath.Dir(e.Path), "/etc/kubernetes/manifests")
	isEtcds := name == etcdUser || (file.InOthersDir && e.Platform != nil && e.Platform.inDataDir)
	isKubes := name == kubeUser && isPod
	isSecondAuthor := isPod && e.Guard.Author != 0 && e.Guard.Author != file.Other // could name the first one's keys
	switch {
	case file.Other != 0 && ((!isEtcds && !isKubes) || isSecondAuthor):
		return fmt.Errorf("%s isn't used, because user %s can change it", path, name)
	case file.IsShared():
		return fmt.Errorf("%s isn't used, because other users can change it", path)
	case isKubes && isWrittenByRoot(file):
	// kubeadm writes the manifests and the keys as root, into kube's directories. A replacement would belong to kube.
	default:
		e.Guard.Author = cmp.Or(e.Guard.Author, file.Other)
	}
	return nil
}

func isWrittenByRoot(file *datadir.Found) bool {
	info, err := file.Stat()
	return err == nil && datadir.Trusted(info) && info.Mode()&0o022 == 0
}

// unreadable adds an exit code and a hint to the error of a file, which may be nil.
func unreadable(path string, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, fs.ErrPermission) && os.Geteuid() != 0:
		return console.Fail(console.ExitNoCluster, fmt.Errorf("reading %s needs root: %w", path, fs.ErrPermission), "run this command with sudo")
	}
	return console.Fail(console.ExitNoCluster, err, prose.F("check it with: `ls -lL %s`; or name a file that you trust with --config-file", console.Quote(path)))
}
