package agent

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"etcdops/discover/health"
	"etcdops/promote"
	"etcdops/promote/etcd"
	"etcdops/promote/recovery"
)

// own describes the member that this agent runs. It returns nil while the agent is a proxy.
func (h *handlers) own(ctx context.Context, members health.Rows) *health.Own {
	state := h.promoter.State()
	if !state.Phase.IsMember() {
		return nil
	}
	plan, program := state.Plan, state.Plan.Program()
	own := &health.Own{
		ID: state.MemberID, PeerURLs: plan.PeerURLs, DataDir: plan.DataDir, Name: plan.Name, ClientURLs: plan.AdvertiseClientURLs,
		Etcd: append([]string{program.Path}, program.Args...), Backup: recovery.BackupName(plan.DataDir),
		PID: os.Getpid(), Start: startCommand(os.Args[1:], os.Environ()),
	}
	if plan.WALDir != "" {
		own.WALDir, _ = filepath.Abs(plan.WALDir) // it only fails without a working directory, in which etcd wouldn't find its log
	}
	if row := members.ByID(own.ID); row != nil && row.Version != "" {
		own.Version = row.Version
	} else {
		own.Version = versionSince(ctx, plan, h.Status().Started)
	}
	return own
}

// versionSince returns the version of a member that can't be asked. It returns "" if its program has changed since
// the start. The plan only has the version at the promotion.
func versionSince(ctx context.Context, plan *promote.Plan, start time.Time) string {
	path := plan.Program().Path
	for _, stat := range []func(string, *unix.Stat_t) error{unix.Stat, unix.Lstat} {
		var info unix.Stat_t
		if stat(path, &info) != nil || time.Unix(info.Ctim.Unix()).After(start) { // package managers preserve the time of modification
			return ""
		}
	}
	binary, _ := etcd.Find(ctx, plan.EtcdPath())
	return binary.Version
}

// secret matches the flags, variables and URLs that may have a password or a token.
var secret = regexp.MustCompile(`(?i)^(--?|ETCD_)([\w-]*(password|secret)|discovery.(user|token))|://[^/]*@`)

// startCommand returns the command that starts this program with these arguments and the settings among these
// variables. It returns nil if it can't be shown.
func startCommand(args, environ []string) []string {
	self, err := os.Executable()
	dir, dirErr := os.Getwd()
	settings := slices.DeleteFunc(slices.Clone(environ), func(entry string) bool { return !strings.HasPrefix(entry, "ETCD_") })
	if err != nil || dirErr != nil || slices.ContainsFunc(slices.Concat(args, settings), secret.MatchString) {
		return nil
	}
	return slices.Concat([]string{"env", "-C", dir}, settings, []string{self}, args)
}
