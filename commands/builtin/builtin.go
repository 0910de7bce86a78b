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
	"slices"
	"time"

	"go.etcd.io/etcd/etcdctl/v3/ctlv3"
	"go.etcd.io/etcd/etcdutl/v3/etcdutl"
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
		if runSnapshot(os.Args[1:]) != nil { // it has printed the error
			code = 1
		}
	default:
		releaseTerminal()
		return 0, false
	}
	return code, true
}

// runSnapshot runs "etcdutl snapshot". etcdutl's global flags are in its package main, which can't be imported.
func runSnapshot(args []string) error {
	command := etcdutl.NewSnapshotCommand()
	command.Annotations = map[string]string{"cobra_annotation_command_display_name": "etcdops etcdutl snapshot"}
	command.CompletionOptions.DisableDefaultCmd = true
	command.PersistentFlags().StringVarP(&etcdutl.OutputFormat, "write-out", "w", "simple", "print as simple, table, json, fields or protobuf")
	command.PersistentFlags().DurationVar(&etcdutl.FlockTimeout, "timeout", 10*time.Second, "wait this long for a locked database; 0 means no limit")
	if n := slices.Index(args, "snapshot"); n >= 0 {
		args = slices.Delete(args, n, n+1)
	}
	command.SetArgs(args)
	return command.Execute()
}
