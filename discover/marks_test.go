package discover

import (
	"errors"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"etcdops/discover/member"
	"etcdops/discover/remote"
	"etcdops/scripts/testkit/life"
)

// followOne returns a proxy that follows a cluster of one on a fake site.
func followOne(t *testing.T) (*Follower, Config) {
	t.Helper()
	list := []member.Member{entryOf(life.Member{Machine: 1, ID: 1})}
	newFakeSite(t).change(func(e *fakeEtcd) {
		*e = fakeEtcd{id: 1, clusterID: 7, list: list, isOn: true, isReady: true, hasQuorum: true}
	}, 1)
	config := Config{InitialCluster: peerURLOf(1), DataDir: t.TempDir()}
	f := NewFollower(config)
	if _, err := f.Refresh(t.Context()); err != nil {
		t.Fatal(err)
	}
	return f, config
}

// A ping that finds a member at or above its mark has no connection here, so it can't send anything.
func TestMarksCostNoRequestAndFewWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, config := followOne(t)
		var last os.FileInfo
		writes := 0
		for revision := int64(1000); revision < 5000; revision += 100 {
			if err := f.CheckMark(t.Context(), nil, &pb.ResponseHeader{ClusterId: 7, MemberId: 1, RaftTerm: 2, Revision: revision}); err != nil {
				t.Fatal(err)
			}
			_, _ = f.Refresh(t.Context())
			now, _ := os.Stat(clusterFilePath(config.DataDir))
			if !os.SameFile(last, now) {
				writes++
			}
			last = now
		}
		if saved := NewFollower(config).past.Load().MarkOf(1); writes != 4 || saved.Revision != 4096 {
			t.Errorf("the file was written %d times, and has %+v", writes, saved)
		}
	})
}

// Behind a load balancer, the member that has served the read may not be the one that has answered the ping.
func TestWitnessAnswersItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, _ := followOne(t)
		f.changePast(7, func(p member.Past) member.Past { return p.With(member.Mark{Member: 3, IsFork: true}) })
		conn := (&fakeLife{t: t}).connTo(1)
		defer conn.Close()
		err := f.CheckMark(t.Context(), conn, &pb.ResponseHeader{ClusterId: 7, MemberId: 2, RaftTerm: 2, Revision: 50})
		if !errors.Is(err, remote.ErrOtherMember) || !strings.Contains(err.Error(), "not member "+member.MemberID(2).String()) {
			t.Errorf("got %v", err)
		}
		if marks := f.past.Load().Marks; len(marks) != 1 {
			t.Errorf("got the marks %+v", marks)
		}
	})
}

func TestRollbackIsReportedForADay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, config := followOne(t)
		_ = f.CheckMark(t.Context(), nil, &pb.ResponseHeader{ClusterId: 7, MemberId: 1, RaftTerm: 2, Revision: 50})
		if err := f.judgeSuspect(*f.past.Load(), member.Mark{Member: 1, Term: 2, Revision: 9}, f.Last().Members); err != nil {
			t.Fatal(err)
		}
		_, _ = f.Refresh(t.Context())

		time.Sleep(23 * time.Hour)
		restarted := NewFollower(config)
		if got := restarted.Rollback(); got == nil || got.From != 50 || got.To != 9 {
			t.Fatalf("after 23 hours: %+v", got)
		}
		time.Sleep(time.Hour)
		if got := restarted.Rollback(); got != nil {
			t.Errorf("after a day: %+v", got)
		}
	})
}

func TestRaisedRevisionIsNoRollback(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, _ := followOne(t)
		_ = f.CheckMark(t.Context(), nil, &pb.ResponseHeader{ClusterId: 7, MemberId: 1, RaftTerm: 9, Revision: 50})
		restored := member.Mark{Member: 1, Term: 2, Revision: 1_000_000_040}
		if err := f.judgeSuspect(*f.past.Load(), restored, f.Last().Members); err != nil || f.Rollback() != nil || f.past.Load().IsSuspect(restored) {
			t.Errorf("got %v, %+v", err, f.past.Load())
		}
	})
}

// An answer that a later one has overtaken is behind the present mark, but not behind the one from before its request.
func TestOvertakenAnswerIsNoRollback(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, _ := followOne(t)
		_ = f.CheckMark(t.Context(), nil, &pb.ResponseHeader{ClusterId: 7, MemberId: 1, RaftTerm: 2, Revision: 50})
		before := *f.past.Load()
		_ = f.CheckMark(t.Context(), nil, &pb.ResponseHeader{ClusterId: 7, MemberId: 1, RaftTerm: 2, Revision: 60})
		err := f.judgeSuspect(before, member.Mark{Member: 1, Term: 2, Revision: 55}, f.Last().Members)
		if err != nil || f.Rollback() != nil || f.past.Load().MarkOf(1).Revision != 60 {
			t.Errorf("got %v, %+v", err, f.past.Load())
		}
	})
}
