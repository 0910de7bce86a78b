package sim

import (
	"context"
	"net/http"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/types/known/emptypb"

	"etcdops/scripts/testkit/sim/model"
)

// rareCall is a call that never moves only because it is overdue.
type rareCall struct{ method, grpc, json string }

var rareCalls = map[string]rareCall{
	"lock":            {"Lock.Lock", "/v3lockpb.Lock/Lock", "/v3/lock/lock"},
	"snapshot":        {"Maintenance.Snapshot", pb.Maintenance_Snapshot_FullMethodName, "/v3/maintenance/snapshot"},
	"half a snapshot": {"Maintenance.Snapshot.End", pb.Maintenance_Snapshot_FullMethodName, "/v3/maintenance/snapshot"},
	"status":          {"Maintenance.Status", pb.Maintenance_Status_FullMethodName, "/v3/maintenance/status"},
}

func (r rareCall) begin(c *Client) {
	c.w.tasks.Go(func() { _ = c.conn.Invoke(c.ctx, r.grpc, &emptypb.Empty{}, &emptypb.Empty{}) })
}

// The member still answers PINGs, and keeps its link.
func TestMissingAnswerRevealsHangingDatabase(t *testing.T) {
	runEach(t, Config{Prefer: "m2"}, rareCalls, func(w *World, call rareCall) {
		w.M2.Intercept(hangOn("KV.Range", call.method))
		call.begin(w.Client(GRPC))
		took := w.Until("m2 has failed", func() bool { return !w.Proxy.Endpoint(w.M2).Used })
		w.Expect(took < 3500*ms, "that took %v", took)
	})
}

// The client gives up each call before it is overdue, and its watch keeps the connection busy.
func TestShortTimeoutsRevealHangingDatabase(t *testing.T) {
	calls := map[string]rareCall{"read": {grpc: pb.KV_Range_FullMethodName}, "lock": rareCalls["lock"], "status": rareCalls["status"]}
	runEach(t, Config{Prefer: "m2"}, calls, func(w *World, call rareCall) {
		c := w.Client(GRPC)
		c.Watch("k")
		w.Sleep(second)
		w.M2.Intercept(hangOn("KV.Range", call.method))
		ctx, cancel := context.WithCancel(c.ctx)
		time.AfterFunc(50*ms, cancel)
		_ = c.conn.Invoke(ctx, call.grpc, &emptypb.Empty{}, &emptypb.Empty{})
		w.Sleep(2 * second)
		w.Expect(!w.Proxy.Endpoint(w.M2).Used, "m2 is still used")
	})
}

// The member passes the first check.
func TestPausedSnapshotRepeatsCheck(t *testing.T) {
	Run(t, Config{Prefer: "m2"}, func(w *World) {
		w.M2.Intercept(hangOn("Maintenance.Snapshot.End"))
		rareCalls["half a snapshot"].begin(w.Client(GRPC))
		w.Sleep(3 * second)
		w.M2.Intercept(hangOn("KV.Range"))
		w.Sleep(6 * second)
		w.Expect(!w.Proxy.Endpoint(w.M2).Used, "m2 is still used")
	})
}

func TestLongRequestsRepeatNoCheck(t *testing.T) {
	lines := map[string]string{"gRPC": "", "JSON": "POST /v3/maintenance/defragment", "profile": "GET /debug/pprof/profile"}
	runEach(t, Config{Prefer: "m2"}, lines, func(w *World, line string) {
		done := make(chan struct{})
		defer close(done)
		handleHTTP(w.M2, func(http.ResponseWriter, *http.Request) { <-done })
		w.M2.Intercept(func(_ context.Context, call model.Call) error {
			if call.Method == "Maintenance.Defragment" {
				<-done
			}
			return nil
		})
		if line == "" {
			rareCall{grpc: pb.Maintenance_Defragment_FullMethodName}.begin(w.Client(GRPC))
		} else {
			w.Client(JSON).sendHTTP(line)
		}
		w.Sleep(3 * second)
		before := w.Probes("KV.Range")
		w.Sleep(12 * second)
		w.Expect(w.Probes("KV.Range") == before, "%d more reads", w.Probes("KV.Range")-before)
	})
}

// A lock may wait for hours, so it only causes one quorum read. Pings then notice a fault.
func TestWaitingLockCausesOneCheck(t *testing.T) {
	Run(t, Config{Prefer: "m2"}, func(w *World) {
		w.M2.Intercept(hangOn("Lock.Lock"))
		before := w.Probes("KV.Range")
		rareCalls["lock"].begin(w.Client(GRPC))
		w.Skip(50 * second)
		w.Expect(w.Probes("KV.Range") == before+1, "%d reads", w.Probes("KV.Range")-before)

		w.M2.Intercept(hangOn("Watch.Watch"))
		took := w.Until("m2 has failed", func() bool { return !w.Proxy.Endpoint(w.M2).Used })
		w.Expect(took < 13*second, "that took %v", took)
	})
}

// Some messages on a watch stream get no answer, so a missing one causes a check, and ends nothing.
func TestUnansweredWatchRequestCausesOneCheck(t *testing.T) {
	Run(t, Config{Prefer: "m2"}, func(w *World) {
		c := w.Client(GRPC)
		stream, _ := pb.NewWatchClient(c.conn).Watch(c.ctx)
		_ = stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: []byte("k")}}})
		_, _ = stream.Recv()
		before := w.Probes("KV.Range")
		_ = stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CancelRequest{CancelRequest: &pb.WatchCancelRequest{WatchId: 99}}})
		w.Skip(30 * second)
		w.Expect(w.Probes("KV.Range") == before+1, "%d reads", w.Probes("KV.Range")-before)

		c.Put("k").At(w.M2)
		answer, err := stream.Recv()
		w.Expect(len(answer.GetEvents()) == 1, "got %v, %v", answer, err)
	})
}

// A frozen member's machine accepts connections, and the dial's own timeout is longer.
func TestRareCallsStopDiallingFrozenMember(t *testing.T) {
	t.Parallel()
	for name, call := range rareCalls {
		t.Run(name, func(t *testing.T) {
			runBoth(t, Config{Prefer: "m2"}, func(w *World, api API) {
				w.Hide(w.M3)
				arrived := handleHTTP(w.M1, echoBody)
				w.M1.Intercept(func(_ context.Context, got model.Call) error {
					if got.Method == call.method {
						arrived.Add(1)
					}
					return nil
				})
				w.Pause(w.M2)
				if api == GRPC {
					call.begin(w.Client(api))
				} else {
					w.Client(api).sendHTTP("POST " + call.json)
				}
				took := w.Until("m1 has the call", func() bool { return arrived.Load() > 0 })
				w.Expect(took < 2500*ms, "that took %v", took)
			})
		})
	}
}
