package local

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"etcdops/commands/config"
	"etcdops/commands/console"
	"etcdops/commands/control"
	"etcdops/discover/member"
)

// Agent is an agent on this machine that a command has chosen.
type Agent struct {
	*control.Registration
	NamedDir string // its data directory, as the operator has named it; "" if a search has found the agent
	machine  *Machine
}

// AgentIn returns the agent in a data directory, which may not be running. If this user can't enter the directory, a
// search may still find the agent's client URLs.
func (m *Machine) AgentIn(ctx context.Context, namedDir string) *Agent {
	if _, err := os.Lstat(control.Socket(namedDir)); errors.Is(err, os.ErrPermission) {
		absolute, _ := filepath.Abs(namedDir)
		found := m.Search(ctx)
		for _, r := range slices.Concat(found.proxies, found.others) {
			if r.Forbidden && r.skipReason == notSkipped && r.DataDir == absolute {
				return &Agent{r.Registration, namedDir, m}
			}
		}
	}
	return &Agent{control.Named(namedDir), namedDir, m}
}

// Describe names the agent for a screen: "the proxy at localhost:2379 (etcdops.service)".
func (a *Agent) Describe(ctx context.Context) string {
	if a.ListenClientURLs == nil {
		a.Ask(ctx)
	}
	text := "the proxy"
	if a.IsMember {
		text = a.Mode
	}
	text += " at " + Address(a.Registration)
	if a.Unit != "" {
		text += " (" + a.Unit + ")"
	}
	return text
}

// Flag returns what selects the agent in a command of a hint. It is "", or begins with a space.
func (a *Agent) Flag() string {
	if a.NamedDir == "" {
		return ""
	}
	return " " + console.Quote("--data-dir", a.NamedDir)
}

// ProcessName returns the unit of a process, or else its ID.
func ProcessName(pid int, unit string) string { return cmp.Or(unit, fmt.Sprint("process ", pid)) }

// Address returns the first client URL of a proxy, as short as possible.
func Address(r *control.Registration) string {
	if len(r.ListenClientURLs) == 0 {
		return "an unknown address"
	}
	return strings.TrimPrefix(r.ListenClientURLs[0], "http://")
}

// ListensAt reports whether a URL is one of the agent's client URLs.
func (a *Agent) ListensAt(ctx context.Context, url string) bool {
	asked := *a.Registration // Ask also sets Forbidden, which would change the choice of the target
	if asked.ListenClientURLs == nil {
		asked.Ask(ctx)
	}
	return slices.Contains(asked.ListenClientURLs, url)
}

// Guard returns the protection for the TLS files that an agent names.
func (a *Agent) Guard() *config.Guard {
	// UID is also 0 if the agent wasn't found in the process table. Its socket then shows its user.
	uid := uint32(a.UID)
	if info, err := os.Lstat(a.Control); err == nil && uid == 0 {
		uid = info.Sys().(*syscall.Stat_t).Uid
	}
	if uid == 0 || int(uid) == os.Geteuid() { // we trust root, and ourselves
		return nil
	}
	return &config.Guard{Author: uid}
}

// Expected returns the IDs with which the agent's client URLs must answer; 0 = any.
func (a *Agent) Expected(ctx context.Context) member.Member {
	m := member.Member{ClusterID: a.ClusterID}
	if state, err := a.Client().State(ctx); err == nil && state.Phase.IsMember() {
		m.ClusterID = cmp.Or(m.ClusterID, state.Plan.ClusterID)
		if m.ClusterID == member.StockClusterID { // a package's etcd has it too
			m.ID = state.MemberID
		}
	}
	return m
}
