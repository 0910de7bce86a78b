package promote

import (
	"cmp"
	"context"
	"maps"
	"reflect"
	"slices"
	"strings"

	"etcdops/discover/health"
	"etcdops/discover/member"
	"etcdops/discover/prose"
	"etcdops/promote/etcd"
)

// A member's settings have three origins. The first one that has a value counts:
//
//  1. a setting of the service that has changed since the promotion or the last update
//  2. the plan in the journal: the URLs, the name, and the flags after --
//  3. the other settings of the service, and then those that were inherited from the other members
//
// The IDs of the member and the cluster are those in the member's log, because a restore changes them.

const (
	peerURLsFlag, listenPeerURLsFlag     = "initial-advertise-peer-urls", "listen-peer-urls"
	clientURLsFlag, listenClientURLsFlag = "advertise-client-urls", "listen-client-urls"
)

// overrides returns the settings for which a request has a value.
func (r *Request) overrides() map[string]string {
	values := etcd.FlagValues(r.EtcdFlags)
	for name, list := range map[string][]string{
		"name": {r.Name}, peerURLsFlag: r.PeerURLs, listenPeerURLsFlag: r.ListenPeerURLs, clientURLsFlag: r.AdvertiseClientURLs,
	} {
		if text := strings.Join(list, ","); text != "" {
			values[name] = text
		}
	}
	return values
}

// recordService returns the plan with the service's current values in ServiceSettings, so that later changes
// can be noticed. Values that are already recorded stay. A plan from an earlier release has no recorded values.
func (p *Promoter) recordService(plan Plan) Plan {
	if len(p.ClientURLs) == 0 { // the service isn't running, so its next start records the values
		return plan
	}
	service := map[string]string{listenClientURLsFlag: strings.Join(p.ClientURLs, ",")}
	for name := range plan.overrides() {
		service[name] = p.Settings[name]
	}
	maps.Copy(service, plan.ServiceSettings)
	plan.ServiceSettings = service
	return plan
}

// apply returns the plan with the values of a request. A flag with an empty value is removed. URLs that were
// derived from other URLs change with them.
func (p Plan) apply(r Request) Plan {
	if p.ListenPeerURLsFrom == fromName {
		p.ListenPeerURLs, p.ListenPeerURLsFrom = listenURLs(p.PeerURLs), ""
	}
	before := p.Request
	p.Name = cmp.Or(r.Name, p.Name)

	if len(r.PeerURLs) > 0 {
		p.PeerURLs = r.PeerURLs
		if slices.Equal(p.ListenPeerURLs, listenURLs(before.PeerURLs)) {
			p.ListenPeerURLs = listenURLs(p.PeerURLs)
		}
	}
	if len(r.ListenPeerURLs) > 0 {
		p.ListenPeerURLs, p.ListenPeerURLsFrom = r.ListenPeerURLs, originOf(r.ListenPeerURLs)
	}
	if len(r.AdvertiseClientURLs) > 0 {
		p.AdvertiseClientURLs = r.AdvertiseClientURLs
	}

	p.Hosts = p.Hosts.with(r.Hosts)
	if !reflect.DeepEqual(p.Request, before) {
		p.MoreClientURLs = moreClientURLs(splitList(p.ServiceSettings[listenClientURLsFlag]), &p)
	}

	p.Inherited = maps.Clone(p.Inherited)
	for _, flag := range etcd.SplitFlags(r.EtcdFlags) {
		delete(p.Inherited, flag.Name)
		p.EtcdFlags = etcd.WithoutFlag(p.EtcdFlags, flag.Name)
		if flag.Value != "" {
			p.EtcdFlags = append(p.EtcdFlags, flag.Words...)
		}
	}
	return p
}

// effectivePlan returns the plan that the member is started with, given the stored plan and the current addresses of
// its host names.
func (p *Promoter) effectivePlan(plan Plan, hosts Hosts) Plan {
	plan.DataDir = p.DataDir // it may have been moved
	if walDir := p.Settings["wal-dir"]; walDir != plan.WALDir && etcd.FindLog(p.DataDir, walDir) == nil {
		plan.WALDir = walDir
	}

	plan.Hosts = hosts.with(plan.Hosts) // earlier releases stored no hosts, which is no reason to derive other URLs
	changed := Request{Hosts: hosts}
	for name := range plan.overrides() {
		switch value := p.Settings[name]; {
		case value == "" || value == plan.ServiceSettings[name]:
			// The service's setting is unset or unchanged, so the plan's value counts.
		case name == "name":
			changed.Name = value
		case name == peerURLsFlag:
			changed.PeerURLs = splitList(value)
		case name == listenPeerURLsFlag:
			changed.ListenPeerURLs = splitList(value)
		case name == clientURLsFlag:
			changed.AdvertiseClientURLs = splitList(value)
		default:
			plan.EtcdFlags = etcd.WithoutFlag(plan.EtcdFlags, name)
		}
	}
	listened := splitList(plan.ServiceSettings[listenClientURLsFlag])
	plan = plan.apply(changed)
	if len(listened) == 0 || slices.Equal(listened, p.ClientURLs) {
		return plan
	}

	// The service's client URLs have changed, so the URLs that were derived from them must follow.
	old := plan.AdvertiseClientURLs
	if wereTheProxys, areGone := len(without(old, listened)) == 0, len(without(old, p.ClientURLs)) > 0; wereTheProxys && areGone {
		now := slices.DeleteFunc(without(p.ClientURLs, p.HTTPURLs(&plan)), func(raw string) bool { return scope(raw) < scope(old[0]) })
		if len(now) > 0 {
			plan.AdvertiseClientURLs = now
		}
	}
	plan.MoreClientURLs = moreClientURLs(p.ClientURLs, &plan)
	return plan
}

// restrict returns the plan with what this start has found out about who may connect to the member.
func (p *Promoter) restrict(plan Plan, peerAddresses []string) Plan {
	plan.PeerAddresses = peerAddresses
	arePeerAddressesKnown := len(peerAddresses) > 0 || !slices.ContainsFunc(plan.PeerURLs, hasName)
	if plan.AvoidsWildcard && arePeerAddressesKnown && len(p.ClientURLs) > 0 { // the machine's addresses may have changed
		plan.MoreClientURLs = moreClientURLs(p.ClientURLs, &plan)
	}
	if len(plan.LoopbackNames) > 0 {
		plan.LoopbackNames = loopbackNames(hostsFile)
	}
	return p.narrowPeerURLs(p.withAccess(plan))
}

// readChanges applies to the journal what has changed since it was written. Resume stores the result.
func (p *Promoter) readChanges() {
	j := p.journal
	if j.MemberID == 0 {
		j.Plan = p.restrict(j.stored, p.peerAddresses)
		return
	}
	j.Plan = p.restrict(p.effectivePlan(p.recordService(j.stored), p.hosts), p.peerAddresses)
	if phase := j.phase(); phase.IsMember() || phase == PhaseLeaving {
		if id, cluster, err := etcd.ReadIDs(p.DataDir, j.Plan.WALDir); err == nil {
			j.MemberID, j.Plan.ClusterID = id, cluster
		}
	}
}

// refreshBinary finds out which etcd a member runs now: a package may have replaced the file, or the service may
// name another one. If the stored program doesn't work, the error comes later, when etcd is started.
func (p *Promoter) refreshBinary(ctx context.Context) error {
	if !p.Phase().IsMember() {
		return nil
	}
	plan := &p.journal.Plan
	if p.Etcd != "" && p.Etcd != plan.ServiceEtcd {
		binary, err := etcd.Find(ctx, p.Etcd)
		if err == nil {
			p.locked(func() { plan.Etcd, plan.ServiceEtcd, plan.Binary = p.Etcd, p.Etcd, binary })
		}
		return err
	}
	if binary, err := etcd.Find(ctx, plan.EtcdPath()); err == nil {
		p.locked(func() { plan.Binary.Version = binary.Version })
	}
	if p.DataVersion != nil && p.Etcd == "" {
		p.replaceOldBinary(ctx, plan)
	}
	return nil
}

// replaceOldBinary switches to the etcd in PATH if it is new enough for the data and the stored program isn't. Up to
// 0.5.0, "member start" always ran the etcd in PATH, which may have upgraded the data without a trace in the journal.
func (p *Promoter) replaceOldBinary(ctx context.Context, plan *Plan) {
	needed := health.MinorOf(p.DataVersion())
	if health.MinorOf(plan.Binary.Version) >= needed {
		return
	}
	if binary, err := etcd.Find(ctx, ""); err == nil && health.MinorOf(binary.Version) >= needed {
		p.Logger.Warn("the stored etcd is too old for the data; using the one in PATH", "path", binary.Path, "before", plan.EtcdPath())
		p.locked(func() { plan.Etcd, plan.Binary = binary.Path, binary })
	}
}

// storeChanges stores what readChanges and refreshBinary have found. The process must hold the directory's lock.
func (p *Promoter) storeChanges() {
	j := p.journal
	plan := p.recordService(j.stored)
	plan.Etcd, plan.ServiceEtcd, plan.Binary = j.Plan.Etcd, j.Plan.ServiceEtcd, j.Plan.Binary
	plan.OthersRequireCertificates = othersRequire(plan.OthersRequireCertificates, p.survey)
	if plan.ClusterID != j.Plan.ClusterID {
		p.Logger.Info("the member's data was restored", "cluster_id", j.Plan.ClusterID, "member_id", j.MemberID)
		plan.ClusterID = j.Plan.ClusterID
	}
	if reflect.DeepEqual(plan, j.stored) {
		return
	}
	var err error
	p.locked(func() { err = j.store(plan) })
	if err != nil {
		p.Logger.Warn("journal not updated", "error", err)
	}
}

// logOverrides logs each setting of the service that the member doesn't get, and each one that overrides the plan.
func (p *Promoter) logOverrides() {
	plan, stored := &p.journal.Plan, p.journal.stored.overrides()
	used := plan.overrides()
	used["wal-dir"] = plan.WALDir
	for _, name := range slices.Sorted(maps.Keys(p.Settings)) {
		value, hint := p.Settings[name], prose.Text("")
		switch other, isOverridden := used[name]; {
		case value == "": // the service doesn't have this setting
		case name == "wal-dir" && other != value:
			hint = "stop the service, and move the member's log there"
		case isOverridden && other != value && name != "name": // --name also names the data directory
			hint = prose.F("the member has %s; to change that: `etcdops proxy promote --update`", other)
		case name == "proxy" && value == "readonly":
			hint = "a member accepts writes; to run a proxy again: `etcdops proxy demote`"
		case name == "force-new-cluster" && value != "false":
			hint = ForceNewClusterHint
		case name == "socket-reuse-address" && value != "false":
			hint = "remove it: etcd gets --socket-reuse-port, to share its ports with the proxy"
		case stored[name] != "" && stored[name] != value && name != "name":
			p.Logger.Info("setting has changed, and overrides the promotion's", "setting", "--"+name, "value", value, "before", stored[name])
		}
		if hint != "" {
			p.Logger.Warn("setting has no effect on the member", "setting", "--"+name, "value", value, "hint", hint)
		}
	}
}

// Updated returns the plan with which the member would start after Update.
func (p *Promoter) Updated(r Request, binary etcd.Binary) (*Plan, member.MemberID, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	plan, err := p.updated(r, binary)
	if err != nil {
		return nil, 0, err
	}
	if r.PeerAddresses == nil {
		r.PeerAddresses = p.peerAddresses
	}
	return new(p.restrict(p.effectivePlan(plan, p.hosts.with(r.Hosts)), r.PeerAddresses)), p.journal.MemberID, nil
}

// Update stores other settings for the member's next start. binary is only used if the request names an
// etcd. The process must hold the directory's lock.
func (p *Promoter) Update(r Request, binary etcd.Binary) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	plan, err := p.updated(r, binary)
	if err != nil {
		return err
	}
	return p.journal.store(plan)
}

func (p *Promoter) updated(r Request, binary etcd.Binary) (Plan, error) {
	if phase := p.journal.phase(); !phase.IsMember() {
		return Plan{}, &PhaseError{phase}
	} else if p.last.Running {
		return Plan{}, ErrRunning
	} else if p.Agent != nil && !p.isStopped && (p.ctx == nil || p.ctx.Err() != nil) {
		return Plan{}, ErrNotOpen
	}

	stored := etcd.FlagValues(p.journal.stored.EtcdFlags)
	for name, value := range etcd.FlagValues(r.EtcdFlags) {
		if value+stored[name]+p.journal.stored.Inherited[name] == "" {
			return Plan{}, &NoFlagError{name}
		}
	}

	r.Name = ""
	plan := p.recordService(p.journal.stored).apply(r)
	if r.Etcd != "" {
		plan.Etcd, plan.Binary = r.Etcd, binary
	}
	plan.ServiceSettings = maps.Clone(plan.ServiceSettings)
	for name := range r.overrides() { // these values are newer than the service's
		delete(plan.ServiceSettings, name)
	}
	return p.recordService(plan), nil
}
