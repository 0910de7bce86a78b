package preflight

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"etcdops/discover/health"
	"etcdops/discover/prose"
	"etcdops/discover/quote"
	"etcdops/promote"
	"etcdops/promote/cluster"
	"etcdops/promote/etcd"
)

// update checks new settings for this machine's member. They may be for an address that the machine
// doesn't have yet, and the cluster may be down, so it only checks what would keep etcd from working.
func (c *check) update(ctx context.Context) error {
	var binary etcd.Binary
	var noEtcd error
	if c.request.Etcd != "" {
		binary, noEtcd = etcd.Find(ctx, c.request.Etcd)
	}
	if len(c.request.AdvertiseClientURLs) > 0 {
		c.request.Hosts, c.badNames = c.promoter.LookUpHosts(ctx, c.request, c.promoter.MemberURLs())
	}
	c.request.PeerAddresses = promote.FindPeerAddresses(ctx, c.request, c.promoter.MemberURLs())

	plan, id, err := c.promoter.Updated(c.request, binary)
	if err != nil {
		return err
	}
	c.MemberID = id
	if c.request.Name != "" && c.request.Name != plan.Name {
		c.refuse("leave out the name", "this machine is member %s, not %s", plan.Name, c.request.Name)
	}
	c.setPlan(plan)
	if noEtcd != nil {
		c.refuse(etcd.FindHint(noEtcd, prose.F("check the path with: `ls -l %s`", quote.Shell(c.request.Etcd))), "%v", noEtcd)
		return nil
	}

	c.flags(ctx)
	c.withoutSharing(ctx)
	if stored, _, err := c.promoter.Updated(promote.Request{}, binary); err == nil {
		c.Unchanged = stored.EtcdPath() == plan.EtcdPath() && slices.Equal(c.promoter.Variables(stored, "").Set, c.promoter.Variables(plan, "").Set)
	}
	c.survivesReboot(binary.Path, "copy it to /usr/local/bin, for example")
	c.noteNextStart(ctx)

	before := c.promoter.State().Plan
	for _, raw := range plan.AdvertiseClientURLs {
		if old := promote.Host(cmp.Or(before.PeerURLs...)); promote.Host(raw) == old && promote.Host(cmp.Or(plan.PeerURLs...)) != old {
			c.note("the client URL still has the old address: see --advertise-client-urls")
		}
	}

	if c.promoter.Follower == nil {
		c.nextVersion(ctx, before.Program())
		c.updateStopped()
		return nil
	}

	c.halves = c.promoter.Follower.Last().Others
	c.judge(ctx, c.promoter.Follower.Last().Members, health.DepthLinks)
	c.nextVersion(ctx, before.Program())
	isOwn := func(m health.Row) bool { return m.ID == id || m.ID == 0 }
	if etcd.HasFlag(c.request.EtcdFlags, quotaFlag) {
		c.quota(slices.DeleteFunc(c.healthy(), isOwn))
	}

	c.members = slices.DeleteFunc(c.members, isOwn)
	if len(c.request.PeerURLs)+len(c.request.AdvertiseClientURLs) > 0 {
		c.urls()
	}
	if len(c.request.PeerURLs)+len(c.request.ListenPeerURLs) > 0 {
		c.loopback(ctx)
	}

	p := &Proposal{Request: c.request}
	c.missingForClients(p, plan, handshake{})
	c.missingForPeers(p, plan, handshake{})
	if len(p.needs) > 0 {
		c.propose(p)
	} else {
		c.openness(requiring(before, c.Plan.OthersRequireCertificates)) // a guess about the others is no fault of this update
		c.certificatesTurnedOn(before)
	}
	c.serverCertificate()
	c.peerCertificate()
	return nil
}

// noteNextStart warns if etcd wouldn't start with the new settings. It doesn't refuse, because a script may create a
// missing file before that start.
func (c *check) noteNextStart(ctx context.Context) {
	variables := c.promoter.Variables(c.Plan, cluster.InitialCluster(nil, c.Plan.Name, c.Plan.PeerURLs))
	err := c.Plan.Program().CheckSettings(ctx, c.promoter.Environ, variables.Set, c.settings)
	switch isStopped := c.promoter.Follower == nil; {
	case err == nil:
	case isStopped:
		c.note("unless the service's own settings change this, etcd won't start: %v", err)
	default:
		c.note("fix this before the restart, or etcd won't start: %v", err)
	}
}

// updateStopped checks what is possible while the service isn't running, and its own settings are unknown.
func (c *check) updateStopped() {
	c.Unit = ""
	c.urls()
	for _, flag := range etcd.SplitFlags(c.request.EtcdFlags) {
		if _, err := os.Stat(flag.Value); strings.HasSuffix(flag.Name, "-file") && filepath.IsAbs(flag.Value) && errors.Is(err, fs.ErrNotExist) {
			c.unreadable(flag.Name, err)
		}
	}
	for flag, urls := range map[string][]string{"cert-file": c.Plan.AdvertiseClientURLs, "peer-cert-file": c.Plan.PeerURLs} {
		if chain := readChain(c.settings[flag]); len(chain) > 0 && wrongName(chain[0], urls) != "" {
			c.refuse("get a certificate that also covers this name", "%s isn't valid for %s%s", c.file(flag), wrongName(chain[0], urls), namesOf(chain[0]))
		}
	}
}
