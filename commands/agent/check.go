package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"etcdops/commands/config"
	"etcdops/commands/console"
	"etcdops/discover/datadir"
	"etcdops/discover/member"
	"etcdops/promote"
	"etcdops/promote/preflight"
	"etcdops/proxy/ports"
)

// unitUser runs scripts/package/etcdops.service.
const unitUser = "etcdops"

// unitDirs are the directories that systemd creates for unitUser when it starts that service.
var unitDirs = []string{"/var/lib/etcdops", "/run/etcdops-proxy"}

// Checked is the result of Check.
type Checked struct {
	Member *promote.Plan   // the plan of the promoted member; nil for a proxy
	TLS    promote.EtcdTLS // the state of that member's TLS files
	// IsAccessKnown means that no client URL would refuse its clients. Otherwise, the members that decide that don't answer.
	IsAccessKnown bool
}

// Check takes the steps of a start that only read, and returns a usage error if this user couldn't start with these
// settings, or if clients would be refused. Another agent may be running with the same data directory and ports. If only
// the service will be able to read the data directory, Check clears conf.DataDir.
func Check(ctx context.Context, conf *config.Config, environ []string) (checked Checked, err error) {
	a := &agent{
		Env: Env{Console: &console.Console{Environ: environ}}, conf: conf, ctx: ctx, logger: slog.New(slog.DiscardHandler),
		promoter: &promote.Promoter{Environ: environ},
	}
	defer a.promoter.CloseJournal()
	if err := a.check(); err != nil {
		_, err = explainStart(conf, err)
		return checked, console.UsageError(console.Hint(err), "check failed for user %s: %w", datadir.UserName(os.Geteuid()), err)
	}
	if state := a.promoter.State(); state.Phase.IsMember() {
		checked.Member = state.Plan
		checked.TLS = a.promoter.StoredTLS()
	}
	checked.IsAccessKnown, err = a.checkAccess()
	return checked, err
}

func (a *agent) check() error {
	// The data directory may only become readable when systemd starts the unit. That is no reason to fail.
	hasForeignMember, err := a.readDataDir()
	pathErr, isPathErr := errors.AsType[*fs.PathError](err)
	isUnreadableForNow := isPathErr && isLeftToUnit(pathErr.Path, err)
	if err != nil && !isUnreadableForNow {
		return err
	}
	if err := datadir.CheckLock(cmp.Or(a.promoter.DataDir, a.conf.DataDir)); err != nil && !isLeftToUnit(a.conf.DataDir, err) {
		return fmt.Errorf("%s: %w", a.conf.Where(&a.conf.DataDir), err)
	}
	if isUnreadableForNow {
		a.conf.DataDir = "" // the search for the cluster can't read it either
	}

	files, err := a.conf.CheckTLS(a.ctx, config.TLSUses...)
	if err != nil {
		return err
	}
	a.tls.Store(&tlsFiles{TLS: *files})
	switch err := a.prepareMembers(); {
	case err != nil:
		return err
	case a.promoter.Phase().IsMember():
		return a.checkMember()
	case hasForeignMember && !a.conf.DiscardData:
		return a.refuseForeignMember()
	}
	return cmp.Or(
		a.refuseOwnEndpoints(),
		a.checkURLs("--listen-client-urls", urlStrings(a.conf.ListenClientURLs)),
		a.checkURLs("--listen-metrics-urls", urlStrings(a.conf.ListenMetricsURLs)),
	)
}

func (a *agent) checkMember() error {
	p := a.promoter
	if err := p.ReadMember(a.ctx); err != nil {
		return err
	}
	if refusals := preflight.Restart(a.ctx, p); len(refusals) > 0 {
		return console.Fail(console.ExitUsage, &refusals[0].Problem, refusals[0].Hint)
	}
	plan := p.State().Plan
	return cmp.Or(
		a.checkURLs("--listen-peer-urls", plan.ListenPeerURLs),
		a.checkURLs("--listen-client-urls", p.GRPCURLs(plan)),
		a.checkURLs("--listen-client-http-urls", p.HTTPURLs(plan)),
		a.checkURLs("--listen-metrics-urls", p.MetricsURLs(plan)),
	)
}

func (a *agent) checkURLs(setting string, urls []string) error {
	for _, raw := range urls {
		if err := checkAddress(a.ctx, raw); err != nil {
			return &ports.ListenError{URL: raw, Setting: setting, Err: err}
		}
	}
	return nil
}

// checkAddress returns an error if this user can't listen at a URL's address, or create a file beside its unix socket.
// It never opens the URL's own port or socket, because that could take clients from a service, or keep it from starting.
func checkAddress(ctx context.Context, raw string) error {
	u, err := member.ParseURL(raw)
	if err != nil {
		return err
	}
	if network, path := member.Address(u); network == "unix" {
		if err := datadir.CheckWritable(filepath.Dir(path)); !isLeftToUnit(path, err) {
			return err
		}
		return nil
	}
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", net.JoinHostPort(u.Hostname(), "0"))
	if err != nil {
		return err
	}
	return l.Close()
}

// isLeftToUnit reports whether the unit's start removes the cause of an error about a path. systemd creates a missing directory in
// unitDirs. If one has another owner, as a new disk has, it hands over that directory with its content (systemd.exec(5)).
func isLeftToUnit(path string, err error) bool {
	return slices.ContainsFunc(unitDirs, func(dir string) bool {
		owner, _ := datadir.OwnerOf(dir)
		isHandedOver := errors.Is(err, fs.ErrPermission) && owner.UID != os.Geteuid() && datadir.UserName(os.Geteuid()) == unitUser
		return strings.HasPrefix(path+"/", dir+"/") && (!datadir.Exists(dir) || isHandedOver)
	})
}
