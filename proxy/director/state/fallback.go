package state

import (
	"slices"
	"strings"

	"etcdops/discover/member"
	"etcdops/discover/prose"
	"etcdops/proxy/director/timers"
)

// fallback has the URLs that serve while no advertised one can be reached. At other times, these URLs have no
// endpoints, so they cost the members nothing.
type fallback struct {
	members  []member.Member
	isLogged bool
}

func (e *endpoint) isAdvertised() bool { return !e.isFallback }

func (m *Machine) fallbackEndpoints() []*endpoint {
	return Filter(m.endpoints, func(e *endpoint) bool { return e.isFallback })
}

// advanceFallback adds and removes the endpoints of the fallbacks.
func (m *Machine) advanceFallback() {
	if m.isFallbackUndecided() {
		return
	}

	needed := m.neededFallbacks()
	// An endpoint that has clients stays, even if the member behind it has become known.
	matches := func(e *endpoint, v member.Member) bool {
		isSameURL := e.isFallback && e.url == v.ClientURLs[0] && e.member.ClusterID == v.ClusterID
		return isSameURL && (e.belongsTo(v) || m.usage[e.id].Sessions > 0)
	}

	for _, e := range m.fallbackEndpoints() {
		if !slices.ContainsFunc(needed, func(v member.Member) bool { return matches(e, v) }) {
			m.remove(e)
		}
	}
	for _, v := range needed {
		if !slices.ContainsFunc(m.endpoints, func(e *endpoint) bool { return matches(e, v) }) {
			m.add(v, v.ClientURLs[0], true)
		}
	}

	if inUse := m.fallbackEndpoints(); len(inUse) > 0 {
		m.useFallbacks(inUse)
	} else if m.fallback.isLogged {
		m.fallback.isLogged = false
		m.info("using the advertised client urls again")
		for _, e := range m.endpoints { // the other members can probably be reached, too
			if e.state != Serving {
				e.recheck()
			}
		}
	}
}

func (m *Machine) useFallbacks(inUse []*endpoint) {
	advertised := Filter(m.endpoints, (*endpoint).isAdvertised)
	for _, e := range advertised {
		m.transition(e, fallbacksStarted)
	}
	if m.fallback.isLogged || !m.usesFallback() || slices.ContainsFunc(advertised, func(e *endpoint) bool { return e.state.isNew() }) {
		return
	}

	m.fallback.isLogged = true
	var urls []string
	for _, e := range inUse {
		urls = append(urls, e.url)
	}
	m.warn("no advertised client url can be reached, using the given endpoints", "urls", strings.Join(urls, ","),
		"hint", prose.Text("to see why, run: `etcdops proxy members`"))
	for _, e := range advertised {
		e.check.isWanted = true // the whole cluster may have been down; if not, this moves the URL's clients
	}
}

// isFallbackUndecided reports whether the fallbacks are needed unless a new advertised URL answers in a moment.
func (m *Machine) isFallbackUndecided() bool {
	mayAnswerSoon := func(e *endpoint) bool { return e.state.isNew() && !m.dueOrWake(e.addedAt.Add(timers.Overdue)) }
	return len(m.neededFallbacks()) > 0 && len(m.fallbackEndpoints()) == 0 && slices.ContainsFunc(m.endpoints, mayAnswerSoon)
}

// neededFallbacks returns the fallbacks that aren't endpoints anyway, or none if a member answers at an advertised URL.
// A member without a leader doesn't replace a fallback that serves.
func (m *Machine) neededFallbacks() []member.Member {
	return Filter(m.fallback.members, func(v member.Member) bool {
		return !slices.ContainsFunc(m.endpoints, func(e *endpoint) bool {
			return e.isAdvertised() && ((e.state.hasAnswered() && m.isUsable(e)) || e.url == v.ClientURLs[0])
		})
	})
}

// usesFallback reports whether a member answers at a fallback.
func (m *Machine) usesFallback() bool {
	return slices.ContainsFunc(m.endpoints, func(e *endpoint) bool { return e.isFallback && e.state.hasAnswered() })
}
