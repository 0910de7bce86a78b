package defrag

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"etcdops/commands/console"
	"etcdops/commands/lookup"
	"etcdops/commands/maintenance"
)

// scenario is a run with --yes in a fake cluster.
type scenario struct {
	members string // see rowsOf
	opts    Options
	on      events
	want    string // the changes to the cluster, in their order
	code    int
	counts  int // how often the heartbeats are counted; 0 = any number, and -1 = never
}

var errBroken = errors.New("the connection broke")

// Members are defragmented one at a time, under the lock, and none while it leads.
func TestOrderOfSteps(t *testing.T) {
	runScenarios(t, map[string]scenario{
		"the leader hands over first": {
			members: "fine fine fine",
			want:    "lock, defragment m2, defragment m3, elect m2, defragment m1, unlock",
		},
		"the hand-over fails": {
			members: "fine dense dense", on: events{"elect m2": fails(errBroken)},
			want: "lock, unlock", code: console.ExitHalfway,
		},
		"a member has just become the leader": {
			members: "dense fine dense", on: events{"defragment m2": becomes("dense+follows fine+leads dense")},
			want: "lock, elect m1, defragment m2, unlock",
		},
		"the leader keeps changing": {
			members: "fine dense dense", on: events{"elect m2": refuseHandOvers(2 * spareSteps)},
			want: "lock, unlock", code: console.ExitHalfway,
		},
		"a member is done meanwhile": {
			members: "dense fine fine", on: events{"lock": becomes("dense dense fine")},
			want: "lock, defragment m3, unlock",
		},
		"a member fails, and may still be working": {
			members: "fine fine fine", on: events{"defragment m2": fails(errBroken)},
			want: "lock", code: console.ExitHalfway,
		},
		"the history is deleted first": {
			members: "dense fine dense", opts: Options{Compact: true},
			want: "lock, compact m1, compact m3, compact m2, defragment m2, unlock",
		},
	})
}

// refuseHandOvers makes so many hand-overs to m2 fail, as they do after an election.
func refuseHandOvers(count int) func(*fakeCluster) error {
	return func(f *fakeCluster) error {
		if count > 1 {
			f.on["elect m2"] = refuseHandOvers(count - 1)
		}
		return rpctypes.ErrNotLeader
	}
}

// The plan may be old, so each step rests on a new reading.
func TestStepsWaitForTheCluster(t *testing.T) {
	runScenarios(t, map[string]scenario{
		"the quorum needs the next member": {
			members: "dense fine dense", on: events{"lock": briefly("dense fine down")},
			want: "lock, repaired, defragment m2, unlock",
		},
		"another member may be blocked": {
			members: "dense fine dense dense dense", on: events{"lock": briefly("dense fine dense dense down+hangs")},
			want: "lock, repaired, defragment m2, unlock",
		},
		"the previous member is behind": {
			members: "dense fine fine dense dense", on: events{"defragment m2": briefly("dense dense+behind fine dense dense")},
			want: "lock, defragment m2, repaired, defragment m3, unlock",
		},
		"the last member is behind": {
			members: "dense fine dense", on: events{"defragment m2": briefly("dense dense+behind dense")},
			want: "lock, defragment m2, repaired, unlock",
		},
		"the plan is refused before the history is deleted": {
			members: "fine", opts: Options{Compact: true},
			code: console.ExitRefused,
		},
		"another cluster answers": {
			members: "fine fine fine", on: events{"lock": func(f *fakeCluster) error { f.isForeign = true; return nil }},
			want: "lock, unlock", code: console.ExitRefused,
		},
		"a load balancer is in front of a member": {
			members: "fine fine fine", on: events{"check m3": fails(maintenance.ErrBalanced)},
			code: console.ExitRefused,
		},
	})
}

// A count of heartbeats takes seconds, so it is only repeated if it is old, if it doesn't cover the members that serve, and
// for the hand-over.
func TestCountOfHeartbeatsIsReused(t *testing.T) {
	const all = "lock, defragment m2, defragment m3, elect m2, defragment m1, unlock"
	longFault := func(f *fakeCluster) error {
		f.faulty, f.faultLeft = rowsOf("dense dense+behind fine dense dense"), 1+int(countMaxAge/retryPause)
		return nil
	}

	runScenarios(t, map[string]scenario{
		"nothing to do":              {members: "dense dense dense", counts: -1},
		"nothing to do in a dry run": {members: "dense dense dense", opts: Options{DryRun: true}, counts: -1},
		"a dry run":                  {members: "fine fine fine", opts: Options{DryRun: true}, counts: 1},
		"three members":              {members: "fine fine fine", want: all, counts: 2},
		"only the followers":         {members: "dense fine fine", want: "lock, defragment m2, defragment m3, unlock", counts: 1},
		"only the leader":            {members: "fine dense dense", want: "lock, elect m2, defragment m1, unlock", counts: 1},
		"after a compaction": {
			members: "fine fine fine", opts: Options{Compact: true}, counts: 2,
			want: "lock, compact m1, compact m3, compact m2, defragment m2, defragment m3, elect m2, defragment m1, unlock",
		},
		"a member comes back": {
			members: "dense fine fine dense down", on: events{"defragment m2": becomes("dense fine fine dense dense")},
			want: "lock, defragment m2, defragment m3, unlock", counts: 2,
		},
		"a member takes long": {
			members: "dense fine fine dense dense", on: events{"defragment m2": longFault},
			want: "lock, defragment m2, repaired, defragment m3, unlock", counts: 2,
		},
	})
}

// No member is blocked while another run may block one.
func TestStepsNeedTheLock(t *testing.T) {
	lockedFor := func(questions int) func(*fakeCluster) error {
		return func(f *fakeCluster) error {
			f.lease = questions
			return nil
		}
	}
	longFault := func(f *fakeCluster) error {
		f.faulty, f.faultLeft, f.renewErr = rowsOf("dense fine down"), int(lockTTL/retryPause), errBroken
		return nil
	}

	runScenarios(t, map[string]scenario{
		"another run renews it": {
			members: "dense fine dense", opts: Options{DryRun: true},
			on: events{"read_lease m1": func(f *fakeCluster) error {
				f.lease, f.on["read_lease m1"] = 2, lockedFor(3)
				return nil
			}},
			code: console.ExitLocked,
		},
		"another run is faster": {
			members: "dense fine dense", on: events{"lock": lockedFor(1)},
			code: console.ExitLocked,
		},
		"that of an earlier run expires": {
			members: "dense fine dense", on: events{"read_lease m1": lockedFor(3)},
			want: "lock, defragment m2, unlock",
		},
		"it expires while the run waits": {
			members: "dense fine dense", on: events{"lock": longFault},
			want: "lock, repaired, lock, defragment m2, unlock",
		},
		"it expires, and the database is full by then": {
			members: "dense fine dense", on: events{"lock": longFault, "repaired": becomes("alarm+dense alarm alarm+dense")},
			want: "lock, repaired", code: console.ExitRefused,
		},
		"there is room for it again": {
			members: "alarm+dense alarm alarm+dense",
			on: events{"lock": func(f *fakeCluster) error {
				f.members = rowsOf("dense fine dense")
				return rpctypes.ErrNoSpace
			}},
			want: "lock, defragment m2, unlock",
		},
	})
}

// The alarm NOSPACE is only disarmed if it will stay away.
func TestDisarm(t *testing.T) {
	runScenarios(t, map[string]scenario{
		"there is room": {
			members: "alarm+dense alarm alarm+dense",
			want:    "defragment m2, disarm m1",
		},
		"a member is still full": {
			members: "alarm+dense alarm+large+dense alarm+dense",
			want:    "defragment m2", code: console.ExitFailed,
		},
		"a member has come back": {
			members: "alarm+dense alarm down", on: events{"defragment m2": becomes("alarm+dense alarm alarm")},
			want: "defragment m2, defragment m3, disarm m1",
		},
		"a write at the last member raises it again": {
			members: "alarm+dense alarm+dense alarm+dense", on: events{"grant_lease m2": becomes("alarm+dense alarm+dense alarm+dense")},
			want: "disarm m1", code: console.ExitFailed,
		},
	})
}

func runScenarios(t *testing.T, scenarios map[string]scenario) {
	t.Helper()
	for name, test := range scenarios {
		t.Run(name, func(t *testing.T) {
			f := &fakeCluster{t: t, members: rowsOf(test.members), on: test.on}
			dataDir := f.serve()
			test.opts.Yes = true

			var screen strings.Builder
			var code int
			synctest.Test(t, func(t *testing.T) {
				env := console.Console{Stdout: &screen, Stderr: &screen}
				env.SetColor(console.ColorNever)
				if err := Run(t.Context(), &env, targetIn(t, lookup.Finder{Console: &env}, dataDir), test.opts); err != nil {
					code = env.Report("etcdops", err, "")
				}
			})

			f.mu.Lock()
			defer f.mu.Unlock()
			if got := strings.Join(f.changes, ", "); got != test.want || code != test.code {
				t.Errorf("got %q and exit code %d, want %q and %d\n%s", got, code, test.want, test.code, &screen)
			}
			if test.counts != 0 && f.counts != max(test.counts, 0) {
				t.Errorf("the heartbeats were counted %d times, want %d", f.counts, max(test.counts, 0))
			}
		})
	}
}
