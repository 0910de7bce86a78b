//go:build linux

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"

	"etcdops/commands/memberrecover"
	"etcdops/discover/health"
	"etcdops/promote/recovery"
	"etcdops/scripts/claims/lab"
)

// This file has the steps that need a spare machine or a page of the help.

// replace promotes a proxy in the place of each member.
func (f *follower) replace(ctx context.Context, p *page, ids []string) error {
	etcd, err := f.cluster.etcdFor(p)
	if err != nil {
		return err
	}
	for _, id := range ids {
		if _, err := f.cluster.promoteSpare(ctx, etcd, id); err != nil {
			return err
		}
	}
	return nil
}

// grow promotes one more proxy.
func (f *follower) grow(ctx context.Context, p *page) error {
	f.note(string(health.Grow), nil)
	f.seen[p.state()] = true
	return f.replace(ctx, p, []string{""})
}

// etcdFor returns the etcd for a new member: the one whose minor version is the cluster's. docs/reference/changes.md
// has an exception, in which it is the next one: all members that are left run that.
func (c *cluster) etcdFor(p *page) (lab.Etcd, error) {
	var running []int
	minor := 0
	for _, r := range p.Members {
		if r.Version != "" {
			running, minor = append(running, minorOf(r.Version)), max(minor, minorOf(r.ClusterVersion))
		}
	}
	if minor == 0 {
		return c.etcd, nil
	}
	return c.etcds.Version(max(minor, slices.Min(running)))
}

// minorOf returns 5 for "3.5.21", and 0 for "".
func minorOf(version string) int { return health.MinorOf(version) % 1000 }

// promoteSpare starts a proxy on a new machine, and promotes it as docs/promote.md says. replaced is the
// value of --replace, or "".
func (c *cluster) promoteSpare(ctx context.Context, etcd lab.Etcd, replaced string) (*member, error) {
	var endpoints []string
	for _, other := range c.where(func(m *member) bool { return m.up() && !m.alone }) {
		endpoints = append(endpoints, other.clientURL())
	}
	m, err := c.newMember(ctx, false)
	if err != nil {
		return nil, err
	}
	if err := m.mountDisk(); err != nil {
		return nil, err
	}
	own := c.toolOn(m)
	m.etcd = etcd
	m.proxy = slices.Concat([]string{own.path, "proxy", "start", "--open-to=local", "--endpoints=" + strings.Join(endpoints, ",")}, own.target, clientFiles)
	if err := m.start(ctx); err != nil {
		return nil, err
	}
	if err := own.waitForProxy(ctx); err != nil {
		return nil, fmt.Errorf("start a proxy for %s: %w", m.name, err)
	}
	args := []string{"promote", m.name, "--yes", "--initial-advertise-peer-urls=" + m.peerURL(), "--advertise-client-urls=" + m.clientURL()}
	if replaced != "" {
		args = append(args, "--replace="+replaced)
	}
	own.target = slices.Concat(own.target, []string{own.etcdFlag(etcd), "--", "--unsafe-no-fsync"}, m.tlsFlags())
	a, err := own.run(ctx, args...)
	switch {
	case err != nil:
		return nil, err
	case a.exitCode != 0:
		return nil, refusal("promote "+m.name, a)
	}
	return m, nil
}

// mountDisk makes the data directory a tmpfs. A promotion needs free space, and ramfs reports none.
func (m *member) mountDisk() error {
	if err := os.Mkdir(m.dataDir(), 0o700); err != nil {
		return err
	}
	m.hasDisk = true
	return syscall.Mount("claims", m.dataDir(), "tmpfs", 0, "mode=700")
}

// toolOn returns the tool on the machine of a member that is or was a proxy.
func (c *cluster) toolOn(m *member) *tool {
	return &tool{path: c.tool.path, cluster: c, machine: m.Machine, target: []string{"--data-dir=" + m.dataDir()}, log: c.tool.log}
}

// recoverFrom does what "etcdops help no-quorum" says, up to the promotions. named is the survivor, or empty.
func (f *follower) recoverFrom(ctx context.Context, p *page, named []*member) (err error) {
	survivors := slices.DeleteFunc(f.cluster.listed(p.Members), func(m *member) bool { return m.lost })
	// The help begins with: if they run but can't be reached, fix the network.
	for _, m := range survivors {
		if changed, err := openClientPort(ctx, m, p); changed || err != nil {
			f.way.taken[len(f.way.taken)-1] = "help no-quorum: reach " + m.name
			delete(f.seen, p.state())
			return err
		}
	}
	var chosen *member
	if len(named) > 0 {
		chosen = named[0]
	} else if chosen, err = newestSurvivor(ctx, survivors); err != nil {
		return err
	}
	if chosen.lost || chosen.learner || chosen.unstarted {
		return failure{deadEnd, chosen.name + " can't be recovered from"}
	}
	for _, m := range survivors {
		if m != chosen {
			m.stop(syscall.SIGTERM)
			m.lost = true
		}
	}
	if _, err := chosen.recover(ctx, "--yes"); err != nil {
		return err
	}
	f.writer.warned()
	f.recovered = true
	if !chosen.process.Running() {
		if err := chosen.start(ctx); err != nil {
			return err
		}
	}
	chosen.servesWithin(ctx, recoveryTimeout)
	return nil
}

// newestSurvivor stops the survivors, and returns the voter whose dry run shows the newest log.
func newestSurvivor(ctx context.Context, survivors []*member) (newest *member, err error) {
	for _, m := range survivors {
		m.stop(syscall.SIGTERM)
	}
	var highest []uint64
	for _, m := range survivors {
		if m.learner || m.unstarted {
			continue
		}
		if err := m.SetPower(ctx, true); err != nil {
			return nil, err
		}
		plan, err := m.recover(ctx, "--dry-run")
		if err != nil {
			return nil, err
		}
		if last := []uint64{plan.LastTerm, plan.LastIndex}; slices.Compare(last, highest) > 0 {
			newest, highest = m, last
		}
	}
	if newest == nil {
		return nil, errors.New("no voter has its data")
	}
	return newest, nil
}

// recover runs "member recover" on the member's machine. Unless the member was promoted, it stops it first, and
// names its etcd. During an upgrade, it follows the hint to name the older one.
func (m *member) recover(ctx context.Context, mode string) (*recovery.Plan, error) {
	own := m.cluster.toolOn(m)
	if m.proxy != nil {
		result, err := own.recover(ctx, mode)
		return result.Plan, err
	}
	m.stop(syscall.SIGTERM)
	result, err := own.recover(ctx, mode, own.etcdFlag(m.etcd))
	if result.Refusal == nil || result.Refusal.Code != recovery.WrongVersion {
		return result.Plan, err
	}
	older, err := m.cluster.etcds.Version(minorOf(result.Plan.Version + ".0"))
	if err == nil {
		result, err = own.recover(ctx, mode, own.etcdFlag(older))
	}
	return result.Plan, err
}

func (t *tool) recover(ctx context.Context, flags ...string) (result memberrecover.Result, err error) {
	ctx, cancel := context.WithTimeout(ctx, pasteTimeout)
	defer cancel()
	line := slices.Concat([]string{t.path, "member", "recover", "--output=json"}, flags, t.target)
	a, err := t.execute(ctx, t.machine, lab.Command(ctx, t.cluster.dir, line), "etcdops "+strings.Join(line[1:], " "))
	if err != nil {
		return result, err
	}
	if err = json.Unmarshal([]byte(a.stdout), &result); a.exitCode != 0 {
		err = refusal("member recover", a)
	}
	return result, err
}

// etcdFlag returns the flag that selects an etcd.
func (t *tool) etcdFlag(etcd lab.Etcd) string {
	if etcd.Command[0] == t.path {
		return "--etcd=embedded"
	}
	return "--etcd=" + etcd.Command[0]
}

// chooseHalf does what "etcdops help split" says, up to the promotions. It keeps the original half.
func (f *follower) chooseHalf(ctx context.Context, p *page) error {
	for _, m := range f.cluster.where(func(m *member) bool { return m.alone }) {
		m.stop(syscall.SIGTERM)
		m.lost = true
	}
	f.writer.warned()
	if f.tool.proxy == nil {
		return nil
	}
	a, err := f.tool.run(ctx, "accept-cluster", p.ClusterID)
	if err == nil && a.exitCode != 0 {
		return refusal("accept-cluster", a)
	}
	return err
}
