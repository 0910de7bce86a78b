package datadir

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"etcdops/scripts/testkit/needs"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func mustOpen(t *testing.T, path string) *Dir {
	t.Helper()
	d, err := Open(path)
	must(t, err)
	t.Cleanup(func() { d.Close() })
	return d
}

func TestFiles(t *testing.T) {
	path := t.TempDir()
	made, err := Make(filepath.Join(path, "a", "b"), 0o700)
	must(t, err)
	defer made.Close()
	must(t, made.WriteFile("file", []byte("one"), 0o600))
	must(t, os.WriteFile(made.Path("file.new"), []byte("left by a crash"), 0o600))
	must(t, made.WriteFile("file", []byte("two"), 0o600))
	must(t, os.Symlink(filepath.Join(path, "a"), filepath.Join(path, "link"))) // a link of our own is followed
	d := mustOpen(t, filepath.Join(path, "link", "b"))
	if body, err := d.ReadFile("file"); err != nil || string(body) != "two" || d.Path("x") != made.Path("x") {
		t.Errorf("got %q, %v in %s", body, err, d.Path("."))
	}
	must(t, d.Rename("file", "next"))
	must(t, d.Rename("file", "other"))
	if err := d.WriteFile("file", nil, 0o600); err != nil || d.Rename("file", "next") == nil {
		t.Errorf("a file was replaced: %v", err)
	}
	if names, err := d.Names(); err != nil || strings.Join(names, " ") != "file next" {
		t.Errorf("got %q, %v", names, err)
	}
	must(t, Delete(d.Path("next")))
	must(t, Delete(filepath.Join(path, "none", "next")))
	if _, err := d.ReadFile("next"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("got %v", err)
	}
}

// Delete is for sockets and single files. If a directory is at such a path, its content stays.
func TestDeleteKeepsAFullDirectory(t *testing.T) {
	path := t.TempDir()
	file := filepath.Join(path, "file")
	must(t, os.WriteFile(file, nil, 0o600))

	if err := Delete(path); err == nil || !Exists(file) {
		t.Errorf("the directory was deleted: %v", err)
	}
}

// If the new content can't be written whole, as on a full disk, the file keeps the old content.
func TestFailedWriteKeepsTheFile(t *testing.T) {
	d := mustOpen(t, t.TempDir())
	must(t, d.WriteFile("file", []byte("old"), 0o600))

	// The limit holds for the whole process, so it is large enough for the files of "go test" itself.
	const size = 1 << 20
	var limit syscall.Rlimit
	must(t, syscall.Getrlimit(syscall.RLIMIT_FSIZE, &limit))
	must(t, syscall.Setrlimit(syscall.RLIMIT_FSIZE, &syscall.Rlimit{Cur: size, Max: limit.Max}))
	writeErr := d.WriteFile("file", make([]byte, size+1), 0o600)
	must(t, syscall.Setrlimit(syscall.RLIMIT_FSIZE, &limit))

	if body, err := d.ReadFile("file"); writeErr == nil || string(body) != "old" {
		t.Errorf("the write returned %v, and the file has %d bytes: %v", writeErr, len(body), err)
	}
}

func TestLock(t *testing.T) {
	d := mustOpen(t, t.TempDir())
	first, err := d.Lock("lock")
	must(t, err)
	second, err := d.Lock("lock")
	if !errors.Is(err, ErrLocked) {
		t.Fatalf("got %v", err)
	}
	second.Close()
	first.Close()
	third, err := d.Lock("lock")
	must(t, err)
	third.Close()
}

// TestPlantedLinks replaces a file with links, as another user could do to make root read or change
// a different file.
func TestPlantedLinks(t *testing.T) {
	for name, plant := range map[string]func(t *testing.T, path, victim string){
		"a link":      func(t *testing.T, path, victim string) { t.Helper(); must(t, os.Symlink(victim, path)) },
		"hard link":   func(t *testing.T, path, victim string) { t.Helper(); must(t, os.Link(victim, path)) },
		"a directory": func(t *testing.T, path, _ string) { t.Helper(); must(t, os.Mkdir(path, 0o700)) },
		"writable by others": func(t *testing.T, path, _ string) {
			t.Helper()
			must(t, errors.Join(os.WriteFile(path, nil, 0o600), os.Chmod(path, 0o666)))
		},
		"another user's file": func(t *testing.T, path, _ string) {
			t.Helper()
			needs.Root(t)
			must(t, os.WriteFile(path, nil, 0o600))
			must(t, os.Chown(path, 12345, 12345))
		},
	} {
		t.Run(name, func(t *testing.T) {
			path := t.TempDir()
			victim := filepath.Join(path, "victim")
			must(t, os.WriteFile(victim, []byte("precious"), 0o600))
			plant(t, filepath.Join(path, "file"), victim)
			d := mustOpen(t, path)
			if body, err := d.ReadFile("file"); err == nil && string(body) != "" {
				t.Errorf("the file was read: %q", body)
			}
			if _, err := d.OpenFile("file", os.O_RDWR); err == nil {
				t.Error("the file was opened for writing")
			}
			if name != "a directory" {
				must(t, d.WriteFile("file", []byte("new"), 0o600))
			}
			must(t, d.Remove("file"))
			if body, err := os.ReadFile(victim); err != nil || string(body) != "precious" {
				t.Errorf("the other file is %q, %v", body, err)
			}
		})
	}
}

func TestPlantedDir(t *testing.T) {
	path := t.TempDir()
	must(t, os.Mkdir(filepath.Join(path, "victim"), 0o700))
	must(t, os.Symlink("victim", filepath.Join(path, "directory")))
	d := mustOpen(t, path)
	if _, err := d.dir("directory", &walk{mode: 0o700}); err == nil {
		t.Error("a link was opened as a directory")
	}
	if err := d.Rename("directory", "other"); err == nil {
		t.Error("a link was renamed")
	}
	t.Run("link of another user", func(t *testing.T) {
		needs.Root(t)
		must(t, os.Lchown(filepath.Join(path, "directory"), 12345, 12345))
		if _, err := Open(filepath.Join(path, "directory")); err == nil || !strings.Contains(err.Error(), "symbolic link of user 12345") {
			t.Errorf("another user's link was followed: %v", err)
		}

		kept := filepath.Join(path, "victim", "file")
		must(t, os.WriteFile(kept, nil, 0o600))
		if err := DeleteDir(filepath.Join(path, "directory", "file")); err == nil || !Exists(kept) {
			t.Errorf("a file was deleted through another user's link: %v", err)
		}
	})
	must(t, os.Symlink("loop", filepath.Join(path, "loop")))
	if _, err := Open(filepath.Join(path, "loop")); err == nil {
		t.Error("a loop of links was opened")
	}
	if _, err := Open(filepath.Join(path, "none")); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("got %v", err)
	}
}

// TestPublicDir opens a directory that another user has created in a place where every user can
// create files.
func TestPublicDir(t *testing.T) {
	path := t.TempDir()
	theirs := filepath.Join(path, "theirs")
	must(t, os.Mkdir(theirs, 0o700))
	needs.Root(t)
	must(t, os.Chown(theirs, 12345, 12345))
	mustOpen(t, theirs)
	must(t, os.Chmod(path, 0o777|os.ModeSticky))
	if _, err := Make(filepath.Join(theirs, "etcdops"), 0o700); !errors.Is(err, fs.ErrPermission) {
		t.Errorf("got %v", err)
	}
}

// TestSocketAccess checks that setAccess changes only sockets, not links or other files.
func TestSocketAccess(t *testing.T) {
	path := filepath.Join(t.TempDir(), strings.Repeat("long", 30), "socket")
	dir, err := Make(filepath.Dir(path), 0o700)
	must(t, err)
	defer dir.Close()
	l, err := ListenSocket(t.Context(), path, Access{Mode: 0o600})
	must(t, err)
	defer l.Close()
	must(t, setAccess(path, Access{Mode: 0o640}))
	must(t, os.Symlink("socket", dir.Path("link")))
	must(t, os.WriteFile(dir.Path("file"), nil, 0o640))
	if _, err := DialSocket(t.Context(), dir.Path("link")); err == nil {
		t.Error("a link was followed")
	}
	for _, name := range []string{"link", "file"} {
		if setAccess(dir.Path(name), Access{Mode: 0o666}) == nil {
			t.Errorf("the mode of the %s was changed", name)
		}
	}
	must(t, os.Link(path, dir.Path("second")))
	if setAccess(path, Access{Mode: 0o666}) == nil {
		t.Error("the mode of a hard link was changed")
	}
	if info, err := os.Lstat(path); err != nil || info.Mode().Perm() != 0o640 {
		t.Errorf("%v, %v", info.Mode(), err)
	}
}
