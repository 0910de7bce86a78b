package clients

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"etcdops/commands/console"
	"etcdops/proxy/socket"
	"etcdops/proxy/traffic"
)

// pipe returns a console that writes both of its outputs to one text.
func pipe() (*console.Console, *strings.Builder) {
	var out strings.Builder
	c := console.New(strings.NewReader(""), &out, &out)
	return &c, &out
}

// both returns the output of "proxy clients" and "proxy requests" for some records. meanwhile follows the last one.
func both(t *testing.T, tally Tally, records []traffic.Record, meanwhile func()) (report *Report, clients, requests string) {
	t.Helper()
	page, pageText := pipe()
	lines, linesText := pipe()
	log := Log{Console: lines, Programs: tally.Programs, HasKey: len(tally.Prefix) > 0}
	log.Start()
	for _, r := range records {
		tally.Add(&r)
		log.Add(&r)
	}
	meanwhile()
	report = tally.Report(time.Now(), time.Second)
	if err := errors.Join(log.End(), page.Print("", report, report.Page(page, ""))); err != nil {
		t.Fatal(err)
	}
	return report, pageText.String(), linesText.String()
}

func TestEachClientWithUnknownKeysIsNamed(t *testing.T) {
	proc := t.TempDir()
	peers := map[string]socket.Peer{
		"worker (pid 7)": addProcess(t, proc, 7, "worker", "worker"),
		"worker (pid 8)": addProcess(t, proc, 8, "worker", "worker"),
		"10.0.0.1":       remote("10.0.0.1"),
	}
	var records []traffic.Record
	for _, peer := range peers {
		r := traffic.Record{Peer: peer, Call: "Put", Unread: true}
		records = append(records, r, r)
	}
	report, clients, requests := both(t, Tally{Programs: NewPrograms(proc), Prefix: []byte("/a")}, records, func() {})
	_, byKey, _ := both(t, Tally{Programs: NewPrograms(proc), ByKey: true}, records, func() {})
	for name := range peers {
		for _, text := range []string{clients, byKey, requests} {
			if strings.Count(text, name) != 1 {
				t.Errorf("%s isn't named once:\n%s", name, text)
			}
		}
	}
	if report.Unread != 6 || len(report.UnreadClients) != 3 || report.Requests != 0 {
		t.Errorf("got %+v", report)
	}
}

// addChild is like addProcess, with a parent and the text of /proc/PID/cgroup.
func addChild(t *testing.T, proc string, pid, parent int, groups string) socket.Peer {
	t.Helper()
	peer := addProcess(t, proc, pid, "curl", "curl")
	if err := errors.Join(
		os.WriteFile(fmt.Sprint(proc, "/", pid, "/stat"), fmt.Appendf(nil, "%d (a) S 99 b) S %d 0 0\n", pid, parent), 0o600),
		os.WriteFile(fmt.Sprint(proc, "/", pid, "/cgroup"), []byte(groups+"\n"), 0o600),
	); err != nil {
		t.Fatal(err)
	}
	return peer
}

func TestOriginOfEndedPrograms(t *testing.T) {
	const service, session = "0::/system.slice/backup.service", "0::/user.slice/user-0.slice/session-3.scope"
	for _, c := range []struct {
		parent, groups string
		parentEnds     bool
		row, note      string
	}{
		{"bash", session, false, "curl, from bash, pid 2", "by bash (pid 2)"},
		{"bash -e /opt/job.sh secret", "0::/", false, "curl, from job.sh, pid 2", "by job.sh (pid 2)"},
		{"sh -c secret", "0::/", true, "curl, from sh", "by sh"},
		{"sh -s secret", service, true, "curl, from backup.service", "by sh in backup.service"},
		{"systemd", service + "/worker", false, "curl, from backup.service", "by systemd (pid 2) in backup.service"},
		{"job.sh", "0::/system.slice/cron.service", true, "curl, from job.sh", "by job.sh in cron.service"},
		{"", "2:cpu:/a.service\n1:name=systemd:/system.slice/b.service\n0::/", false, "curl, from b.service", "in b.service"},
		{"", "0::/user.slice/user@5.service/app.slice/\x1b.service", false, `curl, from \x1b.service`, `in \x1b.service`},
		{"", "0::/", false, fmt.Sprint("curl, uid ", os.Geteuid()), ""},
	} {
		proc := t.TempDir()
		if comm, _, _ := strings.Cut(c.parent, " "); comm != "" {
			addProcess(t, proc, 2, comm, c.parent)
		}
		records := []traffic.Record{{Peer: addChild(t, proc, 7, 2, c.groups)}, {Peer: addChild(t, proc, 8, 2, c.groups)}}
		report, clients, requests := both(t, Tally{Programs: NewPrograms(proc)}, records, func() {
			os.RemoveAll(proc + "/7")
			os.WriteFile(proc+"/8/stat", []byte("8 (curl) Z 2 0 0\n"), 0o600)
			if c.parentEnds {
				os.RemoveAll(proc + "/2")
			}
		})
		if row := report.Clients[0]; row.Name != c.row || row.Requests != 2 || !strings.Contains(clients, row.Unit) {
			t.Errorf("%+v: got\n%s", c, clients)
		}
		if _, note, _ := strings.Cut(requests, "note: curl (pid 7, 8) has ended; it was started "); strings.TrimSpace(note) != c.note {
			t.Errorf("%+v: got\n%s", c, requests)
		}
	}
}

// One program that two units start has a row for each, and --client selects by unit.
func TestUnitsAreKeptApart(t *testing.T) {
	proc := t.TempDir()
	a, b := addChild(t, proc, 7, 1, "0::/system.slice/a.service"), addChild(t, proc, 8, 1, "0::/system.slice/b.service")
	programs := NewPrograms(proc)
	report, _, _ := both(t, Tally{Programs: programs}, []traffic.Record{{Peer: a, Call: "Put"}, {Peer: b, Call: "Put"}}, func() { os.RemoveAll(proc) })
	if got := rowsOf(report); !slices.Equal(got, []string{"curl, from a.service: Put", "curl, from b.service: Put"}) {
		t.Errorf("got %q", got)
	}
	if !programs.Client(&a).is("a.service") || programs.Client(&b).is("a.service") {
		t.Error("a.service selects the wrong client")
	}
}
