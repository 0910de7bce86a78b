//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
)

const emptyFirewall = "table ip faults { chain input { type filter hook input priority 0; }; }"

// block is a way to block connections.
type block struct {
	name string // as in "links m1-m2 dropped"
	rule string // the end of a rule for nft
}

var (
	dropped = block{"dropped", "drop"}
	// rejected lets resets pass, because the firewall at the other end sends them.
	rejected = block{"rejected", "tcp flags & rst == 0 reject with tcp reset"}
	// refusedIfNew works like a firewall that accepts established connections.
	refusedIfNew = block{"refused if new", "tcp flags & (syn | ack) == syn reject with tcp reset"}
)

// apply blocks the connections that a machine opens, or has opened, to a port of another one.
func (b block) apply(ctx context.Context, from, to *machine, port int) error {
	const rule = "add rule ip faults input ip saddr %s tcp %s %d %s"
	return errors.Join(
		to.configure(ctx, fmt.Sprintf(rule, from.address, "dport", port, b.rule), "nft", "-f", "-"),
		from.configure(ctx, fmt.Sprintf(rule, to.address, "sport", port, b.rule), "nft", "-f", "-"))
}

// separate blocks the peer connections between two members, whichever opens them.
func (b block) separate(ctx context.Context, one, other *member) error {
	return errors.Join(b.apply(ctx, one.machine, other.machine, peerPort), b.apply(ctx, other.machine, one.machine, peerPort))
}

// isolate blocks the peer connections between a member and all others.
func (b block) isolate(ctx context.Context, c *cluster, m *member) error {
	for _, other := range c.members {
		if other == m {
			continue
		}
		if err := b.separate(ctx, m, other); err != nil {
			return err
		}
	}
	return nil
}
