// Package life plans random lives of a cluster, and says what its proxies must do after each step. Start with [New].
//
// The package does no I/O. TestLives in package discover plays the plans with fake members, and "scripts/claims -lives"
// with real ones. episodes.go has what happens to a cluster, and duties.go what the manual promises about a proxy.
package life

import (
	"fmt"
	"math/rand/v2"
	"slices"
)

// Machines is the number of machines that may run members. They are numbered from 1.
const Machines = 7

// Life is the plan for one seed.
type Life struct {
	Proxies []Proxy
	Steps   []Step // the first is Found
}

// Proxy has a proxy's source flag, which never changes. A proxy is off until its first ProxyOn.
type Proxy struct {
	Named    []int // the machines in the flag
	ByClient bool  // the flag is --endpoints, not --initial-cluster
}

// Action is what happens in a step.
type Action string

// The actions, for the machines in Step.On.
const (
	Found   Action = "found"   // they start a new cluster
	Join    Action = "join"    // it loses any old etcd and data, is added as a learner, and starts
	Promote Action = "promote" // the learner becomes a voter
	Remove  Action = "remove"  // its member is removed and then off; it keeps its data
	Kill    Action = "kill"    // they lose power, if they are on
	Start   Action = "start"   // these members start with their data
	Boot    Action = "boot"    // a retired machine starts with its data, and may exit
	Recover Action = "recover" // the stopped member becomes a cluster of one, and starts
	Return  Action = "return"  // the old half of a recovery starts, and has a quorum; all other machines are off
	SetAuth Action = "auth"    // auth is enabled or disabled, according to Cluster.HasAuth

	// Restore deletes all machines' etcds and data, and restores a snapshot with Cluster.Token.
	// With the first token, the machines are the founders, so all IDs are those of Found. The snapshot is then
	// from before the first write, so the cluster goes back.
	Restore Action = "restore"

	// Work means that clients write many keys, for so long that each proxy pings the voters that it knows.
	Work Action = "work"

	// These are for the machine that has founded the cluster alone. All other machines are off.
	StartWiped Action = "start-wiped" // it starts without its data, as a cluster of one with the old IDs
	UseWiped   Action = "use-wiped"   // it restarts, and its own clients write a few keys
	FillWiped  Action = "fill-wiped"  // the same with so many keys that it may pass its old term and revision
	AuthWiped  Action = "auth-wiped"  // auth is enabled on it
	Remount    Action = "remount"     // it stops, and has its old data for the next Start

	ProxyOn  Action = "proxy-on" // Step.On has an index of Life.Proxies
	ProxyOff Action = "proxy-off"
)

// Step is an action, and what holds after it.
type Step struct {
	Action Action
	On     []int
	Cluster
	Duties []Duty // for each of Life.Proxies
}

func (s Step) String() string { return fmt.Sprint(s.Action, " ", s.On) }

// Cluster is the state of the living cluster.
type Cluster struct {
	Members []Member // the oldest is first
	Token   int      // stands for --initial-cluster-token; 0 is the first
	HasAuth bool
	Wiped   int // the machine of a member that runs without its data, or 0; that member doesn't count as running
}

// Member is an entry in the member list.
type Member struct {
	Machine   int
	ID        int // stands for etcd's
	IsLearner bool
	IsRunning bool
}

// Serving returns the machines of the running voters, or nil if these aren't a quorum.
func (c Cluster) Serving() []int {
	voters := where(c.Members, isVoter)
	running := where(voters, func(m Member) bool { return m.IsRunning })
	if !isQuorum(running, voters) {
		return nil
	}
	return MachinesOf(running)
}

// MachinesOf returns the machines of the members.
func MachinesOf(members []Member) (machines []int) {
	for _, m := range members {
		machines = append(machines, m.Machine)
	}
	return machines
}

// New returns the plan for a seed, with a number of proxies, and at least a number of steps that concern the cluster.
func New(seed, proxies, steps int) Life {
	p := &planner{random: rand.New(rand.NewPCG(uint64(seed), 0))}
	p.founders = allMachines()[:pick(p, []int{1, 3})]
	for range proxies {
		named := pick(p, [][]int{{1}, p.founders, {1, 2, 3, 4}, allMachines()})
		proxy := Proxy{Named: named, ByClient: p.oneIn(3)}
		p.Proxies = append(p.Proxies, proxy)
		p.views = append(p.views, &view{Proxy: proxy})
	}
	p.found(Found, p.founders)
	for p.count < steps {
		pick(p, episodes)(p)
	}
	return p.Life
}

func allMachines() (machines []int) {
	for n := range Machines {
		machines = append(machines, n+1)
	}
	return machines
}

func isVoter(m Member) bool { return !m.IsLearner }

func isQuorum(some, voters []Member) bool { return 2*len(some) > len(voters) }

func has(members []Member, m Member) bool {
	return slices.ContainsFunc(members, func(other Member) bool { return other.ID == m.ID })
}

func where[T any](list []T, keep func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(list), func(item T) bool { return !keep(item) })
}
