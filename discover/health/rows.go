package health

import (
	"cmp"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"

	"github.com/dustin/go-humanize/english"

	"etcdops/discover/member"
	"etcdops/discover/quote"
	"etcdops/discover/remote"
)

// Rows are the evidence about several members.
type Rows []Row

// Where returns the members for which is returns true.
func (rs Rows) Where(is func(*Row) bool) (found Rows) {
	for n := range rs {
		if is(&rs[n]) {
			found = append(found, rs[n])
		}
	}
	return found
}

// GroupBy returns the members that have the same text, for each text in the order of its first member. It leaves out
// those whose text is "".
func (rs Rows) GroupBy(text func(*Row) string) (groups []Rows) {
	rest := rs.Where(func(m *Row) bool { return text(m) != "" })
	for len(rest) > 0 {
		group := rest.Where(func(m *Row) bool { return text(m) == text(&rest[0]) })
		groups, rest = append(groups, group), rest.Without(group...)
	}
	return groups
}

// Voters returns the members that aren't learners.
func (rs Rows) Voters() Rows { return rs.Where(func(m *Row) bool { return m.Role == RoleVoter }) }

// Answering returns the members that have answered.
func (rs Rows) Answering() Rows { return rs.Where((*Row).Answers) }

// Serving returns the members that have served a read.
func (rs Rows) Serving() Rows { return rs.Where(func(m *Row) bool { return m.Serves }) }

// Without returns the other members.
func (rs Rows) Without(others ...Row) Rows {
	return rs.Where(func(m *Row) bool { return !Rows(others).Has(m) })
}

// Has reports whether m is one of the members.
func (rs Rows) Has(m *Row) bool { return slices.ContainsFunc(rs, m.is) }

// ByID returns the member with an ID, or nil.
func (rs Rows) ByID(id member.MemberID) *Row {
	if n := slices.IndexFunc(rs, func(m Row) bool { return m.ID == id && id != 0 }); n >= 0 {
		return &rs[n]
	}
	return nil
}

// Leader returns the leader of the latest term, or nil.
func (rs Rows) Leader() (leader *Row) {
	for n, row := range rs {
		if row.Leader && (leader == nil || row.RaftTerm > leader.RaftTerm) {
			leader = &rs[n]
		}
	}
	return leader
}

// LeaderLast returns the members in the order in which to work on them.
func (rs Rows) LeaderLast() Rows {
	leaders := rs.Where(func(m *Row) bool { return m.Leader })
	return append(rs.Without(leaders...), leaders...)
}

// ByLeader returns a group for each leader that serving voters name, the largest first.
func (rs Rows) ByLeader() (groups []Rows) {
	rest := rs.Voters().Serving().Where(func(m *Row) bool { return m.LeaderID != 0 })
	for len(rest) > 0 {
		group := rest.Where(func(m *Row) bool { return m.LeaderID == rest[0].LeaderID })
		groups, rest = append(groups, group), rest.Without(group...)
	}
	slices.SortStableFunc(groups, func(a, b Rows) int { return len(b) - len(a) })
	return groups
}

// alarm reports whether the cluster has an alarm of a kind, and returns the members that it names. One that isn't
// among the rows has its ID as its name. A member that doesn't serve may have missed that an alarm was disarmed, so
// it only counts if none serves.
func (rs Rows) alarm(kind string) (named Rows, isActive bool) {
	witnesses := rs.Voters().Serving()
	if len(witnesses) == 0 {
		witnesses = rs
	}
	for _, witness := range witnesses {
		for _, alarm := range witness.Alarms {
			id, isKind := alarm.Member, alarm.Kind == kind
			isActive = isActive || isKind
			if !isKind || id == 0 || named.ByID(id) != nil {
				continue
			}
			if m := rs.ByID(id); m != nil {
				named = append(named, *m)
			} else {
				named = append(named, Row{ID: id, Name: "the removed member " + id.String()})
			}
		}
	}
	return named.sorted(), isActive
}

// MayDiffer reports whether there is a sign that the members have different data.
func (rs Rows) MayDiffer() bool {
	_, isCorrupt := rs.alarm(remote.AlarmCorrupt)
	return isCorrupt || slices.ContainsFunc(rs, func(m Row) bool { return m.Problem == DataDiffers })
}

// sorted returns a copy that is sorted by name.
func (rs Rows) sorted() Rows {
	return slices.SortedStableFunc(slices.Values(rs), func(a, b Row) int { return strings.Compare(a.Name, b.Name) })
}

// Names returns the names for a sentence, such as "m1, m2 or m3" for the word "or".
func (rs Rows) Names(word string) string { return english.WordSeries(rs.names(), word) }

// plainName matches the names that need no quotes, and that aren't taken for a flag or a list.
var plainName = regexp.MustCompile(`^\w[\w.:@-]*$`)

// Argument returns the word that selects one of the members in a command, as after --replace: its name if that is
// easy to type and fits no other member, and otherwise its ID.
func (rs Rows) Argument(m *Row) string {
	fitting := rs.Where(func(other *Row) bool { return other.Name == m.Name || other.ID.String() == m.Name })
	if m.ID == 0 || (plainName.MatchString(m.Name) && len(fitting) <= 1) {
		return quote.Shell(m.Name)
	}
	return m.ID.String()
}

func (rs Rows) names() (names []string) {
	for _, m := range rs {
		names = append(names, m.Name)
	}
	return names
}

// Answers reports whether the member has answered.
func (r *Row) Answers() bool { return r.Status == member.Healthy || r.Status == member.Unhealthy }

// Runs reports whether there is evidence that the member's etcd runs.
func (r *Row) Runs() bool { return r.Answers() || r.PeerAnswers || r.Heard }

// ClientURL returns the URL at which the member has answered, or else its first client URL.
func (r *Row) ClientURL() string { return cmp.Or(append([]string{r.AnsweredAt}, r.ClientURLs...)...) }

// ReachablePeerURL returns the member's peer URL with the host at which it has answered, or "" if other machines
// can't use that either.
func (r *Row) ReachablePeerURL() string {
	if member.OnlyLocal(r.AnsweredAt) {
		return ""
	}
	scheme := "http"
	if len(member.SecureURLs(r.PeerURLs)) > 0 {
		scheme = "https"
	}
	host, _ := member.HostPort([]string{r.AnsweredAt})
	_, port := member.HostPort(r.PeerURLs)
	return scheme + "://" + net.JoinHostPort(host, cmp.Or(port, "2380"))
}

// is reports whether both rows are about the same member. Without the member list, the IDs are 0 and the names
// are addresses. In a split cluster, members on different machines may have the same ID.
func (r *Row) is(other Row) bool {
	return r.ID == other.ID && r.Name == other.Name && slices.Equal(r.ClientURLs, other.ClientURLs)
}

// LinkTo returns the state of the member's link to another one, or "" if it is unknown.
func (r *Row) LinkTo(to member.MemberID) string {
	if n := slices.IndexFunc(r.Links, func(l Link) bool { return l.To == to }); n >= 0 {
		return r.Links[n].State
	}
	return ""
}

// MinorOf returns a number for the major and minor version, such as 3005 for 3.5.35, or 0 if it is unknown.
func MinorOf(version string) int {
	v := member.ParseVersion(version)
	return int(v.Major*1000 + v.Minor)
}

// markSkew sets Skew for members whose versions are more than one minor version apart, because etcd
// must be upgraded one minor version at a time (https://etcd.io/docs/v3.6/upgrades/).
func markSkew(rows Rows) {
	for i := range rows {
		worst, own := 1, MinorOf(rows[i].Version)
		for _, other := range rows {
			theirs := MinorOf(other.Version)
			if distance := max(own-theirs, theirs-own); own > 0 && theirs > 0 && distance > worst {
				worst = distance
				rows[i].Skew = fmt.Sprintf("version %s, but %s has %s: members may only be one minor version apart", rows[i].Version, other.Name, other.Version)
			}
		}
	}
}
