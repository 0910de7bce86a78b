package recovery

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/dustin/go-humanize/english"
	"go.etcd.io/etcd/api/v3/version"

	"etcdops/discover/health"
	"etcdops/discover/health/plan"
	"etcdops/discover/prose"
	"etcdops/promote/etcd"
)

// Code says why a recovery is refused. docs/reference/json.md explains the values.
type Code string

// The codes.
const (
	EtcdRuns     Code = "etcd_runs"
	Locked       Code = "locked"
	NoLog        Code = "no_log"
	HasLog       Code = "has_log"
	Damaged      Code = "damaged"
	NotMember    Code = "not_member"
	HasQuorum    Code = "has_quorum"
	VoterRuns    Code = "voter_runs"
	NoEtcd       Code = "no_etcd"
	WrongVersion Code = "wrong_version"
	NoSpace      Code = "no_space"
	NoSettings   Code = "no_settings"
)

// RefusedError means that a recovery isn't safe, or can't work. Nothing was changed.
type RefusedError struct {
	Code Code `json:"code"`
	prose.Problem
	Newest string `json:"newest,omitempty"` // the member with the newest data, if it is known; only for VoterRuns
}

func refuse(code Code, hint prose.Text, format string, args ...any) *RefusedError {
	return &RefusedError{Code: code, Problem: prose.Problem{Message: fmt.Sprintf(format, args...), Hint: hint}}
}

// checkVoters refuses while the cluster has a quorum, or while another voter or a learner that may have newer data is
// running. A learner never forgets its last leader, so it proves no quorum.
func checkVoters(own health.Row, others health.Rows) error {
	if v := health.Judge(health.Evidence{Members: append(health.Rows{own}, others...)}); v.HasQuorum() {
		serving := v.Members.Voters().Serving()
		return refuse(HasQuorum, "see what to do with: `etcdops members`", "the cluster has a quorum: %s %s requests",
			serving.Names("and"), english.PluralWord(len(serving), "serves", "serve"))
	}

	voters := runningVoters(own, others)
	running := slices.Concat(voters, plan.LearnersAhead(others, append(health.Rows{own}, voters...)))
	if len(running) == 0 {
		return nil
	}

	names := running.Names("and")
	e := refuse(VoterRuns, "", "etcd still runs on %s, and ", names)
	switch newest := plan.Newest(append(health.Rows{own}, running...)); {
	case newest == nil:
		e.Message += "it is unknown who has the newest data"
		e.Hint = "stop all members, and compare their data: see `etcdops help no-quorum`"
	case newest.ID == own.ID:
		e.Newest, e.Hint = own.Name, prose.F("stop etcd on %s, and run this command again", names)
	default:
		e.Newest, e.Hint = newest.Name, prose.F("stop the other members, and run this command on %s", newest.Name)
	}
	if e.Newest != "" {
		e.Message += fmt.Sprintf("%s has the newest data", e.Newest)
	}

	if own.Role == health.RoleVoter && len(voters) > 0 && 2*(len(voters)+1) > len(others.Voters())+1 {
		e.Hint = prose.F("if %s runs and reaches %s, they have a quorum without a recovery; otherwise, %s", own.Name, voters.Names("and"), e.Hint)
	}
	return explainUnasked(running, e)
}

// doubt adds to the hint that only the settings have a running member's address. Another cluster's etcd may run there.
func (e *RefusedError) doubt(m *health.Row) {
	e.Hint = prose.F("only initial-cluster names %s at %s, so correct that list if the etcd there isn't a member; %s", m.Name, m.PeerURLs[0], e.Hint)
}

func runningVoters(own health.Row, others health.Rows) health.Rows {
	return others.Voters().Where(func(m *health.Row) bool { return m.Runs() || holdsClientPort(m, &own) })
}

// explainUnasked returns e, with other words if one of the running members may be a proxy.
func explainUnasked(running health.Rows, e *RefusedError) *RefusedError {
	if unasked := running.Where(func(m *health.Row) bool { return !m.Runs() && m.Problem != health.Hangs }); len(unasked) > 0 {
		e.Message = fmt.Sprintf("etcd or a proxy runs on %s, but can't be asked: %s", unasked.Names("and"), unasked[0].Reason)
		e.Hint = "add --cacert, --cert and --key; if that is a proxy, you can stop it instead"
	}
	return e
}

// holdsClientPort reports whether a process accepts connections at a member's client URL, but can't be asked. At a URL
// that members share, such as localhost, that says nothing about this member. etcd opens its peer port first, so
// if that port is closed, a silent process is another program, such as a proxy that waits for a member.
func holdsClientPort(m, own *health.Row) bool {
	isShared := slices.ContainsFunc(m.ClientURLs, func(url string) bool { return slices.Contains(own.ClientURLs, url) })
	if isShared || m.OtherClusterID != 0 {
		return false
	}
	return (m.Problem == health.Hangs && !m.PeerClosed) || m.Problem == health.OurCertificate || m.Problem == health.ItsCertificate
}

// oldestVersion is the oldest etcd whose files this package knows. The newest is the built-in etcd.
const oldestVersion = "3.4"

// checkVersion refuses an etcd whose minor version differs from the data's, which may be "": an older etcd misreads
// the data, and a newer one upgrades it. But during an upgrade, the member's own etcd may be one version ahead of its
// cluster.
func checkVersion(data string, binary etcd.Binary, isOwn bool) error {
	minor := health.MinorOf
	has, wants := minor(binary.Version), minor(data)
	switch {
	case data == "" && !isOwn && has <= minor(oldestVersion):
		return refuse(WrongVersion, etcdHint(data), "%s is etcd %s, but the data is from a later version", binary.Path, binary.Version)
	case data != "" && has != wants && (!isOwn || has != wants+1):
		return refuse(WrongVersion, etcdHint(data), "%s is etcd %s, but the data is from %s", binary.Path, binary.Version, data)
	case has < minor(oldestVersion) || has > minor(version.Version):
		hint := byHandHint
		if has > minor(version.Version) {
			hint = "use a later etcdops; or " + hint
		}
		return refuse(WrongVersion, hint, "this etcdops only knows the files of etcd %s to %s, not %s", oldestVersion, etcd.Minor(version.Version), binary.Version)
	}
	return nil
}

// checkSnapshotVersion refuses an etcd that can't start from a snapshot. Without a version, a snapshot is at least from 3.5.
func checkSnapshotVersion(s *Snapshot, binary etcd.Binary) error {
	has := health.MinorOf(binary.Version)
	switch from := cmp.Or(s.Version, "3.5"); {
	case has < health.MinorOf(from):
		return refuse(WrongVersion, "upgrade the member's etcd, or use an older backup; if the member runs another etcd, name it with --etcd PATH",
			"%s is from etcd %s, which is newer than the member's %s (%s)", s.Path, from, binary.Version, binary.Path)
	case has < health.MinorOf(oldestVersion) || has > health.MinorOf(version.Version):
		return refuse(WrongVersion, "restore it with that version's etcdutl: see docs/restore.md",
			"this etcdops only knows the files of etcd %s to %s, not %s", oldestVersion, etcd.Minor(version.Version), binary.Version)
	}
	return nil
}

// byHandHint says how to recover a member without etcdops.
const byHandHint prose.Text = "recover by hand, which loses the writes that this member lacks: stop its service, copy its data directory, " +
	"and as its user, run its etcd with --force-new-cluster, --data-dir, and any --wal-dir and --quota-backend-bytes until it serves; then stop that etcd, and start the service"

func etcdHint(dataVersion string) prose.Text {
	switch dataVersion {
	case "":
		return "name the member's etcd with --etcd PATH"
	case etcd.Minor(version.Version):
		return "name the member's etcd with --etcd PATH, or use --etcd embedded"
	}
	return prose.F("name an etcd %s with --etcd PATH", dataVersion)
}
