//go:build linux

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"etcdops/commands/console"
	"etcdops/discover/health"
	"etcdops/scripts/claims/lab"
)

// pasteTimeout is longer than any printed command waits.
const pasteTimeout = 12 * time.Minute

// reconnectTime is how long a person waits for a link after opening its firewall.
const reconnectTime = 45 * time.Second

// remedy is something that a person does on the machine of a member. It reports whether that has
// changed anything.
type remedy func(ctx context.Context, m *member, p *page) (bool, error)

// remedies are the actions that are done by hand for each named member.
var remedies = map[health.Action][]remedy{
	health.Start:                {switchOn, startStopped},
	health.Reach:                {switchOn, startStopped, openClientPort},
	health.Examine:              {continueFrozen, openAllLinks, startStopped},
	health.RenewPeerCertificate: {renewPeerCertificate},
	health.Rename:               {rename},
	health.StopMember:           {stopForGood},
}

// pasted are the actions that their commands do.
var pasted = []health.Action{
	health.Wait, health.Ask, health.Remove, health.PromoteLearner, health.SetPeerURL, health.MakeRoom, health.Disarm, health.AcceptCluster,
}

// take follows one piece of advice. If that names lost members and others, it first does what it can
// for the others, and leaves the lost ones for the next answer.
func (f *follower) take(ctx context.Context, p *page, a console.Advice) error {
	named, err := f.named(p, a.Step)
	if err != nil {
		return err
	}
	gone := slices.DeleteFunc(slices.Clone(named), func(m *member) bool { return !m.lost })
	action := health.Action(a.Code)
	byHand := remedies[action] != nil && action != health.StopMember || action == health.OpenPeerPorts
	isSurvivor := slices.ContainsFunc(a.IfLost, func(s console.Step) bool {
		return health.Action(s.Code) == health.Recover && slices.Equal(s.MemberIDs, a.MemberIDs)
	})
	if isSurvivor && len(gone) == 0 {
		if changed, err := f.byHand(ctx, p, action, named); changed || err != nil {
			f.note(a.Code, named)
			return err
		}
		f.seen[p.state()] = true
		return f.withoutList(ctx, p) // it waits for members that the page doesn't have
	}
	if len(gone) == 0 || !byHand && len(a.IfLost) == 0 {
		f.seen[p.state()] = true
		return f.do(ctx, p, a.Step)
	}
	if byHand {
		if changed, err := f.byHand(ctx, p, action, named); changed || err != nil {
			f.note(a.Code, slices.DeleteFunc(named, func(m *member) bool { return m.lost }))
			return err
		}
	}
	f.seen[p.state()] = true
	return f.giveUp(ctx, p, a, gone)
}

// reachEndpoints is for an answer without a member list, and so without advice. Its hint is to run
// "proxy discover", which says to check whether members listen at the URLs that have failed.
func (f *follower) reachEndpoints(ctx context.Context, p *page) error {
	f.seen[p.state()] = true
	if p.Error.Action == health.Recover {
		return f.withoutList(ctx, p)
	}
	a, err := f.tool.run(ctx, "discover", "-o", "json")
	if err != nil {
		return err
	}
	var found struct {
		Peers []struct{ URL string }
	}
	if err := json.Unmarshal([]byte(a.stdout), &found); err != nil {
		return fmt.Errorf("read the answer of discover: %w", err)
	}
	var rows []row
	for _, peer := range found.Peers {
		rows = append(rows, row{ClientURLs: []string{peer.URL}})
	}
	f.note("discover", f.cluster.listed(rows))
	_, err = f.byHand(ctx, p, health.Reach, f.cluster.listed(rows))
	return err
}

// withoutList is for the hint that a member waits for a quorum. The operator then has to know the others.
func (f *follower) withoutList(ctx context.Context, p *page) error {
	known := &page{}
	for _, m := range f.cluster.members {
		r := row{Role: health.RoleVoter, PeerURLs: []string{m.peerURL()}}
		if m.learner {
			r.Role = health.RoleLearner
		}
		known.Members = append(known.Members, r)
	}
	left := f.cluster.where(func(m *member) bool { return !m.lost })
	if changed, err := f.byHand(ctx, known, health.Start, left); changed || err != nil {
		delete(f.seen, p.state())
		f.note(string(health.Start), left)
		return err
	}
	return f.giveUp(ctx, known, console.Advice{IfLost: []console.Step{{Code: string(health.Recover)}}}, nil)
}

// giveUp takes the steps in IfLost that concern the lost members.
func (f *follower) giveUp(ctx context.Context, p *page, a console.Advice, gone []*member) error {
	voters := f.cluster.listed(p.voters())
	left := slices.DeleteFunc(slices.Clone(voters), func(m *member) bool { return m.lost })
	tooFew, taken := len(left) <= len(voters)/2, false
	isRejoin := func(s console.Step) bool { return health.Action(s.Code) == health.Rejoin }
	if len(p.Advice) == 1 && len(gone) == 1 && slices.ContainsFunc(a.IfLost, isRejoin) && gone[0].mayRejoin() {
		return f.rejoin(ctx, p, gone[0])
	}
	for _, step := range a.IfLost {
		named, err := f.named(p, step)
		switch {
		case err != nil:
			return err
		case isRejoin(step): // it is an alternative to the others
		case health.Action(step.Code) == health.Recover:
			if tooFew {
				return f.do(ctx, p, step)
			}
		case health.Action(step.Code) == health.DiscardData: // a part of the recovery
		case slices.ContainsFunc(named, func(m *member) bool { return slices.Contains(gone, m) }):
			if err := f.do(ctx, p, step); err != nil {
				return err
			}
			taken = true
		}
	}
	if !taken {
		return failure{deadEnd, fmt.Sprintf("%s: nothing in if_lost fits the loss of %s", a.Code, names(gone))}
	}
	return nil
}

// do takes one step.
func (f *follower) do(ctx context.Context, p *page, step console.Step) error {
	named, err := f.named(p, step)
	if err != nil {
		return err
	}
	action := health.Action(step.Code)
	if action == health.Grow {
		return f.grow(ctx, p)
	}
	f.note(step.Code, named)
	switch {
	case slices.Contains(pasted, action):
		return f.paste(ctx, f.cluster.asker, step)
	case action == health.Replace && len(named) > 0:
		return f.replace(ctx, p, step.MemberIDs)
	case action == health.Recover:
		return f.recoverFrom(ctx, p, named)
	case action == health.ChooseHalf:
		return f.chooseHalf(ctx, p)
	case remedies[action] == nil && action != health.OpenPeerPorts, len(named) == 0:
		return failure{deadEnd, fmt.Sprintf("%q for %d members fixes none of the faults: %s", step.Code, len(named), step.Text)}
	}
	changed, err := f.byHand(ctx, p, action, named)
	if !changed {
		f.way.taken[len(f.way.taken)-1] += " (nothing to do)"
	}
	return err
}

// named returns the members that a step names, in its order.
func (f *follower) named(p *page, step console.Step) (members []*member, err error) {
	for i, id := range step.MemberIDs {
		at := slices.IndexFunc(p.Members, func(r row) bool { return r.ID == id && r.Name == step.Members[i] })
		if at < 0 || f.cluster.find(p.Members[at]) == nil {
			return nil, failure{deadEnd, fmt.Sprintf("%s names %s, which isn't in the list", step.Code, id)}
		}
		members = append(members, f.cluster.find(p.Members[at]))
	}
	return members, nil
}

// note adds a step to the way.
func (f *follower) note(code string, members []*member) {
	step := strings.TrimSpace(code + " " + names(members))
	f.way.taken = append(f.way.taken, step)
	f.log.Printf("STEP %d: %s", len(f.way.taken), step)
}

// paste runs the commands of a step in one shell, until one of them fails.
func (f *follower) paste(ctx context.Context, on *lab.Machine, step console.Step) error {
	if len(step.Commands) == 0 {
		return failure{deadEnd, step.Code + " has no commands"}
	}
	var script string
	for _, line := range step.Commands {
		script += "{\n" + line + "\n} || exit\n"
	}
	ctx, cancel := context.WithTimeout(ctx, pasteTimeout)
	defer cancel()
	cmd := lab.Command(ctx, f.cluster.dir, []string{"/bin/sh", "-c", script})
	cmd.Env = append(cmd.Env, "PATH="+filepath.Join(f.cluster.dir, "bin")+":/usr/sbin:/usr/bin:/sbin:/bin")
	a, err := f.tool.execute(ctx, on, cmd, strings.Join(step.Commands, "\n"))
	// Only the step's own words allow another try.
	const unhealthy = "unhealthy cluster"
	if err == nil && strings.Contains(a.stderr, unhealthy) && strings.Contains(step.Text.String(), unhealthy) {
		time.Sleep(settleTime)
		return f.paste(ctx, on, step)
	}
	// These two end with 1 if other problems remain.
	mayFail := slices.Contains([]health.Action{health.Wait, health.Ask}, health.Action(step.Code))
	if err != nil || a.exitCode == 0 || a.exitCode == 1 && mayFail {
		return err
	}
	return refusal(step.Code, a)
}

// byHand does an action for those of the named members that exist. Like a person, it then gives them
// a moment to serve, which other faults may prevent.
func (f *follower) byHand(ctx context.Context, p *page, action health.Action, named []*member) (changed bool, err error) {
	if action == health.OpenPeerPorts {
		changed, err = f.openPeerPorts(ctx, p, named)
	}
	for _, m := range named {
		for _, fix := range remedies[action] {
			if m.lost || err != nil {
				break
			}
			var fixed bool
			fixed, err = fix(ctx, m, p)
			changed = changed || fixed
		}
	}
	var waiting sync.WaitGroup
	for _, m := range named {
		if changed && m.up() {
			waiting.Go(func() { m.servesWithin(ctx, readyTimeout) })
		}
	}
	waiting.Wait()
	return changed, err
}

// openPeerPorts opens the firewalls of the first named member. As the advice says, it restarts that member if the
// leader can't reach it although its port is open, and if it may stop.
func (f *follower) openPeerPorts(ctx context.Context, p *page, named []*member) (changed bool, err error) {
	m := named[0]
	changed, err = openLinks(ctx, m, named[1:], named)
	if changed { // the link may only go down for good after this wait, and the restart is still to be tried then
		delete(f.seen, p.state())
	}
	for began := time.Now(); err == nil && changed && (p.isCutOff(m) || len(p.Members) == 0) && time.Since(began) < reconnectTime; {
		time.Sleep(settleTime)
		p, err = f.tool.ask(ctx, "--check", heartbeatsOnce)
	}
	if err != nil || !p.isCutOff(m) {
		return changed, err
	}
	permission, err := f.tool.mayStop(ctx, m.name)
	if err != nil || !permission.approved {
		return changed, err
	}
	f.note("restart", named[:1])
	return true, m.restart(ctx)
}

func switchOn(ctx context.Context, m *member, _ *page) (bool, error) {
	if !m.Off {
		return false, nil
	}
	return true, m.SetPower(ctx, true)
}

// startStopped starts a member that doesn't run, if its machine does.
func startStopped(ctx context.Context, m *member, p *page) (_ bool, err error) {
	if m.process.Running() || m.Off {
		return false, nil
	}
	if m.unstarted {
		if m.etcd, err = m.cluster.etcdFor(p); err != nil {
			return false, err
		}
		m.join(m.cluster.listed(p.Members))
	}
	return true, m.start(ctx)
}

func openClientPort(ctx context.Context, m *member, _ *page) (bool, error) {
	return m.cluster.network.Open(ctx, m.cluster.asker, m.Machine, clientPort)
}

func continueFrozen(_ context.Context, m *member, _ *page) (bool, error) {
	if !m.frozen {
		return false, nil
	}
	m.frozen = false
	return true, m.process.Signal(syscall.SIGCONT)
}

func openAllLinks(ctx context.Context, m *member, _ *page) (bool, error) {
	if m.Off {
		return false, nil
	}
	return openLinks(ctx, m, m.cluster.members, []*member{m})
}

// openLinks opens the firewalls between one member and others, in both directions. It restarts those
// of the listeners that listen for peers at a wrong address.
func openLinks(ctx context.Context, one *member, others, listeners []*member) (changed bool, err error) {
	network := one.cluster.network
	for _, other := range others {
		if other.lost || one.lost {
			continue
		}
		out, outErr := network.Open(ctx, one.Machine, other.Machine, peerPort)
		in, inErr := network.Open(ctx, other.Machine, one.Machine, peerPort)
		changed, err = changed || out || in, errors.Join(err, outErr, inErr)
	}
	for _, m := range listeners {
		if i := slices.Index(m.flags, listenOnLoopback); i >= 0 {
			m.flags = slices.Delete(m.flags, i, i+1)
			changed, err = true, errors.Join(err, m.restart(ctx))
		}
	}
	return changed, err
}

func renewPeerCertificate(_ context.Context, m *member, _ *page) (bool, error) {
	wasExpired := m.expired
	m.expired = false
	return wasExpired, m.writePeerCertificate(time.Time{})
}

func rename(ctx context.Context, m *member, _ *page) (bool, error) {
	m.alias = m.name + "-renamed"
	return true, m.restart(ctx)
}

func stopForGood(_ context.Context, m *member, _ *page) (bool, error) {
	m.stop(syscall.SIGTERM)
	m.lost = true
	return true, nil
}

// names returns the names of members, with spaces between them.
func names(members []*member) string {
	var all []string
	for _, m := range members {
		all = append(all, m.name)
	}
	return strings.Join(all, " ")
}
