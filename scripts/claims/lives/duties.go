//go:build linux

package lives

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"sync"

	"etcdops/discover/member"
	"etcdops/scripts/testkit/life"
)

// avoidRounds is the number of writes that must not reach an old half, with a refresh between them.
const avoidRounds = 3

// errLostWrite fails a seed at once, because a later write that arrives doesn't undo it.
var errLostWrite = errors.New("an acknowledged write is lost")

// truth is what the living cluster says of itself. It is empty without a quorum.
type truth struct {
	member.List
	voter   *node
	serving []*node // all running voters
}

// check blocks until the cluster is in the planned state, and each proxy does its duty.
func (p *player) check(ctx context.Context, step life.Step) error {
	living, err := p.settle(ctx, step)
	if err != nil {
		return fmt.Errorf("etcd isn't in the planned state: %w", err)
	}
	errs := make([]error, len(p.proxies))
	var all sync.WaitGroup
	for index, x := range p.proxies {
		isAboutOther := (step.Action == life.ProxyOn || step.Action == life.ProxyOff) && step.On[0] != index
		if x.process == nil || isAboutOther {
			continue
		}
		duty := step.Duties[index]
		p.result.duties = append(p.result.duties, duty)
		all.Go(func() {
			if err := errors.Join(p.checkDuty(ctx, x, step, duty, living), checkReports(x, duty), x.checkProcess()); err != nil {
				errs[index] = x.explain(err)
			}
		})
	}
	all.Wait()
	return errors.Join(errs...)
}

// settle blocks until the running voters serve and have the planned list, if they are a quorum. It records the IDs of new members.
func (p *player) settle(ctx context.Context, step life.Step) (living truth, err error) {
	if step.Action == life.Return {
		return truth{}, writeAtEach(ctx, p.nodesAt(step.On))
	}
	if step.Serving() == nil {
		return truth{}, nil
	}
	living.voter, living.serving = p.voterOf(step.Cluster), p.nodesAt(step.Serving())
	err = until(ctx, waitTimeout, func() (err error) {
		if living.List, err = living.voter.list(ctx); err != nil {
			return err
		}
		var planned []member.Member
		for _, m := range step.Members {
			n := p.nodes[m.Machine]
			at := slices.IndexFunc(living.Members, func(listed member.Member) bool { return listed.Name == n.name })
			if n.id == 0 && at >= 0 {
				n.id = living.Members[at].ID
			}
			planned = append(planned, member.Member{
				ID: n.id, Name: n.name, PeerURLs: []string{n.url(peerPort)}, ClientURLs: []string{n.url(clientPort)}, IsLearner: m.IsLearner,
			})
			err = errors.Join(err, n.checkProcess())
		}
		return errors.Join(err, compareMembers(living.Members, planned))
	})
	if err != nil {
		return truth{}, err
	}
	return living, writeAtEach(ctx, living.serving)
}

func (p *player) checkDuty(ctx context.Context, x *proxy, step life.Step, duty life.Duty, living truth) error {
	x.waitForRefresh(ctx) // also without a duty, because a wrong conclusion may only show in a later step
	switch {
	case len(duty.Avoids) > 0:
		return checkAvoids(ctx, x, p.nodes[duty.Avoids[0]])
	case duty.RefusesWiped:
		return checkRefuses(ctx, x, p.nodes[step.Wiped])
	case duty.Serves:
		return until(ctx, waitTimeout, func() error { return p.checkServes(ctx, x, duty, living) })
	}
	return nil
}

// checkAvoids fails if a write through the proxy arrives at a voter of an old half, or at a wiped founder.
func checkAvoids(ctx context.Context, x *proxy, old *node) error {
	key := rand.Text()
	for range avoidRounds {
		x.log.Printf("%s: write: %v", x.name, x.call(ctx, requestTimeout, asRoot(put(key))))
		x.waitForRefresh(ctx)
	}
	hasArrived, err := old.has(ctx, key)
	if hasArrived {
		return fmt.Errorf("its write has arrived at %s, which runs apart from the living cluster", old.name)
	}
	return err
}

// checkServes fails unless the proxy does a duty with Serves now.
func (p *player) checkServes(ctx context.Context, x *proxy, duty life.Duty, living truth) error {
	file, err := x.readFile()
	if err != nil {
		return err
	}
	err = checkFollows(file, living)
	if err == nil && duty.MayLookWiped {
		err = checkNoFork(file, living.serving)
	}
	if err != nil {
		if !duty.MayNeedAccept {
			return err
		}
		x.hasAccepted = true
		_, acceptErr := x.run(ctx, "proxy", "accept-cluster", living.ClusterID.String())
		return errors.Join(err, acceptErr) // the next attempt sees the effect
	}
	for _, n := range p.nodesAt(duty.Bans) {
		if !file.Removed.Has(n.id) {
			return fmt.Errorf("hasn't banned %s (%v), which a recovery has removed", n.name, n.id)
		}
	}
	if err := checkWrite(ctx, x, living.voter); err != nil {
		return err
	}
	if err := p.checkMarks(ctx, x, file, duty, living); err != nil {
		return err
	}
	listErr := compareMembers(file.Members, living.Members)
	if duty.MayBeHidden && living.voter.hidesList(ctx) {
		return checkHidden(ctx, x, living, listErr)
	}
	return listErr
}

// checkFollows fails if a file excludes the living cluster, or some of its members.
func checkFollows(file clusterFile, living truth) error {
	if file.ClusterID != living.ClusterID {
		return fmt.Errorf("follows cluster %v, not %v", file.ClusterID, living.ClusterID)
	}
	if banned := file.Removed.In(living.Members); len(banned) > 0 {
		return fmt.Errorf("bans the living members %s", describe(banned))
	}
	return nil
}

// checkWrite fails unless a write through the proxy arrives at a voter.
func checkWrite(ctx context.Context, x *proxy, voter *node) error {
	key := rand.Text()
	if err := x.call(ctx, requestTimeout, asRoot(put(key))); err != nil {
		return fmt.Errorf("write: %w", err)
	}
	hasArrived, err := voter.has(ctx, key)
	if err == nil && !hasArrived {
		return fmt.Errorf("%w: %s doesn't have it", errLostWrite, voter.name)
	}
	return err
}

// checkHidden checks "proxy members" while auth hides the list. listErr says what is wrong with the proxy's own list, if anything.
func checkHidden(ctx context.Context, x *proxy, living truth, listErr error) error {
	if listErr != nil {
		answer, err := x.members(ctx)
		if err != nil {
			return err
		}
		if !answer.IsUnconfirmed {
			return fmt.Errorf("doesn't say that its list is unconfirmed, and %w", listErr)
		}
	}
	answer, err := x.members(ctx, "--user="+root+":"+password)
	if err == nil {
		err = compareMembers(answer.list(), living.Members)
	}
	if err != nil {
		return fmt.Errorf("with a login: %w", err)
	}
	return nil
}
