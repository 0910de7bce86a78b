package promote

import (
	"context"
	"errors"
	"path/filepath"
	"regexp"
	"slices"
	"time"

	"etcdops/discover/datadir"
	"etcdops/discover/member"
	"etcdops/promote/cluster"
	"etcdops/promote/etcd"
)

// undo restores the state before the promotion: the cluster's members and alarms, the data directory and the
// proxy. It removes the new member, but only while that member is a learner. A member that the new
// one replaces isn't added again. After an interruption, undo can be called again.
//
// The error is a *HalfwayError. If it wraps a *cluster.VoterError or a *ReplacedError, nothing was
// undone.
func (p *Promoter) undo(ctx context.Context) (err error) {
	if p.Phase() != PhaseUndone {
		err = p.removeLearner(ctx)
	}
	if errors.As(err, new(*cluster.VoterError)) && p.Phase().IsUndo() {
		err = errors.Join(err, p.record(stepUndo, eventRevoked))
	}
	if err == nil && p.journal.has(StepStart, eventBegin) {
		err = p.stopEtcd(ctx, etcd.DefaultGrace)
		if err == nil {
			err = errors.Join(p.restoreDirs(), p.restartProxy())
		}
	}
	if err == nil {
		err = p.stayProxy(ctx)
	}
	return halfway(stepUndo, err)
}

func (p *Promoter) removeLearner(ctx context.Context) error {
	id, err := p.findLearner(ctx)
	if err != nil {
		return err
	}
	if !p.Phase().IsUndo() {
		if err := p.record(stepUndo, eventBegin); err != nil {
			return err
		}
	}

	// Remove the learner before its process is stopped. If another operator makes the learner a voter in
	// the meantime, the quorum may need the process.
	if id != 0 {
		if err := p.cluster.Remove(ctx, id, true); err != nil {
			return err
		}
		p.Sayf("removed learner %s", id)
	} else if p.journal.MemberID != 0 {
		p.Sayf("member %s was already removed from the cluster", p.journal.MemberID)
	}

	// Disarm before the journal records the removal, because the rest of the undo needs neither the cluster nor a password.
	if p.journal.MemberID != 0 {
		if err := p.cluster.Disarm(ctx, p.journal.MemberID); err != nil {
			return err
		}
	}

	if old := p.journal.Plan.Old; old.IsLost() {
		p.Sayf("if %s was removed, it isn't added again", old.Name)
	}
	return p.record(stepUndo, eventRemoved)
}

// stayProxy is the last step on each way back to PhaseProxy.
func (p *Promoter) stayProxy(ctx context.Context) error {
	if err := p.Agent.Proxy().Release(ctx); err != nil {
		return err
	}
	p.Follower.ResumeWriting()
	p.Agent.RefreshSoon()
	if err := p.journal.delete(); err != nil {
		return err
	}
	p.locked(func() { p.journal = nil })
	return nil
}

// ReplacedError reports that a different member now has the name or a peer URL of the new member.
// An operator must have added it, and its data may be in the same directory.
type ReplacedError struct {
	Member  member.Member
	Journal string // path of the journal
}

func (e *ReplacedError) Error() string {
	return cluster.Describe(e.Member) + " was added in place of the new member"
}

// findLearner returns the ID of the new member, or 0 if it isn't in the cluster.
func (p *Promoter) findLearner(ctx context.Context) (member.MemberID, error) {
	if !p.journal.has(StepAdd, eventBegin) {
		return 0, nil
	}
	members, err := p.cluster.Members(ctx)
	if err != nil {
		return 0, err
	}

	plan, id := &p.journal.Plan, p.journal.MemberID
	for _, m := range members {
		// If the response to the add request was lost, the member's ID is unknown, so compare its
		// peer URLs.
		ours := m.ID == id || (id == 0 && !m.Started() && member.SamePeerURLs(m.PeerURLs, plan.PeerURLs))
		switch {
		case ours && !m.IsLearner:
			return 0, &cluster.VoterError{ID: m.ID}
		case ours:
			return m.ID, nil
		case m.Name == plan.Name, slices.ContainsFunc(plan.PeerURLs, func(u string) bool { return slices.Contains(m.PeerURLs, u) }):
			return 0, &ReplacedError{m, filepath.Join(plan.DataDir, datadir.StateDir, journalName)}
		}
	}
	return 0, nil
}

// restartProxy starts the proxy if preparePorts has stopped it.
func (p *Promoter) restartProxy() error {
	if p.Agent.Proxy() != nil {
		return nil
	}
	if err := p.Agent.StartProxy(); err != nil {
		return err
	}
	downtime := time.Since(p.journal.timeOf(StepStart, eventBegin))
	p.locked(func() { p.last.Downtime = downtime })
	p.Sayf("started the proxy again; local clients had no endpoint for %v", downtime.Round(10*time.Millisecond))
	return nil
}

func (p *Promoter) restoreDirs() error {
	plan, dir := &p.journal.Plan, p.journal.data
	// If "member" is still the leftover directory of an earlier join, keep it.
	if _, err := dir.Lstat(plan.renamed(etcd.MemberDir)); err == nil || !plan.Leftover {
		if err := dir.Remove(etcd.MemberDir); err != nil {
			return err
		}
	}
	if err := dir.Remove(plan.renamed(etcd.MemberDir + ".undone")); err != nil { // from an undo by 0.1.0
		return err
	}
	for _, name := range []string{etcd.MemberDir, datadir.ProxyDir} {
		if err := dir.Rename(plan.renamed(name), name); err != nil {
			return err
		}
	}
	return deleteLog(plan.WALDir)
}

// deleteLog deletes etcd's files from a --wal-dir that didn't exist or was empty before the
// promotion.
func deleteLog(walDir string) error {
	if walDir == "" {
		return nil
	}
	// These are all the files that etcd creates there (server/storage/wal).
	_, err := deleteMatching(walDir, regexp.MustCompile(`\.(wal|wal\.broken|tmp)$`))
	return err
}
