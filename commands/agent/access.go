package agent

import (
	"etcdops/commands/console"
	"etcdops/discover"
	"etcdops/discover/access"
	"etcdops/discover/prose"
)

// refuseServingNobody returns a usage error if the proxy would refuse the clients at all its URLs. If no member answers, the
// proxy starts, and refuses them once it knows.
func (a *agent) refuseServingNobody() error {
	forbidden := a.mayLendAt()
	if len(forbidden) == len(a.conf.ClientURLs()) && a.survey().IsAsked {
		return console.UsageError(access.Hint(forbidden...), "the proxy would serve nobody: %s", access.Problem(forbidden...))
	}
	return nil
}

// mayLendAt returns the URLs at which the proxy refuses clients if the members ask for its certificate.
func (a *agent) mayLendAt() []string {
	if members := a.tls.Load().Members; members == nil || len(members.Certificates) == 0 {
		return nil
	}
	return a.conf.Access.Forbidden(urlStrings(a.conf.ClientURLs())...)
}

func (a *agent) survey() discover.Survey { return a.follower.SurveyCertificates(a.ctx, 0) }

// checkAccess returns an error if the next start would refuse the clients of a URL. isKnown is false if that depends on
// members that don't answer.
func (a *agent) checkAccess() (isKnown bool, _ error) {
	if state := a.promoter.State(); state.Phase.IsMember() {
		return true, refusal(a.promoter.ForbiddenURLs(state.Plan), a.promoter.ForbiddenHint(state.Plan))
	}

	forbidden := a.mayLendAt()
	if len(forbidden) == 0 {
		return true, nil
	}
	survey := a.survey()
	if survey.IsAsked {
		return true, refusal(forbidden, access.Hint(forbidden...))
	}
	return survey.NotAsked > 0, nil
}

// refusal returns the error for forbidden URLs, or nil if there are none.
func refusal(forbidden []string, hint prose.Text) error {
	if len(forbidden) == 0 {
		return nil
	}
	return console.UsageError(hint, "%s, so clients without one would be refused", access.Problem(forbidden...))
}
