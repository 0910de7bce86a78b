//go:build linux

package main

import (
	"context"
	"crypto/tls"
	"fmt"
	"path/filepath"
	"strings"

	"etcdops/scripts/testkit/certs"
)

// serveTLS makes a member or a proxy use the certificate that makeCerts creates.
const serveTLS = " --cert-file server.pem --key-file server-key.pem"

// tlsLimits returns limits as multiples of the figures of direct TLS clients: for the requests per
// second of clients that speak http or https to the proxy, and for etcd's CPU time.
func tlsLimits(httpRate, httpsRate, cpu float64) []limit {
	return []limit{
		{metric: throughput, atLeast: httpRate, of: "direct"},
		{metric: etcdCPU, atMost: cpu, of: "direct"},
		{variant: overTLS, metric: throughput, atLeast: httpsRate, of: "direct"},
		{variant: overTLS, metric: etcdCPU, atMost: cpu, of: "direct"},
	}
}

// The flags of a member that speaks https, and of its proxy.
const (
	memberTLS   = "--listen-client-urls https://HOST:2379 --advertise-client-urls https://HOST:2379" + serveTLS
	trustMember = " --cacert ca.pem"
)

// runTLS is like run, but the member speaks https. Clients speak http to one proxy, and https to
// another.
func (load rate) runTLS(ctx context.Context, l *lab, r *result) error {
	variants, err := l.startMembers(ctx, 1, "etcdops etcd", memberTLS)
	if err != nil {
		return err
	}
	proxies := []string{ours, overTLS}
	if l.programs[before] != "" {
		proxies = []string{before, ours}
	}
	for _, name := range proxies {
		clients, command := *variants[0], commands[name]
		if name == overTLS {
			command = strings.NewReplacer("http:", "https:", "NAME", "tls").Replace(commands[ours]) + serveTLS
		} else {
			clients.tls = nil
		}
		v, err := l.startProxy(ctx, &clients, name, command+trustMember)
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		variants = append(variants, v)
	}
	return r.turns(ctx, variants, load.measure)
}

// makeCerts creates a CA and a certificate for the members' hosts. It returns the clients'
// configuration.
func (l *lab) makeCerts(hosts []string) (*tls.Config, error) {
	if err := certs.Make(l.dir, hosts...); err != nil {
		return nil, err
	}
	config, err := certs.Client(filepath.Join(l.dir, "ca.pem"), "", "")
	if err != nil {
		return nil, err
	}
	config.ServerName = hosts[0] // so that proxies can use the same certificate
	return config, nil
}
