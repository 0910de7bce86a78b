package ask

import (
	"context"
	"slices"

	"etcdops/commands/lookup/local"
	"etcdops/discover/health"
	"etcdops/discover/member"
)

// ByPreference returns the members that answer, the best endpoint first. A member may appear more than once.
func (answer *Members) ByPreference(here health.Rows) health.Rows {
	// Among equally healthy members, the one in the config file comes first, and then this machine's.
	all := answer.Evidence.Members
	answering := slices.Concat(all.Where(answer.IsInFile), here, all).Answering().Where(func(m *health.Row) bool {
		return !answer.OnlyTLS || member.UsesTLS(m.AnsweredAt)
	})

	halves := health.Judge(answer.Evidence).Halves // another user can't see which one the proxy uses
	usable := answering.Voters().Serving().Where(func(m *health.Row) bool { return m.Used && (halves == nil || halves[0].Has(m)) })
	return slices.Concat(usable, answering.Voters(), answering)
}

// Here returns the member that the agent or a platform runs, or else all with an address of this machine.
func (answer *Members) Here(ctx context.Context) health.Rows {
	all := answer.Evidence.Members
	here := all.Where(func(m *health.Row) bool {
		isAgents := m.ID != 0 && answer.Own != nil && m.ID == answer.Own.ID
		return isAgents || (answer.IsFileHere && answer.IsInFile(m))
	})
	if len(here) > 0 {
		return here
	}

	return all.Where(func(m *health.Row) bool {
		urls := slices.DeleteFunc(slices.Clone(m.PeerURLs), member.IsDefaultURL)
		if slices.Contains(m.ClientURLs, m.AnsweredAt) {
			urls = append(urls, m.AnsweredAt)
		}
		return local.IsHere(ctx, urls)
	})
}
