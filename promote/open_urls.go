package promote

import (
	"context"
	"slices"
	"strings"
	"time"

	"etcdops/discover"
	"etcdops/discover/access"
	"etcdops/discover/member"
	"etcdops/discover/prose"
	"etcdops/discover/source"
	"etcdops/promote/etcd"
)

// A member is no more open than the other members. The preflight refuses a plan with forbidden URLs, but a member can
// have them from an earlier release, or because settings have changed since. It then starts without them.

// policy returns how an etcd with these settings checks its clients. With --auto-tls and no certificate, etcd drops its
// other TLS settings (ClientSelfCert in server/embed/config.go).
func (p *Promoter) policy(settings map[string]string) access.Policy {
	policy := p.Access
	isSelfSigned := settings["cert-file"] == "" && etcd.IsOn(settings["auto-tls"])
	policy.ChecksCertificates = !isSelfSigned && (settings["trusted-ca-file"] != "" || etcd.IsOn(settings["client-cert-auth"]))
	return policy
}

// OpenURLs returns the member's client URLs at which the operator's settings check no client.
func (p *Promoter) OpenURLs(plan *Plan) []string {
	return p.policy(p.givenSettings(plan)).Open(p.ListenURLs(plan)...)
}

// ForbiddenURLs returns the OpenURLs that would let in whom the other members refuse, although --open-to doesn't allow it.
func (p *Promoter) ForbiddenURLs(plan *Plan) []string {
	if required := plan.OthersRequireCertificates; required == nil || !*required {
		return nil
	}
	return p.policy(p.givenSettings(plan)).Forbidden(p.ListenURLs(plan)...)
}

// closedURLs returns the ForbiddenURLs at which etcd doesn't listen. It requires a certificate at the others.
func (p *Promoter) closedURLs(plan *Plan) []string {
	return p.policy(p.MemberSettings(plan)).Forbidden(p.ForbiddenURLs(plan)...)
}

// ForbiddenHint says how to serve the clients of the ForbiddenURLs.
func (p *Promoter) ForbiddenHint(plan *Plan) prose.Text {
	forbidden, settings := p.ForbiddenURLs(plan), p.givenSettings(plan)

	// Other machines use a member's https URLs. Neither a socket nor --open-to is the way to open those again.
	if p.Phase().IsMember() && settings["cert-file"] != "" && slices.ContainsFunc(p.closedURLs(plan), IsSecure) {
		plain := slices.DeleteFunc(forbidden, IsSecure)
		if len(plain) == 0 {
			return access.MemberCAStep
		}
		return prose.F("%s; for %s, %s", access.MemberCAStep, strings.Join(plain, " and "), hintFor(plan, settings, plain))
	}
	return hintFor(plan, settings, forbidden)
}

// hintFor returns the hint for some of the ForbiddenURLs. settings are the given ones.
func hintFor(plan *Plan, settings map[string]string, forbidden []string) prose.Text {
	hint := access.Hint(forbidden...)
	if !plan.Binary.SharesPorts() { // etcd 3.4 wouldn't start with a socket's path
		hint = access.HintWithoutSocket(forbidden...)
	}
	if auth := settings["client-cert-auth"]; auth != "" && !etcd.IsOn(auth) && slices.ContainsFunc(forbidden, IsSecure) {
		hint = "remove client-cert-auth=false; or, " + hint
	}
	if slices.ContainsFunc(forbidden, func(raw string) bool { return !IsSecure(raw) && slices.Contains(plan.MoreClientURLs, raw) }) {
		hint = "give `etcdops proxy promote` an https URL in --advertise-client-urls, with --update on a member; or, " + hint
	}
	return hint
}

// surveyGrace is how long a member's start waits for silent members after another one has answered. Its clients wait too.
// It is enough for a TLS handshake with a member on another continent.
const surveyGrace = time.Second

// surveyOthers asks the other members whether they require a certificate, if that decides about one of this member's URLs.
func (p *Promoter) surveyOthers(ctx context.Context) {
	j := p.journal
	if len(p.policy(p.givenSettings(&j.Plan)).Forbidden(p.ListenURLs(&j.Plan)...)) == 0 {
		return
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	wasRequired := j.stored.OthersRequireCertificates
	survey := p.Follower.SurveyCertificates(ctx, j.MemberID, p.knownPeerURLs(), func(s discover.Survey) bool {
		if s.HasAnswer && (wasRequired == nil || !*wasRequired) { // otherwise, it takes all answers to open the URL again
			time.AfterFunc(surveyGrace, cancel)
		}
		return s.IsAsked || (s.Voters > 0 && s.Pending == 0)
	})
	p.locked(func() {
		p.survey = &survey
		p.readChanges()
	})
}

// knownPeerURLs returns the members' peer URLs at the promotion, and at the last stop that has stored them.
func (p *Promoter) knownPeerURLs() []string {
	joined, _ := source.ParseInitialCluster(p.journal.InitialCluster) // the promotion has written it
	return member.AppendNew(joined, p.journal.stored.LastPeerURLs...)
}

// storePeerURLs stores the members' peer URLs if the next start wouldn't know one of them. A member has no cluster file, and
// the members that it has joined may all have been replaced.
func (p *Promoter) storePeerURLs() {
	if p.Phase() != PhaseMember {
		return
	}
	plan := p.journal.stored
	plan.LastPeerURLs = p.Follower.Last().PeerURLs
	if len(without(plan.LastPeerURLs, p.knownPeerURLs())) > 0 {
		p.locked(func() { _ = p.journal.store(plan) }) // if this fails, the next stop tries again
	}
}

// othersRequire returns Plan.OthersRequireCertificates after a survey, which may be nil. Members that are down may be
// the ones that require a certificate, so only a complete survey shows that none does.
func othersRequire(stored *bool, survey *discover.Survey) *bool {
	switch {
	case survey == nil:
		return stored
	case survey.IsAsked:
		return new(true)
	case survey.HasAnswer && survey.Pending == 0:
		return new(false)
	}
	return stored
}

// withAccess returns the plan with what this start has found out about the other members. If none answers, they are taken
// to be like this member. Its client-cert-auth outweighs the journal, because the cluster may have changed since the last
// start. Its CA alone doesn't, because a proxy also needs that to verify the members.
func (p *Promoter) withAccess(plan Plan) Plan {
	plan.OthersRequireCertificates = othersRequire(plan.OthersRequireCertificates, p.survey)
	if p.survey == nil || p.survey.HasAnswer {
		return plan
	}
	settings := p.givenSettings(&plan)
	if etcd.IsOn(settings["client-cert-auth"]) || (plan.OthersRequireCertificates == nil && p.policy(settings).ChecksCertificates) {
		plan.OthersRequireCertificates = new(true)
	}
	return plan
}

// logForbidden logs why clients of the member are refused, if some are.
func (p *Promoter) logForbidden() {
	if plan := &p.journal.Plan; len(p.ForbiddenURLs(plan)) > 0 {
		p.Logger.Warn("clients without a certificate are refused", "reason", access.Problem(p.ForbiddenURLs(plan)...), "hint", p.ForbiddenHint(plan))
	}
}
