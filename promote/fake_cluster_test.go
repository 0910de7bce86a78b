package promote_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"

	"etcdops/promote/etcd"
	"etcdops/scripts/testkit/loopback"
)

// The IDs of the members. The cluster begins with m1 and m2, and the tests promote m3.
const m1, m2, m3 = 1, 2, 3

const clusterID, raftIndex = 0xc1, 100

// fakeCluster is the state that the voters share.
type fakeCluster struct {
	events *events
	urls   map[uint64]string // of m1 and m2, for both peers and clients
	stop   map[uint64]func() error

	mu       sync.Mutex
	members  map[uint64]fakeMember
	leader   uint64
	blocked  uint64      // the voter that can't connect to m3
	isBehind bool        // the learner can't become a voter yet
	failure  string      // if set, etcd fails at its start with this cause
	starts   int         // how often etcd has joined
	exit     chan string // ends etcd; nil if it isn't running
	lists    []error     // the errors of the next gRPC requests for the member list; nil = success
	addErr   error       // if set, the answer to each request that adds a member
	alarms   []*pb.AlarmMember

	killAtList *os.Process // until it is gone, a gRPC request for the member list kills it, and gets no answer
}

// fakeMember is a member as a peer URL lists it.
type fakeMember struct {
	ID         uint64   `json:"id"`
	Name       string   `json:"name"`
	PeerURLs   []string `json:"peerURLs"`
	ClientURLs []string `json:"clientURLs"`
	IsLearner  bool     `json:"isLearner"`
}

func newFakeCluster(t *testing.T, e *events) *fakeCluster {
	c := &fakeCluster{events: e, urls: map[uint64]string{}, stop: map[uint64]func() error{}, members: map[uint64]fakeMember{}, leader: m1}
	for _, id := range []uint64{m1, m2} {
		url := reserveURL(t)
		c.urls[id], c.members[id] = url, fakeMember{id, name(id), []string{url}, []string{url}, false}
	}
	for id, url := range c.urls {
		listener, err := net.Listen("tcp", strings.TrimPrefix(url, "http://"))
		must(t, err)
		v, calls, pages := &fakeVoter{fakeCluster: c, id: id}, grpc.NewServer(), http.NewServeMux()
		pb.RegisterKVServer(calls, v)
		pb.RegisterClusterServer(calls, v)
		pb.RegisterMaintenanceServer(calls, v)
		pages.HandleFunc("/members", c.serveMembers)
		pb.RegisterLeaseServer(calls, v)
		pages.HandleFunc("GET /metrics", v.serveMetrics)
		pages.HandleFunc("/join", c.serveJoin)
		pages.HandleFunc("/leader", func(w http.ResponseWriter, _ *http.Request) { c.locked(func() { fmt.Fprint(w, c.leader) }) })
		pages.HandleFunc("/leader/{id}", c.serveLeader)
		server := newServer(calls, pages)
		go server.Serve(listener)
		c.stop[id] = server.Close
		t.Cleanup(func() { server.Close() })
	}
	return c
}

// reserveURL returns a URL that refuses connections until somebody listens on it.
func reserveURL(t *testing.T) string {
	ctx, cancel := context.WithCancel(context.Background()) // t.Context is done before the cleanup
	t.Cleanup(cancel)
	address, err := loopback.Reserve(ctx)
	must(t, err)
	return "http://" + address
}

func name(id uint64) string { return fmt.Sprint("m", id) }

func header(id uint64) *pb.ResponseHeader {
	return &pb.ResponseHeader{ClusterId: clusterID, MemberId: id}
}

// locked calls a function that uses the fields that mu protects.
func (c *fakeCluster) locked(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f()
}

func (c *fakeCluster) list() (members []fakeMember) {
	c.locked(func() {
		for _, id := range slices.Sorted(maps.Keys(c.members)) {
			members = append(members, c.members[id])
		}
	})
	return members
}

// makeVoter promotes m3. The caller must hold c.mu.
func (c *fakeCluster) makeVoter() {
	m := c.members[m3]
	m.IsLearner = false
	c.members[m3] = m
}

// denyLists makes the next requests for the member list fail, with an error that isn't retried. The caller must
// hold c.mu.
func (c *fakeCluster) denyLists(count int) {
	c.lists = append(c.lists, slices.Repeat([]error{rpctypes.ErrGRPCPermissionDenied}, count)...)
}

func (c *fakeCluster) serveMembers(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("X-Etcd-Cluster-ID", strconv.FormatUint(clusterID, 16))
	json.NewEncoder(w).Encode(c.list())
}

// serveJoin keeps its response open while the fake etcd runs. The body is the reason to exit.
func (c *fakeCluster) serveJoin(w http.ResponseWriter, r *http.Request) {
	r.ParseForm()
	exit, failure := make(chan string, 1), ""
	c.locked(func() {
		m := c.members[m3]
		if failure = c.failure; !slices.Equal(m.PeerURLs, r.Form["peer"]) {
			failure = etcd.RemovedText
		}
		if failure == "" {
			m.Name, m.ClientURLs = r.Form.Get("name"), r.Form["client"]
			c.members[m3], c.exit = m, exit
			c.starts++
		}
	})
	if failure != "" {
		http.Error(w, failure, http.StatusForbidden)
		return
	}
	http.NewResponseController(w).Flush()
	select {
	case cause := <-exit:
		fmt.Fprintln(w, cause)
		http.NewResponseController(w).Flush()
		<-r.Context().Done()
	case <-r.Context().Done():
	}
	c.locked(func() {
		if c.exit == exit {
			c.exit = nil
		}
	})
}

// serveLeader handles a MoveLeader request that the fake etcd has received.
func (c *fakeCluster) serveLeader(w http.ResponseWriter, r *http.Request) {
	to, _ := strconv.ParseUint(r.PathValue("id"), 10, 64)
	if err := c.moveLeader(m3, to); errors.Is(err, rpctypes.ErrGRPCNotLeader) {
		w.WriteHeader(http.StatusConflict)
	} else if err != nil {
		w.WriteHeader(http.StatusForbidden)
	}
}

func (c *fakeCluster) moveLeader(from, to uint64) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.leader != from {
		return rpctypes.ErrGRPCNotLeader
	}
	return c.events.try("leader "+name(to), func() { c.leader = to })
}

// fakeVoter answers the gRPC calls to m1 or m2.
type fakeVoter struct {
	pb.UnimplementedKVServer
	pb.UnimplementedLeaseServer
	pb.UnimplementedClusterServer
	pb.UnimplementedMaintenanceServer
	*fakeCluster
	id uint64
}

func (v *fakeVoter) serveMetrics(w http.ResponseWriter, _ *http.Request) {
	v.mu.Lock()
	defer v.mu.Unlock()
	fmt.Fprintf(w, "etcd_server_id{server_id=\"%x\"} 1\n", v.id)
	if v.exit != nil && v.id != v.blocked {
		fmt.Fprintf(w, "etcd_network_active_peers{Local=\"%x\",Remote=\"%x\"} 1\n", v.id, m3)
	}
}

// LeaseGrant returns a lease without time, which means that there is no election timeout to wait for.
func (v *fakeVoter) LeaseGrant(context.Context, *pb.LeaseGrantRequest) (*pb.LeaseGrantResponse, error) {
	return &pb.LeaseGrantResponse{Header: header(v.id)}, nil
}

func (v *fakeVoter) Range(context.Context, *pb.RangeRequest) (*pb.RangeResponse, error) {
	return &pb.RangeResponse{Header: header(v.id)}, nil
}

func (v *fakeVoter) Status(context.Context, *pb.StatusRequest) (*pb.StatusResponse, error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	return &pb.StatusResponse{Header: header(v.id), Leader: v.leader, RaftIndex: raftIndex}, nil
}

func (v *fakeVoter) Alarm(_ context.Context, r *pb.AlarmRequest) (*pb.AlarmResponse, error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if r.Action == pb.AlarmRequest_DEACTIVATE {
		v.events.add(fmt.Sprint("disarm ", r.Alarm, " of ", name(r.MemberID)))
	}
	return &pb.AlarmResponse{Header: header(v.id), Alarms: v.alarms}, nil
}

func (v *fakeVoter) MoveLeader(_ context.Context, r *pb.MoveLeaderRequest) (*pb.MoveLeaderResponse, error) {
	return &pb.MoveLeaderResponse{}, v.moveLeader(v.id, r.TargetID)
}

func (v *fakeVoter) MemberList(ctx context.Context, _ *pb.MemberListRequest) (*pb.MemberListResponse, error) {
	var err error
	var isKilled bool
	v.locked(func() {
		isKilled = v.killAtList != nil && v.killAtList.Kill() == nil
		if len(v.lists) > 0 {
			err, v.lists = v.lists[0], v.lists[1:]
		}
	})
	if isKilled {
		<-ctx.Done()
		err = ctx.Err()
	}
	if err != nil {
		return nil, err
	}

	response := &pb.MemberListResponse{Header: header(v.id)}
	for _, m := range v.list() {
		response.Members = append(response.Members, &pb.Member{ID: m.ID, Name: m.Name, PeerURLs: m.PeerURLs, ClientURLs: m.ClientURLs, IsLearner: m.IsLearner})
	}
	return response, nil
}

func (v *fakeVoter) MemberAdd(_ context.Context, r *pb.MemberAddRequest) (*pb.MemberAddResponse, error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.addErr != nil {
		return nil, v.addErr
	}
	for _, m := range v.members {
		if slices.Contains(r.PeerURLs, m.PeerURLs[0]) {
			return nil, rpctypes.ErrGRPCPeerURLExist
		}
	}
	add := func() { v.members[m3] = fakeMember{ID: m3, PeerURLs: r.PeerURLs, IsLearner: r.IsLearner} }
	return &pb.MemberAddResponse{Header: header(v.id)}, v.events.try("add m3", add)
}

func (v *fakeVoter) MemberPromote(_ context.Context, r *pb.MemberPromoteRequest) (*pb.MemberPromoteResponse, error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	switch m := v.members[r.ID]; {
	case !m.IsLearner:
		return nil, rpctypes.ErrGRPCMemberNotLearner
	case m.Name == "" || v.isBehind:
		return nil, rpctypes.ErrGRPCLearnerNotReady
	}
	return &pb.MemberPromoteResponse{Header: header(v.id)}, v.events.try("promote m3", v.makeVoter)
}

func (v *fakeVoter) MemberRemove(_ context.Context, r *pb.MemberRemoveRequest) (*pb.MemberRemoveResponse, error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	return &pb.MemberRemoveResponse{Header: header(v.id)}, v.events.try("remove "+name(r.ID), func() { delete(v.members, r.ID) })
}
