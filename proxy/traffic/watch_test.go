package traffic

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"etcdops/proxy/stats"
)

// watched returns the number of watches on a stream with this body, and their keys.
func watched(parts ...[]byte) string {
	w := new(Tap).BeginStream(nil, stats.GRPC, watchCall)
	for _, p := range parts {
		w.Receive(p, "")
	}
	var keys Keys
	var r Record
	w.describe(&keys, &r)
	return fmt.Sprint(r.Watches, " ", summary(&keys))
}

func TestWatchReceive(t *testing.T) {
	on := func(key, end string) []byte { return framed(create(key, end)) }
	cancel := framed(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CancelRequest{CancelRequest: &pb.WatchCancelRequest{}}})
	progress := framed(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_ProgressRequest{ProgressRequest: &pb.WatchProgressRequest{}}})
	long := strings.Repeat("k", maxWatchedLen)
	for name, c := range map[string]struct {
		messages [][]byte
		want     string
	}{
		"no watch":        {[][]byte{progress, framed(&pb.WatchRequest{}), cancel}, "0 "},
		"one":             {[][]byte{on("/a", ""), progress}, "1 /a"},
		"the same range":  {[][]byte{on("/a", "/c"), on("/a", "/c")}, "2 /a../c"},
		"common prefix":   {[][]byte{on("/a/b/", "/a/b0"), on("/a/c", ""), on("/a/d", ""), cancel}, "2 /a/../a0"},
		"nothing common":  {[][]byte{on("a", ""), on("b", "")}, "2 \x00..\x00"},
		"wide range":      {[][]byte{on("/a/1", "/c"), on("/a/2", "")}, "2 /..0"},
		"no end":          {[][]byte{on("/a/1", ""), on("/a/2", noEnd)}, "2 \x00..\x00"},
		"all cancelled":   {[][]byte{on("/a", ""), cancel, cancel, on("/b", "")}, "1 /b"},
		"long key":        {[][]byte{on(long+"1", "")}, "1 " + long + ".." + long[1:] + "l"},
		"too long":        {[][]byte{on(strings.Repeat(long, 4), "")}, "1 ?"},
		"after too long":  {[][]byte{on(strings.Repeat(long, 4), ""), cancel, on("/b", "")}, "1 /b"},
		"compressed body": {[][]byte{{1, 0, 0, 0, 2, 0x1f, 0x8b}}, "1 ?"},
	} {
		body := slices.Concat(c.messages...)
		for n := range body {
			if got := watched(body[:n], body[n:]); got != c.want {
				t.Errorf("%s, split at %d: got %q, want %q", name, n, got, c.want)
				break
			}
		}
	}
}
