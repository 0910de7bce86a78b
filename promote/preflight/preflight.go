// Package preflight plans a promotion, and finds reasons to refuse it before anything is changed.
// Call Run.
//
// To add a check, write a method of check in the file for its subject, and call it in Run. Check
// for problems that could cost the quorum, data or client requests, or that only show up when the
// new member is a voter and can no longer be removed. Don't check for errors that etcd reports
// when it starts: package promote undoes a failed start.
package preflight

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"etcdops/discover"
	"etcdops/discover/member"
	"etcdops/promote"
	"etcdops/promote/cluster"
	"etcdops/promote/etcd"
)

// Preview describes a planned promotion.
type Preview struct {
	Plan      *promote.Plan     `json:"plan"`
	MemberID  member.MemberID   `json:"member_id"` // of the member that a demotion removes
	Closed    []string          `json:"closed"`    // client URLs of that member that the proxy doesn't have
	Members   int               `json:"members"`   // voters now
	Endpoint  string            `json:"endpoint"`  // client URLs of one voter
	Unit      string            `json:"unit"`      // the systemd service of this process, or ""
	Variables promote.Variables `json:"variables"` // expected settings of the new member
	Refusals  []Refusal         `json:"refusals"`
}

// Refusal is a reason not to start a promotion.
type Refusal struct {
	Problem string `json:"problem"`
	Hint    string `json:"hint"` // what to do
}

// Run plans the requested promotion or demotion and checks it.
func Run(ctx context.Context, p *promote.Promoter, r promote.Request, user promote.User) (*Preview, error) {
	if r.Demote {
		return runDemotion(ctx, p, user)
	}
	proxy := p.Agent.Proxy()
	if phase := p.Phase(); phase != promote.PhaseProxy {
		return nil, &promote.PhaseError{Phase: phase}
	} else if proxy == nil {
		return nil, promote.ErrNotOpen
	}
	binary, noEtcd := etcd.Find(ctx, r.Etcd)
	last, err := p.Follower.Refresh(ctx)
	if err != nil {
		return nil, fmt.Errorf("get the member list: %w", err)
	}
	last.Members = slices.DeleteFunc(slices.Clone(last.Members), func(m member.Member) bool {
		// Leave out the new member if an earlier attempt has already added it.
		return !m.Started() && m.IsLearner && discover.SamePeerURLs(m.PeerURLs, r.PeerURLs)
	})
	slices.SortFunc(last.Members, func(a, b member.Member) int { return cmp.Compare(a.Name, b.Name) })
	c := &check{promoter: p, proxy: proxy, members: p.Follower.Inspector(user.Name, user.Password).Inspect(ctx, last.Members), found: []Refusal{}}
	c.plan = p.Plan(r, binary, c.members)
	if noEtcd != nil {
		c.refuseHere("add --etcd PATH, or --etcd embedded for the etcd that is built into etcdops", "%v", noEtcd)
	}
	if p.Follower.UsesFallback() { // a member that advertises the proxy's address looks healthy
		c.refuse("correct the members' --advertise-client-urls; see: etcdops proxy members", "no member can be reached at its own client URL")
	}
	c.cluster()
	c.urls()
	c.ports(ctx)
	c.handOver()
	c.dataDir()
	c.limits()
	c.certificate()

	if old := c.plan.Old; old.IsLost() {
		last.Members = slices.DeleteFunc(last.Members, func(m member.Member) bool { return m.ID == old.ID })
	}
	preview := &Preview{
		Plan: c.plan, Unit: serviceUnit(), Refusals: c.found,
		Variables: p.Variables(c.plan, cluster.InitialCluster(last.Members, r.Name, r.PeerURLs)),
	}
	for _, m := range c.members {
		if m.Role == discover.RoleVoter {
			preview.Members++
			preview.Endpoint = cmp.Or(preview.Endpoint, strings.Join(member.Member{ClientURLs: m.ClientURLs}.OwnURLs(last.Members), ","))
		}
	}
	return preview, ctx.Err()
}

type check struct {
	promoter *promote.Promoter
	proxy    promote.Proxy
	plan     *promote.Plan
	members  []discover.MemberStatus
	found    []Refusal
}

func (c *check) refuse(hint, problem string, args ...any) {
	c.found = append(c.found, Refusal{Problem: fmt.Sprintf(problem, args...), Hint: hint})
}

// refuseHere is like refuse, but for problems that only matter if etcdops starts etcd on this machine.
// With AddOnly, the operator starts etcd.
func (c *check) refuseHere(hint, problem string, args ...any) {
	if !c.plan.AddOnly {
		c.refuse(hint, problem, args...)
	}
}
