package plan

import (
	"slices"

	"etcdops/discover/health"
)

// MayBeForwarded reports whether forwarded ports in --endpoints could reach one of these members, whose names don't resolve.
// Endpoints are only asked while no member is reached at its own URL, and can't help with one that is lost.
func MayBeForwarded(v *health.Verdict, members health.Rows) bool {
	isReachedDirectly := func(m health.Row) bool {
		return m.Fallback == "" && (m.Answers() || (v.Evidence().ViaProxy && m.Used))
	}
	lost := members.Where(func(m *health.Row) bool { // the proxy has seen it fail, or another member can't reach it
		down := health.Link{To: m.ID, State: health.LinkDown}
		return !v.MayRun(m) && (m.Since != nil || slices.ContainsFunc(v.Members, func(other health.Row) bool { return slices.Contains(other.Links, down) }))
	})
	return len(lost) < len(members) && !slices.ContainsFunc(v.Members, isReachedDirectly)
}
