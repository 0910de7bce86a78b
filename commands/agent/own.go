package agent

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"etcdops/discover/health"
	"etcdops/promote/recovery"
)

// own describes the member that this agent runs. It returns nil while the agent is a proxy.
func (h *handlers) own(members health.Rows) *health.Own {
	state := h.promoter.State()
	if !state.Phase.IsMember() {
		return nil
	}
	plan, program := state.Plan, state.Plan.Program()
	own := &health.Own{
		ID: state.MemberID, PeerURLs: plan.PeerURLs, DataDir: plan.DataDir, Name: plan.Name, ClientURLs: plan.AdvertiseClientURLs,
		Etcd: append([]string{program.Path}, program.Args...), Backup: recovery.BackupName(plan.DataDir),
		Version: plan.Binary.Version, PID: os.Getpid(), Start: startCommand(os.Args[1:], os.Environ()),
	}
	if plan.WALDir != "" {
		own.WALDir, _ = filepath.Abs(plan.WALDir) // it only fails without a working directory, in which etcd wouldn't find its log
	}
	if row := members.ByID(own.ID); row != nil && row.Version != "" {
		own.Version = row.Version
	}
	return own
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
