package preflight

import (
	"context"

	"etcdops/discover/prose"
	"etcdops/promote"
	"etcdops/promote/etcd"
)

// Restart returns the reasons why a member's etcd would refuse its settings, or the other members its certificate.
// It needs no agent, and sends no requests.
func Restart(ctx context.Context, p *promote.Promoter) []Refusal {
	state := p.State()
	c := &check{promoter: p}
	c.setPlan(state.Plan)
	c.listenerFiles("", p.ListenURLs(c.Plan))
	c.revocationList(etcd.ForClients, p.ListenURLs(c.Plan))
	c.listenerFiles("peer-", c.Plan.ListenPeerURLs)
	if hasHTTPS(c.Plan.ListenPeerURLs) {
		c.peerCertificate()
	}
	c.flags(ctx) // a newer etcd may lack one
	if err := c.Plan.Program().CheckSettings(ctx, p.Environ, state.Variables.Set, c.settings); err != nil {
		c.refuse("correct that value in the service's settings; `etcdops etcd --help` describes the formats", "etcd refuses a setting: %v", err)
	}
	return c.Refusals
}

// listenerFiles checks that etcd has the TLS files for these URLs. prefix is that of their flags.
func (c *check) listenerFiles(prefix string, urls []string) {
	if !hasHTTPS(urls) {
		return
	}
	cert, key := prefix+"cert-file", prefix+"key-file"
	if c.settings[cert] == "" && !etcd.IsOn(c.settings[prefix+"auto-tls"]) {
		c.refuse(prose.F("add --%s and --%s", cert, key), "the member has an https URL, but no --%s", cert)
	}
	c.loadPair(cert, key)
	c.loadCA(prefix + "trusted-ca-file")
}
