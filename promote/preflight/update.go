package preflight

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"etcdops/discover"
	"etcdops/promote/etcd"
)

// update checks other settings for this machine's member. They may be for an address that the machine
// doesn't have yet, and the cluster may be down, so it only checks what would keep etcd from working.
func (c *check) update(ctx context.Context) error {
	var binary etcd.Binary
	var noEtcd error
	if c.request.Etcd != "" {
		binary, noEtcd = etcd.Find(ctx, c.request.Etcd)
	}
	plan, id, err := c.promoter.Updated(c.request, binary)
	if err != nil {
		return err
	}
	if c.MemberID = id; c.request.Name != "" && c.request.Name != plan.Name {
		c.refuse("leave out the name", "this machine is member %s, not %s", plan.Name, c.request.Name)
	}
	if c.setPlan(plan); noEtcd != nil {
		c.refuse("check the path, or use --etcd embedded for the etcd that is built into etcdops", "%v", noEtcd)
		return nil
	}
	if err := plan.Program().CheckFlags(ctx, plan.EtcdFlags); err != nil {
		c.refuse("correct the flag, or remove it with: -- --NAME=; for another etcd, add --etcd PATH", "etcd wouldn't start: %v", err)
	}
	c.flags()
	c.survivesReboot(binary.Path, "copy it to /usr/local/bin, for example")
	if c.promoter.Follower == nil {
		c.updateStopped()
		return nil
	}
	c.inspect(ctx, c.promoter.Follower.Last().Members)
	isOwn := func(m discover.MemberStatus) bool { return m.ID == id || m.ID == 0 }
	if etcd.HasFlag(c.request.EtcdFlags, quotaFlag) {
		c.quota(ctx, slices.DeleteFunc(c.healthy(), isOwn))
	}
	c.members = slices.DeleteFunc(c.members, isOwn)
	if len(c.request.PeerURLs)+len(c.request.AdvertiseClientURLs) > 0 {
		c.urls()
	}
	p := &Proposal{Request: c.request}
	c.missingForClients(p, plan, handshake{})
	if c.missingForPeers(p, handshake{}); len(p.needs) > 0 {
		c.propose(p)
	}
	c.serverCertificate()
	c.peerCertificate()
	return nil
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
}
