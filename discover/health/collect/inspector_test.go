package collect

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"etcdops/discover/health"
	"etcdops/discover/member"
	"etcdops/discover/remote"
	"etcdops/scripts/testkit/fake"
)

const (
	clusterA = 0xcdf818194e3a8c32
	clusterB = 0x1111111111111111
)

func TestMain(m *testing.M) {
	fake.OnlyLoopback()
	m.Run()
}

func TestInspect(t *testing.T) {
	const good = "http://m1:2379"
	silence := func(ctx context.Context) error {
		<-ctx.Done()
		return ctx.Err()
	}
	for _, test := range []struct {
		name   string
		change func(f *fake.Member, m *member.Member)
		want   string // status, leader, version, size, term, committed, applied, alarms
		reason string // a part of Reason; "" = none
	}{
		{"healthy", func(*fake.Member, *member.Member) {}, "healthy true 3.7.1 4096 2 10 9 []", ""},
		{"only the second client URL answers", func(_ *fake.Member, m *member.Member) {
			m.ClientURLs = []string{"http://m2:2379", good}
		}, "healthy true 3.7.1 4096 2 10 9 []", ""},
		{"another member answers", func(f *fake.Member, _ *member.Member) {
			f.Answer.Header.MemberId = 2
		}, "unreachable false  -1 0 0 0 []", "advertise-client-urls"},
		{"a proxy during its promotion", func(f *fake.Member, m *member.Member) {
			f.Answer.Header.MemberId, m.IsLearner = 2, true
		}, "unreachable false  -1 0 0 0 []", "it is joining"},
		{"a member of another cluster with the same ID", func(f *fake.Member, _ *member.Member) {
			f.Answer.Header.ClusterId = clusterB
		}, "unreachable false  -1 0 0 0 []", "a member of cluster 1111111111111111 answered instead of cluster cdf818194e3a8c32"},
		{"another cluster with auth enabled", func(f *fake.Member, _ *member.Member) {
			f.Answer.Header.ClusterId, f.Denied = clusterB, rpctypes.ErrGRPCUserEmpty
		}, "unreachable false  -1 0 0 0 []", "a member of cluster 1111111111111111 answered"},
		{"an alarm", func(f *fake.Member, _ *member.Member) {
			f.Answer.Errors = []string{"memberID:1 alarm:NOSPACE "}
		}, "unhealthy true 3.7.1 4096 2 10 9 [NOSPACE 0000000000000001]", "alarm NOSPACE"},
		{"no leader", func(f *fake.Member, _ *member.Member) {
			f.Answer.Leader = 0
		}, "unhealthy false 3.7.1 4096 2 10 9 []", "it has no leader"},
		{"no quorum", func(f *fake.Member, _ *member.Member) {
			f.Read = silence
		}, "unhealthy true 3.7.1 4096 2 10 9 []", "no response in time to a read that needs a quorum"},
		{"auth enabled", func(f *fake.Member, _ *member.Member) {
			f.Denied = rpctypes.ErrGRPCUserEmpty
		}, "healthy false 3.7.1 -1 0 0 0 []", remote.ErrNeedsUser.Error()},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := &fake.Member{Answer: &pb.StatusResponse{
					Header: &pb.ResponseHeader{ClusterId: clusterA, MemberId: 1}, Version: "3.7.1", DbSize: 4096,
					Leader: 1, RaftTerm: 2, RaftIndex: 10, RaftAppliedIndex: 9,
				}}
				m := member.Member{ClusterID: clusterA, ID: 1, Name: "m1", ClientURLs: []string{good}}
				test.change(f, &m)
				f.Serve(t, "m1:2379")
				inspector := &Inspector{}
				row := inspector.Inspect(t.Context(), []member.Member{m})[0]
				got := fmt.Sprintln(row.Status, row.Leader, row.Version, row.DBSize, row.RaftTerm, row.RaftIndex, row.RaftAppliedIndex, row.Alarms)
				if got != test.want+"\n" || !strings.Contains(row.Reason, test.reason) || (row.Reason == "") != (test.reason == "") {
					t.Errorf("got %q, %q", got, row.Reason)
				}
				denied := f.Denied != nil
				if row.NeedsUser != (denied && row.Status == member.Healthy) {
					t.Errorf("NeedsUser is %v", row.NeedsUser)
				}
			})
		})
	}
}

func TestParseAlarms(t *testing.T) {
	problems := []string{
		"etcdserver: no leader",
		"memberID:10501334649042878790 alarm:NOSPACE ", // 3.5
		"memberID:10501334649042878790  alarm:CORRUPT", // 3.7, where the number of spaces varies
		"alarm:NOSPACE",
	}
	want := []string{"NOSPACE 91bc3c398fb3c146", "CORRUPT 91bc3c398fb3c146", "NOSPACE"}
	if got := remote.ParseAlarms(problems); fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestInspectUnreachableMembers(t *testing.T) {
	fake.DialSilence(t)
	peer := httptest.NewServer(http.NotFoundHandler())
	defer peer.Close()
	secure := httptest.NewTLSServer(nil)
	defer secure.Close()
	for _, test := range []struct {
		name   string
		member member.Member
		status string
		reason string
	}{
		{"down", member.Member{ID: 1, Name: "m", ClientURLs: []string{fake.RefusingURL(t)}}, member.Unreachable, "connection refused"},
		{"silent", member.Member{ID: 1, Name: "m", ClientURLs: []string{fake.SilentURL}}, member.Unreachable, "accepts connections, but gave no response in time"},
		{"not etcd", member.Member{ID: 1, Name: "m", ClientURLs: []string{peer.URL}}, member.Unreachable, "not from etcd"},
		{"http to a TLS port", member.Member{ID: 1, Name: "m", ClientURLs: []string{"http://" + secure.Listener.Addr().String()}}, member.Unreachable, "it speaks TLS"},
		{"bad URL", member.Member{ID: 1, Name: "m", ClientURLs: []string{"m:2379"}}, member.Unreachable, "no scheme"},
		{"no client URL", member.Member{ID: 1, Name: "m"}, member.Unstarted, "founding member"},
		{"unstarted", member.Member{ID: 1}, member.Unstarted, "never started"},
	} {
		t.Run(test.name, func(t *testing.T) {
			inspector := &Inspector{Access: remote.Access{DialTimeout: time.Minute}}
			var rows health.Rows
			synctest.Test(t, func(t *testing.T) { rows = inspector.Inspect(t.Context(), []member.Member{test.member}) })
			if row := rows[0]; row.Status != test.status || !strings.Contains(row.Reason, test.reason) || row.DBSize != health.DBSizeUnknown {
				t.Errorf("got %s, %q", row.Status, row.Reason)
			}
		})
	}
}

func TestInspectSilentURLs(t *testing.T) {
	const good = "http://m1:2379"
	for _, c := range []struct {
		urls             []string
		fallback, status string
		took             time.Duration
	}{
		{[]string{fake.SilentURL, good}, fake.SilentURL, member.Healthy, 0},
		{[]string{fake.SilentURL}, good, member.Healthy, remote.StepTimeout},
		{[]string{fake.SilentURL}, fake.SilentURL, member.Unreachable, remote.StepTimeout},
	} {
		synctest.Test(t, func(t *testing.T) {
			fake.DialSilence(t)
			start := time.Now()
			fake.Leader(clusterA).Serve(t, "m1:2379")
			rows := new(Inspector).inspectList(t.Context(), member.List{
				Members: []member.Member{{ID: 1, Name: "m1", ClientURLs: c.urls}}, Fallbacks: []member.Member{{Name: "given", ClientURLs: []string{c.fallback}}},
			}, health.DepthStatus)
			if took := time.Since(start); len(rows) != 1 || rows[0].Status != c.status || took != c.took {
				t.Errorf("%v: got %+v after %v", c, rows, took)
			}
			synctest.Wait()
		})
	}
}

// While the frozen leader is waited for, the others elect one. Their first answers are then out of date.
func TestInspectDuringElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake.DialSilence(t)
		began := time.Now()
		members := []member.Member{{ID: 3, Name: "m3", ClientURLs: []string{fake.SilentURL}}}
		for id, firstLeader := range map[uint64]uint64{1: 3, 2: 0} {
			name, m := fmt.Sprint("m", id), fake.Leader(clusterA)
			m.Answer.Header.MemberId = id
			m.Leader = func() uint64 {
				if time.Since(began) < time.Second {
					return firstLeader
				}
				return 2
			}
			m.Serve(t, name+":2379")
			members = append(members, member.Member{ID: member.MemberID(id), Name: name, ClientURLs: []string{"http://" + name + ":2379"}})
		}
		v := health.Judge(health.Evidence{Members: new(Inspector).inspectList(t.Context(), member.List{Members: members}, health.DepthStatus)})
		if leader := v.Members.Leader(); v.Healthy != 2 || leader == nil || leader.Name != "m2" || v.Members[2].Heard {
			t.Errorf("got %q, with the leader %v", v, leader)
		}
		synctest.Wait()
	})
}

// If only this machine can't reach the leader, the others' reads prove that it runs.
func TestInspectHiddenLeader(t *testing.T) {
	for statusTerm, want := range map[uint64]bool{7: true, 6: false} {
		synctest.Test(t, func(t *testing.T) {
			fake.DialSilence(t)
			m := fake.Leader(clusterA)
			m.Answer.Leader, m.Answer.RaftTerm, m.Answer.Header.RaftTerm = 2, statusTerm, 7
			m.Serve(t, "m1:2379")
			rows := new(Inspector).inspectList(t.Context(), member.List{Members: []member.Member{
				{ID: 1, Name: "m1", ClientURLs: []string{"http://m1:2379"}}, {ID: 2, Name: "m2", ClientURLs: []string{fake.SilentURL}},
			}}, health.DepthStatus)
			if rows[1].Heard != want {
				t.Errorf("status in term %d, read in term 7: got %t", statusTerm, rows[1].Heard)
			}
			synctest.Wait()
		})
	}
}
