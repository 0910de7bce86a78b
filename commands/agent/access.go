package agent

import (
	"context"
	"time"

	"etcdops/commands/console"
	"etcdops/discover"
	"etcdops/discover/access"
	"etcdops/discover/prose"
)

// SurveyTimeout is how long the question about certificates may delay the proxy's port. During a restart, systemd only
// keeps that open for a second. It is a variable, so that no test depends on the speed of the machine.
var SurveyTimeout = 300 * time.Millisecond

// refuseServingNobody returns a usage error if the proxy would refuse the clients at all its URLs. Unless the members show
// that at once, the proxy starts, and refuses them when it knows.
func (a *agent) refuseServingNobody() error {
	ctx, cancel := context.WithTimeout(a.ctx, SurveyTimeout)
	defer cancel()
	forbidden := a.mayLendAt()
	if len(forbidden) == len(a.conf.ClientURLs()) && a.survey(ctx).Verdict(a.conf.AllowClientCertCN) == access.Refused {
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

// survey asks the members until no further answer can change the verdict.
func (a *agent) survey(ctx context.Context) discover.Survey {
	return a.follower.SurveyCertificates(ctx, 0, nil, func(s discover.Survey) bool {
		ifAsked := s.Answers
		ifAsked.IsAsked = true // a pending voter may be the first that asks
		return s.Verdict(a.conf.AllowClientCertCN) == access.Refused || ifAsked.Verdict(a.conf.AllowClientCertCN) == access.MostOpen
	})
}

// checkAccess returns an error if the next start would refuse the clients of a URL. isKnown is false if no member answers.
func (a *agent) checkAccess() (isKnown bool, _ error) {
	if state := a.promoter.State(); state.Phase.IsMember() {
		return true, refusal(a.promoter.ForbiddenURLs(state.Plan), a.promoter.ForbiddenHint(state.Plan))
	}

	forbidden := a.mayLendAt()
	if len(forbidden) == 0 {
		return true, nil
	}
	survey := a.survey(a.ctx)
	if !survey.Verdict(a.conf.AllowClientCertCN).Serves() { // as in a running proxy, a silent voter isn't open
		return true, refusal(forbidden, access.Hint(forbidden...))
	}
	return survey.HasAnswer, nil
}

// refusal returns the error for forbidden URLs, or nil if there are none.
func refusal(forbidden []string, hint prose.Text) error {
	if len(forbidden) == 0 {
		return nil
	}
	return console.UsageError(hint, "%s, so clients without one would be refused", access.Problem(forbidden...))
}
