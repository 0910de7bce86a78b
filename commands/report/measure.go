package report

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/dustin/go-humanize/english"

	"etcdops/commands/console"
	"etcdops/discover/health/measure"
	"etcdops/discover/member"
	"etcdops/discover/prose"
)

// MeasurePage returns the screen of "proxy members --measure".
func MeasurePage(p console.Palette, m *measure.Measurement) console.Page {
	var page console.Page
	table := console.Table{
		Header: []string{"NAME", "ROLE", "LOG WRITE", "DB COMMIT", "SLOW APPLIES", "LATE HEARTBEATS", "TO PEERS"},
		Wide:   []string{"LOG WRITES", "DB COMMITS", "HOST", "ID"},
	}
	for _, row := range m.Members {
		role := row.Role
		if row.Leader {
			role = "leader"
		}
		table.Add(row.Name, role, latencyCell(p, row.LogWrite), latencyCell(p, row.DBCommit), countCell(row.SlowApplies), countCell(row.LateHeartbeats),
			tripsCell(row.ToPeers), operations(row.LogWrite), operations(row.DBCommit), row.Host, row.ID)
		page.Lines = append(page.Lines, strings.Join(table.Rows[len(table.Rows)-1], "\t")+"\n")
		page.Note(row.Name, row.Reason)
		if m.Enough && len(m.Findings) == 0 {
			noteBorderline(&page, row.Name, "log writes", row.LogWrite, measure.LogWriteLimit)
			noteBorderline(&page, row.Name, "database commits", row.DBCommit, measure.DBCommitLimit)
		}
	}

	page.Tables, page.Verdict = []console.Table{table}, measureVerdict(p, m)
	page.Healthy = len(m.Findings) == 0 && !slices.ContainsFunc(m.Members, func(row measure.MeasuredMember) bool { return !row.Measured })

	if m.PartialList {
		page.Note("", "The member list is unconfirmed, because it needs a login. To measure all members, add --user NAME.")
	}
	if slices.ContainsFunc(m.Members, func(row measure.MeasuredMember) bool { return row.LogWrite != nil || row.DBCommit != nil }) {
		page.Note("", "Disk times are 99th percentiles, which etcd only records as ranges.")
	}
	if slices.ContainsFunc(m.Members, func(row measure.MeasuredMember) bool {
		return slices.ContainsFunc(row.ToPeers, func(trip measure.Trip) bool { return trip.SinceStart })
	}) {
		page.Note("", "TO PEERS has averages since etcd's start. For current times, measure for 1m.")
	}
	if !m.Enough && len(m.Findings) > 0 {
		page.Note("", fmt.Sprintf("Can't judge disks that aren't very slow: %s, but %d are needed.", writesIn(m), measure.EnoughWrites))
	}

	adviseOnFindings(&page, m)
	return page
}

// measureVerdict returns a line for each finding, or a line that says why there are no findings.
func measureVerdict(p console.Palette, m *measure.Measurement) console.Text {
	var lines []console.Text
	var missing []string
	for _, f := range m.Findings {
		lines = append(lines, p.Bad.Sprint(findingText(m, f)))
	}

	isSure := true
	for _, row := range m.Members {
		if !row.Measured {
			missing = append(missing, row.Name)
		}
		for _, l := range []*measure.Latency{row.LogWrite, row.DBCommit} {
			isSure = isSure && (l == nil || l.State == measure.LatencyOK)
		}
	}

	switch {
	case len(lines) > 0: // the findings are the verdict
	case !m.Enough:
		lines = append(lines, p.Warn.Sprintf("Can't judge the disks: %s, but %d are needed.", writesIn(m), measure.EnoughWrites))
	case !isSure:
		lines = append(lines, p.Warn.Sprintf("No member was clearly slow during %s.", writesIn(m)))
	case len(missing) > 0:
		lines = append(lines, p.Warn.Sprintf("No measured member was slow during %s.", writesIn(m)))
	default:
		lines = append(lines, p.Good.Sprintf("No member was slow during %s.", writesIn(m)))
	}
	if len(missing) > 0 {
		lines = append(lines, p.Warn.Sprintf("%s couldn't be measured.", english.WordSeries(missing, "and")))
	}
	return console.JoinLines(lines...)
}

func writesIn(m *measure.Measurement) string {
	return fmt.Sprintf("%s in %s", console.Counted(int64(m.Writes), "write"), TypedDuration(time.Duration(m.Seconds*float64(time.Second))))
}

// findingText says what is slow, and how slow.
func findingText(m *measure.Measurement, f measure.Finding) string {
	row := measuredRow(m, f.Members[0])
	switch f.Problem {
	case measure.SlowDisk:
		l, operation, limit := row.LogWrite, "log write", measure.LogWriteLimit
		if !l.IsSlow() {
			l, operation, limit = row.DBCommit, "commit", measure.DBCommitLimit
		}
		return fmt.Sprintf("%s has a slow disk: %s of %s took over %s; etcd needs %s.",
			row.Name, humanize.Comma(int64(l.Slow)), console.Counted(int64(l.Count), operation), timeRange(l.Over, l.Over), timeRange(limit, limit))
	case measure.Stalled:
		return fmt.Sprintf("%s has stalled: it stored none of the cluster's %s.", row.Name, writesIn(m))
	case measure.SlowNetwork:
		return fmt.Sprintf("%s has a slow network: a round trip from the others takes about %s or more.", row.Name, timeRange(f.RoundTrip, f.RoundTrip))
	case measure.SlowLinks:
		return fmt.Sprintf("The network between %s is slow: round trips take about %s or more.", english.WordSeries(f.Members, "and"), timeRange(f.RoundTrip, f.RoundTrip))
	}
	return fmt.Sprintf("%s is overloaded: %s and %s.", row.Name, console.Counted(int64(*row.SlowApplies), "slow apply"), console.Counted(int64(*row.LateHeartbeats), "late heartbeat"))
}

func measuredRow(m *measure.Measurement, name string) measure.MeasuredMember {
	return m.Members[slices.IndexFunc(m.Members, func(row measure.MeasuredMember) bool { return row.Name == name })]
}

// noteBorderline explains a time that is neither fine nor called slow.
func noteBorderline(page *console.Page, name, operations string, l *measure.Latency, limit member.Milliseconds) {
	switch {
	case l == nil: // nothing was measured, so there is no time to explain
	case l.State == measure.LatencyNear:
		page.Note(name, fmt.Sprintf("%s may be just below or above the limit of %s", operations, timeRange(limit, limit)))
	case l.State == measure.LatencyUnknown:
		page.Note(name, fmt.Sprintf("too few %s were slow to be sure: measure for longer", operations))
	}
}

// adviseOnFindings says what to check on which machine. Members with the same problem share the advice.
func adviseOnFindings(page *console.Page, m *measure.Measurement) {
	vmstat := console.Quote("vmstat", "1", "5")
	for _, a := range []struct{ problem, text string }{
		{measure.SlowDisk, "On %s, stop other programs that use etcd's disk, or give etcd a faster disk. To see the load on the disks (columns bo and wa):"},
		{measure.Stalled, "On %s, read etcd's log: its disk may hang, or it may be cut off from its peers. To see if processes wait for a disk (columns b and wa):"},
		{measure.Overloaded, `On %s, look for large requests in etcd's log ("took too long"), and for a lack of CPU or memory (columns id, st and si):`},
	} {
		var machines []string
		for _, f := range m.Findings {
			if f.Problem == a.problem {
				machines = append(machines, machineName(measuredRow(m, f.Members[0])))
			}
		}
		if len(machines) > 0 {
			page.Advise(prose.F(a.text, english.WordSeries(machines, "and")), vmstat)
		}
	}
	for _, f := range m.Findings {
		if f.Problem == measure.SlowNetwork || f.Problem == measure.SlowLinks {
			adviseOnNetwork(page, m, f)
		}
	}
	if len(m.Findings) == 0 && !m.Enough {
		page.Advise("Measure again while clients write, or for a longer time.")
	}
}

// adviseOnNetwork names the two ends of a slow round trip.
func adviseOnNetwork(page *console.Page, m *measure.Measurement, f measure.Finding) {
	for _, from := range m.Members {
		for _, trip := range from.ToPeers {
			if trip.Time != f.RoundTrip || !slices.Contains(f.Members, trip.To) {
				continue
			}
			to := measuredRow(m, trip.To)
			page.Advise(prose.F("On %s, check the network to %s. If ping is fast, that member may lack CPU or bandwidth:", machineName(from), to.Name),
				console.Quote("ping", "-c", "10", cmp.Or(to.Host, "localhost")))
			return
		}
	}
}

func machineName(row measure.MeasuredMember) string {
	if row.Host == "" {
		return "the machine of " + row.Name
	}
	return row.Host
}

func latencyCell(p console.Palette, l *measure.Latency) console.Text {
	if l == nil {
		return ""
	}
	text := timeRange(l.Over, l.UpTo)
	if l.UpTo == 0 {
		text = "over " + timeRange(l.Over, l.Over)
	}
	switch l.State {
	case measure.LatencyOK:
		return console.Escape(text)
	case measure.LatencySlow:
		return p.Bad.Sprint(text)
	}
	return p.Warn.Sprint(text)
}

// tripsCell returns the times to the nearest and the farthest peer.
func tripsCell(trips []measure.Trip) string {
	if len(trips) == 0 {
		return ""
	}
	byTime := func(a, b measure.Trip) int { return cmp.Compare(a.Time, b.Time) }
	return timeRange(slices.MinFunc(trips, byTime).Time, slices.MaxFunc(trips, byTime).Time)
}

func countCell(count *int) string {
	if count == nil {
		return ""
	}
	return humanize.Comma(int64(*count))
}

func operations(l *measure.Latency) int { return cmp.Or(l, &measure.Latency{}).Count }

// timeRange returns a text such as "2-4 ms" or "0.5-1 s". If both ends read the same, it has one
// number. Numbers are rounded down, so "over" and "or more" stay true.
func timeRange(from, to member.Milliseconds) string {
	unit, name := time.Millisecond, " ms"
	if time.Duration(to) >= time.Second {
		unit, name = time.Second, " s"
	}
	number := func(t member.Milliseconds) string {
		n := float64(t) / float64(unit)
		if n >= 1 && (unit == time.Millisecond || n >= 10) {
			return strconv.Itoa(int(n))
		}
		return strconv.FormatFloat(math.Floor(n*10)/10, 'f', -1, 64)
	}
	return strings.Join(slices.Compact([]string{number(from), number(to)}), "-") + name
}

// TypedDuration returns a time as people type it: 1m instead of 1m0s.
func TypedDuration(d time.Duration) string {
	if d%time.Minute == 0 {
		return strings.TrimSuffix(d.String(), "0s")
	}
	return d.String()
}
