package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"etcdops/discover/member"
	"etcdops/discover/remote"
	"etcdops/scripts/testkit/loopback"
)

var ourURLs = []string{"http://192.0.2.4:2380", "http://192.0.2.5:2380"}

// add calls Add in a testing/synctest bubble. The bubble's clock stops during a request to a voter,
// so a slow machine can't cause a timeout. The pauses between two attempts take no real time.
func add(t *testing.T, c *Cluster) (id member.MemberID, initialCluster string, err error) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		defer c.Close()
		id, initialCluster, err = c.Add(t.Context(), "m4", ourURLs)
	})
	return id, initialCluster, err
}

func newCluster(voters ...*fakeVoter) *Cluster {
	c := &Cluster{ID: fakeCluster, Reporter: &recorder{}}
	for _, v := range voters {
		c.Endpoints = append(c.Endpoints, v.url)
	}
	return c
}

type recorder struct {
	reports  []string
	progress func() // called for each progress report, if not nil
}

func (r *recorder) Sayf(format string, args ...any) {
	r.reports = append(r.reports, fmt.Sprintf(format, args...))
}

func (r *recorder) Progress(now *Progress) {
	if now != nil && r.progress != nil {
		r.progress()
	}
}

// TestAddAnswers tests the rows in the tables of Cluster that are hard to reproduce with a real
// etcd.
func TestAddAnswers(t *testing.T) {
	silence := status.Error(codes.DeadlineExceeded, "context deadline exceeded")
	timeout := rpctypes.ErrGRPCTimeout
	learner := &pb.Member{ID: 0xe1, Name: "other", PeerURLs: []string{"http://192.0.2.9:2380"}, IsLearner: true}
	for name, test := range map[string]struct {
		answers   []step
		lists     []error
		members   []*pb.Member     // in addition to m1
		wantAsked int              // number of add requests; negative = any
		want      func(error) bool // nil = no error
	}{
		"added":                            {wantAsked: 1},
		"temporarily unhealthy":            {answers: []step{{err: rpctypes.ErrGRPCUnhealthy}, {err: rpctypes.ErrGRPCUnhealthy}}, wantAsked: 3},
		"always unhealthy":                 {answers: slices.Repeat([]step{{err: rpctypes.ErrGRPCUnhealthy}}, 99), wantAsked: -1, want: says("gave up after ")},
		"too many requests":                {answers: []step{{err: rpctypes.ErrGRPCRequestTooManyRequests}}, wantAsked: 2},
		"outdated token":                   {answers: []step{{err: rpctypes.ErrGRPCInvalidAuthToken}, {err: rpctypes.ErrGRPCAuthOldRevision}}, wantAsked: 3},
		"not found right after a remove":   {answers: []step{{err: rpctypes.ErrGRPCMemberNotFound}}, wantAsked: 2},
		"not found twice":                  {answers: []step{{err: rpctypes.ErrGRPCMemberNotFound}, {err: rpctypes.ErrGRPCMemberNotFound}}, wantAsked: 3},
		"ID exists and is ours":            {answers: []step{{err: rpctypes.ErrGRPCMemberExist, apply: true}}, wantAsked: 1},
		"URLs exist and are ours":          {answers: []step{{err: rpctypes.ErrGRPCPeerURLExist, apply: true}}, wantAsked: 1},
		"exists, but isn't in the list":    {answers: []step{{err: rpctypes.ErrGRPCMemberExist}}, wantAsked: 2},
		"too many learners":                {answers: []step{{err: rpctypes.ErrGRPCTooManyLearners}}, members: []*pb.Member{learner}, wantAsked: 1, want: says("too many learner")},
		"a second learner is allowed":      {members: []*pb.Member{learner}, wantAsked: 1},
		"not enough started":               {answers: []step{{err: rpctypes.ErrGRPCMemberNotEnoughStarted}}, wantAsked: 1, want: says("the cluster refused: ")},
		"not enough started, code unknown": {answers: []step{{err: status.Error(codes.Unknown, "etcdserver: re-configuration failed due to not enough started members")}}, wantAsked: 1, want: says("the cluster refused: ")},
		"no such method":                   {answers: []step{{err: status.Error(codes.Unimplemented, "unknown method")}}, wantAsked: 1, want: says("the cluster refused: ")},
		"requires authentication":          {answers: []step{{err: rpctypes.ErrGRPCUserEmpty}}, wantAsked: 1, want: is(remote.ErrNeedsUser)},
		"wrong password":                   {answers: []step{{err: rpctypes.ErrGRPCAuthFailed}}, wantAsked: 1, want: is(ErrWrongPassword)},
		"user without the root role":       {answers: []step{{err: rpctypes.ErrGRPCPermissionDenied}}, wantAsked: 1, want: is(ErrNeedsRoot)},
		"answer lost, added":               {answers: []step{{cut: true, apply: true}}, wantAsked: 1},
		"answer lost, not added":           {answers: []step{{cut: true}}, wantAsked: 2},
		"answer lost, added, the list is late": {
			answers: []step{{cut: true, apply: true}}, lists: append([]error{nil}, slices.Repeat([]error{timeout}, 15)...), wantAsked: 1,
		},
		"all answers lost, not added":                  {answers: slices.Repeat([]step{{cut: true}}, 99), wantAsked: -1, want: as[*UnknownOutcomeError]},
		"answer lost, then refused":                    {answers: []step{{cut: true}, {err: rpctypes.ErrGRPCMemberNotEnoughStarted}}, wantAsked: 2, want: as[*UnknownOutcomeError]},
		"deadline, added":                              {answers: []step{{err: silence, apply: true}}, wantAsked: 1},
		"deadline, not added":                          {answers: []step{{err: silence}}, wantAsked: 2},
		"etcd's timeout, added":                        {answers: []step{{err: timeout, apply: true}}, wantAsked: 1},
		"leader lost, not added":                       {answers: []step{{err: rpctypes.ErrGRPCTimeoutDueToLeaderFail}}, wantAsked: 2},
		"first list request fails":                     {lists: []error{timeout}, wantAsked: 1},
		"all list requests fail":                       {lists: slices.Repeat([]error{timeout}, 99), want: says("gave up after ")},
		"list requires authentication":                 {lists: []error{rpctypes.ErrGRPCUserEmpty}, want: is(remote.ErrNeedsUser)},
		"added, then the list requires authentication": {lists: []error{nil, rpctypes.ErrGRPCUserEmpty}, wantAsked: 1, want: is(remote.ErrNeedsUser)},
		"already in the list":                          {members: []*pb.Member{{ID: 0xb9, PeerURLs: ourURLs, IsLearner: true}}},
		"already in the list, URLs in another order":   {members: []*pb.Member{{ID: 0xb9, PeerURLs: []string{ourURLs[1], ourURLs[0]}, IsLearner: true}}},
		"already in the list as a voter":               {members: []*pb.Member{{ID: 0xb9, PeerURLs: ourURLs}}, want: says("already has that peer URL")},
		"already in the list and started":              {members: []*pb.Member{{ID: 0xb9, Name: "m4", PeerURLs: ourURLs, IsLearner: true}}, want: says("already has the name m4")},
		"name taken":                                   {members: []*pb.Member{{ID: 0xb9, Name: "m4", PeerURLs: []string{"http://192.0.2.9:2380"}}}, want: says("already has the name m4")},
		"one URL taken":                                {members: []*pb.Member{{ID: 0xb9, Name: "m9", PeerURLs: ourURLs[1:]}}, want: says("already has that peer URL")},
		"another unstarted learner":                    {members: []*pb.Member{{ID: 0xb9, PeerURLs: []string{"http://192.0.2.9:2380"}, IsLearner: true}}, want: says("has never started")},
		"an unstarted voter":                           {members: []*pb.Member{{ID: 0xb9, PeerURLs: []string{"http://192.0.2.9:2380"}}}, want: says("has never started")},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFakeVoter(t)
			f.answers, f.lists = test.answers, test.lists
			f.members = append(f.members, test.members...)
			c := newCluster(f)
			id, initialCluster, err := add(t, c)
			if isRefusal := IsAuth(err) && name != "added, then the list requires authentication"; isRefusal && as[*UnknownOutcomeError](err) {
				t.Errorf("the outcome is known, but the error is %v", err)
			}
			if asked := f.asked(); asked != test.wantAsked && test.wantAsked >= 0 {
				t.Errorf("%d requests, want %d", asked, test.wantAsked)
			}
			if test.want != nil {
				if err == nil || !test.want(err) {
					t.Errorf("got %T %v", err, err)
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			ours := slices.IndexFunc(f.members, func(m *pb.Member) bool { return m.ID == uint64(id) })
			if ours < 0 || !member.SamePeerURLs(f.members[ours].PeerURLs, ourURLs) || !f.members[ours].IsLearner {
				t.Errorf("member %x is not in the list: %+v", id, f.members)
			}
			if !strings.HasPrefix(initialCluster, "m1=http://192.0.2.1:2380,") || !strings.HasSuffix(initialCluster, "m4="+ourURLs[0]+",m4="+ourURLs[1]) {
				t.Errorf("initial cluster %s", initialCluster)
			}
		})
	}
}

// TestMembersNeedTheQuorum tests that the list is read linearizably, because without a quorum, etcd
// may still return an outdated list.
func TestMembersNeedTheQuorum(t *testing.T) {
	f := newFakeVoter(t)
	f.reads = rpctypes.ErrGRPCNoLeader
	c := newCluster(f)
	defer c.Close()
	if members, err := c.Members(t.Context()); err == nil {
		t.Errorf("got %v", members)
	}
}

// TestAddAcknowledged tests that an error doesn't count as a refusal if the cluster has already made the
// change.
func TestAddAcknowledged(t *testing.T) {
	f := newFakeVoter(t)
	f.lists = []error{nil, rpctypes.ErrGRPCUserEmpty}
	if _, _, err := add(t, newCluster(f)); !as[*UnknownOutcomeError](err) {
		t.Errorf("got %v", err)
	}
}

func TestAddInterrupted(t *testing.T) {
	for name, test := range map[string]struct {
		step step
		want func(error) bool
	}{
		"before an answer":   {step{err: rpctypes.ErrGRPCUnhealthy}, is(context.Canceled)},
		"during the request": {step{cut: true, apply: true}, func(err error) bool { return as[*UnknownOutcomeError](err) && errors.Is(err, context.Canceled) }},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFakeVoter(t)
			heard := make(chan struct{})
			test.step.then = func() { close(heard) }
			f.answers = []step{test.step}
			var err error
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(f)
				defer c.Close()
				ctx, cancel := context.WithCancel(t.Context())
				go func() {
					<-heard
					cancel()
				}()
				_, _, err = c.Add(ctx, "m4", ourURLs)
			})
			if err == nil || !test.want(err) {
				t.Errorf("got %v", err)
			}
			if f.asked() != 1 {
				t.Errorf("asked %d times", f.asked())
			}
		})
	}
}

func TestChangesOfAnotherClusterAreRefused(t *testing.T) {
	f := newFakeVoter(t)
	c := newCluster(f)
	c.ID++
	_, _, err := add(t, c)
	if !as[*member.WrongClusterError](err) || f.asked() != 0 {
		t.Errorf("got %v, asked %d times", err, f.asked())
	}
	if err := remove(t, c, fakeMember); !as[*member.WrongClusterError](err) || f.asked() != 0 {
		t.Errorf("Remove: %v after %d requests", err, f.asked())
	}
}

// TestAddUnknownOutcomeHasALimit tests that Add gives up if its request gets no response and the
// members can't be listed, and that it reports what it is waiting for.
func TestAddUnknownOutcomeHasALimit(t *testing.T) {
	f := newFakeVoter(t)
	f.answers = []step{{cut: true}}
	f.lists = append([]error{nil}, slices.Repeat([]error{rpctypes.ErrGRPCTimeout}, 99)...)
	c := newCluster(f)
	_, _, err := add(t, c)
	if !as[*UnknownOutcomeError](err) || !strings.Contains(err.Error(), "request timed out") || f.asked() != 1 {
		t.Errorf("got %v, asked %d times", err, f.asked())
	}
	reports := c.Reporter.(*recorder).reports
	if len(reports) < 5 || !strings.HasPrefix(reports[0], "looking for the change in the member list: ") || strings.Contains(reports[0], "\n") {
		t.Errorf("reported %q", reports)
	}
}

func TestAddTriesTheNextVoter(t *testing.T) {
	gone, err := loopback.Reserve(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	first, second := newFakeVoter(t), newFakeVoter(t)
	first.answers = slices.Repeat([]step{{err: rpctypes.ErrGRPCUnhealthy}}, 99)
	// The new member is only in the second voter's list.
	c := newCluster(first, second)
	c.Endpoints = slices.Insert(c.Endpoints, 0, "http://"+gone)
	_, _, err = add(t, c)
	if err != nil || second.asked() != 1 {
		t.Errorf("got %v, asked the second %d times", err, second.asked())
	}
}

func TestInitialCluster(t *testing.T) {
	members := []member.Member{{ID: 4, PeerURLs: []string{"http://d:1"}, IsLearner: true}, {ID: 1, Name: "a", PeerURLs: []string{"http://a:1", "http://a:2"}}}
	if got := InitialCluster(members, "d", []string{"http://d:1", "http://d:2"}); got != "a=http://a:1,a=http://a:2,d=http://d:1,d=http://d:2" {
		t.Errorf("got %s", got)
	}
}

func as[T error](err error) bool {
	var target T
	return errors.As(err, &target)
}

func is(target error) func(error) bool {
	return func(err error) bool { return errors.Is(err, target) }
}

func says(text string) func(error) bool {
	return func(err error) bool { return strings.Contains(err.Error(), text) }
}
