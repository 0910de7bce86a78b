package etcd

import (
	"os"
	"path/filepath"
	"testing"
)

func TestCheckLogFile(t *testing.T) {
	dir := t.TempDir()
	for name, mode := range map[string]os.FileMode{"old.log": 0o600, "read-only.log": 0o400} {
		if err := os.WriteFile(filepath.Join(dir, name), nil, mode); err != nil {
			t.Fatal(err)
		}
	}

	for path, isUsable := range map[string]bool{
		dir + "/new.log":         true,
		dir + "/old.log":         true,
		"/dev/stdout":            true,
		dir + "/read-only.log":   os.Geteuid() == 0,
		dir:                      false,
		dir + "/missing/new.log": false,
		dir + "/old.log/new.log": false,
	} {
		if err := checkLateSettings(map[string]string{"log-outputs": path}); (err == nil) != isUsable {
			t.Errorf("%s: %v", path, err)
		}
	}
}
