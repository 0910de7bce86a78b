package health

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"etcdops/discover/member"
	"etcdops/discover/remote"
)

var now = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// evidenceOf returns the evidence for a description such as "3; m2 stopped; m1 down m3": the number of members, and
// then what is special about them. By default, m1 leads, and all links are up.
func evidenceOf(t *testing.T, description string) Evidence {
	t.Helper()
	parts := strings.Split(description, "; ")
	e := Evidence{At: now, Depth: DepthHeartbeats}
	for n := range int(parts[0][0] - '0') {
		e.Members = append(e.Members, Row{
			ID: member.MemberID(n + 1), Name: fmt.Sprint("m", n+1), Status: member.Healthy, Serves: true, Role: RoleVoter, Leader: n == 0, LeaderID: 1,
			RaftIndex: 50000, RaftAppliedIndex: 50000, PeerURLs: []string{fmt.Sprintf("https://10.0.0.%d:2380", n+1)},
			Observation: Observation{PeerCertificate: &Certificate{NotAfter: now.AddDate(1, 0, 0)}},
		})
	}
	for n := range e.Members {
		m := &e.Members[n]
		for _, to := range e.Members.Without(*m) {
			m.Links = append(m.Links, Link{to.ID, LinkUp})
		}
	}
	for _, part := range parts[1:] {
		words := strings.Fields(part)
		for n := range e.Members {
			if words[0] == "all" || words[0] == e.Members[n].Name {
				change(t, &e, &e.Members[n], words[1], words[2:])
			}
		}
	}
	return e
}

func change(t *testing.T, e *Evidence, m *Row, what string, others []string) {
	t.Helper()
	id := func(name string) member.MemberID { return member.MemberID(name[1] - '0') }
	switch what {
	case "stopped", "unstarted":
		*m = Row{ID: m.ID, Name: m.Name, Role: m.Role, PeerURLs: m.PeerURLs, Status: member.Unreachable, Problem: Stopped, Reason: "why", DBSize: DBSizeUnknown}
		if what == "unstarted" {
			m.Name, m.Status, m.Problem = what, member.Unstarted, ""
		}
	case "leaderless":
		m.Status, m.Serves, m.Leader, m.LeaderID, m.Problem, m.Reason = member.Unhealthy, false, false, 0, NoLeader, WhyNoLeader
	case "follows":
		m.LeaderID, m.Leader = id(others[0]), id(others[0]) == m.ID
	case LinkDown, LinkSilent, LinkUnconfirmed:
		for _, other := range others {
			m.Links[slices.IndexFunc(m.Links, func(l Link) bool { return l.To == id(other) })].State = what
			if to := e.Members.ByID(id(other)); m.Leader {
				to.PeerLink = LinkUnconfirmed
				if what == LinkDown {
					to.PeerLink = LinkDown
				}
			}
		}
	case "untested":
		m.PeerLinkUntested = true
	case "misses":
		m.ReportedDown = append(m.ReportedDown, id(others[0]))
	case remote.AlarmNoSpace, remote.AlarmCorrupt:
		m.Status, m.Alarms = member.Unhealthy, []remote.Alarm{{Kind: what}}
		for _, other := range others {
			m.Alarms = append(m.Alarms, remote.Alarm{Kind: what, Member: id(other)})
		}
	case "learner":
		m.Role = RoleLearner
	case "differs":
		m.Problem = DataDiffers
	case "behind":
		m.RaftAppliedIndex -= 48121
	case "expired", "auto-tls":
		m.PeerCertificate = &Certificate{NotAfter: now.Add(-time.Second), AutoTLS: what == "auto-tls"}
	case "other-name":
		m.PeerCertificate.OtherName = true
	case "other-ca":
		m.PeerCertificate.Issuer = "CN=other"
	case "early":
		m.PeerCertificate.NotBefore = now.Add(time.Hour)
	case "old-list":
		e.OldList = true
	case "expiring":
		m.PeerCertificate = &Certificate{NotAfter: now.AddDate(0, 0, 29)}
	case "closed":
		m.PeerCertificate = nil
	case "no-metrics":
		m.Links = nil
	case "uncounted":
		m.Uncounted = true
	case "ambiguous":
		m.Ambiguous = true
	case "forced":
		m.ForcedBy = "the setting"
	case "no-status": // as with auth; the metrics still name the leader m1
		m.NeedsUser, m.Leader, m.LeaderID = true, false, 0
		if m.ID != 1 {
			m.PeerLink = LinkUp
		}
	case "no-peer-link":
		m.PeerLink = LinkUnconfirmed
	case "local":
		*m = Row{ID: m.ID, Name: m.Name, Role: m.Role, Status: member.Unreachable, LocalURL: true, Observation: Observation{Heard: true}}
	case "depth-status":
		e.Depth, m.Links, m.PeerCertificate = DepthStatus, nil, nil
	case "depth-links":
		e.Depth = DepthLinks
	case "depth-fresh-links":
		e.Depth = DepthFreshLinks
	case "auth":
		m.NeedsUser = true
	case "nearly-full":
		m.DBSize, m.DBQuota = 19, 20
	case "filled":
		percent, _ := strconv.ParseInt(others[0], 10, 64)
		m.DBSize, m.DBQuota = percent, 100
	case "no-size":
		m.DBSize = DBSizeUnknown
	case "no-alarm-at-health":
		e.Alarm = &AlarmReading{At: now}
	case "refused-write":
		e.RefusedAsFull = &now
	default:
		t.Fatalf("unknown change %q", what)
	}
}

func TestJudge(t *testing.T) {
	for description, want := range map[string]string{
		"0":                                    "failing: No members.",
		"1":                                    "good: 1 member, healthy.",
		"1; m1 stopped":                        "failing: Writes fail from here, and so do reads: no member can be reached. The cluster may still serve others.",
		"2; m2 learner":                        "good: 1 voter and 1 learner, all healthy.",
		"2":                                    "good: 2 members, all healthy. Losing one stops writes.",
		"4; m4 learner":                        "good: 3 voters and 1 learner, all healthy. Writes survive the loss of 1.",
		"5":                                    "good: 5 members, all healthy. Writes survive the loss of 2.",
		"3; m3 stopped":                        "degraded: 2 of 3 members healthy. Writes work; losing one more stops them.",
		"4; m4 unstarted":                      "degraded: 3 of 4 members healthy. Writes work; losing one more stops them.",
		"5; m5 stopped":                        "degraded: 4 of 5 members healthy. Writes survive the loss of 1.",
		"3; m1 down m3":                        "degraded: 2 of 3 members healthy, 1 cut off. Writes work; losing one more stops them.",
		"3; m1 down m2 m3":                     "degraded: 1 of 3 members healthy, 2 cut off. Writes work; losing one more stops them.",
		"5; m1 down m5":                        "degraded: 4 of 5 members healthy, 1 cut off. Writes survive the loss of 1.",
		"3; m2 down m3; m3 down m2":            "degraded: 3 members serve, but m2 and m3 can't reach each other. Writes work; losing one may stop them.",
		"5; m2 down m3":                        "degraded: 5 members serve, but m2 can't reach m3. Writes survive the loss of 1.",
		"5; m2 silent m3 m4 m5":                "degraded: 5 members serve, but m2 gets no heartbeats from m3, m4 or m5. Writes survive the loss of 1.",
		"5; m2 down m3; m2 silent m4 m5":       "degraded: 5 members serve, but m2 can't reach m3. Writes survive the loss of 1.",
		"5; m2 down m3; m4 silent m3 m5":       "degraded: 5 members serve, but m2 can't reach m3; m4 gets no heartbeats from m3 or m5. Writes work; losing one may stop them.",
		"3; m2 expired":                        "degraded: 3 members serve, but the peer certificate of m2 has expired. Writes work; losing one may stop them.",
		"3; all auto-tls":                      "good: 3 members, all healthy. Writes survive the loss of 1.",
		"3; m2 expiring":                       "good: 3 members, all healthy. Writes survive the loss of 1. The peer certificate of m2 expires in 29 days.",
		"3; all depth-links":                   "good: 3 members, all healthy. Writes survive the loss of 1. Not checked: packet loss.",
		"2; all depth-links":                   "good: 2 members, all healthy. Losing one stops writes.",
		"1; all depth-fresh-links":             "good: 1 member, healthy.",
		"2; all depth-fresh-links":             "good: 2 members, all healthy. Losing one stops writes. Not checked: packet loss.",
		"3; all depth-fresh-links":             "good: 3 members, all healthy. Writes survive the loss of 1. Not checked: packet loss.",
		"3; all depth-fresh-links; m2 down m3": "degraded: 3 members serve, but m2 can't reach m3. Writes work; losing one may stop them.",
		"3; m1 misses m3":                      "good: 3 members, all healthy. Writes survive the loss of 1.",
		"3; m1 down m3; all depth-status; m3 untested": "degraded: 3 members serve, but m3 may have lost its link to the leader. Writes work; losing one may stop them.",
		"3; all depth-status":                          "good: 3 members, all healthy. Writes work. Not checked: the links between them.",
		"3; m2 unconfirmed m3":                         "degraded: 3 members serve, but the link between m2 and m3 isn't confirmed yet. Writes work; losing one may stop them.",
		"3; m2 other-name":                             "degraded: 3 members serve, but the peer certificate of m2 is for another host. Writes work; losing one may stop them.",
		"3; all other-name":                            "good: 3 members, all healthy. Writes survive the loss of 1.",
		"3; m2 early; m2 behind":                       "degraded: 3 members serve, but the peer certificate of m2 isn't valid yet. Writes work; losing one may stop them.",
		"3; all old-list":                              "good: 3 members, all healthy. Writes survive the loss of 1. Not checked: whether members were added or removed, because the list can't be refreshed.",
		"3; m3 no-metrics":                             "good: 3 members, all healthy. Writes survive the loss of 1. Not checked: the links of m3, because there is no /metrics at the client port.",
		"3; m3 closed":                                 "good: 3 members, all healthy. Writes survive the loss of 1. Not checked: the peer certificate of m3, because this machine can't reach port 2380.",
		"3; m2 stopped; m3 stopped":                    "degraded: 1 of 3 members healthy. Writes work, but most members can't be reached from here.",
		"3; all leaderless":                            "failing: Writes fail: there is no working leader, although 3 of 3 members answer.",
		"3; m3 differs":                                "degraded: Reads may be wrong: the data of m3 differs. Writes work.",
		"3; all CORRUPT m3":                            "failing: Writes fail: the data of m3 differs (alarm CORRUPT). Reads may be wrong.",
		"3; all CORRUPT m2 m3":                         "failing: Writes fail: members have different data (alarm CORRUPT, which names m2 and m3). Reads may be wrong.",
		"3; all CORRUPT":                               "failing: Writes fail: members have different data (alarm CORRUPT). Reads may be wrong.",
		"3; all CORRUPT m2; m3 differs":                "failing: Writes fail: the data of m3 differs (alarm CORRUPT). Reads may be wrong.",
		"3; all NOSPACE m3; m3 stopped":                "failing: Writes fail: the database is full (alarm NOSPACE). Reads work. Raised by m3.",
		"3; all NOSPACE m9":                            "failing: Writes fail: the database is full (alarm NOSPACE). Reads work. Raised by the removed member 0000000000000009.",
		"3; m3 NOSPACE; m3 leaderless":                 "degraded: 2 of 3 members healthy. Writes work; losing one more stops them.",
		"1; m1 nearly-full":                            "good: 1 member, healthy. The database of m1 is 95% full; writes stop at 100%.",
		"2; all auth":                                  "good: 2 members, all healthy. Losing one stops writes. Alarms are unknown, because auth is enabled.",

		"3; m1 NOSPACE; m1 leaderless; m2 stopped; m3 stopped": "failing: Writes fail: 1 of 3 members answers, and 2 are needed.",
		"3; m2 follows m2; m3 follows m2; m1 differs":          "degraded: Split into 2 clusters with the same ID: m2 with m3, and m1. Each has its own data.",
	} {
		if v := Judge(evidenceOf(t, description)); fmt.Sprintf("%s: %s", v.State, v) != want {
			t.Errorf("%s:\ngot  %s: %s\nwant %s", description, v.State, v, want)
		}
	}
}

// The size of a file only counts as a failure if nothing shows the alarms, and the verdict then claims no alarm.
func TestSizeStandsInForUnknownAlarms(t *testing.T) {
	const unknown = " Alarms are unknown, because auth is enabled."
	for description, want := range map[string]string{
		"1; m1 auth; m1 filled 98":                 "good: 1 member, healthy." + unknown + " The database of m1 is 98% full; writes stop at 100%.",
		"1; m1 auth; m1 filled 99":                 "failing: Writes probably fail: the database of m1 is 99% full." + unknown,
		"3; all auth; all filled 9; m3 filled 102": "failing: Writes probably fail: the database of m3 is 102% full." + unknown,
		"2; all auth; m1 filled 99; m2 filled 101": "failing: Writes probably fail: the databases of m1 and m2 are up to 101% full." + unknown,
		"1; m1 auth; m1 filled 102; m1 no-size":    "good: 1 member, healthy." + unknown,

		// The alarms are known.
		"1; m1 filled 99": "good: 1 member, healthy. The database of m1 is 99% full; writes stop at 100%.",
		"1; m1 auth; m1 filled 99; m1 no-alarm-at-health": "good: 1 member, healthy. The database of m1 is 99% full; writes stop at 100%.",
		"1; m1 auth; m1 filled 99; m1 refused-write":      "failing: Writes fail: the database is full (alarm NOSPACE). Reads work.",
	} {
		if v := Judge(evidenceOf(t, description)); fmt.Sprintf("%s: %s", v.State, v) != want {
			t.Errorf("%s:\ngot  %s: %s\nwant %s", description, v.State, v, want)
		}
	}

	// Like an alarm, a full file is no reason to keep a member running.
	v := Judge(evidenceOf(t, "3; all auth; all filled 102"))
	if stop := v.MayStop(v.Members[1]); !stop.MayStop || v.HasAlarm() {
		t.Errorf("got %+v with the problems %+v", stop, v.Problems)
	}
}

func TestMayStop(t *testing.T) {
	const fine = "[] m1 and m3 are healthy and have all the data"
	for description, want := range map[string]string{ // m2 is to stop
		"3":                               fine,
		"3; m2 stopped":                   fine,
		"3; m1 down m2; m3 down m2":       fine,
		"3; all auto-tls":                 fine,
		"3; all follows m2":               fine + ". m2 is the leader: if several must stop, stop it last",
		"3; all closed":                   fine + ". Not checked: the peer certificates of m1, m2 and m3, because this machine can't reach port 2380",
		"3; all no-metrics":               fine + ". Not checked: the links of m1 and m3, because there is no /metrics at the client port",
		"3; m2 other-ca":                  fine + ". Not checked: whether the others accept the peer certificate of m2, because the issuer or the key usage is unusual",
		"3; m3 stopped":                   "stopped [m3] m3 is unreachable (why)",
		"3; m3 behind":                    "behind [m3] m3 is 48,121 entries behind",
		"3; m3 differs":                   "data_differs [m3] m3 has other data than the rest",
		"3; m1 down m3":                   "link_down [m3] m3 is cut off: the leader can't reach it",
		"3; m1 down m3; all depth-status": "link_down [m3] m3 is cut off: the leader can't reach it",
		"3; m1 misses m3":                 fine,
		"3; m3 unconfirmed m1":            "link_unconfirmed [m1] the link between m1 and m3 isn't confirmed yet",
		"3; m3 learner":                   "too_few_voters [] a cluster of 2 voters has no quorum without it",
		"2; m2 learner":                   "[] it is a learner, and the cluster doesn't need it for a quorum",
		"4; m4 stopped":                   "stopped [m4] m4 is unreachable (why)",
		"5; m5 stopped":                   "[] m1, m3 and m4 are healthy and have all the data. But m5 is unreachable (why)",
		"5; m4 behind; m5 stopped":        "behind [m4 m5] m4 is 48,121 entries behind; m5 is unreachable (why)",
		"3; all NOSPACE m2":               "[] m1 and m3 have a leader and all the data",
		"3; all CORRUPT m2":               "[] m1 and m3 have a leader and all the data",
		"3; all CORRUPT m1 m3":            "[] m1 and m3 have a leader and all the data. Not checked: whose data is wrong, because the alarm doesn't say",
		"3; all CORRUPT m3":               "data_differs [m3] m3 has other data than the rest",

		"3; all follows m2; m1 down m3; m3 down m1":      "link_down [m1 m3] m1 and m3 can't reach each other, so they couldn't elect a leader without it",
		"3; m1 follows m1; m2 follows m2; m3 follows m2": "split [m1 m2 m3] the cluster is split into 2 with the same ID: m2 with m3, and m1",

		"3; m2 expired":              "cannot_return [m2] it couldn't come back, because the peer certificate of m2 has expired",
		"3; m3 expired":              "peer_certificate_invalid [m3] the peer certificate of m3 has expired, so the members couldn't connect again",
		"5; m1 expired":              "cannot_return [m1] it couldn't come back, because the peer certificate of m1 has expired",
		"5; m5 expired":              "[] m1, m3 and m4 are healthy and have all the data. But the peer certificate of m5 has expired",
		"3; all expired; m2 differs": fine,
	} {
		v := Judge(evidenceOf(t, description))
		stop := v.MayStop(*v.Members.ByID(2))
		if got := strings.TrimSpace(fmt.Sprint(stop.Code, " ", stop.PreventedBy, " ", stop.Reason)); got != want || stop.MayStop != (stop.Code == "") {
			t.Errorf("%s:\ngot  %s\nwant %s", description, got, want)
		}
	}
}

func TestAgainstChange(t *testing.T) {
	for description, want := range map[string]string{ // m3 is to leave
		"3":                                   "",
		"3; all expired":                      "",
		"3; m3 differs":                       "",
		"3; m3 stopped":                       "",
		"3; m1 down m3; m3 down m2":           "",
		"5; m2 silent m3 m4; m3 silent m2 m4": "",
		"5; m2 silent m3 m4; m4 silent m2 m3": "link_silent link_silent",
		"5; m2 silent m4 m5":                  "link_silent",
		"3; m2 differs":                       "data_differs",
		"3; m2 down m1":                       "link_down",
		"3; m2 unconfirmed m1":                "link_unconfirmed",
		"3; all NOSPACE m3":                   "full",
		"3; m3 follows m3":                    "split",
		"3; m1 misses m2":                     "",
		"3; m1 misses m3; m2 misses m3":       "",
		"3; m1 misses m2; m2 misses m1":       "miscounted",
	} {
		var codes []string
		for _, p := range Judge(evidenceOf(t, description)).AgainstChange(3) {
			codes = append(codes, string(p.Code))
		}
		if got := strings.Join(codes, " "); got != want {
			t.Errorf("%s: got %q, want %q", description, got, want)
		}
	}
}

// A member of another half never counts again, even while that half is down.
func TestKnownHalf(t *testing.T) {
	e := evidenceOf(t, "3; m3 stopped")
	e.Halves = []member.Half{{Members: []member.Member{{ID: 3, Name: "m3"}}}}
	if v := Judge(e); v.Has(Split) || v.Has(Stopped) || v.With(OtherHalf).Names("and") != "m3" {
		t.Errorf("got %v", v.Problems)
	}
	e.Halves[0].Answers = true
	if v := Judge(e); !v.Has(Split) {
		t.Errorf("got %v", v.Problems)
	}
}

func TestRowAsJSON(t *testing.T) {
	encoded, err := json.Marshal(newRow(member.Member{ID: 0x8e9e05c52164694d}))
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		`"id":"8e9e05c52164694d"`, `"name":"unstarted"`, `"status":"unstarted"`, `"db_size":-1`,
		`"role":"voter"`, `"used":false`, `"why":"unstarted"`,
	} {
		if !strings.Contains(string(encoded), want) {
			t.Errorf("no %s in %s", want, encoded)
		}
	}
}

func TestVoterThatDoesNotVote(t *testing.T) {
	var all Rows
	for id := range member.MemberID(3) {
		all = append(all, Row{ID: id + 1, Name: fmt.Sprint("m", int(id)+1), Role: RoleVoter, Status: member.Healthy, Serves: true, Observation: Observation{NotVoting: id == 2}})
	}
	v := Judge(Evidence{Depth: DepthHeartbeats, Members: all})
	if stop := v.MayStop(all[1]); stop.MayStop || stop.Code != NotVoting || v.Survives != 0 || v.State != Degraded {
		t.Errorf("got %q and %+v", v, stop)
	}
}
