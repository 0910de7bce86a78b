//go:build linux

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"syscall"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"etcdops/scripts/claims/lab"
)

// followStream gives the seeds of -follow other random numbers than the rest.
const followStream = 449

// themes are the first faults of the seeds of -follow, in turn, so that a short run has them all. Their
// number is a prime, so that each theme meets each etcd.
var themes = []struct {
	voters  []int
	learner bool
	onlyTwo bool // there is no third fault
	faults  []func(*dice) fault
}{
	{voters: []int{3, 3, 5}},
	{voters: []int{3}, faults: []func(*dice) fault{lost, lost}},
	{voters: []int{5}, faults: []func(*dice) fault{lost, lost}},
	{voters: []int{3, 3, 5}, faults: []func(*dice) fault{midUpgrade, lost}},
	{voters: []int{3, 3, 5}, faults: []func(*dice) fault{wrongURL}},
	{voters: []int{3, 3, 5}, faults: []func(*dice) fault{lost}, learner: true},
	{voters: []int{3}, faults: []func(*dice) fault{namesake, predecessorLost}},
	{voters: []int{3, 3, 5}, faults: []func(*dice) fault{fullOfSmallValues}},
	{voters: []int{3, 3, 5}, faults: []func(*dice) fault{midDowngrade, lost}},
	{voters: []int{1}, faults: []func(*dice) fault{wrongURL}},
	{voters: []int{3, 3, 5}, faults: []func(*dice) fault{expiredCertificate}},
	{voters: []int{3}, faults: []func(*dice) fault{promotedVoter, lost, lost}},
	// If the others had no quorum, the forced member would be a recovery, and not half of a split cluster.
	{voters: []int{5}, faults: []func(*dice) fault{forcedAlone}, onlyTwo: true},
}

// followKinds lists the faults that are added to a theme.
var followKinds = []struct {
	weight int
	choose func(*dice) fault
	fits   func(*dice) bool
}{
	{4, lost, canLose},
	{1, midUpgrade, func(d *dice) bool { return d.plan.versions == oneVersion && d.plan.voters > 1 }},
	{1, wrongURL, canAdd},
	{1, notStartedYet, canAdd},
	{1, namesake, func(d *dice) bool { return d.plan.voters == 3 && d.predecessor == nil && canLose(d) }},
	{2, fullOfSmallValues, func(*dice) bool { return true }},
	{2, expiredCertificate, func(*dice) bool { return true }},
	{3, linksBlocked, hasPeers},
	{1, linkBlockedOneWay, hasPeers},
	{1, isolated, hasVictimWithPeers},
	{1, wrongAddress, hasVictimWithPeers},
	{1, behindFirewall, hasVictimWithPeers},
	{1, clientPortClosed, hasVictim},
	{3, killed, hasVictim},
	{2, frozen, hasVictim},
	{2, poweredOff, hasVictim},
}

// newFollowPlan returns the plan of a seed for -follow. It has two or three faults.
func newFollowPlan(seed int) *plan {
	theme := themes[seed%len(themes)]
	p := &plan{seed: seed, versions: oneVersion}
	d := &dice{Rand: rand.New(rand.NewPCG(uint64(seed), followStream)), plan: p}
	p.voters = oneOf(d, theme.voters...)
	p.learner = theme.learner || len(theme.faults) < 2 && p.voters > 1 && d.chance(15)
	p.leader = d.IntN(p.voters)
	p.route = oneOf(d, direct, proxyWithPeers, proxyWithClients)
	p.askEarly = d.chance(50)
	p.delay = oneOf[time.Duration](d, 0, 2, 5, 8) * time.Second
	d.unused = d.Perm(p.size())
	if p.learner {
		d.add(fault{name: "nobody promotes the learner", stage: joins, cause: func(context.Context, *cluster) error { return nil }})
	}
	for _, choose := range theme.faults {
		d.add(choose(d))
	}
	count := oneOf(d, 2, 3)
	if theme.onlyTwo {
		count = 2
	}
	for len(p.faults) < count {
		var lots []func(*dice) fault
		for _, kind := range followKinds {
			if kind.fits(d) {
				lots = append(lots, slices.Repeat([]func(*dice) fault{kind.choose}, kind.weight)...)
			}
		}
		d.add(oneOf(d, lots...)(d))
	}
	slices.SortStableFunc(p.faults, func(a, b fault) int { return cmp.Compare(a.stage, b.stage) })
	return p
}

func hasPeers(d *dice) bool { return d.plan.size() > 1 }

func hasVictim(d *dice) bool { return len(d.unused) > 0 }

func hasVictimWithPeers(d *dice) bool { return hasVictim(d) && hasPeers(d) }

// canLose reports whether another voter keeps its data if the next victim doesn't.
func canLose(d *dice) bool {
	return d.losses < d.plan.voters-1 && slices.ContainsFunc(d.unused, func(index int) bool { return index < d.plan.voters })
}

// canAdd reports whether etcd would add a member. It doesn't while another one hasn't started.
func canAdd(d *dice) bool {
	return !slices.ContainsFunc(d.plan.faults, func(f fault) bool { return f.stage == unstarted })
}

// lost takes a voter's data away, and in most cases its machine.
func lost(d *dice) fault { return lostAt(d, d.victim(true)) }

func lostAt(d *dice, index int) fault {
	d.losses++
	name, machineStays := "lost", d.chance(25)
	if machineStays {
		name = "lost its disk"
	}
	return ownFault(index, name, stops, func(ctx context.Context, m *member) error {
		err := m.SetPower(ctx, machineStays)
		m.stop(syscall.SIGKILL)
		m.lost = true
		return err
	})
}

// namesake adds and starts a voter with the name of another one.
func namesake(d *dice) fault {
	index := d.victim(true)
	d.predecessor = &index
	return fault{name: "a second member named " + memberName(index), stage: joins, cause: func(ctx context.Context, c *cluster) error {
		m, err := c.newMember(ctx, false)
		if err != nil {
			return err
		}
		m.alias = memberName(index)
		if err := c.add(ctx, m.peerURL(), false); err != nil {
			return err
		}
		m.join(c.members)
		return until(ctx, func(try context.Context) error {
			// It exits if it asks a member that hasn't applied the new member list yet.
			if !m.process.Running() {
				if err := m.start(ctx); err != nil {
					return err
				}
			}
			return m.call(try, m.serves)
		})
	}}
}

// predecessorLost loses the member whose name namesake has used.
func predecessorLost(d *dice) fault { return lostAt(d, *d.predecessor) }

// promotedVoter replaces a voter with a promoted proxy, which no other fault stops.
func promotedVoter(d *dice) fault {
	index := d.victim(true)
	d.plan.route = proxyWithClients // it learns the new URL, which --endpoints would lack
	return fault{name: memberName(index) + " replaced with a promoted proxy", stage: joins, cause: func(ctx context.Context, c *cluster) error {
		old := c.members[index]
		m, err := c.promoteSpare(ctx, c.etcd, old.name)
		if err != nil {
			return err
		}
		old.stop(syscall.SIGKILL)
		c.members[index], c.members = m, c.members[:len(c.members)-1]
		return until(ctx, func(ctx context.Context) error {
			p, err := c.tool.ask(ctx)
			if err == nil && (len(p.Members) != len(c.members) || !slices.Contains(c.listed(p.Members), m)) {
				return errors.New("the proxy still has the old member list")
			}
			return err
		})
	}}
}

// wrongURL adds a member with a peer URL at which it will never run.
func wrongURL(d *dice) fault {
	url := oneOf(d, httpsURL("10.77.0.222", peerPort), httpsURL("10.77.0.1", 2830), httpsURL("localhost", peerPort))
	return addedOnly(d, "with the wrong URL "+url, url)
}

// notStartedYet adds a member that only has to be started.
func notStartedYet(d *dice) fault { return addedOnly(d, "but not started", "") }

func addedOnly(d *dice, how, typo string) fault {
	role, learner := "a voter", !d.plan.learner && d.plan.voters > 1 && d.chance(25) // before 3.6, etcd allows one learner
	if learner {
		role = "a learner"
	}
	return fault{name: role + " added " + how, stage: unstarted, cause: func(ctx context.Context, c *cluster) error {
		m, err := c.newMember(ctx, learner)
		if err != nil {
			return err
		}
		m.typo, m.lost, m.unstarted = typo, typo != "", true
		return c.add(ctx, m.peerURL(), learner)
	}}
}

// versions says which etcds a plan needs.
type versions int

const (
	oneVersion  versions = iota
	upgrading            // there is a newer one
	downgrading          // there is an older one to which it can be downgraded
)

const firstDowngradable = 6

// firstEtcd returns the etcd with which the cluster starts. The seeds use those that fit in turn.
func (p *plan) firstEtcd(all lab.Etcds) (lab.Etcd, error) {
	fitting := slices.DeleteFunc(slices.Clone(all), func(e lab.Etcd) bool {
		_, noNewer := all.Version(e.Minor + 1)
		_, noOlder := all.Version(e.Minor - 1)
		return p.versions == upgrading && noNewer != nil ||
			p.versions == downgrading && (noOlder != nil || e.Minor < firstDowngradable)
	})
	if len(fitting) == 0 {
		return lab.Etcd{}, errors.New("no etcd fits this seed: add 3.5 and 3.6 to -etcd")
	}
	return fitting[p.seed%len(fitting)], nil
}

// midUpgrade restarts some voters with the next minor version.
func midUpgrade(d *dice) fault {
	d.plan.versions = upgrading
	count := 1 + d.IntN(d.plan.voters-1)
	return fault{name: "upgraded up to " + memberName(count-1), stage: upgrades, cause: func(ctx context.Context, c *cluster) error {
		newer, err := c.etcds.Version(c.etcd.Minor + 1)
		if err != nil {
			return err
		}
		return restartWith(ctx, newer, c.members[:count])
	}}
}

// midDowngrade enables a downgrade, and restarts some voters with the previous minor version.
func midDowngrade(d *dice) fault {
	d.plan.versions = downgrading
	count := 1 + d.IntN(d.plan.voters-1)
	return fault{name: "downgraded up to " + memberName(count-1), stage: upgrades, cause: func(ctx context.Context, c *cluster) (err error) {
		if c.etcd, err = c.etcds.Version(c.etcd.Minor - 1); err != nil {
			return err
		}
		target := fmt.Sprintf("3.%d.0", c.etcd.Minor)
		for _, m := range c.members {
			err := m.insist(ctx, func(ctx context.Context, conn *grpc.ClientConn) error {
				if s, err := status(ctx, conn); err != nil || s.StorageVersion == target {
					return err
				}
				// This is refused if an earlier attempt has worked.
				_, err := pb.NewMaintenanceClient(conn).Downgrade(ctx, &pb.DowngradeRequest{Action: pb.DowngradeRequest_ENABLE, Version: target})
				return errors.Join(fmt.Errorf("the data of %s isn't ready for %s", m.name, target), err)
			})
			if err != nil {
				return err
			}
		}
		return restartWith(ctx, c.etcd, c.members[:count])
	}}
}

// restartWith restarts one member after the other with another etcd.
func restartWith(ctx context.Context, etcd lab.Etcd, members []*member) error {
	for _, m := range members {
		m.etcd = etcd
		if err := m.restart(ctx); err != nil {
			return err
		}
		if err := m.insist(ctx, m.serves); err != nil {
			return fmt.Errorf("wait for %s: %w", m.name, err)
		}
	}
	return nil
}
