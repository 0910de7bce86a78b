package recovery

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.uber.org/zap"
	"google.golang.org/protobuf/proto"

	"etcdops/discover/datadir"
	"etcdops/discover/health"
	"etcdops/discover/health/collect"
	"etcdops/discover/member"
	"etcdops/discover/remote"
	"etcdops/promote/recovery/storage"
	"etcdops/scripts/testkit/fake"
)

// segmentSize is that of the released data. The default would allocate 64 MB for each copy.
const segmentSize = 1 << 20

// survivor is the released data of one of two members, before its recovery. Its etcd is a script, and the
// released result of that recovery stands for etcd's work.
type survivor struct {
	Recovery
	t      *testing.T
	result string // a data directory
	cancel context.CancelFunc

	otherRuns atomic.Bool
	asked     atomic.Int32               // the connections to the other member's peer port
	after     map[string]func(*survivor) // what happens after a step
	lastStep  string
	said      []string // the formats of the progress
}

func newSurvivor(t *testing.T) *survivor {
	t.Helper()
	wal.SegmentSizeBytes = segmentSize
	s := &survivor{t: t, result: unpackReleased(t)}
	s.DataDir, s.Etcd = filepath.Join(s.result, "backup"), filepath.Join(s.result, "etcd")
	s.Shown, s.Inspector, s.Progress, s.Journaled = s.DataDir, new(collect.Inspector), s, s
	s.Environ = []string{"PATH=" + os.Getenv("PATH")}

	data, err := storage.Read(s.Paths)
	must(t, err)
	s.installEtcd(data.Version, "exec sleep 600")
	s.serveOther(s.newPlan(data.ClusterID, data.ID, data.Members))
	return s
}

func (s *survivor) installEtcd(minor, command string) {
	script := fmt.Sprintf("#!/bin/sh\n[ \"$1\" = --version ] && echo 'etcd Version: %s.0' && exit\n%s\n", minor, command)
	must(s.t, os.WriteFile(s.Etcd, []byte(script), 0o700))
}

// serveOther replaces the network. Only the other member accepts connections, while otherRuns is set.
func (s *survivor) serveOther(plan *Plan) {
	other, f := plan.Removed[0], fake.Leader(uint64(plan.ClusterID))
	f.Answer.Header.MemberId, f.Answer.Leader = uint64(other.ID), uint64(other.ID)
	client := strings.TrimPrefix(other.ClientURLs[0], "http://")
	f.Serve(s.t, client) // at the end of the test, this restores remote.Dial

	pipes := remote.Dial
	remote.Dial = func(ctx context.Context, kind, address string, timeout time.Duration) (net.Conn, error) {
		isOthers := address == client || "http://"+address == other.PeerURLs[0]
		if "http://"+address == other.PeerURLs[0] {
			s.asked.Add(1)
		}
		if !isOthers || !s.otherRuns.Load() {
			return nil, syscall.ECONNREFUSED
		}
		return pipes(ctx, kind, client, timeout)
	}
}

func (s *survivor) Sayf(format string, _ ...any) { s.said = append(s.said, format) }

// Write is called after each step.
func (s *survivor) Write(line []byte) (int, error) {
	s.lastStep = strings.Fields(string(line))[1]
	if happen := s.after[s.lastStep]; happen != nil {
		happen(s)
	}
	return len(line), nil
}

// applyLog does etcd's work: it replaces the draft with the released result.
func (s *survivor) applyLog() {
	drafts, err := filepath.Glob(filepath.Join(s.Snap(), "recovery.tmp", "*", "member"))
	must(s.t, err)
	result := storage.Paths{DataDir: s.result}
	databases, err := filepath.Glob(filepath.Join(result.Snap(), "*.snap.db"))
	must(s.t, err)

	must(s.t, os.Rename(databases[0], result.Database()))
	must(s.t, os.RemoveAll(drafts[0]))
	must(s.t, os.Rename(filepath.Join(s.result, "member"), drafts[0]))
}

func (s *survivor) run() error {
	ctx, cancel := context.WithCancel(s.t.Context())
	defer cancel()
	s.cancel = cancel
	_, err := s.Run(ctx)
	return err
}

// checkMembers checks how many members the data in a directory has.
func checkMembers(t *testing.T, dataDir string, want int) {
	t.Helper()
	data, err := storage.Read(storage.Paths{DataDir: dataDir})
	must(t, err)
	if len(data.Members) != want {
		t.Errorf("%s has %d members, want %d", dataDir, len(data.Members), want)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// A recovery holds the lock to its end, and keeps a whole backup. A second one takes no step.
func TestRun(t *testing.T) {
	s := newSurvivor(t)
	s.after = map[string]func(*survivor){
		"started": (*survivor).applyLog,
		"kept": func(s *survivor) {
			if _, err := s.Lock(); !errors.Is(err, storage.ErrLocked) {
				t.Errorf("locking the data meanwhile: got %v", err)
			}
		},
	}

	must(t, s.run())
	if asked := s.asked.Load(); asked != 1 { // each question waits for a dead machine
		t.Errorf("the other member was asked %d times, want once", asked)
	}
	checkMembers(t, s.DataDir, 1)
	checkMembers(t, filepath.Join(s.DataDir, "backup"), 2)

	s.lastStep = ""
	if err := s.run(); err != nil || s.lastStep != "" {
		t.Errorf("a second run: got %v after the step %q", err, s.lastStep)
	}
}

// If something goes wrong before the last step, the recovery ends there, and the member stays as it was.
func TestRunLeavesTheMemberUnchanged(t *testing.T) {
	startOther := func(s *survivor) { s.otherRuns.Store(true) }
	for name, test := range map[string]struct {
		after    string // the step after which it goes wrong; "" = before the first
		happen   func(*survivor)
		lastStep string
	}{
		"the other voter is back since the plan": {"", startOther, "staged"},
		"the other voter comes back meanwhile":   {"staged", startOther, "staged"},
		"the operator interrupts it":             {"staged", func(s *survivor) { s.cancel() }, "staged"},
		"etcd fails": {"drafted", func(s *survivor) {
			s.installEtcd("", "exit 1")
			delete(s.after, "started")
		}, "started"},
		"the result is lost": {"applied", func(s *survivor) { must(s.t, s.Clean()) }, "applied"},
		"the backup is lost": {"staged", func(s *survivor) { must(s.t, os.RemoveAll(filepath.Join(s.DataDir, tempBackup))) }, "staged"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSurvivor(t)
			s.after = map[string]func(*survivor){"started": (*survivor).applyLog, test.after: test.happen}
			if test.after == "" {
				test.happen(s)
			}

			if err := s.run(); err == nil || s.lastStep != test.lastStep {
				t.Errorf("got %v after the step %q, want an error after %q", err, s.lastStep, test.lastStep)
			}

			checkMembers(t, s.DataDir, 2)
			if datadir.Exists(filepath.Join(s.DataDir, "backup")) {
				t.Error("there is a backup, as if the member had changed")
			}
		})
	}
}

// The plan is refused if the recovery can't work.
func TestCheckRefuses(t *testing.T) {
	for want, prepare := range map[Code]func(*survivor){
		WrongVersion: func(s *survivor) { s.installEtcd("3.3", "") },
		NoSpace:      func(*survivor) { wal.SegmentSizeBytes = 1 << 60 },
		NotMember: func(s *survivor) {
			ids, err := proto.Marshal(&pb.Metadata{NodeID: new(uint64(99)), ClusterID: new(uint64(7))})
			must(s.t, errors.Join(err, os.RemoveAll(s.WAL())))
			log, err := wal.Create(zap.NewNop(), s.WAL(), ids)
			must(s.t, err)
			must(s.t, log.Close())
		},
	} {
		t.Run(string(want), func(t *testing.T) {
			s := newSurvivor(t)
			prepare(s)

			_, err := s.Check(t.Context())
			if refused, ok := errors.AsType[*RefusedError](err); !ok || refused.Code != want {
				t.Errorf("got %v", err)
			}
		})
	}
}

// The survivor's list may be old. A learner in it that serves a read has been promoted since, and has a quorum.
func TestLearnerThatServesIsAVoter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake.Leader(7).Serve(t, "m1:2379")
		r := &Recovery{Inspector: new(collect.Inspector)}

		rows := r.inspect(t.Context(), []member.Member{{ClusterID: 7, ID: 1, Name: "m1", ClientURLs: []string{"http://m1:2379"}, IsLearner: true}})
		if !rows[0].Serves || rows[0].Role != health.RoleVoter {
			t.Errorf("got %+v", rows[0])
		}
	})
}

// The whole database is checked once for the plan, and again for the recovery only if it has changed in between.
func TestDatabaseIsCheckedAgainAfterAChange(t *testing.T) {
	s := newSurvivor(t)
	for range 2 {
		_, err := s.Check(t.Context())
		must(t, err)
	}
	if len(s.said) != 1 {
		t.Errorf("got the steps %q, want one check", s.said)
	}

	must(t, os.Truncate(s.Database(), 8192))
	must(t, os.Chtimes(s.Database(), time.Time{}, time.Now().Add(time.Minute)))
	if refused, ok := errors.AsType[*RefusedError](s.run()); !ok || refused.Code != Damaged || len(s.said) != 2 {
		t.Errorf("got %v after the steps %q", refused, s.said)
	}
}

// An interrupted check says nothing about the data.
func TestCheckIsInterrupted(t *testing.T) {
	s := newSurvivor(t)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()

	if _, err := s.Check(ctx); !errors.Is(err, context.Canceled) || s.checked != nil {
		t.Errorf("got %v", err)
	}
}

// A member that lists only itself is no cluster of one unless its etcd runs, because its data may be damaged.
func TestLoneMemberWhoseEtcdIsDown(t *testing.T) {
	s := newSurvivor(t)
	list := member.List{ClusterID: 7, Members: []member.Member{{ID: 1, Name: "m1", ClientURLs: []string{"http://m1:2379"}}}}

	_, err := s.CheckRunning(t.Context(), 1, list)
	if refused, ok := errors.AsType[*RefusedError](err); !ok || refused.Code != EtcdRuns {
		t.Errorf("got %v", err)
	}
}
