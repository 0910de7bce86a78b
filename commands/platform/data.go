package platform

import (
	"path/filepath"
	"strings"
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
