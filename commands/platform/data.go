package platform

import (
	"path/filepath"
	"regexp"
	"strings"

	"etcdops/discover/userfile"
)

// DataDir returns the member's data directory, or "" if it is unknown.
func (e *Etcd) DataDir() string {
	dir := e.values["data-dir"].Text
	if root, isDebians := strings.CutSuffix(e.Path, "/etc/default/etcd"); isDebians && dir == "" {
		return filepath.Join(root, "/var/lib/etcd/default") // the package's unit sets it
	}
	return dir
}

// WALDir returns the member's --wal-dir, or "".
func (e *Etcd) WALDir() string { return e.values["wal-dir"].Text }

// directorySetting matches a line of a unit that sets etcd's data directory or that of its log, as a flag or as a variable.
var directorySetting = regexp.MustCompile(`(?im)^[^#;\n]*(data|wal)[-_]dir`)

// UnitWithDirectories returns the operator's file for etcd.service that sets such a directory, or "". root is as for Find.
func UnitWithDirectories(root string) string {
	unit := filepath.Join(root, "/etc/systemd/system/etcd.service")
	dropIns, _ := filepath.Glob(unit + ".d/*.conf")
	for _, path := range append(dropIns, unit) {
		if text, _ := userfile.ReadStored(path, userfile.TextLimit); directorySetting.Match(text) {
			return path
		}
	}
	return ""
}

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
