package lookup

import (
	"context"
	"slices"

	"etcdops/commands/config"
	"etcdops/commands/console"
	"etcdops/discover"
	"etcdops/discover/health"
	"etcdops/discover/member"
	"etcdops/discover/prose"
)

// CheckStock returns an error if a stock etcd has answered on this machine, but the target was named by a URL that may
// lead to another one. Both would advertise localhost, and have the same IDs: see member.IsStock.
func (t *Target) CheckStock(ctx context.Context, members health.Rows) error {
	isLocalStock := len(members) == 1 && member.IsStock(memberOf(&members[0])) && member.OnlyLocal(members[0].AnsweredAt)
	if !isLocalStock || t.reason == byPlatform { // a platform's file is about this machine's etcd
		return nil
	}

	m := members[0]
	own := addressesOf(ctx, slices.Concat([]string{m.AnsweredAt}, m.ClientURLs, m.PeerURLs))
	named, err := t.namedOtherThan(ctx, own)
	if err != nil {
		return err
	}
	for _, url := range named {
		if !t.finder.isProxyFor(ctx, url, own) {
			return console.UsageError(
				prose.F("for this machine's, use `%s`; for another one, use --endpoints with its own client URL", console.Quote("--endpoints", m.AnsweredAt)),
				"can't tell the etcd behind %s from the one at %s: all etcds with the default peer URL have the same IDs", url, m.AnsweredAt)
		}
	}
	return nil
}

// isProxyFor reports whether a URL leads to a proxy on this machine whose sources only name these addresses.
func (f Finder) isProxyFor(ctx context.Context, url string, addresses []string) bool {
	return slices.ContainsFunc(f.search(ctx).proxies, func(p foundAgent) bool {
		if !p.Ask(ctx) || p.Forbidden || !reachesListener(ctx, p.ListenClientURLs, []string{url}) {
			return false
		}
		a := f.Quiet().agentOf(candidate{agent: p.Registration})
		others, err := a.target(a.asker(ctx, new(config.Config))).namedOtherThan(ctx, addresses)
		return err == nil && len(others) == 0
	})
}

// namedOtherThan returns the URLs in the target's sources that lead to none of these addresses: see addressesOf.
func (t *Target) namedOtherThan(ctx context.Context, addresses []string) (urls []string, _ error) {
	found, err := t.Discover(ctx)
	if err != nil {
		return nil, err
	}
	for _, source := range found.Resolution.Sources {
		// The other sources count even if they weren't used, because the saved list only has the advertised URLs.
		isUnusedSavedList := source.Name == discover.SourceClusterFile && source.State != discover.SourceUsed
		if source.Name != discover.SourceDefault && !isUnusedSavedList {
			urls = append(urls, source.URLs...)
		}
	}
	return slices.DeleteFunc(urls, func(url string) bool { return overlap(addressesOf(ctx, []string{url}), addresses) }), nil
}
