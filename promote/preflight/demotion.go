package preflight

import (
	"context"
	"fmt"

	"etcdops/discover"
	"etcdops/discover/member"
	"etcdops/promote"
)

// runDemotion checks whether this machine's member can leave the cluster.
func runDemotion(ctx context.Context, p *promote.Promoter, user promote.User) (*Preview, error) {
	state := p.State()
	if state.Phase != promote.PhaseMember {
		return nil, &promote.PhaseError{Phase: state.Phase}
	}
	last, err := p.Follower.Refresh(ctx)
	if err != nil {
		return nil, fmt.Errorf("get the member list: %w", err)
	}
	c := &check{found: []Refusal{}}
	preview := &Preview{Plan: state.Plan, MemberID: state.MemberID, Closed: p.MoreClientURLs(state.Plan), Variables: state.Variables}
	for _, m := range p.Follower.Inspector(user.Name, user.Password).Inspect(ctx, last.Members) {
		if m.Role == discover.RoleLearner {
			continue
		}
		preview.Members++
		if m.ID != state.MemberID && m.Status != member.Healthy {
			c.refuse("fix that first; or, if the member is lost, remove it: etcdctl member remove "+m.ID.String(), "member %s (%s) is %s: %s", m.Name, m.ID, m.Status, m.Reason)
		}
	}
	if preview.Members == 1 {
		c.refuse("first make another machine a member", "%s is the only voter, and holds all data", state.Plan.Name)
	}
	preview.Refusals = c.found
	return preview, ctx.Err()
}
