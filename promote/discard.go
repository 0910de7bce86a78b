package promote

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"syscall"

	"etcdops/discover"
	"etcdops/discover/datadir"
	"etcdops/discover/member"
	"etcdops/discover/remote"
	"etcdops/promote/cluster"
	"etcdops/promote/etcd"
)

// RemovedMember returns the ID of the member whose log is in a directory, if that member was removed from
// the cluster that f finds. Otherwise it returns 0. If f finds another cluster, the error is a
// *member.WrongClusterError.
func RemovedMember(ctx context.Context, dataDir, walDir string, f *discover.Follower) (member.MemberID, error) {
	id, clusterID, err := etcd.ReadIDs(dataDir, walDir)
	if err != nil {
		return 0, err
	}
	last, err := f.Refresh(ctx)
	if err = cmp.Or(err, remote.CheckCluster(clusterID, last.ClusterID)); err != nil {
		return 0, err
	}
	// That list may be outdated, so ask for it again with a linearizable read.
	c := &cluster.Cluster{ID: clusterID, TLS: f.Dialer().TLS, Endpoints: cluster.ClientURLs(last.Members, 0)}
	defer c.Close()
	members, err := c.Members(ctx)
	if err != nil || slices.ContainsFunc(members, func(m member.Member) bool { return m.ID == id }) {
		return 0, err
	}
	return id, nil
}

// keptDir matches the names of the directories that setAside creates.
var keptDir = regexp.MustCompile(`^member\.[0-9a-f]{16}$`)

func keptName(id member.MemberID) string { return etcd.MemberDir + "." + id.String() }

// keepLog moves or copies the log in a --wal-dir, which may be "", to the kept directory. Call it before setAside, and after a
// crash, call both again. It renames the member's directory first, because a part of a log in there could be taken for the member's.
func keepLog(dir *datadir.Dir, walDir string, id member.MemberID) error {
	if walDir == "" {
		return nil
	}
	if err := dir.Rename(etcd.MemberDir, keptName(id)); err != nil {
		return err
	}
	target, err := datadir.Make(dir.Path(filepath.Join(keptName(id), "wal")), 0o700)
	if err != nil {
		return err
	}
	defer target.Close()
	err = etcd.EachLogFile(walDir, func(source *datadir.Dir, file *os.File) error {
		name := filepath.Base(file.Name())
		if err := source.MoveTo(target, name); !errors.Is(err, syscall.EXDEV) {
			return err
		}
		return target.WriteFrom(name, file, 0o600)
	})
	if err != nil && !errors.Is(err, fs.ErrNotExist) { // a --wal-dir in the member's directory has moved with it
		return fmt.Errorf("keep the log in %s: %w", walDir, err)
	}
	return nil
}

// setAside renames the directory with a removed member's data, and returns its new path. It empties a --wal-dir, as the
// next member needs it: see keepLog.
func setAside(dir *datadir.Dir, walDir string, id member.MemberID) (string, error) {
	name := keptName(id)
	if err := dir.Rename(etcd.MemberDir, name); err != nil {
		return "", err
	}
	return dir.Path(name), deleteLog(walDir)
}

// LeaveBehind records that the promoted member has left, because its cluster was restored without it. Call it before Resume,
// which then keeps the member's data as the last step of a demotion, while the proxy serves.
func (p *Promoter) LeaveBehind() error { return p.journal.write(stepUndo, eventRemoved) }

// SetMemberAside renames the data of a removed member for Discard, and deletes its log in a --wal-dir, and the journal if
// there is one. After that, a proxy can use the directory. Call it before Resume.
func (p *Promoter) SetMemberAside() (member.MemberID, error) {
	walDir := p.WALDir()
	id, _, err := etcd.ReadIDs(p.DataDir, walDir)
	if err != nil {
		return 0, err
	}
	dir, err := datadir.Open(p.DataDir)
	if err != nil {
		return 0, err
	}
	defer dir.Close()
	if p.journal != nil {
		if err := p.journal.delete(); err != nil {
			return 0, err
		}
		p.journal = nil
	}
	_, err = setAside(dir, walDir, id)
	return id, err
}

// WALDir returns the directory of the member's log, or "" if it is in the data directory. Call it before Resume.
func (p *Promoter) WALDir() string {
	if p.journal != nil {
		return p.journal.Plan.WALDir
	}
	return p.Settings["wal-dir"]
}

// Discard deletes the data of members that have left the cluster, and reports whether there was any.
func Discard(dataDir string) (bool, error) { return deleteMatching(dataDir, keptDir) }

// deleteMatching deletes the entries of a directory, which may be missing, whose names match.
func deleteMatching(path string, pattern *regexp.Regexp) (found bool, _ error) {
	dir, err := datadir.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	} else if err != nil {
		return false, err
	}
	defer dir.Close()
	names, err := dir.Names()
	for _, name := range names {
		if pattern.MatchString(name) {
			found, err = true, errors.Join(err, dir.Remove(name))
		}
	}
	return found, err
}
