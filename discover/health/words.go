package health

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/dustin/go-humanize/english"

	"etcdops/discover/member"
)

// Sentences are parts of the verdict for people. Each is "" if there is nothing to say.
type Sentences struct {
	Split   string `json:"split,omitempty"`   // says that several clusters have this ID
	Alarm   string `json:"alarm,omitempty"`   // why writes fail although there is a quorum
	Warning string `json:"warning,omitempty"` // what may stop writes later
	Differs string `json:"differs,omitempty"` // says which members have other data than the rest
	Limit   string `json:"limit,omitempty"`   // see the type Limit; the numbers then prove nothing about the other members
}

// String returns the verdict. It begins with what is worst.
func (v *Verdict) String() string { return v.sentences("Writes work") }

// ForReadOnly is like String, for the users of a proxy that refuses their writes.
func (v *Verdict) ForReadOnly() string {
	return v.sentences("The members accept writes") + " This proxy is read-only, and refuses writes."
}

// sentences returns the verdict. works are the words for a cluster that accepts writes.
func (v *Verdict) sentences(works string) string {
	var text string
	switch {
	case v.evidence.Recovering != "" && !v.HasQuorum():
		return "Writes fail while the recovery of " + v.evidence.Recovering + " is running."
	case v.Has(Stray), v.Has(NotChosen), v.Has(BesideEmpty):
		text = join(v.describeTwoClusters(), v.Alarm)
	case v.Has(OnlyRemoved):
		return "Writes fail: " + v.evidence.OnlyRemoved.Error() + "."
	case v.Has(OtherCluster):
		return v.describeOtherCluster()
	case v.Split != "" && !v.Writes() && v.Alarm == "":
		return v.Split + " Writes fail in the first half, which the proxy serves."
	case v.Split != "":
		return join(v.Split, v.Alarm)
	case v.Limit != "" && v.Writes():
		text = works + ". " + v.Limit
	case v.Limit != "":
		text = cmp.Or(v.Alarm, "Writes fail.") + " " + v.Limit
	case v.Alarm != "" && !v.Has(NoQuorum):
		return v.Alarm
	case v.Answering == 0 && (v.Has(OurCertificate) || v.Has(ItsCertificate)):
		return "New connections from here fail: a certificate is refused. Open connections may still work, and the cluster may serve others."
	case v.Answering == 0 && len(v.With(NoAddress).Voters()) >= v.Quorum():
		return v.describeUnresolved()
	case !v.Writes():
		return v.Tally.String()
	case v.doubtsWrites():
		text = join(v.Differs, v.Tally.String()+" Reads work, but this proxy's last writes have timed out. Not checked: a write.")
	case v.Differs != "":
		text = v.Differs + " " + works + "."
	case v.Voters > 1 && v.SoleEntrance() != "": // a count of the healthy members would only count those that it has shown
		text = works + ", but this machine only reaches the cluster at " + v.SoleEntrance() + ", so it can only check one member."
	default:
		text = v.describeMembers(works)
	}
	return join(text, v.Warning)
}

// describeOtherCluster is for a cluster in whose place another one answers. The pin may be the mistake, so its origin is named.
func (v *Verdict) describeOtherCluster() string {
	if fork := v.Fork(); fork != "" {
		return "Writes fail: " + fork + " " + member.LostData + "."
	}
	text := fmt.Sprintf("Writes fail: another cluster, %s, answers instead of ours", v.OtherCluster)
	if wrong := v.evidence.WrongCluster; wrong != nil && wrong.PinnedBy != "" {
		text += ", which is pinned by " + wrong.PinnedBy
	}
	return text + "."
}

// Fork names a member that runs without its data, and that the asking agent refuses. It returns "" if there is none.
func (v *Verdict) Fork() string {
	if forks := v.Members.Where(func(m *Row) bool { return m.IsFork }); len(forks) > 0 {
		return forks[0].Name
	}
	return cmp.Or(v.evidence.WrongCluster, new(member.WrongClusterError)).Fork
}

// describeUnresolved is for a cluster that can't be asked because of DNS. A proxy's connections outlast the names.
func (v *Verdict) describeUnresolved() string {
	if v.evidence.ViaProxy && !slices.ContainsFunc(v.Members, func(m Row) bool { return m.Used }) {
		return "The proxy reaches no member, so its clients fail: the members' names don't resolve from here. The cluster may still serve others."
	}
	return "New connections fail: the members' names don't resolve from here. Open connections may still work, and the cluster may serve others."
}

// describeMembers says how the members of a cluster that accepts writes are, and how many it can lose.
func (v *Verdict) describeMembers(works string) string {
	flaws := only(v.Problems, Unlinked, Silent, Unsettled, PeerRefused, NotVoting) // of members that count as healthy
	cutOff := v.Only(CutOff)
	if len(cutOff) > 0 && cutOff[0].Members[0].PeerLinkUntested { // only etcd says so, and these members may be healthy
		flaws = append(cutOff, flaws...)
		cutOff = nil
	}
	hidden := v.Hidden().Voters().Where((*Row).Runs)

	count := v.describeCount(cutOff, hidden, v.reservations(flaws, cutOff))
	tolerance := v.describeTolerance(works, len(flaws)+len(hidden) > 0)
	return join(join(count, tolerance), NotChecked(v.Unchecked, v.routineGaps()...))
}

// reservations returns what is wrong although the count of healthy voters doesn't show it.
func (v *Verdict) reservations(flaws, cutOff []Problem) (texts []string) {
	if problems := slices.Concat(flaws, only(v.Problems, CallsFail, PortShared)); len(problems) > 0 {
		texts = append(texts, v.describeAll(problems))
	}
	if v.Healthy < v.Voters { // a voter's fault matters more, so only the table shows the learners
		return texts
	}

	if ailing := v.ailingLearners(cutOff); len(ailing) > 0 {
		texts = append(texts, describeLearners(ailing))
	}
	return texts
}

// ailingLearners returns the learners that have a problem, or are cut off.
func (v *Verdict) ailingLearners(cutOff []Problem) Rows {
	voters := v.Members.Voters()
	problems := slices.DeleteFunc(v.objections(v.Members.Without(voters...)), func(p Problem) bool {
		// A learner that is behind is catching up, and a refused certificate is already among the flaws.
		return p.Code == Behind || p.Code == PeerRefused
	})
	return concerned(slices.Concat(problems, cutOff)).Without(voters...)
}

// describeCount says how many voters are healthy. hidden are those that run, but can't be asked from here.
func (v *Verdict) describeCount(cutOff []Problem, hidden Rows, reservations []string) string {
	text := v.Tally.String()
	switch {
	case len(cutOff) > 0 && v.CutOff > 0: // v.CutOff only counts voters
		text = fmt.Sprintf("%d of %d %ss healthy, %d cut off.", v.Healthy-v.CutOff, v.Voters, v.Noun(), v.CutOff)
	case len(reservations) > 0 && v.Healthy == v.Voters: // "all healthy" would claim too much
		text = english.Plural(v.Voters, v.Noun()+" serves", v.Noun()+"s serve")
	}
	if len(hidden) > 0 {
		text = strings.TrimSuffix(text, ".") + ", and " + english.Plural(len(hidden), "more runs.", "more run.")
	}
	if len(reservations) > 0 {
		text = strings.TrimSuffix(text, ".") + ", but " + strings.Join(reservations, "; ") + "."
	}
	return text
}

// describeTolerance says how many voters the cluster can lose. isUncertain means that a loss may or may not stop writes.
func (v *Verdict) describeTolerance(works string, isUncertain bool) string {
	switch {
	case v.Voters == 1: // it is obvious that the only voter must not be lost
		return ""
	case v.Survives > 0:
		return fmt.Sprintf("Writes survive the loss of %d.", v.Survives)
	case v.maySurviveLoss():
		return works + "."
	case v.Answering < v.Quorum():
		return works + ", but most members can't be reached from here."
	case isUncertain:
		return works + "; losing one may stop them."
	case v.Healthy-v.CutOff < v.Voters:
		return works + "; losing one more stops them."
	}
	return "Losing one stops writes."
}

// maySurviveLoss reports whether the cluster has a voter to spare, but we can't promise that, because the links between
// the members weren't read.
func (v *Verdict) maySurviveLoss() bool { return v.evidence.Depth == DepthStatus && v.survives() > 0 }

// routineGaps returns the gaps that the verdict doesn't mention. Every command has them on every cluster, so they are
// only worth a sentence where they limit a claim. NoUser has a warning of its own.
func (v *Verdict) routineGaps() []Gap {
	isPassedCheck := v.evidence.Depth == DepthFreshLinks && v.State == Good
	switch {
	case v.Survives > 0, isPassedCheck: // both are claims
		return []Gap{NoUser}
	case v.maySurviveLoss(): // NotAsked explains why there is no claim
		return []Gap{NoUser, NoLog, HeartbeatsNotAsked}
	}
	return []Gap{NoUser, NoLog, HeartbeatsNotAsked, NotAsked}
}

func describeLearners(ailing Rows) string {
	switch m := ailing[0]; {
	case len(ailing) > 1:
		return fmt.Sprintf("%d learners aren't healthy", len(ailing))
	case m.Status == member.Unstarted:
		return "a learner hasn't joined yet"
	}
	return "the learner " + ailing[0].Name + " isn't healthy"
}

// explain sets the sentences, and the reasons in the rows that depend on other members.
func (v *Verdict) explain() {
	v.Limit = map[Limit]string{NeedsLogin: "The member list needs a login.", NeedsCertificates: "Without certificates, only one member can be asked."}[v.evidence.Limit]

	if v.Has(Split) {
		v.Split = fmt.Sprintf("Split into %d clusters with the same ID: %s. Each has its own data.", len(v.Halves), v.HalfNames())
		if open := v.Members.Voters().Serving().Without(slices.Concat(v.Halves...)...); len(open) > 0 && (v.hasGap(NoUser) || v.hasGap(NoLog)) {
			v.Split += " Without a login, the half of " + open.Names("and") + " is unknown."
		}
	}
	if differing := v.With(DataDiffers); len(differing) > 0 {
		v.Differs = "Reads may be wrong: the data of " + differing.Names("and") + " differs."
	}
	if v.Alarm = v.describeAlarm(); v.Alarm == "" {
		v.Warning = v.describeWarnings()
	}

	markSkew(v.Members)
	for n := range v.Members {
		switch m := &v.Members[n]; {
		case m.GetsSnapshot:
			m.Reason = "it is receiving a snapshot from the leader"
		case m.Status == member.Unstarted && m.Runs():
			m.Reason = "it has started, and is joining"
		case m.AdvertisesProxy && m.Runs():
			m.Reason = "it runs, but can't be asked at its client URL"
		case m.LocalURL && m.Runs():
			m.Reason = "it runs, but its --advertise-client-urls only work on its own machine"
		case m.Problem == NoLeader && len(v.Members.Voters().Serving()) > 0:
			m.Reason = WhyNoLeader + ", but others have one: it has just started, or can't reach their peer URLs"
		}
	}
}

// HalfNames names the members of each half, such as "m2 with m3, and m1". Members of one name get their hosts. The
// cluster must be split.
func (v *Verdict) HalfNames() string {
	all := slices.Concat(v.Halves...)
	var halves []string
	for _, half := range v.Halves {
		half = slices.Clone(half)
		for n, m := range half {
			host, _ := member.HostPort(m.ClientURLs, m.PeerURLs)
			if len(all.Where(func(other *Row) bool { return other.Name == m.Name })) > 1 {
				half[n].Name += " at " + host
			}
		}
		if len(half) > 1 {
			halves = append(halves, half[0].Name+" with "+half[1:].Names("and"))
		} else {
			halves = append(halves, half.Names("and"))
		}
	}
	last := len(halves) - 1
	return strings.Join(halves[:last], ", ") + ", and " + halves[last]
}

// alarmsUnknown is the sentence for the gap NoUser.
const alarmsUnknown = "Alarms are unknown, because auth is enabled."

func (v *Verdict) describeAlarm() string {
	switch odd, named := v.With(DataDiffers), v.With(Corrupt); {
	case v.Has(Corrupt) && len(odd) > 0:
		return "Writes fail: the data of " + odd.Names("and") + " differs (alarm CORRUPT). Reads may be wrong."
	case v.Has(Corrupt) && len(named) > 0:
		return "Writes fail: members have different data (alarm CORRUPT, which names " + named.Names("and") + "). Reads may be wrong."
	case v.Has(Corrupt):
		return "Writes fail: members have different data (alarm CORRUPT). Reads may be wrong."
	case v.Has(WritesFail):
		return "Writes fail: reads work, but a request that goes through the log has failed at the leader (" + v.evidence.Probe.Failure + ")."
	case v.Has(AtQuota):
		return "Writes probably fail: the " + describeSizes(v.With(AtQuota)) + ". " + alarmsUnknown
	case !v.Has(Full):
		return ""
	}
	text := "Writes fail: the database is full (alarm NOSPACE)."
	if len(v.Members.Voters().Serving()) > 0 {
		text += " Reads work."
	}
	if named := v.With(Full); len(named) > 0 && len(v.Members) > 1 {
		text += " Raised by " + named.Names("and") + "."
	}
	return text
}

func (v *Verdict) describeWarnings() (text string) {
	if v.hasGap(NoUser) {
		text = alarmsUnknown
	}
	for _, p := range v.Problems {
		switch p.Code {
		case NearlyFull:
			text = join(text, "The "+describeSizes(p.Members)+"; writes stop at 100%.")
		case OurClock:
			text = join(text, "This machine's clock is wrong.")
		case WrongClock:
			text = join(text, "The clock of "+p.Members.Names("and")+" is wrong.")
		case Expires:
			text = join(text, v.describeEnd("certificate", p.Names[0], p.Members[0].Certificate))
		case PeerExpires:
			if m := &p.Members[0]; m.Certificate == nil || !m.Certificate.NotAfter.Equal(m.PeerCertificate.NotAfter) { // often, it is the same file
				text = join(text, v.describeEnd("peer certificate", m.Name, m.PeerCertificate))
			}
		default: // the other problems aren't part of this sentence
		}
	}
	return text
}

// describeSizes returns words such as "database of m1 is 95% full". The first member must be the fullest.
func describeSizes(members Rows) string {
	subject := "database of " + members[0].Name + " is"
	if len(members) > 1 {
		subject = "databases of " + members.sorted().Names("and") + " are up to"
	}
	return fmt.Sprintf("%s %d%% full", subject, members[0].percentFull())
}

func (v *Verdict) describeEnd(kind, name string, c *Certificate) string {
	when := "expires within a day"
	switch left := c.NotAfter.Sub(v.evidence.At); {
	case left < 0:
		when = "has expired"
	case left.Hours() >= 24:
		when = "expires in " + english.Plural(int(left.Hours()/24), "day", "")
	}
	return fmt.Sprintf("The %s of %s %s.", kind, name, when)
}

// describeConsent says why a member may stop: because of a group of voters, and in spite of the flaws.
func (v *Verdict) describeConsent(m *Row, group Rows, flaws []Problem, gaps []Unchecked) string {
	text := group.Names("and") + " are healthy and have all the data."
	switch {
	case v.servesWithoutStray(m):
		text = fmt.Sprintf("it runs alone as cluster %s, and the others serve without it.", m.OtherClusterID)
	case m.Role == RoleLearner:
		text = "it is a learner, and the cluster doesn't need it for a quorum."
	case len(group.Answering()) < len(group):
		text = group.Names("and") + " run, and have a leader."
	case v.HasAlarm():
		text = group.Names("and") + " have a leader and all the data."
	}
	if len(flaws) > 0 {
		text += " But " + v.describeAll(flaws) + "."
	}
	if ending := v.With(PeerExpires); len(ending) > 0 {
		text = join(text, v.describeEnd("peer certificate", ending[0].Name, ending[0].PeerCertificate))
	}
	if m.Leader && !v.hasWrongData(m) {
		text += " " + m.Name + " is the leader: if several must stop, stop it last."
	}
	return strings.TrimSuffix(join(text, NotChecked(gaps)), ".")
}

// describeRefusal says why a member must not stop.
func (v *Verdict) describeRefusal(against []Problem) string {
	text := v.describeAll(against)
	switch last := against[len(against)-1]; {
	case last.Code == Unlinked && v.link(&last.Members[1], &last.Members[0]) == LinkDown:
		text += ", so they couldn't elect a leader without it"
	case last.Code == PeerRefused:
		text += ", so the members couldn't connect again"
	}
	return text
}

// join joins two sentences, each of which may be "".
func join(first, second string) string { return strings.TrimSpace(first + " " + second) }
