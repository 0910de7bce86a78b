package state

import (
	"fmt"
	"slices"

	"etcdops/discover/member"
)

// ListUpdated replaces the member list and shuffles the endpoints. Endpoints that stay keep their state and their
// connections. If two members advertise the same URL, the first to do so keeps it.
type ListUpdated struct {
	Members   []member.Member // the voters; those without client URLs only count in Snapshot.Health
	Fallbacks []member.Member // each with one URL; see member.List
}

func (u ListUpdated) apply(m *Machine) {
	m.members, m.fallback.members = u.Members, u.Fallbacks
	m.listVersion++

	for _, e := range Filter(m.endpoints, (*endpoint).isAdvertised) {
		advertises := func(v member.Member) bool { return e.belongsTo(v) && slices.Contains(v.ClientURLs, e.url) }
		if !slices.ContainsFunc(u.Members, advertises) {
			m.remove(e)
		}
		switch {
		case slices.ContainsFunc(u.Members, e.belongsTo) || !m.expectsCalls():
		// The proxy has left this cluster. The member may serve well, but its watches and locks are about other data.
		case !slices.ContainsFunc(u.Members, func(v member.Member) bool { return v.ClusterID == e.member.ClusterID }):
			m.do(DrainCalls{e.id, Pinned, ErrGone})
		// A member that is cut off never learns of its removal, and no check would find that out.
		case e.drain == nil || e.drain.isComplete():
			e.drain = &drain{since: m.now, cause: ErrGone, next: Resumable}
			m.do(DrainCalls{e.id, Movable, ErrGone})
		}
	}

	duplicates := map[string]bool{}
	for _, v := range u.Members {
		for _, url := range v.ClientURLs {
			e := first(m.endpoints, func(e *endpoint) bool { return e.isAdvertised() && e.url == url })
			if e == nil {
				m.add(v, url, false)
				continue
			}
			key := url + " " + v.Name
			duplicates[key] = !e.belongsTo(v)
			if duplicates[key] && !m.loggedDuplicates[key] {
				m.warn("two members advertise the same client url", "url", url, "used_for", e.member.Name,
					"ignored_for", v.Name, "hint", v.AdvertiseHint(url))
			}
		}
	}
	m.loggedDuplicates = duplicates

	m.random.Shuffle(len(m.endpoints), func(i, j int) { m.endpoints[i], m.endpoints[j] = m.endpoints[j], m.endpoints[i] })
}

func (m *Machine) add(v member.Member, url string, isFallback bool) {
	parsed, err := member.ParseURL(url)
	if err != nil {
		if !isFallback {
			m.warn("client url not usable", "member", v.Name, "url", url, "error", fmt.Errorf("client URL %q: %w", url, err))
		}
		return
	}
	e := &endpoint{
		id: ID(m.newID()), member: v, url: url, isTLS: member.IsSecure(parsed), isFallback: isFallback,
		isPreferred: slices.ContainsFunc(m.config.Prefer.Names, func(name string) bool { return hasName(v, name) }),
		addedAt:     m.now, state: Unchecked, check: check{isWanted: true},
	}
	m.endpoints = append(m.endpoints, e)
	m.do(AddEndpoint{e.id, v, url, isFallback})
	m.info("endpoint found", "endpoint", e.String())
}

func (m *Machine) remove(e *endpoint) {
	m.transition(e, delisted)
	m.endpoints = Filter(m.endpoints, func(other *endpoint) bool { return other != e })
	m.removed = append(m.removed, e)
	m.cancelCheck(e)
	m.cancel(&e.catchUp.probe)
	m.endHold(e)
	m.dropLink(e)
	m.info("endpoint removed", "endpoint", e.String())
	m.do(RemoveEndpoint{e.id})
}

// advanceRemoved keeps a removed endpoint until nothing is left to do for its clients.
func (m *Machine) advanceRemoved() {
	m.removed = slices.DeleteFunc(m.removed, func(e *endpoint) bool {
		m.advanceDrain(e)
		isDraining := e.drain != nil && !e.drain.isComplete()
		isStopping := slices.ContainsFunc(m.stops, func(s *stop) bool { return s.endpoint == e })
		if u := m.usage[e.id]; isDraining || isStopping || u.OpenCalls > 0 {
			return false
		}
		m.do(ForgetEndpoint{e.id})
		return true
	})
}

// tally returns the health of the voters. Those that haven't been checked yet count as healthy.
func (m *Machine) tally() (t member.Tally) {
	for _, v := range m.members {
		health := member.Unreachable
		for _, e := range m.endpoints {
			switch {
			case !e.belongsTo(v): // another member's endpoint says nothing about v
			case e.reason == nil:
				health = member.Healthy
			case e.state.hasAnswered() && health == member.Unreachable:
				health = member.Unhealthy
			}
		}
		t.Add(health)
	}

	if t.Answering == 0 && m.usesFallback() { // it is unknown which member answers
		t.Answering = 1
		if m.hasQuorum() {
			t.Healthy = 1
		}
	}
	return t
}
