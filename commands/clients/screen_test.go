package clients

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/olekukonko/tablewriter/pkg/twwidth"

	"etcdops/commands/console"
	"etcdops/proxy/socket"
	"etcdops/proxy/traffic"
)

// awkward returns records in which everything is long, and which cause all notes.
func awkward(t *testing.T) (*Programs, []traffic.Record) {
	t.Helper()
	proc := t.TempDir()
	peers := []socket.Peer{
		addProcess(t, proc, 4194301, "a-very-long-pro", "a-very-long-program-name-that-never-ends"),
		addProcess(t, proc, 4194302, "鍵鍵鍵鍵鍵", strings.Repeat("鍵", 20)),
		addProcess(t, proc, 4194303, strings.Repeat("\x1b", 15), strings.Repeat("\x1b", 30)),
		{UID: 4294967294},
	}
	for i := range 20 {
		peers = append(peers, remote(fmt.Sprintf("fd00:1111:2222:3333:4444:5555:6666:%x", 0x7000+i)))
	}
	records := []traffic.Record{{Kind: traffic.Dropped, Count: 1234567}}
	for i, peer := range peers {
		key := fmt.Sprint("/", strings.Repeat([]string{"k", "鍵", "\x1b", "a b"}[i%4], 20), i, strings.Repeat("x", 200))
		r := traffic.Record{
			Peer: peer, Certificate: strings.Repeat("c", 64), API: "grpc", Call: []string{"DeleteRange", "GET /" + strings.Repeat("p", 55)}[i%2],
			Key: []byte(key), End: []byte(key + "z"), Count: 127, Write: true, Result: "FailedPrecondition", Failed: true,
			Duration: 128 * time.Millisecond, Member: strings.Repeat("member-", 1+i%10), ResponseBytes: 1 << 30,
			Change: traffic.Put, RequestBytes: 1 << 20,
		}
		for range max(5-i, 1) {
			records = append(records, r)
		}
	}
	for _, peer := range peers[1:] {
		records = append(records, traffic.Record{Peer: peer, Call: "Put", Unread: true})
	}
	return NewPrograms(proc), append(records, traffic.Record{Peer: peers[0], Call: "Put", Unread: true})
}

// onScreens calls show for each terminal and format, and checks that no line is too wide.
func onScreens(t *testing.T, show func(t *testing.T, c *console.Console, format string, screen *strings.Builder)) {
	t.Helper()
	for _, width := range []int{80, 60} {
		for _, format := range []string{"", console.FormatWide} {
			t.Run(fmt.Sprint(width, format), func(t *testing.T) {
				var screen strings.Builder
				c := console.New(strings.NewReader(""), &screen, &screen)
				c.SetColor(console.ColorNever)
				c.StdoutWidth, c.StderrWidth = width, width
				show(t, &c, format, &screen)
				for line := range strings.SplitSeq(screen.String(), "\n") {
					if twwidth.Width(line) > width || strings.Contains(line, "\x1b") {
						t.Fatalf("%d columns: %q", twwidth.Width(line), line)
					}
				}
			})
		}
	}
}

func TestPageFits(t *testing.T) {
	programs, records := awkward(t)
	for _, tally := range []Tally{{}, {Prefix: []byte("/")}, {ByKey: true, Prefix: []byte("/")}} {
		tally.Programs = programs
		for _, r := range records {
			tally.Add(&r)
		}
		report := tally.Report(time.Now(), time.Millisecond)
		onScreens(t, func(t *testing.T, c *console.Console, format string, screen *strings.Builder) {
			if err := c.Print(format, report, report.Page(c, format)); err != nil {
				t.Fatal(err)
			}
			maxLines := 23 // the prompt takes one
			if c.StdoutWidth < 80 {
				maxLines = 25 // all sentences and notes at once, wrapped, and a single row
			}
			if lines := strings.Count(screen.String(), "\n"); format == "" && lines > maxLines || !strings.Contains(screen.String(), "MOSTLY") {
				t.Errorf("%d lines:\n%s", lines, screen)
			}
		})
	}
}

func TestLogFits(t *testing.T) {
	programs, records := awkward(t)
	onScreens(t, func(t *testing.T, c *console.Console, format string, screen *strings.Builder) {
		log := Log{Console: c, Programs: programs, Format: format, HasKey: true}
		log.Start()
		for _, r := range records {
			log.Add(&r)
		}
		if err := log.Flush(); err != nil || strings.Count(screen.String(), "FailedPrecondition") != len(records)-25 {
			t.Errorf("%v:\n%s", err, screen)
		}
	})
}
