package storage

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"runtime/debug"
	"syscall"

	bolt "go.etcd.io/bbolt"

	"etcdops/discover/member"
)

// checkerName is the name under which this program only checks the database on its standard input.
const checkerName = "etcdops-check-snapshot"

// exitCrashed is the exit code of a Go program after a panic or a fault.
const exitCrashed = 2

// checkerResult is what the checker prints.
type checkerResult struct {
	Snapshot Snapshot
	Members  []member.Member // JSON leaves out those of Snapshot
	Damage   DamagedError
}

// ReadSnapshot checks all pages and records of a snapshot, or of a copy of a database. It ignores the checksum.
//
// That takes a child process, because bbolt trusts the file. It follows wrong pointers, and panics in goroutines of its own.
func ReadSnapshot(ctx context.Context, file *os.File) (*Snapshot, error) {
	if err := viewSnapshot(file, func(*bolt.Tx, int64) error { return nil }); err != nil { // only this process can return the cause
		return nil, err
	}

	program := "/proc/self/exe" // it also works after an upgrade, and after a change of the user
	if runtime.GOOS != "linux" {
		program, _ = os.Executable() // Output reports an empty path
	}
	child := exec.CommandContext(ctx, program)
	child.Args = []string{checkerName}
	child.Env = []string{} // GOTRACEBACK would change how it crashes
	child.Stdin = file

	var result checkerResult
	output, err := child.Output()
	if err == nil {
		err = json.Unmarshal(output, &result)
	}
	switch {
	case ctx.Err() != nil:
		return nil, ctx.Err()
	case child.ProcessState.ExitCode() == exitCrashed:
		return nil, errUnreadable
	case err != nil: // its cause says nothing about the file
		return nil, fmt.Errorf("the process that checks it has failed: %s", err.Error())
	case result.Damage != "":
		return nil, result.Damage
	}
	result.Snapshot.Members = result.Members
	return &result.Snapshot, nil
}

// init turns each program that has this package into the child of ReadSnapshot, if it has that name.
func init() {
	if os.Args[0] != checkerName {
		return
	}
	debug.SetMaxStack(1 << 20) // a page that refers to itself causes an endless recursion

	var result checkerResult
	if err := viewSnapshot(os.Stdin, result.Snapshot.read); err == nil || errors.As(err, &result.Damage) {
		result.Members = result.Snapshot.Members
		_ = json.NewEncoder(os.Stdout).Encode(result) // the parent reports a missing result
	}
	syscall.Exit(0)
}
