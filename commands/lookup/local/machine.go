// Package local finds the agents on this machine, and says why one can't be used. It asks no cluster. Start with
// [Machine.Search], or with [Machine.AgentIn] for a data directory.
package local

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"

	"etcdops/commands/console"
	"etcdops/commands/control"
	"etcdops/discover/datadir"
	"etcdops/discover/prose"
	"etcdops/promote/etcd"
)

// serviceDataDir is the data directory of the packaged service.
const serviceDataDir = "/var/lib/etcdops"

// Machine says where commands look for agents and for etcd. An empty field means nowhere.
type Machine struct {
	RunDirs        []string // where agents register; the first one is preferred
	ServiceDataDir string   // the packaged service's data directory; it counts as named by the operator
	ProcDir        string   // the process table: proc(5)
	Root           string   // the directory below which platforms keep etcd's settings
	LacksEtcdctl   bool     // there is no etcdctl in PATH
}

// ThisMachine returns the places where agents are usually found.
func ThisMachine(getenv func(string) string) Machine {
	_, err := exec.LookPath("etcdctl")
	return Machine{RunDirs: control.RunDirs(getenv), ServiceDataDir: serviceDataDir, ProcDir: "/proc", Root: "/", LacksEtcdctl: err != nil}
}

// foundAgent is an agent that a search has found.
type foundAgent struct {
	*control.Registration
	skipReason skipReason
}

// skipReason is why commands don't use an agent that they have found.
type skipReason int

// The reasons. With the first three, the agent belongs to this user, to root or to a service.
const (
	notSkipped  skipReason = iota // another agent is preferred
	notStarted                    // it can't start yet, or is stopping
	silent                        // it belongs to another user, and doesn't announce its client URLs
	otherUser                     // neither root nor a service has started it, so it gets no requests
	inContainer                   // its data directory can't be reached from here
)

// Agents are the agents that a search has found.
type Agents struct {
	machine *Machine
	proxies []foundAgent // a command without --data-dir means one of these
	others  []foundAgent // these are only listed
	hidden  bool         // this user can't see all processes, so there may be more
}

// Proxies returns the agents that a command without --data-dir may mean. A proxy may have been promoted.
func (r Agents) Proxies() (all []*Agent) {
	for _, found := range r.proxies {
		all = append(all, &Agent{found.Registration, "", r.machine})
	}
	return all
}

// Only returns this machine's proxy, or an error with an exit code and a hint if there isn't exactly one to use.
func (r Agents) Only(ctx context.Context) (*Agent, error) {
	switch {
	case len(r.proxies) == 1:
		return r.Proxies()[0], nil
	case len(r.proxies) > 1:
		return nil, severalFailure(r.proxies)
	case len(r.others) > 0:
		return nil, skippedFailure(r.others)
	case r.hidden:
		return nil, console.Fail(console.ExitNoProxy, errors.New("found no proxy, but can't see all processes"),
			"if one is running, add its --data-dir, or run this command as root")
	}
	return nil, r.machine.NoAgentFailure(ctx)
}

// IsBlocked reports whether a proxy runs, but can't start yet, or doesn't answer this user.
func (r Agents) IsBlocked() bool { return r.skips(notStarted) || r.skips(silent) }

// YieldsToMember reports whether a blocked proxy stands for no cluster of its own. That is so for the package on a
// machine that runs etcd, whose service waits for the member's port.
func (r Agents) YieldsToMember() bool {
	m := r.machine
	hasHadCluster := m.ServiceHas(etcd.MemberDir) || m.ServiceHas(datadir.ProxyDir)
	isUnused := !r.skips(silent) && !m.ServiceHasFailedMember() && (!hasHadCluster || m.ServiceFoundPortTaken())
	return isUnused && len(m.MemberFiles()) > 0
}

// Skipped describes the agents that commands don't use, or returns "" if there are none.
func (r Agents) Skipped() prose.Text {
	if len(r.others) == 0 {
		return ""
	}
	note := console.WithHint(skippedFailure(r.others))
	if r.IsBlocked() && r.machine.ServiceFoundPortTaken() { // it says "if", because the service's settings may have changed since
		note += "; if a member has its port, get other settings from `etcdops proxy discover`"
	}
	return note
}

// skips reports whether there is an agent that commands don't use for this reason.
func (r Agents) skips(reason skipReason) bool {
	return slices.ContainsFunc(r.others, func(a foundAgent) bool { return a.skipReason == reason })
}

// Search finds the agents in this network namespace: those that have registered, the service's, and those in
// the process table. It prefers the registered ones, and then those whose control socket this user may use.
func (m *Machine) Search(ctx context.Context) Agents {
	var all []foundAgent
	for _, r := range control.Registered(ctx, m.RunDirs) {
		all = append(all, foundAgent{Registration: r})
	}
	registered := len(all)

	if m.ServiceDataDir != "" {
		service := foundAgent{Registration: control.Named(m.ServiceDataDir)}
		if !slices.ContainsFunc(all, service.sameDataDir) && service.Ask(ctx) && !service.Forbidden {
			all = append(all, service)
		}
	}

	table := readProcessTable(m.ProcDir)
	for _, p := range table.agents() {
		r := foundAgent{Registration: p.registration()}
		if i := slices.IndexFunc(all, func(known foundAgent) bool { return known.PID == r.PID || (p.hasDataDir && r.sameDataDir(known)) }); i >= 0 {
			all[i].Unit = r.Unit
		} else if p.contact(ctx, &r) {
			all = append(all, r)
		}
	}

	found := Agents{machine: m, hidden: table.isHidden}
	isRegistered := func(r foundAgent) bool { return slices.Contains(all[:registered], r) }
	isControllable := func(r foundAgent) bool { return r.skipReason == notSkipped && !r.Forbidden }
	isAskable := func(r foundAgent) bool { return r.skipReason == notSkipped }

	// The first of these groups that has an agent wins.
	for _, isPreferred := range []func(foundAgent) bool{isRegistered, isControllable, isAskable} {
		if slices.ContainsFunc(all, isPreferred) {
			found.proxies = slices.DeleteFunc(slices.Clone(all), func(r foundAgent) bool { return !isPreferred(r) })
			all = slices.DeleteFunc(slices.Clone(all), isPreferred)
			break
		}
	}
	found.others = all
	return found
}

// HasService reports whether the packaged service has run on this machine.
func (m *Machine) HasService() bool {
	return m.ServiceDataDir != "" && datadir.Exists(m.ServiceDataDir) && datadir.Exists("/run/systemd/system")
}

// ServiceHas reports whether this user sees an entry in the data directory of the packaged service.
func (m *Machine) ServiceHas(name string) bool {
	return m.ServiceDataDir != "" && datadir.Exists(filepath.Join(m.ServiceDataDir, name))
}

// ServiceHasFailedMember reports whether the packaged service has ended because its etcd has failed.
func (m *Machine) ServiceHasFailedMember() bool {
	return m.ServiceDataDir != "" && datadir.Exists(control.FailedMemberPath(m.ServiceDataDir))
}

func (r foundAgent) sameDataDir(other foundAgent) bool {
	return sameFile(r.DataDir, other.DataDir)
}

func sameFile(path, other string) bool {
	first, err := os.Stat(path)
	second, otherErr := os.Stat(other)
	return err == nil && otherErr == nil && os.SameFile(first, second)
}
