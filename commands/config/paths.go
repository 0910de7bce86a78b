package config

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"etcdops/commands/console"
	"etcdops/discover/datadir"
	"etcdops/promote/etcd"
)

// isPath reports whether a setting is the path of a file or a directory.
func isPath(name string) bool {
	last := name[strings.LastIndex(name, "-")+1:]
	return slices.Contains([]string{"file", "dir", "cert", "key", "cacert"}, last)
}

// isFileContent reports whether a text is PEM, as it is or in base64. It may be a private key, so don't print it.
func isFileContent(text string) bool {
	return strings.Contains(text, "-----BEGIN ") || strings.Contains(text, "LS0tLS1CRUdJTi")
}

// resolvePaths makes the relative paths in the values of a config file start in that file's directory. A path
// that exists only in the current directory stays as it is, because scripts rely on that.
func (v Values) resolvePaths(file string) {
	if info, err := os.Stat(file); err != nil || !info.Mode().IsRegular() {
		return // a pipe has no directory
	}
	v.MapPaths(func(path Value) Value {
		if filepath.IsAbs(path.Text) {
			return path
		}
		path.readFrom = "."
		if beside := filepath.Join(filepath.Dir(file), path.Text); FirstExisting(beside, path.Text) == beside {
			path.Text, path.readFrom = beside, filepath.Dir(file)
		}
		return path
	})
}

// RelativePaths returns the names of the config file's settings that are relative paths, by the absolute directory in
// which Given.Read has resolved them. A start only finds the same files if that is its working directory.
func (v Values) RelativePaths() map[string][]string {
	names := map[string][]string{}
	for _, name := range slices.Sorted(maps.Keys(v)) {
		if dir, _ := filepath.Abs(v[name].readFrom); v[name].readFrom != "" {
			names[dir] = append(names[dir], name)
		}
	}
	return names
}

// FirstExisting returns the first of the paths that exists, or else the first one. A broken link doesn't count.
func FirstExisting(paths ...string) string {
	for _, path := range paths {
		if _, err := os.Stat(path); err == nil {
			return path
		}
	}
	return paths[0]
}

// hasState reports whether a proxy has run in a data directory.
func hasState(dataDir string) bool {
	return datadir.Exists(filepath.Join(dataDir, datadir.StateDir))
}

// CheckEtcdPath returns a usage error unless the value of --etcd is a path, etcd.Embedded or empty.
func CheckEtcdPath(path string) error {
	if path != "" && path != etcd.Embedded && !strings.Contains(path, "/") {
		return console.UsageError("use a path such as /usr/bin/etcd, or --etcd embedded for the built-in etcd", "--etcd: %q isn't a path", path)
	}
	return nil
}
