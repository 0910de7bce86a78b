package life

import (
	"math/rand/v2"
	"slices"
)

// maxVoters leaves two machines for replacements.
const maxVoters = Machines - 2

// planner builds a Life.
type planner struct {
	Life
	Cluster
	random   *rand.Rand
	count    int // of the steps that concern the cluster
	founders []int
	founder  Member   // the member whose flags name only itself, or the zero value
	retired  []int    // machines with the data of a removed member
	oldHalf  []Member // those voters that the last recovery has removed, and that still have their data
	oldList  []Member // the voters before that recovery
	views    []*view
}

// episodes begin and end with all members running. One that doesn't fit the cluster adds no step. Some are listed
// twice, to be more likely.
var episodes = []func(*planner){
	(*planner).grow, (*planner).shrink, (*planner).replace, (*planner).move, (*planner).move,
	(*planner).restart, (*planner).missChange, (*planner).cutPower, (*planner).cutPower, (*planner).bootRetired,
	(*planner).toggleAuth, (*planner).recover, (*planner).returnOldHalf, (*planner).restore,
	(*planner).wipeFounder, (*planner).wipeFounder,
}

func (p *planner) grow() {
	if len(p.Members) < maxVoters {
		p.add(p.freeMachine())
	}
}

func (p *planner) shrink() {
	if len(p.Members) > 1 {
		p.remove(pick(p, p.Members).Machine)
	}
}

// replace gives a machine a new member at the same address.
func (p *planner) replace() {
	if len(p.Members) > 1 {
		machine := pick(p, p.Members).Machine
		p.remove(machine)
		p.add(machine)
	}
}

// move retires the oldest machine, or all of them.
func (p *planner) move() {
	for range pick(p, []int{1, len(p.Members)}) {
		p.add(p.freeMachine())
		p.remove(p.Members[0].Machine)
	}
}

func (p *planner) restart() {
	machine := pick(p, p.Members).Machine
	p.power(Kill, machine)
	p.power(Start, machine)
}

// missChange adds a member while another one is off. That one may then be the first to return from a power cut.
func (p *planner) missChange() {
	if len(p.Members) < 3 || len(p.Members) >= maxVoters {
		return
	}
	absent := pick(p, p.Members).Machine
	p.power(Kill, absent)
	p.grow()
	if p.oneIn(2) {
		p.power(Kill, allMachines()...)
		p.power(Start, absent)
	}
	p.power(Start, p.stopped()...)
}

func (p *planner) cutPower() {
	p.power(Kill, allMachines()...)
	if !p.oneIn(3) {
		p.bootRetired()
	}
	for len(p.stopped()) > 0 {
		p.power(Start, pick(p, p.stopped()))
	}
}

// wipeFounder lets the founder be the first to return from a power cut, but without its data.
func (p *planner) wipeFounder() {
	if !has(p.Members, p.founder) {
		return
	}
	for len(p.Members) < minForkVoters {
		p.grow()
	}
	p.step(Work)
	p.power(Kill, allMachines()...)

	machine := p.founder.Machine
	p.Wiped = machine
	p.step(StartWiped, machine)
	use := pick(p, []Action{UseWiped, FillWiped})
	for _, action := range pick(p, [][]Action{nil, {use}, {use}, {AuthWiped}, {use, AuthWiped}, {AuthWiped, use}}) {
		p.step(action, machine)
	}
	p.Wiped = 0
	p.step(Remount, machine)

	// Either its data is back before the others start, or they serve without it first.
	if p.oneIn(2) {
		p.power(Start, machine)
		p.power(Start, p.stopped()...)
		return
	}
	p.power(Start, where(p.stopped(), func(other int) bool { return other != machine })...)
	if p.oneIn(2) {
		p.power(Start, machine)
	} else {
		p.remove(machine)
	}
}

func (p *planner) bootRetired() {
	if len(p.retired) > 0 {
		p.step(Boot, pick(p, []int{p.retired[0], pick(p, p.retired)}))
	}
}

func (p *planner) toggleAuth() {
	p.HasAuth = !p.HasAuth
	p.step(SetAuth)
}

func (p *planner) recover() {
	if len(p.Members) < 2 {
		return
	}
	survivor := pick(p, p.Members)
	p.power(Kill, allMachines()...)
	p.oldList = p.Members
	p.oldHalf = where(p.Members, func(m Member) bool { return m.ID != survivor.ID })
	p.Members = []Member{survivor}
	p.step(Recover, survivor.Machine)
	if p.oneIn(2) {
		p.grow()
	}
	if p.oneIn(2) {
		p.returnOldHalf()
	}
}

// returnOldHalf lets the old half run while the living members are off. Otherwise, they would tell it to exit.
func (p *planner) returnOldHalf() {
	if !isQuorum(p.oldHalf, p.oldList) {
		return
	}
	p.power(Kill, allMachines()...)
	p.step(Return, MachinesOf(p.oldHalf)...)
	p.power(Kill, MachinesOf(p.oldHalf)...)
	p.power(Start, p.stopped()...)
}

func (p *planner) restore() {
	machines, token := p.founders, pick(p, []int{0, p.count})
	if token == 0 && p.Token == 0 { // a proxy can only notice the loss of writes that it has seen
		p.step(Work)
	}
	p.Token = token
	if p.Token != 0 {
		machines = MachinesOf(p.Members)
	}
	p.retired, p.oldHalf = nil, nil
	p.found(Restore, machines)
}

func (p *planner) found(action Action, machines []int) {
	p.Members = nil
	for _, machine := range machines {
		p.Members = append(p.Members, Member{Machine: machine, ID: 10*p.Token + machine, IsRunning: true})
	}
	p.founder = Member{}
	if len(machines) == 1 {
		p.founder = p.Members[0]
	}
	p.step(action, machines...)
}

func (p *planner) add(machine int) {
	p.retired = where(p.retired, func(other int) bool { return other != machine })
	p.oldHalf = where(p.oldHalf, func(m Member) bool { return m.Machine != machine })
	p.Members = append(p.Members, Member{Machine: machine, ID: 10*p.count + machine, IsLearner: true, IsRunning: true})
	p.step(Join, machine)
	p.Members[len(p.Members)-1].IsLearner = false
	p.step(Promote, machine)
}

// remove may stop the member first, so that it doesn't learn of its removal.
func (p *planner) remove(machine int) {
	if len(p.Members) > 2 && p.oneIn(2) {
		p.power(Kill, machine)
	}
	p.Members = where(p.Members, func(m Member) bool { return m.Machine != machine })
	p.retired = append(p.retired, machine)
	p.step(Remove, machine)
}

// power adds a Kill or a Start.
func (p *planner) power(action Action, machines ...int) {
	for n, m := range p.Members {
		if slices.Contains(machines, m.Machine) {
			p.Members[n].IsRunning = action == Start
		}
	}
	p.step(action, machines...)
}

// step adds a step for the present state of the cluster. Some proxies then start, stop or restart.
func (p *planner) step(action Action, machines ...int) {
	p.count++
	p.record(action, machines, action == Return)
	for n, v := range p.views {
		isTurnedOn := !v.isOn && (action == Found || p.oneIn(7))
		isRestarted := v.isOn && (p.oneIn(8) || (p.Wiped != 0 && p.oneIn(4)))
		if isRestarted || (v.isOn && p.oneIn(12)) {
			v.isOn = false
			p.record(ProxyOff, []int{n}, action == Return)
		}
		if isRestarted || isTurnedOn {
			v.isOn = true
			p.record(ProxyOn, []int{n}, action == Return)
		}
	}
}

func (p *planner) record(action Action, on []int, oldHalfRuns bool) {
	step := Step{Action: action, On: on, Cluster: p.Cluster}
	step.Members = slices.Clone(p.Members)
	for _, v := range p.views {
		step.Duties = append(step.Duties, v.advance(step, p.oldHalf, oldHalfRuns))
	}
	p.Steps = append(p.Steps, step)
}

func (p *planner) stopped() []int {
	return MachinesOf(where(p.Members, func(m Member) bool { return !m.IsRunning }))
}

// freeMachine prefers a machine without old data.
func (p *planner) freeMachine() int {
	free := where(allMachines(), func(machine int) bool { return !slices.Contains(MachinesOf(p.Members), machine) })
	for _, machine := range free {
		if !slices.Contains(append(MachinesOf(p.oldHalf), p.retired...), machine) {
			return machine
		}
	}
	return pick(p, free)
}

func (p *planner) oneIn(n int) bool { return p.random.IntN(n) == 0 }

func pick[T any](p *planner, list []T) T { return list[p.random.IntN(len(list))] }
