package platform

import (
	"cmp"
	"errors"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"

	"etcdops/commands/console"
	"etcdops/discover/datadir"
	"etcdops/discover/member"
	"etcdops/discover/prose"
)

const debiansFile = "/etc/default/etcd"

// DataDir returns where to look for the member's data, or "" if that is unknown. It may be a guess, so a command that changes
// the data uses Unit.DataDirOf.
func (e *Etcd) DataDir() string {
	dir := e.values["data-dir"].Text
	if root, isDebians := strings.CutSuffix(e.Path, debiansFile); isDebians && dir == "" {
		return filepath.Join(root, "/var/lib/etcd/default") // the package's unit sets it
	}
	return dir
}

// MayBeOtherMembers reports whether a file that can't be read may describe another member than a stock etcd. Debian's is
// that etcd's own file, and k3s and RKE2 have directories on machines without a member too.
func (e *Etcd) MayBeOtherMembers() bool {
	return e.Platform != nil && !strings.HasSuffix(e.Path, debiansFile) && datadir.Exists(filepath.Dir(e.Path))
}

// HasData reports whether this user sees a member in the data directory.
func (e *Etcd) HasData() bool {
	return e.DataDir() != "" && datadir.Exists(filepath.Join(e.DataDir(), datadir.MemberDir))
}

// LacksData reports whether the data directory is known, and has no member.
func (e *Etcd) LacksData() bool {
	_, err := os.Stat(filepath.Join(e.DataDir(), datadir.MemberDir))
	return e.DataDir() != "" && err != nil && !errors.Is(err, fs.ErrPermission)
}

// WhyNoStart says what keeps the member from starting on this machine, and how to correct that. It returns "" if no
// cause is visible.
func (e *Etcd) WhyNoStart() prose.Text { return cmp.Or(e.LostAddress(), e.wrongOwner()) }

// LostAddress is WhyNoStart for an address at which the member should listen, but which this machine doesn't have.
func (e *Etcd) LostAddress() prose.Text {
	for _, raw := range e.urls("listen-peer-urls", "listen-client-urls") {
		host, _ := member.HostPort([]string{raw})
		if ip := net.ParseIP(host); ip.IsGlobalUnicast() && !member.IsOwnAddress(ip) && e.HasData() { // without data, the file may be a copy
			return prose.F("etcd can't listen at %s, because the machine doesn't have that address: correct that, or follow `etcdops help new-address`", host)
		}
	}
	return ""
}

// wrongOwner names a file of the member that belongs to root although its data directory is another user's, and says how
// to correct that. It returns "" if there is none. A defragmentation or a restore by root leaves such files.
func (e *Etcd) wrongOwner() prose.Text {
	dir := e.DataDir()
	owner := ownerOf(dir)
	if parent := ownerOf(filepath.Dir(dir)); owner == 0 && datadir.UserName(parent) == etcdUser { // root has replaced the whole directory
		owner = parent
	}
	if owner <= 0 || e.RunsAsRoot {
		return ""
	}

	for _, pattern := range []string{".", "member", "member/*", "member/snap/db", "member/wal/*.wal"} {
		names, _ := fs.Glob(os.DirFS(dir), pattern)
		if n := slices.IndexFunc(names, func(name string) bool { return ownerOf(filepath.Join(dir, name)) == 0 }); n >= 0 {
			user := datadir.UserName(owner)
			return prose.F("%s belongs to root: if etcd runs as user %s, run `%s`", filepath.Join(dir, names[n]), user, console.Quote("chown", "-R", user, dir))
		}
	}
	return ""
}

// ownerOf returns the owner of a file, or -1 if the file is missing or a link, which chown wouldn't follow.
func ownerOf(path string) int {
	info, err := os.Lstat(path)
	if err != nil || info.Mode()&fs.ModeSymlink != 0 {
		return -1
	}
	return int(info.Sys().(*syscall.Stat_t).Uid)
}

// WALDir returns the member's --wal-dir, or "".
func (e *Etcd) WALDir() string { return e.values["wal-dir"].Text }

// Quota returns the member's --quota-backend-bytes, or "".
func (e *Etcd) Quota() string { return e.values["quota-backend-bytes"].Text }

// imageVersion matches the version in an image such as registry.k8s.io/etcd:3.6.4-0.
var imageVersion = regexp.MustCompile(`:v?(\d+\.\d+\.\d+)[^/]*$`)

// ImageVersion returns the version of etcd in the tag of Image, or "".
func (e *Etcd) ImageVersion() string {
	if found := imageVersion.FindStringSubmatch(e.Image); found != nil {
		return found[1]
	}
	return ""
}

// InitialCluster returns the member's --initial-cluster, or "".
func (e *Etcd) InitialCluster() string { return e.values["initial-cluster"].Text }
