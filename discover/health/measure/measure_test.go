package measure

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"etcdops/discover/health/collect"
	"etcdops/discover/member"
	"etcdops/scripts/testkit/fake"
)

func TestMain(m *testing.M) {
	fake.OnlyLoopback()
	m.Run()
}

// metricsPages returns parts of two pages /metrics of a real member, from before and after some writes.
func metricsPages(t *testing.T, version string) (first, second string) {
	t.Helper()
	a, errA := os.ReadFile("../../../testdata/metrics/etcd-" + version + "-first.txt")
	b, errB := os.ReadFile("../../../testdata/metrics/etcd-" + version + "-second.txt")
	if err := errors.Join(errA, errB); err != nil {
		t.Fatal(err)
	}
	return string(a), string(b)
}

// servePages returns the URL of a server that responds with one page after the other, and then with 404.
func servePages(t *testing.T, pages ...string) string {
	t.Helper()
	var asked atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/metrics" || int(asked.Add(1)) > len(pages) {
			http.NotFound(w, r)
			return
		}
		fmt.Fprint(w, pages[asked.Load()-1])
	}))
	t.Cleanup(server.Close)
	return server.URL
}

func TestMeasureRealPages(t *testing.T) {
	for _, tc := range []struct {
		version       string
		id, peer      member.MemberID
		writes        int
		log, database Latency
		trip          Trip
	}{
		{
			"3.4", 0xcf37959542c3f9f3, 0x96b3103b3217cb33, 849,
			Latency{fromSeconds(0.016), fromSeconds(0.032), 729, 41, LatencySlow},
			Latency{fromSeconds(0.032), fromSeconds(0.064), 51, 4, LatencySlow},
			Trip{"m2", fromSeconds(0.001067), true},
		},
		{
			"3.7", 0x54775c8d43d4770f, 0x1a5f2ba101b3e335, 892,
			Latency{fromSeconds(0.016), fromSeconds(0.032), 813, 20, LatencySlow},
			Latency{fromSeconds(0.032), fromSeconds(0.064), 54, 2, LatencySlow},
			Trip{"m2", fromSeconds(0.002519), false},
		},
	} {
		first, second := metricsPages(t, tc.version)
		m, err := Run(t.Context(), new(collect.Inspector), member.List{Members: []member.Member{
			{ID: tc.peer, Name: "m2", ClientURLs: []string{fake.RefusingURL(t)}},
			{ID: tc.id, Name: "m1", ClientURLs: []string{servePages(t, first, second)}, PeerURLs: []string{"https://[::1]:2380"}},
		}}, time.Millisecond)
		row := m.Members[0]
		if err != nil || !row.Measured {
			t.Fatalf("%s: %v, %+v", tc.version, err, m)
		}
		if m.Writes != tc.writes || *row.LogWrite != tc.log || *row.DBCommit != tc.database || row.ToPeers[0] != tc.trip || row.Host != "::1" {
			t.Errorf("%s: %d writes, %+v, %+v, %+v", tc.version, m.Writes, row.LogWrite, row.DBCommit, row)
		}
	}
}

func TestMeasureReasons(t *testing.T) {
	const id = 0x54775c8d43d4770f
	first, second := metricsPages(t, "3.7")
	other, _ := metricsPages(t, "3.4")
	startedLater := strings.Replace(second, "process_start_time_seconds 1.7", "process_start_time_seconds 1.8", 1)
	shared := fake.RefusingURL(t)
	for name, tc := range map[string]struct {
		urls     []string
		fallback string
		want     string // the start of the reason
	}{
		"down":                     {urls: []string{fake.RefusingURL(t)}, want: "connection refused"},
		"one of its URLs works":    {urls: []string{fake.RefusingURL(t), servePages(t, first, second)}},
		"restarted":                {urls: []string{servePages(t, second, first)}, want: "it restarted"},
		"restarted, and then busy": {urls: []string{servePages(t, first, startedLater)}, want: "it restarted"},
		"gone at the end":          {urls: []string{servePages(t, first)}, want: "it answered at the start, but not at the end"},
		"another member later":     {urls: []string{servePages(t, first, other)}, want: "it answered at the start, but not at the end"},
		"no URL":                   {want: "it advertises no client URL"},
		"a shared URL":             {urls: []string{shared}, want: "several members advertise"},
		"a shared and an own URL":  {urls: []string{shared, servePages(t, first, second)}},
		"a fallback":               {urls: []string{shared}, fallback: servePages(t, first, second)},
	} {
		list := member.List{Members: []member.Member{{ID: id, Name: "m1", ClientURLs: tc.urls}, {ID: 2, Name: "m2", ClientURLs: []string{shared}}}}
		if tc.fallback != "" {
			list.Fallbacks = []member.Member{{ID: id, Name: "m1", ClientURLs: []string{tc.fallback}}}
		}
		m, err := Run(t.Context(), new(collect.Inspector), list, time.Millisecond)
		if row := m.Members[0]; err != nil || row.Measured != (tc.want == "") || !strings.HasPrefix(row.Reason, tc.want) {
			t.Errorf("%s: %v, %+v", name, err, row)
		}
	}
}

func TestMeasureEndsWithItsContext(t *testing.T) {
	first, _ := metricsPages(t, "3.7")
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	list := member.List{Members: []member.Member{{Name: "m1", ClientURLs: []string{servePages(t, first)}}}}
	if _, err := Run(ctx, new(collect.Inspector), list, time.Hour); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("got %v", err)
	}
}
