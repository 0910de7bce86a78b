package collect

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"etcdops/discover/health"
	"etcdops/discover/member"
	"etcdops/discover/remote"
	"etcdops/scripts/testkit/fake"
)

func TestDiffering(t *testing.T) {
	at := func(committed, applied uint64, revision, later int64) health.Row {
		return health.Row{RaftIndex: committed, RaftAppliedIndex: applied, Revision: revision, LaterRevision: later}
	}
	same := at(1000, 1000, 500, 500)
	for name, test := range map[string]struct {
		rows health.Rows
		want string
	}{
		"equal":                            {health.Rows{same, same, same}, "[false false false]"},
		"one is behind":                    {health.Rows{same, same, at(900, 900, 400, 400)}, "[false false false]"},
		"entries that change nothing":      {health.Rows{same, same, at(900, 900, 500, 500)}, "[false false false]"},
		"applied after the revision":       {health.Rows{same, same, at(1000, 1000, 480, 510)}, "[false false false]"},
		"loading a snapshot":               {health.Rows{same, same, at(1000, 10, 500, 0)}, "[false false false]"},
		"busy, and no later revision":      {health.Rows{at(1000, 1000, 500, 0), at(990, 990, 470, 0)}, "[false false]"},
		"unknown":                          {health.Rows{same, same, {Revision: 7}}, "[false false false]"},
		"a write is missing":               {health.Rows{same, same, at(1000, 1000, 499, 499)}, "[false false true]"},
		"and there is no later revision":   {health.Rows{same, same, at(1000, 1000, 499, 0)}, "[false false true]"},
		"further apart than their indexes": {health.Rows{at(900, 900, 399, 399), same, same}, "[true false false]"},
		"behind, with a higher revision":   {health.Rows{at(900, 900, 501, 501), same, same}, "[true false false]"},
		"no majority":                      {health.Rows{same, at(1000, 1000, 499, 499)}, "[true true]"},
	} {
		if got := fmt.Sprint(differing(test.rows)); got != test.want {
			t.Errorf("%s: got %s, want %s", name, got, test.want)
		}
	}
}

// Monitoring polls the members, so each gets three requests: its version, its status and a read. They are only
// asked twice if their data seems to differ, and nothing is said unless the second answers confirm it.
func TestDifferingIsAskedTwice(t *testing.T) {
	for name, test := range map[string]struct {
		first, second int64 // m2's revisions
		requests      int64
		want          health.Code
	}{
		"equal": {5, 5, 3, ""}, "once": {9, 5, 6, ""}, "twice": {9, 9, 6, health.DataDiffers},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var fakes []*fake.Member
				var members []member.Member
				dialers := map[string]func(context.Context) (net.Conn, error){}
				for id := range uint64(2) {
					f := &fake.Member{Answer: &pb.StatusResponse{
						Header: &pb.ResponseHeader{ClusterId: clusterA, MemberId: id + 1, Revision: 5}, Leader: 1, RaftIndex: 10, RaftAppliedIndex: 10,
					}}
					f.Serve(t, "m1:2379")
					address, dial := fmt.Sprintf("m%d:2379", id+1), remote.Dial
					change := sync.OnceFunc(func() { f.Answer.Header.Revision = test.second }) // a probe opens two connections at once
					dialers[address] = func(ctx context.Context) (net.Conn, error) {
						if id == 1 && f.Requests.Load() == 3 {
							change()
						}
						return dial(ctx, "tcp", "m1:2379", 0)
					}
					fakes = append(fakes, f)
					members = append(members, member.Member{ClusterID: clusterA, ID: member.MemberID(id + 1), Name: "m", ClientURLs: []string{"http://" + address}})
				}
				fakes[1].Answer.Header.Revision = test.first
				fake.DialPipes(t, dialers)
				rows := new(Inspector).inspectList(t.Context(), member.List{Members: members}, health.DepthStatus)
				if got := fakes[0].Requests.Load(); got != test.requests || rows[1].Problem != test.want || rows[1].Status != member.Healthy {
					t.Errorf("%d requests, %+v", got, rows[1])
				}
			})
		})
	}
}

func TestClockOffset(t *testing.T) {
	asked := time.Date(2030, 1, 1, 12, 0, 0, 900e6, time.UTC)
	for _, test := range []struct {
		ahead, took time.Duration
		want        int64
	}{
		{0, 0, 0},
		{time.Second, 0, 0},
		{-time.Second, 0, 0},
		{3 * time.Second, 3 * time.Second, 0},
		{3 * time.Second, 0, 3},
		{-3 * time.Second, 0, -3},
		{time.Hour, 0, 3600},
	} {
		header := http.Header{"Date": {asked.Add(test.ahead).Format(http.TimeFormat)}}
		if got := clockOffset(header, asked, asked.Add(test.took)); got != test.want {
			t.Errorf("%+v: got %d", test, got)
		}
	}
	if got := clockOffset(nil, asked, asked); got != 0 {
		t.Errorf("without a Date: got %d", got)
	}
}
