package etcd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"go.etcd.io/etcd/server/v3/auth"
	"go.uber.org/zap"
	"golang.org/x/sys/unix"

	"etcdops/discover/datadir"
)

// noDataDir can never be a directory. etcd 3.4 to 3.7 validate their settings, and then exit because they can't list
// it, before they open a port or write a file (identifyDataDirOrDie in server/etcdmain/etcd.go).
const noDataDir = os.DevNull + "/etcdops"

// cannotStart are the flags that keep an etcd from starting. With a config file, etcd would ignore noDataDir.
var cannotStart = []string{"--data-dir=" + noDataDir, "--config-file="}

// CheckSettings returns an error if this etcd would refuse a member's settings. It gets them twice: as NAME=value
// pairs, and by the names of their flags. environ is that of the service. The member may be running,
// because this etcd can't start, whatever the settings are.
func (b Binary) CheckSettings(ctx context.Context, environ, variables []string, settings map[string]string) error {
	variables = WithoutVariables(variables, []string{"--log-outputs", "--log-output", "--enable-log-rotation", "--log-level"}) // so it only logs to us
	output, err := b.run(ctx, cannotStart, slices.Concat(Environment(environ), WithoutVariables(variables, cannotStart)))
	log := newLastLines(io.Discard)
	_, _ = log.Write(output)
	switch cause := log.cause(); {
	case cause == "":
		return err
	case !strings.Contains(cause, noDataDir):
		return errors.New(cause)
	}
	return checkLateSettings(settings)
}

// relativeKey matches a key file in --auth-token whose place depends on the service's working directory.
var relativeKey = regexp.MustCompile(`-key=[^/]`)

// checkLateSettings checks the values that etcd only refuses after it has opened a file or a port.
func checkLateSettings(settings map[string]string) error {
	if token := settings["auth-token"]; !relativeKey.MatchString(token) {
		if _, err := auth.NewTokenProvider(zap.NewNop(), token, nil, 0); err != nil {
			return fmt.Errorf("--auth-token has a wrong option, or a key file that can't be used: %w", err)
		}
	}
	for _, path := range LogOf(settings).Outputs {
		if filepath.IsAbs(path) && !IsOn(settings["enable-log-rotation"]) { // a rotation creates its directory, and replaces the file
			if err := checkLogFile(path); err != nil {
				return fmt.Errorf("--log-outputs: %w", err)
			}
		}
	}
	// See parseCompactionRetention in server/embed/etcd.go.
	retention := cmp.Or(settings["auto-compaction-retention"], "0")
	_, noNumber := strconv.ParseUint(retention, 10, 63)
	if _, noTime := time.ParseDuration(retention); noNumber != nil && noTime != nil {
		return fmt.Errorf("--auto-compaction-retention: %w", noTime)
	}
	return nil
}

// openFile matches the paths of a process's own open files.
var openFile = regexp.MustCompile(`^/(dev/(std...$|fd/)|proc/)`)

// checkLogFile returns an error if this user can neither append to a file, nor create it.
func checkLogFile(path string) error {
	info, err := os.Stat(path)
	switch {
	case openFile.MatchString(path): // in the service, such a path leads to another file
		return nil
	case errors.Is(err, fs.ErrNotExist):
		return datadir.CheckWritable(filepath.Dir(path))
	case err != nil:
		return err
	case info.IsDir():
		err = syscall.EISDIR
	default:
		err = unix.Access(path, unix.W_OK)
	}
	if err != nil {
		return &fs.PathError{Op: "write to", Path: path, Err: err}
	}
	return nil
}
