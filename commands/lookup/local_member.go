package lookup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"net/url"
	"path/filepath"
	"slices"
	"strconv"

	"etcdops/commands/console"
	"etcdops/commands/control"
	"etcdops/commands/platform"
	"etcdops/discover/health"
	"etcdops/discover/member"
	"etcdops/discover/prose"
	"etcdops/promote"
	"etcdops/promote/etcd"
	"etcdops/proxy/policy"
	"etcdops/proxy/ports"
)

// Blocker is a proxy that has the port of a member.
type Blocker struct {
	Name string // see Agent.Describe
	Stop string // the command that stops it for good; "" if this user can't see whether that is safe
}

// memberFiles returns the files that describe a member on this machine. They may be left over.
func (m *Machine) memberFiles() []*platform.Etcd {
	return slices.DeleteFunc(platform.Find(m.Root), func(file *platform.Etcd) bool { return !file.IsMember() })
}

func metricsURLs(files []*platform.Etcd) (urls []string) {
	for _, file := range files {
		urls = append(urls, file.MetricsURLs()...)
	}
	return urls
}

// addLocal adds what is known about this machine. files may describe its member.
func (f Finder) addLocal(ctx context.Context, answer *Members, files []*platform.Etcd) {
	members := answer.Evidence.Members
	answer.LacksEtcdctl = f.LacksEtcdctl
	answer.TakenName = takenName(ctx, files, members)
	if hasMoved(ctx, answer.Own, members) {
		answer.NewPeerURLs = answer.Own.PeerURLs
	}
	installed := f.memberFiles()
	addPlatform(answer, installed)
	markForced(members, slices.Concat(files, installed))
	if where := platform.ForcedByUnit(f.Root); where != "" { // a unit may not say which member it starts
		for _, here := range answer.Here(ctx) {
			if m := members.ByID(here.ID); m != nil {
				m.ForcedBy = cmp.Or(m.ForcedBy, where)
			}
		}
	}

	for _, file := range files {
		for _, m := range members {
			isRunByAgent := m.Promoting || (answer.Own != nil && answer.Own.ID == m.ID)
			if !isRunByAgent && file.Is(memberOf(&m)) {
				f.addFileMember(ctx, answer, file, &m)
				return
			}
		}
	}
}

// addPlatform sets the platform that has installed one of the members on this machine. That also works if auth hides the
// member list, or if the operator has named a copy of the platform's file.
func addPlatform(answer *Members, installed []*platform.Etcd) {
	for _, m := range answer.Evidence.Members {
		isIt := func(file *platform.Etcd) bool { return file.Is(memberOf(&m)) || (m.ID == 0 && file.IsAt(m.ClientURLs)) }
		if n := slices.IndexFunc(installed, isIt); n >= 0 && answer.Own == nil && !m.Promoting {
			answer.Platform = installed[n].Platform
			answer.EtcdConfig = cmp.Or(installed[n].ConfigFile, answer.EtcdConfig)
		}
	}
}

// markForced sets ForcedBy from each file that describes a member, because any of them may be the one that it starts with.
func markForced(members health.Rows, files []*platform.Etcd) {
	for n := range members {
		for _, file := range files {
			if m := &members[n]; m.ForcedBy == "" && file.Is(memberOf(m)) {
				m.ForcedBy = file.ForcedBy()
			}
		}
	}
}

// addFileMember adds what a file, and this machine, show about the member that the file describes.
func (f Finder) addFileMember(ctx context.Context, answer *Members, file *platform.Etcd, m *health.Row) {
	answer.fileID = m.ID
	answer.Platform = cmp.Or(file.Platform, answer.Platform)
	answer.IsFileHere = file.Platform != nil
	if len(answer.Evidence.Members) == 1 && m.Serves {
		answer.NewPeerURLs = NewPeerURLs(ctx, file, m.PeerURLs)
	}
	if m.Problem == health.Stopped && !m.Runs() {
		answer.WrongOwner = file.WrongOwner()
	}
	if !m.Runs() && isRecovering(file) {
		answer.Recovering = m.Name
	}

	// A proxy at the member's port keeps it from starting or, if the member shares its ports, takes its clients.
	if (m.Status == member.Unreachable && !m.Runs()) || file.SharesPorts() {
		answer.Blocker = f.blockerOf(ctx, file)
	}
	if answer.Blocker != nil {
		answer.PortTaken = m.ID
	}
}

// takenName returns the name in the file of a member that was only added at this machine's address, if another member
// has that name. Such a file describes both members, because its initial-cluster has the name twice.
func takenName(ctx context.Context, files []*platform.Etcd, members health.Rows) string {
	added := members.Where((*health.Row).IsOnlyAdded)
	for _, file := range files {
		isAddedHere := func(m health.Row) bool { return file.Is(memberOf(&m)) && IsHere(ctx, m.PeerURLs) }
		hasItsName := func(m health.Row) bool { return m.Name == file.Name() }
		if slices.ContainsFunc(added, isAddedHere) && slices.ContainsFunc(members.Without(added...), hasItsName) {
			return file.Name()
		}
	}
	return ""
}

// hasMoved reports whether a promoted member serves alone, and this machine has the address of the member's own peer
// URL, but not that of the peer URL in the member list. Its etcd couldn't start with the listed URL.
func hasMoved(ctx context.Context, own *health.Own, members health.Rows) bool {
	isAlone := own != nil && !own.Silent && len(members) == 1 && members[0].ID == own.ID && members[0].Serves
	return isAlone && !member.SamePeerURLs(own.PeerURLs, members[0].PeerURLs) && IsHere(ctx, own.PeerURLs) && !IsHere(ctx, members[0].PeerURLs)
}

// NewPeerURLs returns the peer URLs in a member's file, if etcd listens there and not at the URLs in the member list.
// Otherwise, it returns nil: etcd only reads the file's URLs at its first start, so they may be the outdated ones.
func NewPeerURLs(ctx context.Context, file *platform.Etcd, listed []string) []string {
	own, listeners := member.PeerURLSet(file.AdvertisedPeerURLs()), file.ListenPeerURLs()
	own = slices.DeleteFunc(own, func(u string) bool { return member.IsDefaultURL(u) || !reachesListener(ctx, listeners, []string{u}) })
	if len(own) == 0 || reachesListener(ctx, listeners, listed) {
		return nil
	}
	return own
}

// isRecovering reports whether "member recover" holds its lock on the data of a file's member: see storage.Paths.Lock.
func isRecovering(file *platform.Etcd) bool {
	return file.DataDir() != "" && etcd.LockHolder(filepath.Join(file.DataDir(), filepath.Dir(etcd.Database))) != 0
}

func memberOf(row *health.Row) member.Member {
	return member.Member{ID: row.ID, Name: row.Name, PeerURLs: row.PeerURLs, ClientURLs: row.ClientURLs, IsElsewhere: row.IsElsewhere}
}

// blockerOf returns the proxy that listens at a member's address, or nil.
func (f Finder) blockerOf(ctx context.Context, file *platform.Etcd) *Blocker {
	if file.IsEmpty() {
		return nil
	}
	for _, r := range f.search(ctx).proxies {
		if !collide(ctx, r.ListenClientURLs, file.ListenURLs()) {
			continue
		}

		b := &Blocker{Name: (&Agent{Registration: r.Registration}).Describe(ctx)}
		if r.Forbidden {
			return b
		}
		if state, err := r.Client().State(ctx); err != nil || state.Phase != promote.PhaseProxy {
			continue // the agent may run that member itself
		}
		b.Stop = "kill " + strconv.Itoa(r.PID)
		if r.Unit != "" {
			b.Stop = console.Quote("systemctl", "disable", "--now", r.Unit)
		}
		return b
	}
	return nil
}

// collide reports whether two programs can't both listen at their URLs.
func collide(ctx context.Context, a, b []string) bool {
	return reachesListener(ctx, a, b) || reachesListener(ctx, b, a)
}

// reachesListener reports whether a connection to one of the URLs reaches one of the listeners.
func reachesListener(ctx context.Context, listeners, urls []string) bool {
	var parsed []url.URL
	for _, raw := range listeners {
		if u, err := url.Parse(raw); err == nil {
			parsed = append(parsed, *u)
		}
	}
	return slices.ContainsFunc(urls, policy.IsOwnURL(ctx, parsed))
}

// withBlocker adds a cause to the error for a cluster that doesn't answer: a recovery is running, or a proxy has a
// member's port. Without a member list, it is unknown whether that member is still needed.
func (f Finder) withBlocker(ctx context.Context, err error, files []*platform.Etcd) error {
	for _, file := range files {
		if isRecovering(file) {
			return console.Fail(console.ExitNoCluster, fmt.Errorf("a recovery is running in %s; %w", file.DataDir(), err), "keep the members of that cluster off until the recovery has ended")
		}
		if b := f.blockerOf(ctx, file); b != nil && b.Stop != "" {
			text := prose.F("%s has the port of the etcd in %s, which can't start meanwhile; %s", b.Name, file.Path, prose.OfError(err))
			return console.Fail(console.ExitNoCluster, &prose.Error{Text: text, Err: err},
				prose.F("if that member should run, stop the proxy: `%s`; then start etcd. Otherwise, %s", b.Stop, console.Hint(err)))
		}
	}
	return err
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
	case m.serviceFoundPortTaken(), m.memberHasDefaultPort(ctx):
		hint = "if a member has the proxy's port, see its cluster with `etcdops members --endpoints URL`; a proxy needs other --listen-client-urls"
	default:
		return usual
	}
	if m.hasService() {
		hint = serviceLog + "; " + hint
	}
	return hint
}

// memberHasDefaultPort reports whether an etcd member listens at 127.0.0.1:2379.
func (m *Machine) memberHasDefaultPort(ctx context.Context) bool {
	return m.Root != "" && len(ports.HeldByMember(ctx, netip.MustParseAddrPort("127.0.0.1:2379"), nil)) > 0
}

// serviceFoundPortTaken reports whether the packaged service has found a member at its port.
func (m *Machine) serviceFoundPortTaken() bool {
	record, _ := control.ReadMemberPorts(m.ServiceDataDir)
	return m.ServiceDataDir != "" && len(record) > 0
}

// IsHere reports whether one of the URLs has an address of this machine.
func IsHere(ctx context.Context, urls []string) bool {
	return slices.ContainsFunc(urls, func(raw string) bool {
		u, err := url.Parse(raw)
		return err == nil && reachesListener(ctx, []string{"http://0.0.0.0:" + u.Port()}, []string{raw})
	})
}
