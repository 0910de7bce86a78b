package state

import (
	"slices"

	"etcdops/discover/access"
)

// answers returns the members' last answers about our certificate. A voter that is down keeps its answer, and one that has
// never answered isn't open. Any member may be behind a fallback, so a fallback can only show that one asks.
func (m *Machine) answers() access.Answers {
	a := access.Answers{IsAsked: slices.ContainsFunc(m.endpoints, func(e *endpoint) bool { return e.facts.ShowsCertificate })}
	for _, v := range m.members {
		var asks, isPending, isOpen bool
		for _, e := range m.endpoints {
			if e.isAdvertised() && e.belongsTo(v) {
				asks = asks || e.facts.ShowsCertificate
				isPending = isPending || (e.state.isNew() && !e.facts.IsOpen)
				isOpen = isOpen || e.facts.IsOpen
			}
		}
		a.AddVoter(asks, isPending, isOpen)
	}
	return a
}
