package lookup

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"etcdops/commands/config"
	"etcdops/commands/control"
	"etcdops/discover/health"
	"etcdops/discover/remote"
)

// TLS has the files with which another program, such as etcdctl, reaches a target's members.
type TLS struct {
	Files remote.TLSFiles
	Guard *config.Guard // the protection for Files; nil if the operator has named them
}

// TLSFor returns the target's TLS files, for a program that has its own endpoints, separated by commas.
func (t *Target) TLSFor(ctx context.Context, endpoints string) (TLS, error) {
	if t.cluster != nil {
		return TLS{Files: t.cluster.conf.MemberFiles(), Guard: t.cluster.guard()}, nil
	}
	if s, ok := t.asker.(*socket); ok {
		if first, _, _ := strings.Cut(endpoints, ","); s.agent.isPlainAt(ctx, first) {
			return TLS{}, nil
		}
		// Unlike t.Members, this also works if the agent has found no cluster.
		if answer, err := s.agent.Client().Members(ctx, control.MembersRequest{Depth: health.DepthNear}); err == nil && answer.TLSFiles != nil {
			return TLS{Files: *answer.TLSFiles, Guard: s.agent.guard()}, nil
		}
	}

	answer, err := t.Members(ctx, Question{Depth: health.DepthNear, IsQuick: true})
	if err != nil {
		return TLS{}, err
	}
	return answer.TLSForOthers(), nil
}

// TLSForOthers returns the TLS files that an answer was collected with.
func (answer *Members) TLSForOthers() TLS {
	return TLS{Files: *cmp.Or(answer.TLSFiles, new(remote.TLSFiles)), Guard: answer.guard}
}

// isPlainAt reports whether an endpoint without a scheme leads to a listener of the agent without TLS. If etcdctl has
// TLS files, it takes such an endpoint for https.
func (a *Agent) isPlainAt(ctx context.Context, endpoint string) bool {
	plain := slices.DeleteFunc(slices.Clone(a.ListenClientURLs), func(u string) bool { return !strings.HasPrefix(u, "http://") })
	return endpoint != "" && !strings.Contains(endpoint, "://") && reachesListener(ctx, plain, []string{"http://" + endpoint})
}

// WritableProxies returns the proxies on this machine that accept writes for the cluster in answer.
func (t *Target) WritableProxies(ctx context.Context, answer *Members) (proxies []control.Registration) {
	var agents []foundAgent
	if t.agent != nil {
		agents = []foundAgent{{Registration: t.agent.Registration}}
	} else {
		agents = t.finder.search(ctx).proxies
	}
	var chosen identity
	chosen.add(answer)

	for _, a := range agents {
		r := *a.Registration // Ask also sets Forbidden, which would change the target
		r.Ask(ctx)
		isWritable := r.Mode == "on" || (r.Forbidden && r.ReadAnnouncement(ctx) && !r.ReadOnly)
		isSame := t.agent != nil || compare(chosen, identity{id: r.ClusterID}) == same
		if isWritable && isSame && r.ClusterID != 0 { // without a cluster, a proxy accepts nothing
			proxies = append(proxies, r)
		}
	}
	return proxies
}
