package control

import (
	"context"
	"errors"
	"time"

	"etcdops/discover/health"
	"etcdops/discover/remote"
	"etcdops/promote"
)

type measureRequest struct {
	User     promote.User  `json:"user"` // only needed for the member list
	Duration time.Duration `json:"duration"`
}

// measure returns a measurement without members if the agent has found no cluster yet.
func (h *Handlers) measure(ctx context.Context, r measureRequest) (health.Measurement, error) {
	if h.Status().ListAt == nil {
		return health.Measurement{}, nil
	}
	follower := h.Promoter.Follower
	refreshing, done := context.WithTimeout(ctx, refreshWait)
	defer done()
	_, _ = follower.Refresh(refreshing) // after an error, the last list stays
	list, err := follower.LastFor(ctx, r.User.Name, r.User.Password)
	if err != nil && !errors.Is(err, remote.ErrNeedsUser) {
		return health.Measurement{}, remote.Explain(nil, err)
	}
	measurement, err := follower.Inspector("", "").Measure(ctx, list, r.Duration)
	if err != nil { // if the command has ended instead, nobody gets this answer
		return measurement, ErrExiting
	}
	return measurement, nil
}
