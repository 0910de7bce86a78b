package control

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"etcdops/discover/datadir"
)

// RunDirs returns the folders where proxies register: the user's runtime directory first.
func RunDirs(getenv func(string) string) []string {
	var dirs []string
	d := getenv("XDG_RUNTIME_DIR")
	if info, err := os.Stat(d); filepath.IsAbs(d) && (err != nil || datadir.Trusted(info)) { // after sudo -E, it belongs to another user
		dirs = append(dirs, filepath.Join(d, "etcdops"))
	}
	return append(dirs, "/run/etcdops")
}

// If a proxy doesn't answer within registeredTimeout, it still counts as running.
const registeredTimeout = 2 * time.Second

// Registered returns the proxies that are running in this network namespace, from the first
// directory in dirs that lists any. It ignores the files of dead proxies, and files that a user
// other than root or the current one could have written.
func Registered(ctx context.Context, dirs []string) []*Registration {
	for _, path := range dirs {
		dir, err := datadir.Open(path)
		if err != nil {
			continue
		}
		defer dir.Close()
		info, err := dir.Lstat(".")
		if err != nil || !datadir.Trusted(info) {
			continue
		}
		names, _ := dir.Names()
		found := make([]*Registration, len(names))
		var asking sync.WaitGroup
		for i, name := range names {
			asking.Go(func() { found[i] = registered(ctx, dir, name) })
		}
		asking.Wait()
		if found = slices.DeleteFunc(found, func(r *Registration) bool { return r == nil }); len(found) > 0 {
			return found
		}
	}
	return nil
}

// registered reads one registration. It returns nil if the proxy is no longer running.
func registered(ctx context.Context, dir *datadir.Dir, name string) *Registration {
	file, err := dir.OpenFile(name, os.O_RDONLY)
	if err != nil {
		return nil
	}
	defer file.Close()
	var r Registration
	if json.NewDecoder(file).Decode(&r) != nil || strings.TrimSpace(r.Control) == "" || r.Network != networkNamespace() {
		return nil
	}
	ctx, cancel := context.WithTimeoutCause(ctx, registeredTimeout, ErrNoAnswer)
	defer cancel()
	report, err := (&Client{Path: r.Control}).Report(ctx)
	if r.Mode = "unknown"; err == nil {
		r.Mode = report.Status.Mode
	}
	if errors.Is(err, os.ErrNotExist) || errors.Is(err, syscall.ECONNREFUSED) {
		return nil
	}
	r.Forbidden = errors.Is(err, os.ErrPermission)
	info, err := file.Stat()
	if err != nil || r.Forbidden && int(info.Sys().(*syscall.Stat_t).Uid) == os.Geteuid() {
		return nil // our proxy has exited, and the socket now belongs to another user
	}
	return &r
}
