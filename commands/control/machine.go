package control

import (
	"context"
	"os"
	"slices"
)

// ServiceDataDir is the data directory of the packaged service, and of the unit in ba54547's docs.
const ServiceDataDir = "/var/lib/etcdops"

// Machine says where commands look for agents. An empty field means nowhere.
type Machine struct {
	RunDirs        []string // where agents register; the first one is preferred
	ServiceDataDir string   // counts as named by the operator
	ProcDir        string   // the process table: proc(5)
}

// Found is the result of [Machine.Search].
type Found struct {
	Proxies []*Registration // a command without --data-dir means one of these
	Others  []*Registration // these are only listed: see Registration.Obstacle
	Hidden  bool            // this user can't see all processes, so there may be more
}

// Obstacle is why commands don't use an agent that they have found.
type Obstacle int

// The obstacles. Up to Silent, the agent belongs to this user, to root or to a service.
const (
	NoObstacle  Obstacle = iota // another agent is preferred
	NotStarted                  // it can't start yet, or is stopping
	Silent                      // it belongs to another user, and doesn't announce its client URLs
	OtherUser                   // neither root nor a service has started it, so it gets no requests
	InContainer                 // its data directory can't be reached from here
)

// Search finds the agents in this network namespace. It prefers the registered ones, and then those whose
// control socket this user may use.
func (m *Machine) Search(ctx context.Context) Found {
	all := Registered(ctx, m.RunDirs)
	registered := len(all)
	if m.ServiceDataDir != "" {
		service := Named(m.ServiceDataDir)
		if !slices.ContainsFunc(all, service.sameDataDir) && service.Ask(ctx) && !service.Forbidden {
			all = append(all, service)
		}
	}
	table := readProcessTable(m.ProcDir)
	for _, p := range table.agents() {
		r := p.registration()
		if i := slices.IndexFunc(all, func(known *Registration) bool { return known.PID == r.PID || p.hasDataDir && r.sameDataDir(known) }); i >= 0 {
			all[i].Unit = r.Unit
		} else if p.contact(ctx, r) {
			all = append(all, r)
		}
	}
	found := Found{Hidden: table.isHidden}
	for _, isPreferred := range []func(*Registration) bool{
		func(r *Registration) bool { return slices.Contains(all[:registered], r) },
		func(r *Registration) bool { return r.Obstacle == NoObstacle && !r.Forbidden },
		func(r *Registration) bool { return r.Obstacle == NoObstacle },
	} {
		if slices.ContainsFunc(all, isPreferred) {
			found.Proxies = slices.DeleteFunc(slices.Clone(all), func(r *Registration) bool { return !isPreferred(r) })
			all = slices.DeleteFunc(slices.Clone(all), isPreferred)
			break
		}
	}
	found.Others = all
	return found
}

func (r *Registration) sameDataDir(other *Registration) bool {
	return sameFile(r.DataDir, other.DataDir)
}

func sameFile(path, other string) bool {
	first, err := os.Stat(path)
	second, otherErr := os.Stat(other)
	return err == nil && otherErr == nil && os.SameFile(first, second)
}
