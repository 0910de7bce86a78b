package cluster

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"etcdops/discover/member"
	"etcdops/discover/remote"
	"etcdops/promote/etcd"
)

const fakeLearner = 0xb9

// newFakeLearner returns a new member that reports the given applied indexes in turn, and then
// keeps reporting the last one. Without any index, it doesn't answer.
func newFakeLearner(t *testing.T, applied ...uint64) *Learner {
	t.Helper()
	l := &Learner{ID: fakeLearner, Process: &etcd.Process{}, DataDir: t.TempDir()}
	l.HTTPURL = "unix://" + filepath.Join(l.DataDir, "member.sock")
	l.GRPCURL = l.HTTPURL
	if len(applied) > 0 {
		serve(t, l.HTTPURL, "/metrics", func() string {
			now := applied[0]
			if len(applied) > 1 {
				applied = applied[1:]
			}
			return fmt.Sprintf("# HELP x\netcd_server_proposals_applied_total %g\n", float64(now))
		})
	}
	return l
}

func serve(t *testing.T, url, path string, page func() string) {
	t.Helper()
	listener, err := net.Listen("unix", strings.TrimPrefix(url, "unix://"))
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == path {
			_, _ = io.WriteString(w, page())
		}
	}))
	server.Listener.Close()
	server.Listener = listener
	server.Start()
	t.Cleanup(server.Close)
}

// TestCatchUpAnswers tests the CATCH-UP tables of Cluster. The fake voter is at index 5,000 at first, and then at 10,000.
func TestCatchUpAnswers(t *testing.T) {
	t.Parallel()
	near, far := uint64(9000), uint64(8999)
	asVoter := func(f *fakeVoter) { f.members[1].IsLearner = false }
	removed := func(f *fakeVoter) { f.members = f.members[:1] }
	for name, test := range map[string]struct {
		applied   []uint64
		answers   []step
		meanwhile func(*fakeVoter) // called after the first response to a change
		wantAsked int
		wantPolls int // minimum number of status requests
		want      func(error) bool
	}{
		"close at once":                            {applied: []uint64{near}, wantAsked: 1, wantPolls: 2},
		"never started":                            {want: says("got no data")},
		"one entry too far behind":                 {applied: []uint64{far}, want: says("got no data")},
		"near, far, near, near":                    {applied: []uint64{near, far, near, near}, wantAsked: 1, wantPolls: 4},
		"not in sync at first":                     {applied: []uint64{near}, answers: []step{{err: rpctypes.ErrGRPCLearnerNotReady}, {err: rpctypes.ErrGRPCLearnerNotReady}}, wantAsked: 3},
		"never in sync":                            {applied: []uint64{near}, answers: slices.Repeat([]step{{err: rpctypes.ErrGRPCLearnerNotReady}}, 99), wantAsked: -1, want: says("got no data")},
		"not enough started at first":              {applied: []uint64{near}, answers: []step{{err: rpctypes.ErrGRPCMemberNotEnoughStarted}}, wantAsked: 2},
		"unhealthy at first":                       {applied: []uint64{near}, answers: []step{{err: rpctypes.ErrGRPCUnhealthy}}, wantAsked: 2},
		"answer lost, not promoted":                {applied: []uint64{near}, answers: []step{{cut: true}}, wantAsked: 2},
		"answer lost, promoted":                    {applied: []uint64{near}, answers: []step{{cut: true, apply: true}, {err: rpctypes.ErrGRPCMemberNotLearner}}, wantAsked: 2},
		"became a voter in the meantime":           {applied: []uint64{near}, answers: []step{{err: rpctypes.ErrGRPCMemberNotLearner}}, meanwhile: asVoter, wantAsked: 1},
		"not a learner, but a learner in the list": {applied: []uint64{near}, answers: []step{{err: rpctypes.ErrGRPCMemberNotLearner}}, wantAsked: 2},
		"removed":                               {applied: []uint64{near}, answers: []step{{err: rpctypes.ErrGRPCMemberNotFound}}, meanwhile: removed, wantAsked: 1, want: says("was removed from the cluster")},
		"not found, but in the list":            {applied: []uint64{near}, answers: []step{{err: rpctypes.ErrGRPCMemberNotFound}}, wantAsked: 2},
		"no permission":                         {applied: []uint64{near}, answers: []step{{err: rpctypes.ErrGRPCPermissionDenied}}, wantAsked: 1, want: is(ErrNeedsRoot)},
		"requires authentication":               {applied: []uint64{near}, answers: []step{{err: rpctypes.ErrGRPCUserEmpty}}, wantAsked: 1, want: is(remote.ErrNeedsUser)},
		"slow, but never stops":                 {applied: []uint64{1, 2, 3, near}, wantAsked: 1, wantPolls: 5},
		"stops before it has caught up":         {applied: []uint64{1, 2, 3}, want: says("got no data")},
		"ahead of the voters' last known index": {applied: []uint64{20000}, wantAsked: 1, wantPolls: 2},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			voter := newFakeVoter(t)
			voter.index = 5000
			voter.members = append(voter.members, &pb.Member{ID: fakeLearner, PeerURLs: ourURLs, IsLearner: true})
			voter.answers = test.answers
			if test.meanwhile != nil {
				voter.answers[0].then = func() { test.meanwhile(voter) }
			}
			c := newCluster(voter)
			defer c.Close()
			polls, stall := 0, time.Minute
			c.Reporter = &recorder{progress: func() {
				polls++
				voter.mu.Lock()
				defer voter.mu.Unlock()
				voter.index = 10000
			}}
			if test.want != nil && test.want(NewLearnerError("the new member got no data", "")) {
				stall = time.Second
			}
			err := c.CatchUp(t.Context(), newFakeLearner(t, test.applied...), stall)
			switch {
			case test.want == nil && err != nil:
				t.Error(err)
			case test.want != nil && (err == nil || !test.want(err)):
				t.Errorf("got %T %v", err, err)
			}
			if test.wantAsked >= 0 && voter.asked() != test.wantAsked {
				t.Errorf("asked %d times, want %d", voter.asked(), test.wantAsked)
			}
			if polls < test.wantPolls {
				t.Errorf("%d status requests, want %d", polls, test.wantPolls)
			}
		})
	}
}

// A few large entries can fill the learner's database, so it must apply them while it can still be removed.
func TestCatchUpWaitsForTheOldLog(t *testing.T) {
	t.Parallel()
	voter := newFakeVoter(t)
	voter.index = 100
	voter.members = append(voter.members, &pb.Member{ID: fakeLearner, PeerURLs: ourURLs, IsLearner: true})
	c := newCluster(voter)
	defer c.Close()
	if err := c.CatchUp(t.Context(), newFakeLearner(t, 99), time.Second); !as[*LearnerError](err) || voter.asked() != 0 {
		t.Errorf("got %v, asked %d times", err, voter.asked())
	}
}

func TestCatchUpInterruptedInFlight(t *testing.T) {
	t.Parallel()
	voter := newFakeVoter(t)
	voter.index = 100
	voter.members = append(voter.members, &pb.Member{ID: fakeLearner, PeerURLs: ourURLs, IsLearner: true})
	ctx, cancel := context.WithCancel(t.Context())
	voter.answers = []step{{cut: true, then: cancel}}
	c := newCluster(voter)
	defer c.Close()
	err := c.CatchUp(ctx, newFakeLearner(t, 100), time.Minute)
	if !as[*UnknownOutcomeError](err) || !is(context.Canceled)(err) {
		t.Errorf("got %v", err)
	}
}

// TestCatchUpInterruptedAfterALostAnswer is like the test above, but the context is cancelled after the
// response was lost.
func TestCatchUpInterruptedAfterALostAnswer(t *testing.T) {
	t.Parallel()
	voter := newFakeVoter(t)
	voter.index = 100
	voter.members = append(voter.members, &pb.Member{ID: fakeLearner, PeerURLs: ourURLs, IsLearner: true})
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	voter.answers = []step{{cut: true}}
	c := newCluster(voter)
	defer c.Close()
	reporter := &recorder{progress: func() {
		if voter.asked() > 0 {
			cancel()
		}
	}}
	c.Reporter = reporter
	err := c.CatchUp(ctx, newFakeLearner(t, 100), time.Minute)
	if !as[*UnknownOutcomeError](err) || !is(context.Canceled)(err) || voter.asked() != 1 {
		t.Errorf("got %v, asked %d times", err, voter.asked())
	}
	if reports := reporter.reports; len(reports) != 1 || !strings.HasPrefix(reports[0], "can't become a voter yet: ") {
		t.Errorf("reported %q", reporter.reports)
	}
}

// remove calls Remove in a synctest bubble: see add_test.go.
func remove(t *testing.T, c *Cluster, id member.MemberID) (err error) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		defer c.Close()
		err = c.Remove(t.Context(), id, true)
	})
	return err
}

func TestRemoveAnswers(t *testing.T) {
	for name, test := range map[string]struct {
		answers   []step
		lists     []error
		voter     bool
		gone      bool
		wantAsked int
		want      func(error) bool
	}{
		"removed":                        {wantAsked: 1},
		"already removed":                {gone: true},
		"a voter":                        {voter: true, want: as[*VoterError]},
		"unhealthy at first":             {answers: []step{{err: rpctypes.ErrGRPCUnhealthy}}, wantAsked: 2},
		"answer lost, removed":           {answers: []step{{cut: true, apply: true}}, wantAsked: 1},
		"answer lost, not removed":       {answers: []step{{cut: true}}, wantAsked: 2},
		"not found, and not in the list": {answers: []step{{err: rpctypes.ErrGRPCMemberNotFound, apply: true}}, wantAsked: 1},
		"refused":                        {answers: []step{{err: rpctypes.ErrGRPCMemberNotEnoughStarted}}, wantAsked: 1, want: says("the cluster refused: ")},
		"no permission":                  {answers: []step{{err: rpctypes.ErrGRPCPermissionDenied}}, wantAsked: 1, want: is(ErrNeedsRoot)},
		"first list request fails":       {lists: []error{rpctypes.ErrGRPCTimeout}, wantAsked: 1},
		"all list requests fail":         {lists: slices.Repeat([]error{rpctypes.ErrGRPCTimeout}, 99), want: says("gave up after ")},
		"all answers lost":               {answers: slices.Repeat([]step{{cut: true}}, 99), wantAsked: -1, want: as[*UnknownOutcomeError]},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFakeVoter(t)
			if !test.gone {
				f.members = append(f.members, &pb.Member{ID: fakeLearner, PeerURLs: ourURLs, IsLearner: !test.voter})
			}
			f.answers, f.lists = test.answers, test.lists
			c := newCluster(f)
			err := remove(t, c, fakeLearner)
			if test.want == nil && err != nil || test.want != nil && (err == nil || !test.want(err)) {
				t.Errorf("got %T %v", err, err)
			}
			if f.asked() != test.wantAsked && test.wantAsked >= 0 {
				t.Errorf("asked %d times, want %d", f.asked(), test.wantAsked)
			}
		})
	}
}

func TestApplied(t *testing.T) {
	for name, test := range map[string]struct {
		page string
		want uint64
		ok   bool
	}{
		"with an exponent": {"# HELP x\netcd_server_is_learner 1\netcd_server_proposals_applied_total 1.234567e+06\n", 1234567, true},
		"no metrics":       {"404 page not found\n", 0, false},
		"not a number":     {"etcd_server_proposals_applied_total x\n", 0, false},
	} {
		t.Run(name, func(t *testing.T) {
			l := newFakeLearner(t)
			serve(t, l.HTTPURL, "/metrics", func() string { return test.page })
			synctest.Test(t, func(t *testing.T) { // so that no timeout expires: see add_test.go
				if got, err := l.applied(t.Context()); got != test.want || (err == nil) != test.ok {
					t.Errorf("got %d, %v", got, err)
				}
			})
		})
	}
}

// A stall is only blamed on the disk if the database doesn't fit.
func TestCatchUpOnFullDisk(t *testing.T) {
	for dbSize, want := range map[int64]string{1: "got no data", 1 << 60: "can't store the database"} {
		voter, l := newFakeVoter(t), newFakeLearner(t)
		voter.dbSize = dbSize
		voter.members = append(voter.members, &pb.Member{ID: fakeLearner, PeerURLs: ourURLs, IsLearner: true})
		if err := os.MkdirAll(filepath.Join(l.DataDir, "member/snap"), 0o700); err != nil {
			t.Fatal(err)
		}
		c := newCluster(voter)
		t.Cleanup(c.Close)

		if err := c.CatchUp(t.Context(), l, 0); err == nil || !says(want)(err) {
			t.Errorf("%d bytes: got %v, want %q", dbSize, err, want)
		}
	}
}
