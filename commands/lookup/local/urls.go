package local

import (
	"context"
	"fmt"
	"net"
	"net/url"
	"path/filepath"
	"slices"

	"etcdops/discover/member"
	"etcdops/proxy/policy"
)

// DialURL returns the URL at which this process reaches a listener of the process pid.
func DialURL(listener string, pid int, isAutoTLS bool) string {
	u, err := url.Parse(listener)
	if err != nil {
		return listener
	}
	network, address := member.Address(u)
	switch {
	case network == "unix" && !filepath.IsAbs(address):
		return fmt.Sprintf("%s:///proc/%d/cwd/%s", u.Scheme, pid, address)
	case net.ParseIP(u.Hostname()).IsUnspecified() && !isAutoTLS: // only the auto-TLS certificate names 0.0.0.0
		return u.Scheme + "://127.0.0.1:" + u.Port()
	}
	return listener
}

// IsHere reports whether one of the URLs has an address of this machine.
func IsHere(ctx context.Context, urls []string) bool {
	return slices.ContainsFunc(urls, func(raw string) bool {
		u, err := url.Parse(raw)
		return err == nil && ReachesListener(ctx, []string{"http://0.0.0.0:" + u.Port()}, []string{raw})
	})
}

// ReachesListener reports whether a connection to one of the URLs reaches one of the listeners.
func ReachesListener(ctx context.Context, listeners, urls []string) bool {
	var parsed []url.URL
	for _, raw := range listeners {
		if u, err := url.Parse(raw); err == nil {
			parsed = append(parsed, *u)
		}
	}
	return slices.ContainsFunc(urls, policy.IsOwnURL(ctx, parsed))
}
