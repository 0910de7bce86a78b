package discover

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/test/bufconn"

	"etcdops/discover/member"
	"etcdops/discover/remote"
)

// fakeMember is a member's client port, with HTTP and gRPC. The scripts proxy-members-*.txtar test
// real members.
type fakeMember struct {
	pb.UnimplementedAuthServer
	pb.UnimplementedClusterServer
	pb.UnimplementedKVServer
	pb.UnimplementedMaintenanceServer
	pb.UnimplementedWatchServer

	status     *pb.StatusResponse
	denied     error                       // if not nil, the answer to all requests
	read       func(context.Context) error // returns the answer to reads; nil = success
	tls        *tls.Config                 // nil = http
	advertised []string
	metrics    http.HandlerFunc
	requests   atomic.Int64
}

func (f *fakeMember) Authenticate(context.Context, *pb.AuthenticateRequest) (*pb.AuthenticateResponse, error) {
	return &pb.AuthenticateResponse{Token: "token"}, nil
}

func (f *fakeMember) Status(ctx context.Context, _ *pb.StatusRequest) (*pb.StatusResponse, error) {
	if len(metadata.ValueFromIncomingContext(ctx, rpctypes.TokenFieldNameGRPC)) > 0 {
		return f.status, nil
	}
	return f.status, f.denied
}

func (f *fakeMember) MemberList(context.Context, *pb.MemberListRequest) (*pb.MemberListResponse, error) {
	return &pb.MemberListResponse{Header: f.status.Header, Members: []*pb.Member{{ID: 1, Name: "m1", ClientURLs: f.advertised}}}, f.denied
}

func (f *fakeMember) Range(ctx context.Context, _ *pb.RangeRequest) (*pb.RangeResponse, error) {
	if f.read != nil {
		return nil, f.read(ctx)
	}
	return &pb.RangeResponse{Header: f.status.Header}, f.denied
}

// Watch implements pb.WatchServer. As in etcd, the response header is sent even without a user.
func (f *fakeMember) Watch(watch pb.Watch_WatchServer) error {
	return watch.Send(&pb.WatchResponse{Header: f.status.Header, Created: true, Canceled: true})
}

// inspector returns an Inspector that connects to the member without a network, for use in a
// synctest bubble.
func (f *fakeMember) inspector(t *testing.T) *Inspector {
	t.Helper()
	calls := grpc.NewServer()
	pb.RegisterAuthServer(calls, f)
	pb.RegisterClusterServer(calls, f)
	pb.RegisterKVServer(calls, f)
	pb.RegisterMaintenanceServer(calls, f)
	pb.RegisterWatchServer(calls, f)
	server := &http.Server{Protocols: new(http.Protocols), Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if f.requests.Add(1); r.URL.Path == "/version" {
			_ = json.NewEncoder(w).Encode(map[string]string{"etcdserver": "3.7.1"})
			return
		}
		if r.URL.Path == "/metrics" {
			f.metrics(w, r)
			return
		}
		calls.ServeHTTP(w, r)
	})}
	server.Protocols.SetHTTP1(true)
	server.Protocols.SetUnencryptedHTTP2(true)
	listener := bufconn.Listen(64 << 10)
	server.Protocols.SetHTTP2(true)
	if server.TLSConfig = f.tls; f.tls != nil {
		go func() { _ = server.ServeTLS(listener, "", "") }()
	} else {
		go func() { _ = server.Serve(listener) }()
	}
	t.Cleanup(func() { _ = server.Close() })
	dialPipes(t, map[string]func(context.Context) (net.Conn, error){
		"m1:2379": listener.DialContext,
		"m2:2379": func(context.Context) (net.Conn, error) { return nil, errors.New("wrong address") },
	})
	return &Inspector{}
}

func TestInspect(t *testing.T) {
	const good = "http://m1:2379"
	silence := func(ctx context.Context) error {
		<-ctx.Done()
		return ctx.Err()
	}
	for _, test := range []struct {
		name   string
		change func(f *fakeMember, m *member.Member)
		want   string // status, leader, version, size, term, committed, applied, alarms
		reason string // a part of Reason; "" = none
	}{
		{"healthy", func(*fakeMember, *member.Member) {}, "healthy true 3.7.1 4096 2 10 9 []", ""},
		{"only the second client URL answers", func(_ *fakeMember, m *member.Member) {
			m.ClientURLs = []string{"http://m2:2379", good}
		}, "healthy true 3.7.1 4096 2 10 9 []", ""},
		{"another member answers", func(f *fakeMember, _ *member.Member) {
			f.status.Header.MemberId = 2
		}, "unreachable false  -1 0 0 0 []", "advertise-client-urls"},
		{"a proxy during its promotion", func(f *fakeMember, m *member.Member) {
			f.status.Header.MemberId, m.IsLearner = 2, true
		}, "unreachable false  -1 0 0 0 []", "it is joining"},
		{"a member of another cluster with the same ID", func(f *fakeMember, _ *member.Member) {
			f.status.Header.ClusterId = clusterB
		}, "unreachable false  -1 0 0 0 []", "a member of cluster 1111111111111111 answered instead of cluster cdf818194e3a8c32"},
		{"another cluster with auth enabled", func(f *fakeMember, _ *member.Member) {
			f.status.Header.ClusterId, f.denied = clusterB, rpctypes.ErrGRPCUserEmpty
		}, "unreachable false  -1 0 0 0 []", "a member of cluster 1111111111111111 answered"},
		{"an alarm", func(f *fakeMember, _ *member.Member) {
			f.status.Errors = []string{"memberID:1 alarm:NOSPACE "}
		}, "unhealthy true 3.7.1 4096 2 10 9 [NOSPACE 0000000000000001]", "alarm NOSPACE"},
		{"no leader", func(f *fakeMember, _ *member.Member) {
			f.status.Leader = 0
		}, "unhealthy false 3.7.1 4096 2 10 9 []", "it has no leader"},
		{"no quorum", func(f *fakeMember, _ *member.Member) {
			f.read = silence
		}, "unhealthy true 3.7.1 4096 2 10 9 []", "no response in time to a read that needs a quorum"},
		{"auth enabled", func(f *fakeMember, _ *member.Member) {
			f.denied = rpctypes.ErrGRPCUserEmpty
		}, "healthy false 3.7.1 -1 0 0 0 []", remote.ErrNeedsUser.Error()},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := &fakeMember{status: &pb.StatusResponse{
					Header: &pb.ResponseHeader{ClusterId: clusterA, MemberId: 1}, Version: "3.7.1", DbSize: 4096,
					Leader: 1, RaftTerm: 2, RaftIndex: 10, RaftAppliedIndex: 9,
				}}
				m := member.Member{ClusterID: clusterA, ID: 1, Name: "m1", ClientURLs: []string{good}}
				test.change(f, &m)
				inspector := f.inspector(t)
				row := inspector.Inspect(t.Context(), []member.Member{m})[0]
				got := fmt.Sprintln(row.Status, row.Leader, row.Version, row.DBSize, row.RaftTerm, row.RaftIndex, row.RaftAppliedIndex, row.Alarms)
				if got != test.want+"\n" || !strings.Contains(row.Reason, test.reason) || (row.Reason == "") != (test.reason == "") {
					t.Errorf("got %q, %q", got, row.Reason)
				}
				denied := f.denied != nil
				if row.NeedsUser != (denied && row.Status == member.Healthy) {
					t.Errorf("NeedsUser is %v", row.NeedsUser)
				}
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				clusterID, listed, _, err := inspector.list(ctx, good, "", false)
				if err != nil || uint64(clusterID) != f.status.Header.ClusterId || (len(listed) == 0) != denied {
					t.Errorf("member list: %x, %+v, %v", clusterID, listed, err)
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
	if got := alarms(problems); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestInspectUnreachableMembers(t *testing.T) {
	dialSilence(t)
	peer := newPeer(t, clusterA)
	secure := httptest.NewTLSServer(nil)
	defer secure.Close()
	for _, test := range []struct {
		name   string
		member member.Member
		status string
		reason string
	}{
		{"down", member.Member{ID: 1, Name: "m", ClientURLs: []string{refusingURL(t)}}, member.Unreachable, "connection refused"},
		{"silent", member.Member{ID: 1, Name: "m", ClientURLs: []string{silentURL}}, member.Unreachable, "accepts connections, but gave no response in time"},
		{"not etcd", member.Member{ID: 1, Name: "m", ClientURLs: []string{peer.URL}}, member.Unreachable, "not from etcd"},
		{"http to a TLS port", member.Member{ID: 1, Name: "m", ClientURLs: []string{"http://" + hostOf(t, secure.URL)}}, member.Unreachable, "it speaks TLS"},
		{"bad URL", member.Member{ID: 1, Name: "m", ClientURLs: []string{"m:2379"}}, member.Unreachable, "no scheme"},
		{"no client URL", member.Member{ID: 1, Name: "m"}, member.Unknown, "no client URL"},
		{"unstarted", member.Member{ID: 1}, member.Unstarted, "never started"},
	} {
		t.Run(test.name, func(t *testing.T) {
			inspector := &Inspector{DialTimeout: time.Minute}
			rows, _ := ask(t, func(ctx context.Context) ([]MemberStatus, error) {
				return inspector.Inspect(ctx, []member.Member{test.member}), nil
			})
			if row := rows[0]; row.Status != test.status || !strings.Contains(row.Reason, test.reason) || row.DBSize != DBSizeUnknown {
				t.Errorf("got %s, %q", row.Status, row.Reason)
			}
		})
	}
}

// --endpoints is tried after --initial-cluster. If auth is enabled, the endpoints are used as the
// member list.
func TestEndpoints(t *testing.T) {
	for name, test := range map[string]struct {
		denied error
		want   string
	}{
		"auth off": {nil, "m1"},
		"auth on":  {rpctypes.ErrGRPCUserEmpty, "m2:2379, m1:2379"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := &fakeMember{status: &pb.StatusResponse{Header: &pb.ResponseHeader{ClusterId: clusterA}}, denied: test.denied}
				config := Config{
					Inspector: *f.inspector(t), DataDir: t.TempDir(),
					InitialCluster: cluster(refusingURL(t)), Endpoints: []string{"http://m2:2379", "http://m1:2379"},
				}
				resolution, err := Resolve(t.Context(), config)
				want := "cluster file=not set initial-cluster=failed endpoints=used default=not used"
				if got := sourceStates(resolution.Sources); err != nil || got != want || names(resolution.Members) != test.want {
					t.Errorf("got %s, %s, %v", got, names(resolution.Members), err)
				}
				checkComplete(t, resolution)
			})
		})
	}
}
