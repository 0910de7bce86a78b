package ask

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"

	"etcdops/commands/console"
	"etcdops/commands/lookup/local"
	"etcdops/commands/platform"
	"etcdops/discover/health"
	"etcdops/discover/member"
	"etcdops/discover/prose"
	"etcdops/promote"
	"etcdops/promote/etcd"
)

// Blocker is a proxy that has the port of a member.
type Blocker struct {
	Name string // see local.Agent.Describe
	Stop string // the command that stops it for good; "" if this user can't see whether that is safe
}

func metricsURLs(files []*platform.Etcd) (urls []string) {
	for _, file := range files {
		urls = append(urls, file.MetricsURLs()...)
	}
	return urls
}

// addLocal adds what is known about this machine. files may describe its member.
func (c Command) addLocal(ctx context.Context, answer *Members, files []*platform.Etcd) {
	members := answer.Evidence.Members
	answer.LacksEtcdctl = c.LacksEtcdctl
	answer.TakenName = takenName(ctx, files, members)
	if own := answer.Own; own != nil && !own.Silent {
		markMoved(ctx, members.ByID(own.ID), own.PeerURLs)
	}
	installed := c.MemberFiles()
	addPlatform(answer, installed)
	markForced(members, slices.Concat(files, installed))
	if where := platform.ForcedByUnit(c.Root); where != "" { // a unit may not say which member it starts
		for _, here := range answer.Here(ctx) {
			if m := members.ByID(here.ID); m != nil {
				m.ForcedBy = cmp.Or(m.ForcedBy, where)
			}
		}
	}

	for _, file := range files {
		for n, m := range members {
			isRunByAgent := m.Promoting || (answer.Own != nil && answer.Own.ID == m.ID)
			switch {
			case isRunByAgent:
			case file.Is(memberOf(&m)):
				c.addFileMember(ctx, answer, file, &members[n])
				return
			case hasDataOf(file, &m, answer.ClusterID):
				markMoved(ctx, &members[n], NewPeerURLs(ctx, file, m.PeerURLs))
			}
		}
	}
}

// hasDataOf reports whether a file has a member's name, and that member's log. It may be an old copy of both.
func hasDataOf(file *platform.Etcd, m *health.Row, cluster member.ClusterID) bool {
	if file.Name() != m.Name || !file.HasData() {
		return false
	}
	id, of, err := etcd.ReadIDs(file.DataDir(), file.WALDir())
	return err == nil && id == m.ID && of == cluster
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
func (c Command) addFileMember(ctx context.Context, answer *Members, file *platform.Etcd, m *health.Row) {
	answer.fileID = m.ID
	answer.Platform = cmp.Or(file.Platform, answer.Platform)
	answer.IsFileHere = file.Platform != nil
	if !m.Runs() {
		answer.WhyNoStart = file.WhyNoStart()
	} else if !m.Serves { // etcd keeps running when its address is removed
		m.LostAddress = file.LostAddress()
	}
	if own := NewPeerURLs(ctx, file, m.PeerURLs); len(answer.Evidence.Members) == 1 && m.Serves { // no link shows a mistake
		m.NewPeerURLs = own
	} else {
		markMoved(ctx, m, own)
	}
	if !m.Runs() && isRecovering(file) {
		answer.Recovering = m.Name
	}

	// A proxy at the member's port keeps it from starting or, if the member shares its ports, takes its clients.
	if (m.Status == member.Unreachable && !m.Runs()) || file.SharesPorts() {
		answer.Blocker = c.blockerOf(ctx, file)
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
		isAddedHere := func(m health.Row) bool { return file.Is(memberOf(&m)) && local.IsHere(ctx, m.PeerURLs) }
		hasItsName := func(m health.Row) bool { return m.Name == file.Name() }
		if slices.ContainsFunc(added, isAddedHere) && slices.ContainsFunc(members.Without(added...), hasItsName) {
			return file.Name()
		}
	}
	return ""
}

// markMoved sets a member's NewPeerURLs to own, if this machine has their address and not the listed one, and the member
// doesn't answer on another machine. m may be nil.
func markMoved(ctx context.Context, m *health.Row, own []string) {
	if m == nil || member.SamePeerURLs(own, m.PeerURLs) || !local.IsHere(ctx, own) || local.IsHere(ctx, m.PeerURLs) {
		return
	}
	if !m.Answers() || local.IsHere(ctx, []string{m.AnsweredAt}) {
		m.NewPeerURLs = own
	}
}

// NewPeerURLs returns the peer URLs in a member's file, if etcd listens there and not at the URLs in the member list.
// Otherwise, it returns nil: etcd only reads the file's URLs at its first start, so they may be the outdated ones.
func NewPeerURLs(ctx context.Context, file *platform.Etcd, listed []string) []string {
	own, listeners := member.PeerURLSet(file.AdvertisedPeerURLs()), file.ListenPeerURLs()
	own = slices.DeleteFunc(own, func(u string) bool {
		return member.SamePeerURLs([]string{u}, listed) || member.IsDefaultURL(u) || !local.ReachesListener(ctx, listeners, []string{u})
	})
	if len(own) == 0 || local.ReachesListener(ctx, listeners, listed) {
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
func (c Command) blockerOf(ctx context.Context, file *platform.Etcd) *Blocker {
	if file.IsEmpty() {
		return nil
	}
	for _, r := range c.Search(ctx).Proxies() {
		if !collide(ctx, r.ListenClientURLs, file.ListenURLs()) {
			continue
		}

		b := &Blocker{Name: r.Describe(ctx)}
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
	return local.ReachesListener(ctx, a, b) || local.ReachesListener(ctx, b, a)
}

// withBlocker adds a cause to the error for a cluster that doesn't answer: a recovery is running, or a proxy has a
// member's port. Without a member list, it is unknown whether that member is still needed.
func (c Command) withBlocker(ctx context.Context, err error, files []*platform.Etcd) error {
	for _, file := range files {
		if isRecovering(file) {
			return console.Fail(console.ExitNoCluster, fmt.Errorf("a recovery is running in %s; %w", file.DataDir(), err), "keep the members of that cluster off until the recovery has ended")
		}
		if b := c.blockerOf(ctx, file); b != nil && b.Stop != "" {
			text := prose.F("%s has the port of the etcd in %s, which can't start meanwhile; %s", b.Name, file.Path, prose.OfError(err))
			return console.Fail(console.ExitNoCluster, &prose.Error{Text: text, Err: err},
				prose.F("if that member should run, stop the proxy: `%s`; then start etcd. Otherwise, %s", b.Stop, console.Hint(err)))
		}
	}
	return err
}
