package etcdctl

import (
	"context"
	"errors"
	"slices"
	"strings"

	"etcdops/commands/console"
	"etcdops/commands/lookup"
	"etcdops/commands/lookup/ask"
	"etcdops/discover/health"
	"etcdops/discover/prose"
)

// connection returns an endpoint and TLS files for a line of etcdctl that names no cluster.
func (cmd *command) connection(ctx context.Context) (Connection, error) {
	answer, err := cmd.members(ctx)
	if err != nil {
		return Connection{}, err
	}
	conn := Connection{TLS: lookup.TLSOf(answer)}

	if cmd.line.PrefersProxy() && !health.Judge(answer.Evidence).Has(health.Split) {
		if through, found := cmd.throughProxy(ctx, answer, conn); found {
			return through, nil
		}
	}
	conn.Endpoint, err = cmd.endpointOf(ctx, answer)
	return conn, err
}

// members returns the evidence for the choice of an endpoint. Most commands only need one member that serves, so a
// machine that is off doesn't delay them.
func (cmd *command) members(ctx context.Context) (*ask.Members, error) {
	if !cmd.line.SavesSnapshot() && !cmd.line.NeedsAllVoters() {
		answer, err := cmd.target.Members(ctx, ask.Question{Depth: health.DepthNear, IsQuick: true})
		if err != nil || !mayLackBestEndpoint(ctx, answer) {
			return answer, err
		}
	}
	return cmd.target.Members(ctx, ask.Question{Depth: health.DepthStatus})
}

// mayLackBestEndpoint reports whether health.DepthNear may have given up a member that would be chosen.
func mayLackBestEndpoint(ctx context.Context, answer *ask.Members) bool {
	rows := answer.Evidence.Members
	serving, givenUp := rows.Voters().Serving(), rows.Where(func(m *health.Row) bool { return m.Problem == health.NoConnection })
	if len(serving) == 0 || len(givenUp) == 0 { // it has waited for all
		return false
	}
	isUsable := slices.ContainsFunc(serving, func(m health.Row) bool { return m.Used })
	return !isUsable || slices.ContainsFunc(givenUp, func(m health.Row) bool { return answer.IsInFile(&m) || answer.Here(ctx).Has(&m) })
}

// endpointOf returns the URL of the preferred member or, for a command that must outlive that member, those of all
// voters that serve.
func (cmd *command) endpointOf(ctx context.Context, answer *ask.Members) (string, error) {
	here := answer.Here(ctx)
	members := answer.ByPreference(here)
	if plain := answer.Evidence.Members.Answering(); len(members) == 0 && len(plain) > 0 {
		if len(answer.Fallbacks) > 0 {
			cmd.explainf("the endpoint is %s, because no member advertises a URL with TLS", answer.Fallbacks[0])
			return answer.Fallbacks[0], nil
		}
		return "", console.Fail(console.ExitNoCluster, errors.New("no member answers with TLS, which all of the proxy's endpoints use"),
			prose.F("to do without TLS, add `%s`", console.Quote("--endpoints", plain[0].AnsweredAt)))
	}
	if len(members) == 0 {
		return "", console.Fail(console.ExitNoCluster, errors.New("no member answers at its client URL"), "see why with: `etcdops members`")
	}
	m := &members[0]

	staysHere := cmd.line.PrefersOwnMember() && len(here) == 1 && here.Voters().Serving().Has(m)
	if cmd.line.NeedsAllVoters() && !staysHere {
		urls := withOtherVoters(m.AnsweredAt, members)
		if len(urls) > 1 && !health.Judge(answer.Evidence).Has(health.Split) { // in a split, the voters have different data
			return strings.Join(urls, ","), nil
		}
	}

	// Commands such as defrag only act on their endpoint, so name the member unless the operator expects it.
	switch {
	case len(here) == 1 && here.Has(m): // it is this machine's
	case len(here) == 1 && !answer.IsInFile(m): // no file has chosen m, so only its health can have
		// Even a script gets this note: its "endpoint health" would seem to be about this machine.
		cmd.Notef("the member on this machine can't serve, so the endpoint is %s (%s)", m.Name, m.AnsweredAt)
	default:
		cmd.explainf("the endpoint is %s (%s); to use another member, add --endpoints", m.Name, m.AnsweredAt)
	}
	return m.AnsweredAt, nil
}

// withOtherVoters returns first, and the URLs of the voters that serve with the same scheme: etcdctl decides by its
// first endpoint whether all of them use TLS.
func withOtherVoters(first string, members health.Rows) []string {
	urls := []string{first}
	scheme, _, _ := strings.Cut(first, ":")
	for _, m := range members.Voters().Serving() {
		if strings.HasPrefix(m.AnsweredAt, scheme+":") && !slices.Contains(urls, m.AnsweredAt) {
			urls = append(urls, m.AnsweredAt)
		}
	}
	return urls
}
