package storage

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"runtime/debug"
	"strings"
	"syscall"

	bolt "go.etcd.io/bbolt"

	"etcdops/discover/member"
)

// checkerName is the name under which this program only checks the database on its standard input.
const checkerName = "etcdops-check-snapshot"

// crashOfDamage matches how Go reports a panic, a wrong pointer or an endless recursion. A lack of threads or of memory
// has the same exit code, but says nothing about the file.
var crashOfDamage = regexp.MustCompile(`(?m)^(panic:|unexpected fault address|runtime: (goroutine stack exceeds|pointer|marked free object))`)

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
	child.Env = []string{"GOMAXPROCS=2"} // it has no work for more threads
	var crash strings.Builder
	child.Stdin, child.Stderr = file, &crash

	var result checkerResult
	output, err := child.Output()
	if err == nil {
		err = json.Unmarshal(output, &result)
	}
	switch {
	case ctx.Err() != nil:
		return nil, ctx.Err()
	case crashOfDamage.MatchString(crash.String()):
		return nil, errUnreadable
	case err != nil: // its cause says nothing about the file
		cause, _, _ := strings.Cut(crash.String(), "\n")
		return nil, fmt.Errorf("the process that checks it has failed: %s", cmp.Or(cause, err.Error()))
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
