package report

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/olekukonko/tablewriter/pkg/twwidth"

	"etcdops/commands/console"
	"etcdops/discover/health"
	"etcdops/discover/health/measure"
	"etcdops/discover/member"
	"etcdops/scripts/testkit/screentest"
)

func milliseconds(n float64) member.Milliseconds {
	return member.Milliseconds(n * float64(time.Millisecond))
}

// fineMeasurement returns the measurement of three fast members.
func fineMeasurement() *measure.Measurement {
	m := &measure.Measurement{Seconds: 10, Writes: 1204, Enough: true}
	for n := 1; n <= 3; n++ {
		row := measure.MeasuredMember{
			Name: fmt.Sprint("m", n), Host: fmt.Sprint("10.0.0.", n), Role: health.RoleVoter, Leader: n == 1, Measured: true,
			LogWrite:    &measure.Latency{Over: milliseconds(2), UpTo: milliseconds(4), Count: 1100, Slow: 80, State: measure.LatencyOK},
			DBCommit:    &measure.Latency{Over: milliseconds(4), UpTo: milliseconds(8), Count: 98, Slow: 9, State: measure.LatencyOK},
			SlowApplies: new(0), LateHeartbeats: new(0),
		}
		for _, to := range []int{n%3 + 1, (n+1)%3 + 1} {
			row.ToPeers = append(row.ToPeers, measure.Trip{To: fmt.Sprint("m", to), Time: milliseconds(0.45)})
		}
		m.Members = append(m.Members, row)
	}
	return m
}

// TestMeasureScreens compares the screens at 80 columns with testdata/screens, as TestScreens does.
func TestMeasureScreens(t *testing.T) {
	found := func(m *measure.Measurement, problem string, roundTrip float64, names ...string) {
		m.Findings = append(m.Findings, measure.Finding{Problem: problem, Members: names, RoundTrip: milliseconds(roundTrip)})
	}
	slow := func(over float64, slow, count int) *measure.Latency {
		return &measure.Latency{Over: milliseconds(over), UpTo: milliseconds(2 * over), Count: count, Slow: slow, State: measure.LatencySlow}
	}
	var screens strings.Builder
	for _, tc := range []struct {
		name   string
		change func(m *measure.Measurement, rows []measure.MeasuredMember)
	}{
		{"fine", func(*measure.Measurement, []measure.MeasuredMember) {}},
		{"idle", func(m *measure.Measurement, rows []measure.MeasuredMember) {
			m.Writes, m.Enough = 0, false
			for n := range rows {
				rows[n].LogWrite, rows[n].DBCommit, rows[n].ToPeers[0].SinceStart = nil, nil, true
			}
		}},
		{"near the limits", func(_ *measure.Measurement, rows []measure.MeasuredMember) {
			rows[0].LogWrite, rows[1].DBCommit = slow(8, 30, 1100), slow(32, 1, 98)
			rows[0].LogWrite.State, rows[1].DBCommit.State = measure.LatencyNear, measure.LatencyUnknown
		}},
		{"one member down", func(_ *measure.Measurement, rows []measure.MeasuredMember) {
			rows[2] = measure.MeasuredMember{Name: "m3", Role: health.RoleVoter, Reason: "connection refused"}
		}},
		{"two slow disks", func(m *measure.Measurement, rows []measure.MeasuredMember) {
			rows[2].LogWrite, rows[2].DBCommit, rows[2].SlowApplies = slow(128, 61, 70), slow(512, 9, 12), new(41)
			rows[1].DBCommit = slow(64, 5, 98)
			found(m, measure.SlowDisk, 0, "m3")
			found(m, measure.SlowDisk, 0, "m2")
		}},
		{"a very slow disk, and few writes", func(m *measure.Measurement, rows []measure.MeasuredMember) {
			m.Writes, m.Enough, rows[0].LogWrite, rows[0].Host = 2, false, slow(8192, 1, 1), ""
			rows[0].LogWrite.UpTo = 0
			found(m, measure.SlowDisk, 0, "m1")
		}},
		{"stalled", func(m *measure.Measurement, rows []measure.MeasuredMember) {
			rows[2].LogWrite, rows[2].DBCommit = nil, nil
			found(m, measure.Stalled, 0, "m3")
		}},
		{"a slow network, with IPv6", func(m *measure.Measurement, rows []measure.MeasuredMember) {
			rows[0].ToPeers[1].Time, rows[1].ToPeers[0].Time = milliseconds(120), milliseconds(131)
			rows[2].ToPeers[0].Time, rows[2].ToPeers[1].Time = milliseconds(122), milliseconds(130)
			rows[0].Host, rows[2].Host = "2001:db8:85a3:1234:5678:8a2e:370:7331", "2001:db8:85a3:1234:5678:8a2e:370:7333"
			found(m, measure.SlowNetwork, 120, "m3")
		}},
		{"a slow link", func(m *measure.Measurement, rows []measure.MeasuredMember) {
			rows[0].ToPeers[0].Time, rows[1].ToPeers[1].Time = milliseconds(75), milliseconds(71)
			found(m, measure.SlowLinks, 71, "m1", "m2")
		}},
		{"overloaded", func(m *measure.Measurement, rows []measure.MeasuredMember) {
			rows[0].SlowApplies, rows[0].LateHeartbeats = new(1041), new(6)
			found(m, measure.Overloaded, 0, "m1")
		}},
	} {
		m := fineMeasurement()
		tc.change(m, m.Members)
		stdout := &bytes.Buffer{}
		env := console.Console{Stdout: stdout, StdoutWidth: 80}
		env.SetColor(console.ColorNever)
		if err := env.Print("", m, MeasurePage(env.Out, m)); err != nil {
			t.Fatal(err)
		}
		if strings.Count(stdout.String(), "\nNAME ") != 1 {
			t.Errorf("%s: the table doesn't fit:\n%s", tc.name, stdout)
		}
		fmt.Fprintf(&screens, "==== %s\n%s\n", tc.name, stdout)
		stdout.Reset()
		env.SetColor(console.ColorAlways)
		if err := env.Print("", m, MeasurePage(env.Out, m)); err != nil {
			t.Fatal(err)
		}
		for line := range strings.SplitSeq(stdout.String(), "\n") {
			if twwidth.Width(line) > 80 {
				t.Errorf("%s: wider than 80 columns: %s", tc.name, line)
			}
		}
	}
	screentest.Compare(t, "../../testdata/screens/measure.txt", screens.String())
}
