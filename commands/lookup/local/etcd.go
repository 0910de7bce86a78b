package local

import (
	"context"
	"errors"
	"io/fs"
	"net/netip"
	"slices"

	"etcdops/commands/control"
	"etcdops/commands/platform"
	"etcdops/discover/prose"
	"etcdops/proxy/ports"
)

// MemberFiles returns the files that describe a member on this machine. They may be left over.
func (m *Machine) MemberFiles() []*platform.Etcd {
	return slices.DeleteFunc(platform.Find(m.Root), func(file *platform.Etcd) bool { return !file.IsMember() })
}

// startHint returns the hint for a proxy that isn't running: the usual one, unless that proxy could take the port of
// this machine's etcd.
func (m *Machine) startHint(ctx context.Context, usual prose.Text) prose.Text {
	mayBeMember := func(file *platform.Etcd) bool {
		return (file.IsMember() && !file.IsEmpty()) || (file.Platform != nil && errors.Is(file.Err, fs.ErrPermission))
	}
	var hint prose.Text
	switch {
	case slices.ContainsFunc(platform.Find(m.Root), mayBeMember):
		hint = "etcd may run on this machine: see its cluster with `sudo etcdops members`, and settings for a proxy beside it with `sudo etcdops proxy discover`"
	case m.ServiceFoundPortTaken(), m.MemberHasDefaultPort(ctx):
		hint = "if a member has the proxy's port, see its cluster with `etcdops members --endpoints URL`; a proxy needs other --listen-client-urls"
	default:
		return usual
	}
	if m.HasService() {
		hint = serviceLog + "; " + hint
	}
	return hint
}

// MemberHasDefaultPort reports whether an etcd member listens at 127.0.0.1:2379.
func (m *Machine) MemberHasDefaultPort(ctx context.Context) bool {
	return m.Root != "" && len(ports.HeldByMember(ctx, netip.MustParseAddrPort("127.0.0.1:2379"), nil)) > 0
}

// ServiceFoundPortTaken reports whether the packaged service has found a member at its port.
func (m *Machine) ServiceFoundPortTaken() bool {
	record, _ := control.ReadMemberPorts(m.ServiceDataDir)
	return m.ServiceDataDir != "" && len(record) > 0
}
