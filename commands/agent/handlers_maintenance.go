package agent

import (
	"context"
	"errors"
	"slices"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"etcdops/commands/control"
	"etcdops/commands/defrag/maintenance"
	"etcdops/discover/health"
	"etcdops/discover/member"
	"etcdops/discover/remote"
)

// allMembers is like evidence. But if auth hides the member list from the proxy, it gets that with the command's user.
func (h *handlers) allMembers(ctx context.Context, r control.MembersRequest) (control.Members, error) {
	if r.Name == "" || !slices.ContainsFunc(h.follower.Last().Members, func(m member.Member) bool { return m.ID == 0 }) {
		return h.evidence(ctx, r)
	}
	list, err := h.follower.LastFor(ctx, r.Credentials)
	if errors.Is(err, rpctypes.ErrAuthFailed) { // the rows say that
		return h.evidence(ctx, r)
	} else if err != nil {
		return control.Members{}, remote.Explain(nil, err)
	}
	inspector := h.follower.Inspector(r.Credentials)
	inspector.MetricsURLs = r.MetricsURLs
	return control.Members{ClusterID: list.ClusterID, TLS: h.promoter.TLS, Evidence: new(health.Collector).Collect(ctx, inspector, list, r.Wanted())}, nil
}

// maintain makes a call with the proxy's TLS files. A read-only proxy does that too: only root and the agent's own
// user can ask, and they can read those files.
func (h *handlers) maintain(ctx context.Context, r maintenance.Request) (maintenance.Answer, error) {
	return maintenance.Direct{Access: h.follower.Inspector(r.User).Access, List: h.follower.Last()}.Call(ctx, r)
}
