package preflight

import (
	"context"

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
	c.permanent(binary.Path, "copy it to /usr/local/bin, for example")
	if c.promoter.Follower == nil { // the service isn't running, so its own settings are unknown
		c.Unit = ""
		return nil
	}
	c.inspect(ctx, c.promoter.Follower.Last().Members)
	c.fitsDatabase()
	c.serverCertificate()
	c.peerCertificate()
	return nil
}
