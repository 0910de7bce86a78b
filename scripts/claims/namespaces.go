//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
)

// dirVariable is set in the copy of this program that runs the seeds. Its value is an empty directory.
const dirVariable = "CLAIMS_DIR"

// runInNamespaces runs a copy of this program in new PID, mount and network namespaces. When the
// copy ends, for whatever reason, the kernel kills all processes that it has started.
func runInNamespaces(ctx context.Context, opts options) error {
	if os.Geteuid() != 0 {
		return errors.New("network namespaces require root")
	}
	dir, err := os.MkdirTemp("", "claims-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	if err := findPrograms(ctx, &opts, dir); err != nil {
		return err
	}
	seeds := filepath.Join(dir, "seeds")
	if err := os.Mkdir(seeds, 0o700); err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, "/proc/self/exe", os.Args[1:]...)
	cmd.Args = append(cmd.Args, "-etcdops", opts.etcdops, "-etcd", opts.etcds)
	cmd.Env = append(os.Environ(), dirVariable+"="+seeds)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags:   syscall.CLONE_NEWPID | syscall.CLONE_NEWNET,
		Unshareflags: syscall.CLONE_NEWNS, // Go then makes all mounts private
		Pdeathsig:    syscall.SIGKILL,
		Setsid:       true, // only this process gets Ctrl-C, and kills the copy
	}
	err = cmd.Run()
	switch {
	case ctx.Err() != nil:
		return errors.New("interrupted")
	case cmd.ProcessState.ExitCode() == 1:
		return errFailed
	}
	return err
}

// findPrograms makes the paths in opts absolute. Without -etcdops, it builds the binary in dir.
func findPrograms(ctx context.Context, opts *options, dir string) error {
	_, ipErr := exec.LookPath("ip")
	_, nftErr := exec.LookPath("nft")
	errs := []error{ipErr, nftErr}
	find := func(name string) string {
		path, lookErr := exec.LookPath(name)
		path, absErr := filepath.Abs(path)
		errs = append(errs, lookErr, absErr)
		return path
	}
	etcds := strings.Split(opts.etcds, ",")
	for i, name := range etcds {
		if name != builtIn {
			etcds[i] = find(name)
		}
	}
	opts.etcds = strings.Join(etcds, ",")
	if opts.etcdops != "" {
		opts.etcdops = find(opts.etcdops)
	}
	if err := errors.Join(errs...); err != nil || opts.etcdops != "" {
		return err
	}
	opts.etcdops = filepath.Join(dir, "etcdops")
	build := exec.CommandContext(ctx, "go", "build", "-o", opts.etcdops, "etcdops")
	if out, err := build.CombinedOutput(); err != nil {
		return fmt.Errorf("build etcdops: %w\n%s", err, out)
	}
	return nil
}

// prepareNamespaces mounts the file systems of the copy.
func prepareNamespaces(dir string) error {
	if os.Getpid() != 1 {
		return fmt.Errorf("%s is for internal use: unset it", dirVariable)
	}
	if err := syscall.Mount("proc", "/proc", "proc", 0, ""); err != nil {
		return fmt.Errorf("mount /proc: %w", err)
	}
	// The control socket of this machine's service works from every network namespace.
	for _, service := range []string{"/var/lib/etcdops", "/run/etcdops"} {
		if err := syscall.Mount("claims", service, "tmpfs", 0, "mode=700"); err != nil && !errors.Is(err, os.ErrNotExist) {
			return fmt.Errorf("hide %s: %w", service, err)
		}
	}
	// Each member preallocates 128 MB for its log. Unlike tmpfs, ramfs doesn't support that, so etcd
	// makes sparse files, which need almost no memory.
	if err := syscall.Mount("claims", dir, "ramfs", 0, "mode=700"); err != nil {
		return fmt.Errorf("mount %s: %w", dir, err)
	}
	return nil
}
