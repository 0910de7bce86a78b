package scripttest

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// machineVariable contains the name of the machine on which a program runs.
const machineVariable = "MACHINE"

// namespaceFile is a link to the network namespace, in a machine's directory.
const namespaceFile = "net"

func machineDir(work, name string) string { return filepath.Join(work, "machine"+name) }

func flagsFile(dir, list string) string { return filepath.Join(dir, list+".flags") }

// on implements the program "on", which replaces itself with a program on a machine.
//
//	on I CMD [ARG...]
func on(args []string) error {
	if len(args) < 2 {
		return errors.New("usage: on I CMD [ARG...]")
	}
	dir := machineDir(os.Getenv("WORK"), args[0])
	namespace, err := os.Open(filepath.Join(dir, namespaceFile))
	if err != nil {
		return fmt.Errorf("there is no machine %s: %w", args[0], err)
	}
	line, err := expandFlags(dir, args[1:])
	if err != nil {
		return err
	}
	program, err := exec.LookPath(line[0])
	if err != nil {
		return err
	}
	runtime.LockOSThread() // only this thread enters the namespace
	if err := unix.Setns(int(namespace.Fd()), unix.CLONE_NEWNET); err != nil {
		return fmt.Errorf("enter machine %s: %w", args[0], err)
	}
	os.Setenv(machineVariable, args[0])
	os.Setenv("XDG_RUNTIME_DIR", filepath.Join(dir, "run"))
	return syscall.Exec(program, line, os.Environ())
}

// expandFlags replaces each argument @LIST with the flags of this list in a machine's directory.
func expandFlags(dir string, args []string) ([]string, error) {
	var line []string
	for _, arg := range args {
		list, ok := strings.CutPrefix(arg, "@")
		if !ok {
			line = append(line, arg)
			continue
		}
		text, err := os.ReadFile(flagsFile(dir, list))
		if err != nil {
			return nil, err
		}
		for flag := range strings.Lines(string(text)) {
			line = append(line, strings.TrimSuffix(flag, "\n"))
		}
	}
	return line, nil
}

// outsideMachines reports whether the script has machines, and this program runs on none of them.
func outsideMachines() bool {
	work := os.Getenv("WORK")
	if work == "" || os.Getenv(machineVariable) != "" {
		return false
	}
	_, err := os.Lstat(filepath.Join(machineDir(work, "0"), namespaceFile))
	return err == nil
}
