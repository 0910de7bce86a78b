package clients

import (
	"fmt"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"etcdops/proxy/socket"
	"etcdops/proxy/traffic"
)

func remote(host string) socket.Peer { return socket.Peer{Address: "[" + host + "]:1", UID: -1} }

func heap() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// Among many keys from 10,000 clients, a busy client begins when all limits have been reached.
func TestTallyIsBounded(t *testing.T) {
	// The tally is full after the first keys. The others show how much it would grow up to a million.
	const first, keys, busy, limit = 150_000, 200_000, 10_000, 64 << 20
	peers := make([]socket.Peer, 10_000)
	for i := range peers {
		peers[i] = remote(fmt.Sprintf("fd00::%x", i))
	}
	for _, c := range []struct {
		byKey         bool
		before, after string // the number in a key
		want          string
	}{
		{false, "/jobs/", "/state", "fd01::1: Range /config/app/"},
		{false, "job-", "", "fd01::1: Range /config/app/"},
		{true, "/jobs/", "/state", "/config/app/: Range by fd01::1"},
		{true, "job-", "", "/config/app/: Range by fd01::1"},
	} {
		t.Run(fmt.Sprint(c.byKey, c.before), func(t *testing.T) {
			before, tally := heap(), Tally{Programs: NewPrograms(t.TempDir()), ByKey: c.byKey}
			r := traffic.Record{Call: "Put", Write: true, RequestBytes: 3}
			full := before
			for i := range keys {
				if i == first {
					full = heap()
				}
				r.Peer, r.Key = peers[i%len(peers)], append(strconv.AppendInt(append(r.Key[:0], c.before...), int64(i), 10), c.after...)
				tally.Add(&r)
			}
			r = traffic.Record{Peer: remote("fd01::1"), Call: "Range", Key: []byte("/config/app/a")}
			for range busy {
				tally.Add(&r)
			}
			end := heap()
			used := end - before + (max(end, full)-full)*(1_000_000-keys)/(keys-first)
			if t.Logf("%d MB", used/1e6); used > limit {
				t.Errorf("with a million keys, the tally would have %d bytes", used)
			}
			report := tally.Report(time.Now(), time.Second)
			if want := (Counts{Requests: keys + busy, Writes: keys, RequestBytes: 3 * keys, PutBytes: 3 * keys}); report.Counts != want {
				t.Errorf("got %+v, want %+v", report.Counts, want)
			}
			if top := rowsOf(report)[:2]; !slices.Contains(top, c.want) {
				t.Errorf("got %q, want %q", top, c.want)
			}
		})
	}
}

func rowsOf(r *Report) (rows []string) {
	for _, row := range slices.Concat(r.Clients, r.Keys) {
		rows = append(rows, row.title()+": "+row.Mostly)
	}
	return rows
}

// An IPv6 address has the separator of a key, but its first part isn't a client.
func TestManyClientsOfOnePrefix(t *testing.T) {
	tally := Tally{Programs: NewPrograms(t.TempDir()), ByKey: true}
	for i := range 5 * maxRowsPerDir {
		tally.Add(&traffic.Record{Peer: remote(fmt.Sprintf("fd00::%x", i)), Call: "Put", Key: []byte("/a/b")})
	}
	if got := rowsOf(tally.Report(time.Now(), time.Second)); !slices.Equal(got, []string{"/a/: Put"}) {
		t.Errorf("got %q", got)
	}
}

func TestEndedProcessesAreMerged(t *testing.T) {
	proc := t.TempDir()
	var peers []socket.Peer
	for pid := 1; pid <= 3; pid++ {
		peers = append(peers, addProcess(t, proc, pid, "etcdctl", "etcdctl"))
	}
	tally := Tally{Programs: NewPrograms(proc)}
	for i, peer := range peers {
		tally.Add(&traffic.Record{Peer: peer, Call: "Put", Key: []byte("/a/b"), Duration: time.Duration(i) * time.Second})
	}
	os.RemoveAll(proc + "/2")
	os.RemoveAll(proc + "/3")
	r := tally.Report(time.Now(), time.Second)
	want := fmt.Sprintf("etcdctl, uid %d: Put /a/; etcdctl, pid 1: Put /a/", os.Geteuid())
	if got := strings.Join(rowsOf(r), "; "); got != want || r.Clients[0].Requests != 2 || r.Clients[0].P99Seconds < 2 {
		t.Errorf("got %q with %+v, want %q", got, r.Clients[0], want)
	}
}

func TestWatchesCountWhatTheyReceiveMeanwhile(t *testing.T) {
	tally := Tally{Programs: NewPrograms(t.TempDir())}
	for _, r := range []traffic.Record{
		{Kind: traffic.WasOpen, Stream: 1, Watches: 1, ResponseBytes: 1000},
		{Kind: traffic.WasOpen, Stream: 2, Watches: 1, ResponseBytes: 2000},
		{Kind: traffic.Ended, Stream: 1, Watches: 1, ResponseBytes: 1001, Lasting: true, Duration: time.Hour},
		{Kind: traffic.Dropped, Count: 5},
		{Kind: traffic.IsOpen},
		{Kind: traffic.IsOpen, Stream: 2, Watches: 3, ResponseBytes: 2020},
	} {
		r.Peer = remote("::2")
		tally.Add(&r)
	}
	r := tally.Report(time.Now(), time.Second)
	if r.Counts != (Counts{Watches: 3, Connections: 1, ResponseBytes: 21}) || r.Dropped != 5 || r.Clients[0].P99Seconds != 0 {
		t.Errorf("got %+v", r)
	}
}

func TestLoadOnStreams(t *testing.T) {
	renewal := traffic.Record{Kind: traffic.Message, Stream: 1, RequestBytes: 10, Lasting: true}
	for name, c := range map[string]struct {
		records []traffic.Record
		want    Counts
		verdict string
	}{
		"renewals on an old stream": {[]traffic.Record{
			{Kind: traffic.WasOpen, Stream: 1, HasMessages: true, RequestBytes: 1000, ResponseBytes: 5000},
			renewal,
			renewal,
			{Kind: traffic.IsOpen, Stream: 1, HasMessages: true, RequestBytes: 1020, ResponseBytes: 5100},
		}, Counts{Requests: 2, RequestBytes: 20, ResponseBytes: 100}, "2.0 requests/s in 1 s, all from ::2."},
		"a stream for one renewal": {[]traffic.Record{
			renewal, {Kind: traffic.Ended, Stream: 1, HasMessages: true, RequestBytes: 10, Failed: true},
		}, Counts{Requests: 1, Failed: 1, RequestBytes: 10}, "1.0 requests/s"},
		"an idle stream": {[]traffic.Record{
			{Kind: traffic.WasOpen, Stream: 1, ResponseBytes: 5}, {Kind: traffic.IsOpen, Stream: 1, ResponseBytes: 5},
		}, Counts{}, "No requests in 1 s."},
		"an old observer": {[]traffic.Record{
			{Kind: traffic.WasOpen, Stream: 1, ResponseBytes: 1e6}, {Kind: traffic.IsOpen, Stream: 1, ResponseBytes: 3e6},
		}, Counts{ResponseBytes: 2e6}, "No requests in 1 s. 2.0 MB/s of responses, 100 % of it for ::2."},
		"a new snapshot": {[]traffic.Record{
			{Kind: traffic.IsOpen, Call: "Snapshot", Stream: 1, Finite: true, ResponseBytes: 3e6},
		}, Counts{Requests: 1, ResponseBytes: 3e6}, "The largest response has 3.0 MB: Snapshot by ::2."},
	} {
		tally := Tally{Programs: NewPrograms(t.TempDir())}
		for _, r := range c.records {
			r.Peer = remote("::2")
			tally.Add(&r)
		}
		r := tally.Report(time.Now(), time.Second)
		if verdict := strings.Join(r.verdict(), " "); r.Counts != c.want || !strings.Contains(verdict, c.verdict) {
			t.Errorf("%s: got %+v and %q", name, r.Counts, verdict)
		}
	}
}

// Beside a client with many small puts, another one sends a single large request.
func TestWhoPutsTheMost(t *testing.T) {
	const small, large = "2.0 kB/s of puts, 100 % of it from ::1.", "200 kB/s of puts, 99 % of it from ::2."
	for name, c := range map[string]struct {
		record traffic.Record
		byKey  bool
		want   string
	}{
		"a put":                     {record: traffic.Record{Call: "Put", Write: true, Change: traffic.Put}, want: large},
		"a put with an unknown key": {record: traffic.Record{Call: "Put", Write: true, Unread: true}, want: large},
		"a Txn that puts":           {record: traffic.Record{Call: "Txn", Write: true, Change: traffic.Put}, want: large},
		"a Txn that does nothing":   {record: traffic.Record{Call: "Txn", Write: true}, want: small},
		"a Txn that deletes":        {record: traffic.Record{Call: "Txn", Write: true, Change: traffic.Delete}, want: small},
		"a Txn with other keys":     {record: traffic.Record{Call: "Txn", Write: true, Count: 1}}, // from the agent of 2.0.0
		"a compressed Txn":          {record: traffic.Record{Call: "Txn", Write: true, Unread: true}},
		"a failed put":              {record: traffic.Record{Call: "Put", Write: true, Failed: true}, want: small},
		"a read":                    {record: traffic.Record{Call: "Range"}, want: small},
		"a watch":                   {record: traffic.Record{Call: "Watch", Stream: 1}, want: small},
		"a rare prefix among many": {
			record: traffic.Record{Call: "Put", Write: true, Change: traffic.Put, Key: []byte("/app/reports/1")},
			byKey:  true, want: "200 kB/s of puts, 99 % of it for /app/reports/.",
		},
	} {
		tally := Tally{Programs: NewPrograms(t.TempDir()), ByKey: c.byKey}
		for i := range 400 {
			tally.Add(&traffic.Record{Peer: remote("::1"), Call: "Put", Write: true, Change: traffic.Put, Key: fmt.Appendf(nil, "/app/%d/", i), RequestBytes: 5})
		}
		c.record.Peer = remote("::2")
		c.record.RequestBytes = 198_000
		tally.Add(&c.record)
		if got := tally.Report(time.Now(), time.Second).verdict()[1:]; strings.Join(got, "\n") != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
		if got := tally.Report(time.Now(), time.Hour).verdict()[1:]; len(got) > 0 {
			t.Errorf("%s: got %q for the same bytes in an hour", name, got)
		}
	}
}

func TestP99(t *testing.T) {
	for _, c := range []struct {
		fast, slow int
		took, want time.Duration
	}{
		{0, 0, 0, 0},
		{0, 1, -time.Second, minLatency},
		{99, 1, time.Second, time.Millisecond},
		{98, 2, time.Second, time.Second},
		{0, 1, 24 * time.Hour, 90 * time.Second},
	} {
		var l latencies
		for _, d := range append(slices.Repeat([]time.Duration{time.Millisecond}, c.fast), slices.Repeat([]time.Duration{c.took}, c.slow)...) {
			l.add(d)
		}
		if got := l.p99(); got < c.want || got > c.want*11/10 {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}

// Many keys or directories that are each used rarely are added up, and a busy one among them keeps its row.
func TestManyRowsBelowADir(t *testing.T) {
	for _, c := range []struct{ selected, format, sum string }{{"", "job-%d", noDir}, {"", "/jobs/%d/", "/jobs/"}, {"/jobs/", "/jobs/%d", "/jobs/"}} {
		tally := Tally{Programs: NewPrograms(t.TempDir()), ByKey: true, Prefix: []byte(c.selected)}
		for i := range 2 * maxChildren {
			if i%10 == 9 {
				i = 7
			}
			tally.Add(&traffic.Record{Peer: remote("10.0.0.1"), Call: "Put", Key: fmt.Appendf(nil, c.format, i)})
		}
		want := []string{c.sum + ": Put by 10.0.0.1", fmt.Sprintf(c.format, 7) + ": Put by 10.0.0.1"}
		if got := rowsOf(tally.Report(time.Now(), time.Second)); !slices.Equal(got, want) {
			t.Errorf("got %.200q, want %q", got, want)
		}
	}
}
