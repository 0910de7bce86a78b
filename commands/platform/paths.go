package platform

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"etcdops/commands/config"
	"etcdops/commands/yamlfile"
	"etcdops/discover/datadir"
)

// hostPaths finds the files that etcd's settings name on this machine.
type hostPaths struct {
	container *container // nil unless etcd runs in a container
	dirs      []string   // the directories in which a relative path may start
}

// dirs returns where a relative path may start. It starts in etcd's working directory, but only a manifest
// names that directory. The current directory only counts for a file that the operator has named.
func (e *Etcd) dirs(root string) []string {
	dirs := []string{filepath.Dir(e.Path)}
	if e.Platform != nil {
		for _, dir := range e.Platform.workDirs {
			dirs = append(dirs, filepath.Join(root, dir))
		}
	}
	if e.IsNamed() {
		dirs = append(dirs, ".")
	}
	return dirs
}

// find returns a setting with the path that its file has on the host.
func (h hostPaths) find(path config.Value) config.Value {
	var paths []string
	volume, onHost := h.container.mounted(path.Text)
	if onHost != "" {
		paths = append(paths, onHost)
	}
	if !filepath.IsAbs(path.Text) {
		for _, dir := range h.dirs {
			paths = append(paths, filepath.Join(dir, path.Text))
		}
	}

	if len(paths) > 0 {
		path.Text = config.FirstExisting(paths...)
	}
	if volume != "" && onHost == "" && !datadir.Exists(path.Text) {
		path.Where += fmt.Sprintf(" (the pod's volume %q isn't a hostPath)", volume)
	}
	return path
}

// mounted returns the volume that has a path of the container, and for a hostPath, the path on the host. c may be nil.
func (c *container) mounted(path string) (volume, onHost string) {
	if c == nil {
		return "", ""
	}
	if !filepath.IsAbs(path) {
		path = filepath.Join("/", textAt(c.node, "workingDir"), path)
	}

	var longest, inVolume string
	for _, mount := range yamlfile.Items(yamlfile.Get(c.node, "volumeMounts")) {
		at := filepath.Clean(textAt(mount, "mountPath"))
		if rest, found := strings.CutPrefix(filepath.Clean(path)+"/", at+"/"); found && len(at) > len(longest) {
			longest, volume, inVolume = at, textAt(mount, "name"), filepath.Join(textAt(mount, "subPath"), rest)
		}
	}

	for _, v := range yamlfile.Items(yamlfile.Get(c.pod, "volumes")) {
		if dir := textAt(v, "hostPath", "path"); dir != "" && volume != "" && textAt(v, "name") == volume {
			return volume, filepath.Join(dir, inVolume)
		}
	}
	return volume, ""
}

// SamePath reports whether two paths name the same file, which may be missing. "" names no file.
func SamePath(path, other string) bool {
	first, err := os.Stat(path)
	second, otherErr := os.Stat(other)
	if err == nil && otherErr == nil {
		return os.SameFile(first, second)
	}
	return path != "" && other != "" && filepath.Clean(path) == filepath.Clean(other)
}
