package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"etcdops/commands/control"
	"etcdops/discover/clock"
	"etcdops/discover/member"
	"etcdops/discover/remote"
	"etcdops/promote"
	"etcdops/promote/recovery"
)

// lastRecovery is the recovery that the agent runs, or has run.
type lastRecovery struct {
	sync.Mutex
	control.Recovery
}

func (l *lastRecovery) state() control.Recovery {
	l.Lock()
	defer l.Unlock()
	return l.Recovery
}

// Sayf implements recovery.Progress.
func (l *lastRecovery) Sayf(format string, args ...any) {
	l.Lock()
	defer l.Unlock()
	l.Lines = append(l.Lines, fmt.Sprintf(format, args...))
}

// recoverMember checks a recovery, and begins it in the background. If the recovery is refused, etcd keeps running.
func (h *handlers) recoverMember(ctx context.Context, request control.RecoverRequest) control.Recovery {
	h.checking.Lock()
	defer h.checking.Unlock()

	state, dataDir := h.promoter.State(), h.promoter.DataDir
	switch last := h.recovery.state(); {
	case last.Running && request.Snapshot != nil && !request.Snapshot.Is(last.Plan.Snapshot):
		return *control.RecoveryOf(nil, recovery.RefuseLocked(dataDir))
	case last.Running:
		return last
	case state.Phase != promote.PhaseMember:
		return *control.MustStop(dataDir, request.Snapshot, "the member's "+control.ChangeOf(state.Phase.IsDemotion()).Noun+" is in progress")
	}

	r := &recovery.Recovery{
		Shown: dataDir, Etcd: cmp.Or(request.Etcd, state.Plan.EtcdPath()), IsOwnEtcd: request.Etcd == "",
		Inspector: h.follower.Inspector(remote.Credentials{}), Environ: h.Environ, Progress: &h.recovery, Journaled: h.Journaled,
		Snapshot: request.Snapshot, Settings: recovery.Settings{Own: state.Member(), Members: h.follower.Last().Members},
	}
	r.DataDir, r.WALDir = dataDir, state.Plan.WALDir
	r.Settings.Quota = h.promoter.MemberSettings(state.Plan)[recovery.QuotaFlag]
	checked := h.checkRecovery(ctx, r, state.MemberID)
	plan := checked.Plan
	if checked.Failure != nil || request.DryRun || plan.IsAlone() {
		return *checked
	}
	if r.Snapshot != nil {
		if err := r.Receive(ctx, request.Content); err != nil {
			return *control.RecoveryOf(plan, err)
		}
	}

	h.recovery.Lock()
	defer h.recovery.Unlock()
	h.recovery.Recovery = control.Recovery{Plan: plan, Running: true}
	go h.runRecovery(ctx, r)
	return h.recovery.Recovery
}

func (h *handlers) checkRecovery(ctx context.Context, r *recovery.Recovery, id member.MemberID) *control.Recovery {
	if r.Snapshot != nil {
		return control.RecoveryOf(r.CheckRestore(ctx))
	}
	list, isListed := h.listWith(ctx, id)
	if !isListed {
		return control.MustStop(r.DataDir, nil, "etcdops runs the member, but has no member list that contains it")
	}
	return control.RecoveryOf(r.CheckRunning(ctx, id, list))
}

// listWith waits a short time for a member list that has this member. After a restart, only the member's own etcd can
// answer.
func (h *handlers) listWith(ctx context.Context, id member.MemberID) (list member.List, isListed bool) {
	ctx, cancel := context.WithTimeout(ctx, 2*refreshWait)
	defer cancel()
	for {
		h.refresh(ctx)
		list = h.follower.Last()
		isListed = slices.ContainsFunc(list.Members, func(m member.Member) bool { return m.ID == id })
		if isListed || clock.Sleep(ctx, time.Second) != nil {
			return list, isListed
		}
	}
}

func (h *handlers) runRecovery(ctx context.Context, r *recovery.Recovery) {
	var plan *recovery.Plan
	h.logger.Warn("making the member a cluster of one")
	h.recovery.Sayf("stopping etcd")
	err := h.promoter.WithoutEtcd(func(ctx context.Context) (err error) {
		plan, err = r.Run(ctx)
		h.recovery.Sayf("starting etcd")
		return err
	})

	r.Close()
	if plan != nil && plan.NewClusterID != 0 {
		if _, err := h.acceptCluster(ctx, control.AcceptRequest{ClusterID: plan.NewClusterID}); err != nil {
			h.logger.Warn("commands won't find the restored cluster until the next start", "error", err)
		}
	}

	result := control.RecoveryOf(plan, err)
	if errors.Is(err, promote.ErrNotOpen) {
		result = control.MustStop(r.DataDir, r.Snapshot, "etcdops runs the member, but can't start its etcd")
	}
	if err != nil {
		h.logger.Error("the recovery has failed", "error", err)
	} else {
		h.logger.Info("the member is a cluster of one", "backup", plan.Backup)
		h.refresh(ctx)
	}

	h.recovery.Lock()
	defer h.recovery.Unlock()
	result.Lines = h.recovery.Lines
	h.recovery.Recovery = *result
}

// refresh waits a short time for a new member list. After an error, the last list stays.
func (h *handlers) refresh(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, refreshWait)
	defer cancel()
	h.members.Refresh(ctx)
}

func (h *handlers) recoveryState(context.Context, struct{}) (control.Recovery, error) {
	return h.recovery.state(), nil
}
