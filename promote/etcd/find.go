package etcd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"etcdops/discover/member"
	"etcdops/discover/prose"
	"etcdops/discover/remote"
)

const binaryTimeout = 20 * time.Second // the time limit for etcd --version, which can be slow on a slow disk

// Embedded is the path that selects the etcd built into this program.
const Embedded = "embedded"

// Binary is an etcd program.
type Binary struct {
	Path    string   `json:"path"`           // an absolute path
	Args    []string `json:"args,omitempty"` // the arguments that come before etcd's flags
	Version string   `json:"version"`        // such as 3.7.3
}

// Find finds an etcd program and gets its version. If path is empty, Find searches PATH. Otherwise, path
// must be absolute or Embedded.
func Find(ctx context.Context, path string) (Binary, error) {
	var b Binary
	var err error
	if path == Embedded {
		b.Args = []string{"etcd"}
		b.Path, err = os.Executable()
	} else {
		b.Path, err = exec.LookPath(cmp.Or(path, "etcd"))
	}
	if err == nil {
		b.Path, err = filepath.Abs(b.Path)
	}
	switch {
	case path == "" && errors.Is(err, exec.ErrNotFound):
		return Binary{}, errors.New("there is no etcd on PATH")
	case err != nil:
		return Binary{}, fmt.Errorf("no program %s: %w", path, Cause(err))
	}

	answer, err := b.version(ctx, nil)
	if arch := unsupportedArch.FindSubmatch(answer); arch != nil && err != nil {
		return Binary{}, &prose.Problem{
			Message: fmt.Sprintf("etcd doesn't support the architecture %s", arch[1]),
			Hint:    prose.F("to run it anyway, set ETCD_UNSUPPORTED_ARCH=%s for the etcdops that starts etcd; a running proxy needs a restart for that", string(arch[1])),
		}
	}
	if err != nil {
		return Binary{}, err
	}

	found := versionLine.FindSubmatch(answer)
	if found == nil {
		return Binary{}, fmt.Errorf("%s isn't etcd", b.Path)
	}
	b.Version = string(found[1])
	return b, nil
}

// unsupportedArch matches etcd's refusal to run, as text or JSON (checkSupportArch in server/etcdmain/etcd.go).
var unsupportedArch = regexp.MustCompile(`ETCD_UNSUPPORTED_ARCH(?:=|.*"arch":")(\w+)`)

// FindHint returns the hint for an error of Find. chooseOther is the hint for an error that another program may solve.
func FindHint(err error, chooseOther prose.Text) prose.Text {
	if problem, ok := errors.AsType[*prose.Problem](err); ok {
		return problem.Hint
	}
	return chooseOther
}

// SharesPorts reports whether this etcd has --socket-reuse-port, so that it can listen beside a proxy.
func (b Binary) SharesPorts() bool { return Minor(b.Version) != "3.4" }

// CheckFlags returns an error if this etcd doesn't know one of the flags, or can't parse its value.
func (b Binary) CheckFlags(ctx context.Context, flags []string) error {
	answer, err := b.version(ctx, flags)
	for line := range strings.Lines(string(answer)) {
		if _, cause := explain(strings.TrimSpace(line)); cause != "" && err != nil {
			return errors.New(cause)
		}
	}
	return err
}

// version returns the output of etcd --version. etcd parses the other flags, and exits before it uses any of them.
func (b Binary) version(ctx context.Context, flags []string) ([]byte, error) {
	flags = WithoutFlag(flags, "version")                                                         // with --version=false, etcd would start
	answer, err := b.run(ctx, append([]string{"--version"}, flags...), Environment(os.Environ())) // ETCD_ variables would change its settings
	if err != nil {
		return answer, fmt.Errorf("run %s --version: %w", b.Path, Cause(err))
	}
	return answer, nil
}

// run returns the output of an etcd that only checks something. The flags must keep it from starting: see version and
// cannotStart.
func (b Binary) run(ctx context.Context, flags, environ []string) ([]byte, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, binaryTimeout, errors.New("no response in time"))
	defer cancel()
	cmd := exec.CommandContext(ctx, b.Path, slices.Concat(b.Args, flags)...)
	cmd.Env = environ
	cmd.WaitDelay = binaryTimeout                        // a child process may keep the pipe open
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // another user may have chosen the path, and the terminal may be root's
	answer, err := combinedOutput(cmd)
	return answer, cmp.Or(context.Cause(ctx), err)
}

// combinedOutput is like cmd.CombinedOutput, but kills a program that prints too much.
func combinedOutput(cmd *exec.Cmd) ([]byte, error) {
	r, w := io.Pipe()
	cmd.Stdout, cmd.Stderr = w, w
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	go func() { w.CloseWithError(cmd.Wait()) }()
	output, err := remote.ReadAll(r, "its output", remote.BodyLimit)
	_ = r.Close()
	_ = cmd.Process.Kill() // fails if it has exited
	return output, err
}

// Command returns the command that runs this etcd. The caller must set its environment: see
// Environment.
func (b Binary) Command(flags ...string) *exec.Cmd {
	return &exec.Cmd{Path: b.Path, Args: slices.Concat([]string{b.Path}, b.Args, flags)}
}

// Cause returns the innermost error, without the names of the failed operations.
func Cause(err error) error {
	for inner := err; inner != nil; inner = errors.Unwrap(inner) {
		err = inner
	}
	return err
}

// versionLine matches the version in the output of etcd --version, which hasn't changed since etcd
// 2 (server/etcdmain/config.go).
var versionLine = regexp.MustCompile(`(?m)^etcd Version: (\d+\.\d+\.\d+\S*)`)

// Minor returns the first two parts of a version, such as 3.7, or "" if it is unknown.
func Minor(version string) string {
	v := member.ParseVersion(version)
	if v.Major == 0 {
		return ""
	}
	return fmt.Sprintf("%d.%d", v.Major, v.Minor)
}
