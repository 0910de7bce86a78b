package health

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"etcdops/discover/member"
	"etcdops/discover/remote"
	"etcdops/proxy/stats"
)

// Each test is a list of steps for a member: the second, and then what the proxy sees or what a poll finds.
// After a poll follow the expected times: the member's, since when writes fail, and the last refusal.
func TestTimeline(t *testing.T) {
	for name, steps := range map[string]string{
		"killed, asked much later":    "10 serves; 11 fails; 3600 fails; 3601 unreachable 11 11 -; 9000 unreachable 11 11 -; 9001 healthy - - -",
		"started during the outage":   "1 fails; 2 unreachable - - -",
		"hangs, found by a poll":      "1 serves; 3600 unreachable - - -; 3601 fails; 3602 unreachable - - -",
		"only polls":                  "1 healthy - - -; 61 unhealthy 61 61 -; 500 unreachable 61 61 -",
		"polls that are far apart":    "1 healthy - - -; 200 unreachable - - -",
		"ended and began again":       "1 serves; 2 fails; 3 unreachable 2 2 -; 50 serves; 55 fails; 900 unreachable 55 55 -",
		"began again, unseen":         "1 serves; 2 fails; 3 unreachable 2 2 -; 50 serves; 900 unreachable - - -",
		"cut off":                     "1 healthy - - -; 30 cut-off 30 - -; 40 serves; 90 cut-off 30 - -; 95 healthy - - -",
		"full":                        "1 stores; 2 refuses; 5 refuses; 600 serves; 601 alarm 2 2 5; 602 stores; 603 healthy - - -",
		"full, found by a poll":       "1 stores; 600 serves; 601 alarm - - -; 602 refuses; 603 alarm - - 602",
		"full, found by a client":     "1 stores; 600 refuses; 601 alarm - - 600",
		"full, with auth":             "1 stores; 2 refuses; 3 auth - 2 2; 4 stores; 5 auth - - -",
		"full twice":                  "1 stores; 2 refuses; 3 alarm 2 2 2; 100 stores; 101 refuses; 900 alarm 101 101 101",
		"disarmed, without a write":   "1 stores; 2 refuses; 3 healthy - - -; 4 auth - - -",
		"auth hides that it was full": "1 auth - - -; 2 alarm - - -",
		"full, and then killed":       "1 stores; 2 refuses; 500 serves; 501 fails; 502 unreachable 501 501 2",
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { runSteps(t, steps) })
		})
	}
}

func runSteps(t *testing.T, steps string) {
	t.Helper()
	var line Timeline
	var serves, space stats.History
	start := time.Now()
	second := func(at *time.Time) string {
		if at == nil {
			return "-"
		}
		return fmt.Sprint(at.Sub(start).Seconds())
	}
	events := map[string]func(time.Time){"serves": serves.Good, "fails": serves.Bad, "stores": space.Good, "refuses": space.Bad}
	rows := map[string]Row{
		"healthy":     {Serves: true, Status: member.Healthy},
		"unhealthy":   {Status: member.Unhealthy},
		"unreachable": {Status: member.Unreachable, DBSize: DBSizeUnknown},
		"auth":        {Serves: true, Status: member.Healthy, DBSize: DBSizeUnknown},
		"cut-off":     {Serves: true, Status: member.Healthy, Observation: Observation{PeerLink: LinkDown}},
		"alarm":       {Serves: true, Status: member.Unhealthy, Leader: true, Alarms: []remote.Alarm{{Kind: remote.AlarmNoSpace, Member: 1}}},
	}
	for step := range strings.SplitSeq(steps, "; ") {
		words := strings.Fields(step)
		at, _ := time.ParseDuration(words[0] + "s")
		time.Sleep(time.Until(start.Add(at)))
		if event := events[words[1]]; event != nil {
			event(time.Now())
			continue
		}
		row := rows[words[1]]
		row.ID, row.Role = 1, RoleVoter
		report := Evidence{Members: Rows{row}}
		line.Mark(&report, time.Now(), member.ClusterHistory{
			Members: map[member.MemberID]member.History{1: serves.Evidence()}, Quorum: serves.Evidence(), Space: space.Evidence(),
		})
		if got := second(report.Members[0].Since) + " " + second(report.WritesFailSince) + " " + second(report.RefusedAsFull); got != strings.Join(words[2:], " ") {
			t.Errorf("%s: got %s", step, got)
		}
	}
}

// Each poll makes the proxy check the members. If only the poll fails, the time stays the same.
func TestTimelineIfProxyDisagrees(t *testing.T) {
	var line Timeline
	start := time.Now()
	for i, status := range []string{member.Healthy, member.Unreachable, member.Unreachable} {
		began := start.Add(time.Duration(i) * time.Minute)
		report := Evidence{Members: Rows{{ID: 1, Status: status, Serves: status == member.Healthy}}}
		line.Mark(&report, began, member.ClusterHistory{Members: map[member.MemberID]member.History{1: {Good: began.Add(time.Millisecond)}}})
		if since := report.Members[0].Since; i > 0 && (since == nil || !since.Equal(start.Add(time.Minute))) {
			t.Errorf("poll %d: got %v", i, since)
		}
	}
}
