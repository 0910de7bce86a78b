package lookup

import (
	"context"

	"etcdops/commands/defrag/maintenance"
	"etcdops/discover/health"
)

// ProbeWrites adds a health.WriteProbe to the evidence. It only returns an error if it is interrupted: the verdict says
// if the probe wasn't possible.
func (answer *Members) ProbeWrites(ctx context.Context) error {
	answer.Probe = new(health.WriteProbe)
	leader := health.Judge(answer.Evidence).ToProbe()
	if leader == nil {
		return nil
	}
	result, err := answer.Caller.Call(ctx, maintenance.Request{
		Operation: maintenance.ProbeWrites, ClusterID: answer.ClusterID, Member: leader.ID, URL: leader.AnsweredAt, User: answer.Login,
	})
	answer.Probe = &health.WriteProbe{Done: err == nil, Failure: result.Failure}
	return ctx.Err()
}
