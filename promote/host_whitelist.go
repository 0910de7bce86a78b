package promote

import (
	"net"
	"os"
	"slices"
	"strings"

	"etcdops/discover/member"
)

// A web page can point its own name at 127.0.0.1, and then read whatever answers there (DNS rebinding). The proxy refuses
// such a page by its Origin. etcd can only refuse it by the Host, and only does that without TLS.

// hostWhitelistFlag is etcd's setting for the names by which HTTP clients may reach it.
const hostWhitelistFlag = "host-whitelist"

const hostsFile = "/etc/hosts"

// maxLoopbackNames keeps the list within the size of a variable. An /etc/hosts that blocks advertisements maps thousands of
// names to loopback, after the machine's own.
const maxLoopbackNames = 200

// ChecksHost reports whether the member gets a --host-whitelist that isn't the operator's.
func (p *Promoter) ChecksHost(plan *Plan) bool {
	return p.MemberSettings(plan)[hostWhitelistFlag] != p.givenSettings(plan)[hostWhitelistFlag]
}

// hostWhitelist returns the names by which this machine's clients may reach a member with these settings. It returns ""
// unless all URLs without TLS are on loopback, because other machines and a socket's clients may use any name.
func (p *Promoter) hostWhitelist(plan *Plan, settings map[string]string) string {
	listen := without(p.ListenURLs(plan), p.ForbiddenURLs(plan))
	plain := slices.DeleteFunc(listen, func(raw string) bool { return IsSecure(raw) && Port(raw) != "" })
	isLoopback := len(plain) > 0 && !slices.ContainsFunc(plain, func(raw string) bool { return scope(raw) != thisMachine })
	if len(plan.LoopbackNames) == 0 || !isLoopback {
		return ""
	}

	names := slices.Clone(plan.LoopbackNames)
	for _, raw := range slices.Concat(plain, p.ClientURLs, plan.AdvertiseClientURLs, plan.PeerURLs, splitList(settings["cors"])) {
		if host := Host(raw); host != "" {
			names = member.AppendNew(names, host)
		}
	}
	return strings.Join(names, ",") + "," // the empty name is for health checks without a Host, which no browser sends
}

// loopbackNames returns the names and addresses that lead to loopback without DNS, beginning with localhost. etcd compares
// them exactly, and some clients send a name in lower case.
func loopbackNames(file string) []string {
	names := []string{"localhost", "127.0.0.1", "::1", "0.0.0.0"}
	text, _ := os.ReadFile(file) // without the file, there are no aliases
	for line := range strings.Lines(string(text)) {
		entry, _, _ := strings.Cut(line, "#")
		fields := splitList(entry)
		if len(fields) == 0 || !net.ParseIP(fields[0]).IsLoopback() || len(names) >= maxLoopbackNames {
			continue
		}
		for _, name := range fields {
			names = member.AppendNew(names, name, strings.ToLower(name))
		}
	}
	return names[:min(len(names), maxLoopbackNames)]
}
