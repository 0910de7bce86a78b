// Package builtin has etcd's own etcdctl, and the command "snapshot" of its etcdutl. Call [Main] when the process
// starts, and [Find] for the program to run.
//
// Both tools read the process's arguments and variables, handle its signals, and exit. So they always get a process of
// their own: this program, under their name.
package builtin

import (
	"os"
	"os/exec"
	"path/filepath"

	"go.etcd.io/etcd/etcdctl/v3/ctlv3"
)

// The tools.
const (
	Etcdctl = "etcdctl"
	Etcdutl = "etcdutl"
)

// Find returns the tool in PATH, unless that is a wrapper of this program (see [Unwrap]), or else this program.
func Find(tool string, isWrapped bool) (path string, isBuiltIn bool, err error) {
	if path, err = exec.LookPath(tool); err == nil && !isWrapped {
		return path, false, nil
	}
	path, err = os.Executable()
	return path, true, err
}

// Main runs a tool and returns its exit code, if the process has its name. Otherwise, it
// undoes what linking the tools has done.
func Main() (code int, isTool bool) {
	switch filepath.Base(os.Args[0]) {
	case Etcdctl:
		ctlv3.MustStart()
	case Etcdutl:
		command, args := snapshotCommand(os.Args[1:])
		// With nil, cobra would read the process's arguments.
		command.SetArgs(append([]string{}, args...))
		if command.Execute() != nil { // it has printed the error
			code = 1
		}
	default:
		releaseTerminal()
		return 0, false
	}
	return code, true
}
