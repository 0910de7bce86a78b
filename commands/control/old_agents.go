package control

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"etcdops/commands/compat"
	"etcdops/discover/member"
	"etcdops/proxy/admin"
)

// After an upgrade, a command meets the agent of an earlier release until that is restarted. After a
// roll-back, it is the other way round. 0.2.0 has today's requests, except Update, DiscoveryRoute,
// MeasureRoute and trafficRoute. 0.1.0 has
// MembersRoute, AcceptRoute and those below.

// OldAgentError means that the running agent doesn't know a request.
type OldAgentError struct{ Version string }

func (e *OldAgentError) Error() string {
	return "this proxy still runs version " + e.Version + ": restart it"
}

var errUnknownRoute = errors.New("the proxy doesn't know this request")

var (
	figuresRoute = Route[struct{}, figures]{"GET", "/v1/figures", quick}
	statusRoute  = Route[struct{}, admin.Status]{"GET", "/v1/status", quick}
)

// figures is 0.1.0's admin.Report. It has other fields for what is called Used today.
type figures struct {
	Status struct {
		admin.Status
		Endpoints []oldEndpoint `json:"endpoints"`
	} `json:"status"`
	Figures admin.Stats `json:"figures"`
}

type oldEndpoint struct {
	member.Endpoint
	Healthy bool `json:"healthy"`
}

// oldReport asks an agent of 0.1.0 for its report.
func (c *Client) oldReport(ctx context.Context) (*admin.Report, error) {
	f, err := figuresRoute.call(ctx, c, struct{}{})
	if err != nil {
		return nil, err
	}
	report := &admin.Report{Status: f.Status.Status, Stats: f.Figures}
	report.Status.Endpoints = []member.Endpoint{}
	for _, e := range f.Status.Endpoints {
		e.Used = e.Used && e.Healthy
		report.Status.Endpoints = append(report.Status.Endpoints, e.Endpoint)
	}
	return report, nil
}

// translate adds the codes and the marks that an old agent's answer lacks.
func translate(answer any) {
	compat.MarkCommands(answer)
	switch answer := answer.(type) {
	case *RefusedError:
		answer.Code = ErrorCode(compat.ErrorCode(answer.Reason))
	case *ChangeAnswer:
		if answer.Failure != nil {
			answer.Cause = ErrorCode(compat.ErrorCode(answer.Failure.Error()))
		}
	}
}

// CanMaintain reports whether the agent has MaintenanceRoute, which releases up to 0.4.0 lack.
func (c *Client) CanMaintain(ctx context.Context) bool {
	_, err := Route[struct{}, struct{}]{"OPTIONS", MaintenanceRoute("").path, quick}.call(ctx, c, struct{}{})
	return !errors.Is(err, errUnknownRoute)
}

// oldAgent replaces errUnknownRoute with an *OldAgentError.
func (c *Client) oldAgent(ctx context.Context, err error) error {
	if !errors.Is(err, errUnknownRoute) {
		return err
	}
	report, err := c.Report(ctx)
	if err != nil {
		return err
	}
	return &OldAgentError{report.Status.Version}
}

// HandleOldCommands answers the commands of 0.1.0. Its promote would run the steps itself, so its first request
// is refused.
func HandleOldCommands(mux *http.ServeMux, agent admin.Reporter) {
	statusRoute.Handle(mux, func(context.Context, struct{}) (admin.Status, error) { return agent.Status(), nil })
	figuresRoute.Handle(mux, func(context.Context, struct{}) (f figures, _ error) {
		f.Status.Status, f.Figures = agent.Status(), agent.Stats()
		for _, e := range f.Status.Status.Endpoints {
			f.Status.Endpoints = append(f.Status.Endpoints, oldEndpoint{e, e.Used})
		}
		return f, nil
	})
	Route[struct{}, struct{}]{"GET", "/v1/standing", quick}.Handle(mux, func(context.Context, struct{}) (struct{}, error) {
		return struct{}{}, fmt.Errorf("this proxy runs version %s, which is newer than this command", agent.Status().Version)
	})
}
