package preflight

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"go.etcd.io/etcd/api/v3/version"

	"etcdops/discover/health"
	"etcdops/discover/member"
	"etcdops/discover/prose"
	"etcdops/discover/remote"
	"etcdops/promote/etcd"
)

// upgradeFix is the first release of etcd 3.5 that repairs what earlier ones forget: that a learner has
// become a voter. Without that, etcd 3.6 doesn't start (etcd-io/etcd#19557 and #20793).
const upgradeFix = "3.5.26"

// minor is a version without its patch level, as health.MinorOf returns it; 0 = unknown.
type minor int

func minorOf(version string) minor { return minor(health.MinorOf(version)) }

func (m minor) String() string { return fmt.Sprintf("%d.%d", int(m)/1000, int(m)%1000) }

// versions describes the versions of some members.
type versions struct {
	all            []string // sorted, and without duplicates
	oldest, newest minor
	cluster        minor // the version whose features the cluster uses now
}

func versionsOf(members health.Rows) (v versions) {
	for _, m := range members {
		if one := minorOf(m.Version); one != 0 {
			if v.oldest == 0 || one < v.oldest {
				v.oldest = one
			}
			v.all, v.newest, v.cluster = append(v.all, m.Version), max(v.newest, one), max(v.cluster, minorOf(m.ClusterVersion))
		}
	}
	if v.cluster == 0 { // only HTTP reveals the cluster's version
		v.cluster = v.oldest
	}
	slices.Sort(v.all)
	v.all = slices.Compact(v.all)
	return v
}

// joinable returns the oldest and the newest version that can join these members. etcd accepts the cluster's
// version and the next one. But the leader raises the cluster's version to that of the oldest member, within
// seconds after an older one was removed (decideClusterVersion in server/etcdserver/version/monitor.go).
func (v versions) joinable() (from, to minor) {
	from = max(v.cluster, v.oldest)
	return from, max(from, v.cluster+1)
}

// staying returns the members that the cluster has when the new one joins.
func (c *check) staying() health.Rows {
	return c.members.Where(func(m *health.Row) bool { return !c.Plan.Old.IsLost() || m.ID != c.Plan.Old.ID })
}

// version checks that there is an etcd for the new member, and that it can join the cluster.
func (c *check) version() {
	binary, theirs := c.Plan.Binary, versionsOf(c.staying())
	ours, isKnown := minorOf(binary.Version), theirs.cluster != 0
	from, to := theirs.joinable()
	fits := from <= ours && ours <= to

	hint := theirs.hint()
	isWrongPath := c.noEtcd != nil && c.request.Etcd != ""
	needsOtherEtcd := !isWrongPath && !fits
	if p := c.proposal(); p != nil && !p.AddOnly && needsOtherEtcd && theirs.suitsEmbedded() {
		p.Etcd = etcd.Embedded
		c.Refusals[0].Message += "; it also needs etcd " + etcd.Minor(version.Version) + ", such as the built-in one"
		return
	}

	running := strings.Join(theirs.all, " and ")
	switch {
	case c.Plan.AddOnly:
		if theirs.newest > theirs.cluster {
			c.note("start an etcd %s: no other version can join now", theirs.advised())
		}
	case c.noEtcd != nil:
		c.refuse(etcd.FindHint(c.noEtcd, hint), "%v", c.noEtcd)
	case isKnown && !fits && ours == theirs.cluster:
		c.refuse(hint, "the members that stay run etcd %s, so the cluster's version will rise to %s, but %s is etcd %s", running, from, binary.Path, binary.Version)
	case isKnown && !fits:
		c.refuse(hint, "the cluster runs etcd %s, but %s is etcd %s", running, binary.Path, binary.Version)
	case isKnown && ours > theirs.newest:
		c.note("this begins an upgrade from etcd %s to %s; to stay at %s, use --etcd PATH", from, ours, from)
	}

	if !c.Plan.AddOnly {
		theirs.all = append(theirs.all, binary.Version)
		c.noteTooNew()
	}
	c.noteUpgrade(theirs.all)
}

// advisable returns the versions that can join, apart from one that would begin an upgrade.
func (v versions) advisable() (from, to minor) {
	from, to = v.joinable()
	return from, max(from, min(to, v.newest))
}

// advised returns the advisable versions in words.
func (v versions) advised() string {
	from, to := v.advisable()
	if from == to {
		return from.String()
	}
	return from.String() + " or " + to.String()
}

func (v versions) suitsEmbedded() bool {
	from, to := v.advisable()
	return from <= minorOf(version.Version) && minorOf(version.Version) <= to
}

// hint says which etcd to choose for a new member.
func (v versions) hint() prose.Text {
	other := prose.F("use --etcd PATH with an etcd %s", v.advised())
	switch {
	case v.cluster == 0:
		return prose.F("add --etcd PATH, or --etcd embedded for the built-in etcd %s", version.Version)
	case v.suitsEmbedded():
		return prose.F("add --etcd embedded for the built-in etcd %s, or %s", version.Version, other)
	}
	return prose.F("%s; the built-in one is etcd %s", other, version.Version)
}

// downgrade refuses while a downgrade is enabled. Then etcd lets no version join, not even the downgrade's target
// (allowedVersionRange in server/etcdserver/cluster_util.go). Cancelling the downgrade changes no member, and the
// cluster's version stays low while one member runs the older etcd.
func (c *check) downgrade(ctx context.Context) {
	members := c.healthy()
	if len(members) == 0 || !c.isDowngrading(ctx, members) {
		return
	}
	theirs, asked := versionsOf(c.staying()), slices.MaxFunc(members, byVersion)
	hint := prose.F("cancel it, using etcdctl 3.6 or later: `%s`", c.etcdctl().Command(health.Rows{asked}, []string{"downgrade", "cancel"}))
	if etcd.Minor(asked.Version) == "3.5" {
		hint += "; etcd 3.5 reports a time-out even if that worked"
	}
	if theirs.oldest > theirs.cluster {
		hint += prose.F("; then promote with an etcd %s, and enable the downgrade again", theirs.oldest)
	} else {
		hint += prose.F("; then promote with an etcd %s, and downgrade any members that are left", theirs.cluster)
	}
	c.refuse(hint, "a downgrade is enabled, and etcd lets no member join during one")
}

func byVersion(a, b health.Row) int { return int(minorOf(a.Version) - minorOf(b.Version)) }

// isDowngrading asks at a peer URL, as the new member will. Without a peer certificate, it falls back to
// a member's status, which has the answer from etcd 3.6 on.
func (c *check) isDowngrading(ctx context.Context, members health.Rows) bool {
	m := slices.MaxFunc(members, byVersion)
	if conf, err := etcd.PeerTLS(c.settings); err == nil {
		for _, raw := range m.PeerURLs {
			asking, cancel := context.WithTimeout(ctx, askTimeout)
			answer, err := remote.Dialer{TLS: conf}.Get(asking, raw, "/downgrade/enabled")
			cancel()
			if err == nil && answer.Status == http.StatusOK {
				return string(answer.Body) == "true"
			}
		}
	}
	return m.Downgrading
}

// nextVersion checks that another etcd can take over from the old one: it needs the cluster's version, or the next one.
func (c *check) nextVersion(ctx context.Context, old etcd.Binary) {
	if c.request.Etcd == "" {
		return
	}
	theirs := versionsOf(c.members)
	if theirs.cluster == 0 {
		if now, err := etcd.Find(ctx, old.Path); err == nil && old.Args == nil { // the file may have been replaced
			old = now
		}
		theirs = versionsOf(health.Rows{{Version: old.Version}})
	}
	c.noteTooNew()
	binary := c.Plan.Binary
	switch ours := minorOf(binary.Version); {
	case ours > theirs.cluster+1 || ours < theirs.newest-1:
		c.refuse(prose.F("use an etcd %s; upgrade by one minor version at a time", theirs.newest),
			"the cluster's version is %s, but %s is etcd %s", theirs.cluster, binary.Path, binary.Version)
	case ours < theirs.cluster:
		c.note("an older etcd only starts after: `etcdops etcdctl downgrade enable %s`", ours)
	case ours > theirs.cluster:
		c.noteUpgrade(theirs.all)
	}
}

// noteTooNew adds a note if the member's etcd is newer than the built-in one. It doesn't refuse, because such an etcd
// probably works.
func (c *check) noteTooNew() {
	if ours, newest := minorOf(c.Plan.Binary.Version), minorOf(version.Version); ours > newest {
		c.note("etcd %s is newer than this etcdops supports (up to %s); it isn't tested, and `etcdops member recover` needs a later etcdops", ours, newest)
	}
}

// noteUpgrade adds a note if one of the versions is before upgradeFix.
func (c *check) noteUpgrade(versions []string) {
	for _, one := range versions {
		if member.IsVersionIn(one, "3.5", upgradeFix) {
			c.note("etcd %s can't be upgraded directly to 3.6 after a promotion: upgrade all members to %s or later first", one, upgradeFix)
			return
		}
	}
}
