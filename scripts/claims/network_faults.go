//go:build linux

package main

import (
	"context"
	"fmt"
)

// linksBlocked blocks all peer traffic between two members.
func linksBlocked(d *dice) fault { return separated(d, oneOf(d, dropped, rejected)) }

// newLinksRefused changes nothing until one of two members has to connect again.
func newLinksRefused(d *dice) fault { return separated(d, refusedIfNew) }

func separated(d *dice, how block) fault {
	one, other := d.pair()
	name := fmt.Sprintf("links %s-%s %s", memberName(min(one, other)), memberName(max(one, other)), how.name)
	return fault{name: name, stage: firewalls, cause: func(ctx context.Context, c *cluster) error {
		return how.separate(ctx, c.members[one], c.members[other])
	}}
}

// linkBlockedOneWay blocks only the connections that one member opens to another.
func linkBlockedOneWay(d *dice) fault {
	how := oneOf(d, dropped, rejected)
	from, to := d.pair()
	name := fmt.Sprintf("links from %s to %s %s", memberName(from), memberName(to), how.name)
	return fault{name: name, stage: firewalls, cause: func(ctx context.Context, c *cluster) error {
		return how.apply(ctx, c.members[from].machine, c.members[to].machine, peerPort)
	}}
}

// isolated blocks all peer traffic of a member. Clients still reach it.
func isolated(d *dice) fault {
	how, i := oneOf(d, dropped, rejected), d.victim(false)
	return fault{name: "all links of " + memberName(i) + " " + how.name, stage: firewalls, cause: func(ctx context.Context, c *cluster) error {
		c.members[i].broken = true
		return how.isolate(ctx, c, c.members[i])
	}}
}

// clientPortClosed hides a working member from the tool.
func clientPortClosed(d *dice) fault {
	how, i := oneOf(d, dropped, rejected), d.victim(false)
	name := fmt.Sprintf("tool to client port of %s %s", memberName(i), how.name)
	return fault{name: name, stage: firewalls, cause: func(ctx context.Context, c *cluster) error {
		m := c.members[i]
		m.broken, m.clientHidden = true, true
		return how.apply(ctx, c.asker, m.machine, clientPort)
	}}
}

// peerPortsClosed lets only members reach the peer ports, so the tool can't see their certificates.
func peerPortsClosed(d *dice) fault {
	how := oneOf(d, dropped, rejected)
	return fault{name: "tool to peer ports " + how.name, stage: firewalls, cause: func(ctx context.Context, c *cluster) error {
		for _, m := range c.members {
			m.peerHidden = true
			if err := how.apply(ctx, c.asker, m.machine, peerPort); err != nil {
				return err
			}
		}
		return nil
	}}
}
