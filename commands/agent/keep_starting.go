package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"

	"etcdops/commands/config"
	"etcdops/commands/console"
	"etcdops/commands/logs"
	"etcdops/discover/datadir"
	"etcdops/discover/prose"
	"etcdops/discover/quote"
	"etcdops/promote"
	"etcdops/promote/etcd"
	"etcdops/proxy/ports"
)

const (
	// forever is the retry timeout for errors that may resolve without an operator.
	forever = time.Duration(math.MaxInt64)
	// shortRetryTimeout is for errors that an operator usually has to fix, such as a port in use. We still
	// retry briefly, because a previous process may be shutting down. Retrying also keeps systemd from
	// giving up, which happens after five starts in ten seconds.
	shortRetryTimeout = 5 * time.Second
	// startTime is the maximum duration of a start. A process that fails later was already running, so
	// its failure isn't retried.
	startTime = time.Minute
)

// Retry repeats an attempt to start the agent or etcd, or a step before that, for as long as its error may
// resolve. It returns nil if ctx is done first. hangups may be nil.
func Retry(ctx context.Context, hangups <-chan os.Signal, conf *config.Config, c *console.Console, attempt func() error) error {
	return keepStarting(ctx, hangups, conf.Log(c), func() (time.Duration, error) { return explainStart(conf, attempt()) })
}

// keepStarting repeats f until f succeeds, until ctx is done, or until the same error has lasted for the
// returned timeout. SIGHUP ends the pause between two attempts.
func keepStarting(ctx context.Context, hangups <-chan os.Signal, log logs.Output, f func() (retryTimeout time.Duration, err error)) error {
	last, since := "", time.Time{}
	for {
		attempt := time.Now()
		retryTimeout, err := f()
		if err == nil || time.Since(attempt) > startTime {
			return err
		}

		text := quote.OneLine(err.Error())
		isNew := text != last
		if isNew {
			last, since = text, attempt
		}
		switch {
		case time.Since(since) >= retryTimeout:
			return err
		case ctx.Err() != nil:
			return nil
		case isNew && retryTimeout == forever && log.IsForPerson():
			log.Logger().Warn("can't start yet, trying again until you press Ctrl-C", "error", text, "hint", console.Hint(err))
		case isNew:
			log.Logger().Warn("can't start yet, trying again", "error", text, "hint", console.Hint(err))
		}

		_, _ = daemon.SdNotify(false, fmt.Sprintf("STATUS=can't start yet: %s\nEXTEND_TIMEOUT_USEC=%d", text, (10*time.Minute).Microseconds()))
		select {
		case <-ctx.Done():
			return nil
		case <-hangups:
		case <-time.After(min(max(time.Since(since)/10, time.Second), 10*time.Second)):
		}
	}
}

// explainStart adds an exit code and a hint to the error of a proxy or member, and returns how long to
// keep retrying.
func explainStart(conf *config.Config, err error) (retryTimeout time.Duration, _ error) {
	if err == nil {
		return 0, nil
	}

	var failure *console.Failure
	var listen *ports.ListenError
	var memberPort *memberPortError
	var lookup *net.DNSError
	var exit *etcd.ExitError
	var path *fs.PathError

	dir := conf.DataDir
	absolute, _ := filepath.Abs(dir)
	update := "etcdops proxy promote --update --data-dir " + console.Quote(absolute)
	retryTimeout, code, hint := forever, console.ExitFailed, cmp.Or(datadir.Hint(err, dir), "fix the cause, then start again")
	diskErr := datadir.DiskError(err.Error())

	switch {
	case errors.As(err, &failure):
		if failure.Code != console.ExitFailed && !failure.Retryable {
			retryTimeout = 0
		}
		return retryTimeout, err
	case errors.Is(err, datadir.ErrSocketPath) && errors.As(err, &listen):
		retryTimeout, code, hint = 0, console.ExitUsage, prose.F("choose a path of at most %d bytes in %s", datadir.MaxSocketPath, listen.Setting)
	case errors.Is(err, datadir.ErrSocketPath): // the control socket, except on Linux
		retryTimeout, code, hint = 0, console.ExitUsage, "choose a shorter --data-dir; for the demo, a shorter TMPDIR or --keep"
	case errors.As(err, &listen) && errors.As(err, &memberPort):
		retryTimeout, hint = memberPort.explain(listen.Setting)
	case errors.As(err, &listen) && errors.Is(err, syscall.EADDRINUSE):
		retryTimeout, hint = shortRetryTimeout, prose.F("another process is listening there: find it with `ss -ltnp`, or choose another %s", listen.Setting)
	case errors.As(err, &listen) && errors.Is(err, syscall.EACCES) && !strings.HasPrefix(listen.URL, "unix"):
		retryTimeout, hint = 0, prose.F("choose port 1024 or higher in %s, or add to the unit: AmbientCapabilities=CAP_NET_BIND_SERVICE", listen.Setting)
	case errors.As(err, &listen) && errors.Is(err, syscall.EPERM):
		retryTimeout, hint = 0, "only root can give a socket to another user: set only a group of the proxy's user, for example: --unix-socket-owner=:GROUP"
	case errors.As(err, &listen) && errors.As(err, &lookup):
		hint = prose.F("add %s to /etc/hosts, or use an IP address in %s", lookup.Name, listen.Setting)
	case errors.As(err, &listen) && strings.HasPrefix(listen.URL, "unix") && diskErr != nil:
		_, socket, _ := strings.Cut(listen.URL, "://")
		hint = datadir.Hint(diskErr, socket)
	case errors.As(err, &listen) && strings.HasPrefix(listen.URL, "unix"):
		hint = prose.F("choose a path in %s where a socket can be created", listen.Setting)
	case errors.As(err, &listen):
		hint = prose.F("choose an address of this machine in %s", listen.Setting)
	case errors.Is(err, fs.ErrPermission) && errors.As(err, &path) && path.Path == absolute && !conf.IsSet(&conf.DataDir):
		hint = prose.F("set --data-dir to a directory of user %s, such as one that StateDirectory= in its unit creates", datadir.UserName(os.Geteuid()))
	case errors.As(err, new(*datadir.LockedError)):
		retryTimeout, code, hint = shortRetryTimeout, console.ExitLocked, "stop that process, or use another --data-dir for this proxy"
	case errors.Is(err, promote.ErrLostData): // the data may be on a disk that isn't mounted yet
		retryTimeout, code, hint = shortRetryTimeout, console.ExitRefused, prose.F("bring back its latest data, never an older copy; to run a proxy here instead, run: `etcdops etcdctl member remove ID`; then: `%s`", console.Quote("mv", dir, dir+".old"))
	case errors.As(err, &exit) && exit.Removed():
		retryTimeout, code, hint = 0, console.ExitRefused, discardHint
	case errors.As(err, &path) && path.Op == "fork/exec":
		hint = prose.F("install etcd there, or choose another one: `%s --etcd PATH`", update)
	case errors.As(err, &exit):
		code, hint = max(exit.Code, console.ExitFailed), exit.Log.Hint("in the service's log")
		if exit.BadAddress() {
			hint = badAddressHint(err, update) + configFileHint(conf)
		} else if exit.PortInUse() {
			hint = etcd.PortInUseHint
		} else if diskErr != nil {
			hint = datadir.Hint(diskErr, etcdDir(conf, exit))
		} else if exit.Code > 0 {
			hint += configFileHint(conf) + prose.F("; to change the member's flags: `%s -- FLAGS`", update)
		}
		if exit.Signal != 0 {
			code = 128 + int(exit.Signal)
		}
		if code != console.ExitFailed { // etcd exits with 1 if it can't use a port or a file, which may be temporary
			retryTimeout = 0
		}
	}
	return retryTimeout, console.Fail(code, err, hint)
}

// badAddressHint says what to do if etcd can't listen at one of the member's addresses. update is the command that
// changes them.
func badAddressHint(err error, update string) prose.Text {
	condition := prose.Text("if this machine has a new address")
	if badName, ok := errors.AsType[*promote.NameError](err); ok {
		condition = badName.Hint() + "; only if this machine has a new name"
	}
	return prose.F("%s, run: `%s --peer-urls URL --advertise-client-urls URL`; but if it is a clone, and the original stays in use, move its data aside instead", condition, update)
}

// configFileHint continues a hint about a member's settings, some of which come from the config file. It returns ""
// if there is no such file.
func configFileHint(conf *config.Config) prose.Text {
	if conf.File() == "" {
		return ""
	}
	path, _ := filepath.Abs(conf.File()) // commands show the hint in other directories, too
	return prose.F("; if a setting in %s is wrong, correct that file and restart etcdops", path)
}

// etcdDir returns the directory that an error of etcd's disk is about.
func etcdDir(conf *config.Config, exit *etcd.ExitError) string {
	if conf.WALDir != "" && strings.Contains(exit.Text, conf.WALDir) {
		return conf.WALDir
	}
	if file := logFileError.FindStringSubmatch(exit.Text); file != nil {
		return filepath.Dir(file[1])
	}
	return conf.DataDir
}

// logFileError matches the error of etcd's logger for a file in --log-outputs.
var logFileError = regexp.MustCompile(`open sink "([^"]+)"`)
