package sim

import (
	"context"
	"errors"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"etcdops/proxy/director"
	"etcdops/proxy/stats"
	"etcdops/scripts/testkit/sim/model"
)

// A read-only proxy has inspected a Txn, so it knows that another member may get it.
func TestReadOnlyTxnLeavesPausedMember(t *testing.T) {
	runBoth(t, Config{Prefer: "m2", ReadOnly: true}, func(w *World, api API) {
		c := w.Client(api)
		c.GetInTxn("k").At(w.M2)

		w.Pause(w.M2)
		c.GetInTxn("k").Succeeds().Within(4 * second)
	})
}

// A read that is too long to be sent again waits for its member, as it would without the proxy.
func TestLongReadWaitsForPausedMember(t *testing.T) {
	runBoth(t, Config{Prefer: "m2"}, func(w *World, api API) {
		c := w.Client(api)
		c.Get("k").At(w.M2)

		pause := w.Pause(w.M2)
		read := c.Get(strings.Repeat("k", 70<<10))
		pause.For(5 * second)
		read.Succeeds()
		w.Expect(w.Proxy.Stats().Failed == 0, "the proxy has failed the read")
	})
}

// So does a read that has used up its one retry.
func TestRetriedReadWaitsForPausedMember(t *testing.T) {
	runBoth(t, Config{Members: 5, Prefer: "m2 m3"}, func(w *World, api API) {
		c := w.Client(api)
		first, next := w.M2, w.M3
		if c.Get("k").Succeeds().Member == w.M3 {
			first, next = next, first
		}
		first.Intercept(onClientCalls(first.Kill))
		next.Intercept(onClientCalls(func() { next.SetPaused(true) }))

		read := c.Get("k")
		w.Sleep(5 * second)
		next.SetPaused(false)
		read.At(next)
		first.Start()
	})
}

// onClientCalls returns an interceptor that calls f for each call that isn't a probe.
func onClientCalls(f func()) model.Interceptor {
	return func(_ context.Context, call model.Call) error {
		if !call.IsProbe {
			f()
		}
		return nil
	}
}

// Law 4: a write that ends without an answer, before one is overdue, says nothing about the leader.
func TestAbandonedWriteHoldsNoOther(t *testing.T) {
	runBoth(t, Config{Prefer: "m1"}, func(w *World, api API) {
		c := w.Client(api)
		c.Put("k").At(w.M1)
		w.SlowDisk(w.M1, 130*ms)

		write := c.Put("k")
		w.Sleep(10 * ms)
		write.Cancel()
		w.Sleep(second)
		c.Timeout = 20 * ms
		c.Put("k").Fails("deadline")
		w.Sleep(second)
		w.Client(api).Put("k").At(w.M1)
		w.Expect(w.Proxy.Stats().Held.Last == nil, "the status reports %+v", w.Proxy.Stats().Held.Last)
	})
}

// But one client's cancelled write doesn't hide that another one's is overdue.
func TestAbandonedWriteHidesNoDeadLeader(t *testing.T) {
	runBoth(t, Config{Prefer: "m2", SkipLeaderCheck: true}, func(w *World, api API) {
		c := w.Client(api)
		c.Put("k").At(w.M2)

		w.PowerOff(w.M1)
		cancelled := c.Put("k")
		w.Sleep(10 * ms)
		lost := c.Put("k")
		w.Sleep(10 * ms)
		cancelled.Cancel()
		w.Sleep(200 * ms)
		c.Put("k").Succeeds()
		lost.Fails("request timed out")
	})
}

// Law 13: the periodic checks end with one ping after the last client, which gets the members' marks. The next client
// still gets the same member.
func TestProxyIsIdleAfterLastClient(t *testing.T) {
	Run(t, Config{}, func(w *World) {
		first := w.Client(JSON)
		member := first.Put("k").Succeeds().Member
		first.Close()

		w.Sleep(second)
		probes := w.Probes("") + 3
		w.Skip(minute)
		w.Expect(w.Probes("") == probes, "%d probes instead of %d", w.Probes(""), probes)
		w.Skip(2 * minute)
		w.Expect(w.Probes("") == probes, "%d probes without a client", w.Probes("")-probes)
		w.Client(JSON).GetLocal("k").At(member)
	})
}

// An error other than a refused login doesn't keep the proxy from asking who leads.
func TestFollowerStopsAfterStatusError(t *testing.T) {
	Run(t, Config{Prefer: "m1"}, func(w *World) {
		var hasFailed atomic.Bool
		failOnce := func(_ context.Context, call model.Call) error {
			if call.Method == "Maintenance.Status" && !hasFailed.Swap(true) {
				return rpctypes.ErrGRPCRequestTooManyRequests
			}
			return nil
		}
		w.M1.Intercept(failOnce)
		w.M2.Intercept(failOnce)
		c := w.Client(GRPC)
		c.Put("k").Succeeds()
		w.Sleep(second)

		w.Stop(w.M3)
		w.Sleep(5 * ms)
		c.Put("k").Succeeds().Within(100 * ms)
		w.Expect(hasFailed.Load() && w.Proxy.Stats().Held.Last.Cause == string(stats.MemberStopped), "the write hasn't waited")
	})
}

// While a promotion pauses the proxy, a client learns before its deadline that its write wasn't sent.
func TestPauseKeepsDeadlines(t *testing.T) {
	Run(t, Config{}, func(w *World) {
		longTimeout, hurried := w.Client(GRPC), w.Client(GRPC)
		hurried.Timeout = second

		resume := w.Proxy.Pause(w.Context())
		write := longTimeout.Put("k")
		hurried.Put("k").Fails("was not sent")
		w.Sleep(5 * second)
		resume()
		write.Succeeds()
	})
}

// Another proxy's check learns at once that no member answers. But it waits for a pause, after which this proxy serves.
func TestChecksOfOtherProxiesOnlyWaitForPause(t *testing.T) {
	Run(t, Config{Members: 1}, func(w *World) {
		other := w.Client(GRPC)
		check := func() error {
			ctx := metadata.AppendToOutgoingContext(w.Context(), director.ClusterIDField, "?")
			_, err := pb.NewKVClient(other.conn).Range(ctx, &pb.RangeRequest{}, grpc.WaitForReady(true))
			return err
		}
		time.AfterFunc(100*ms, w.Proxy.Pause(w.Context()))
		err := check()
		w.Expect(err == nil, "in a pause: %v", err)

		w.Crash(w.M1)
		began := time.Now()
		err = check()
		w.Expect(err != nil && time.Since(began) < 200*ms, "without a member: %v after %v", err, time.Since(began))
	})
}

// A read can still be sent again while the proxy has only got the header of its response.
func TestReadLeavesMemberThatPausesAfterHeader(t *testing.T) {
	Run(t, Config{Prefer: "m2"}, func(w *World) {
		w.M2.Intercept(func(ctx context.Context, call model.Call) error {
			if !call.IsProbe {
				_ = grpc.SendHeader(ctx, nil)
				w.Sleep(second)
			}
			return nil
		})
		c := w.Client(GRPC)
		read := c.Get("k")
		w.Sleep(100 * ms)

		w.Pause(w.M2)
		c.Get("k")
		read.Succeeds().Within(4 * second)
	})
}

// A script runs curl now and then. In between, the proxy still notices a stop that only closes idle connections.
func TestStopIsNoticedBetweenShortConnections(t *testing.T) {
	Run(t, Config{}, func(w *World) {
		watch, err := w.Client(JSON).HTTP.Post(w.M1.ClientURL()+"/v3/watch", "application/json", strings.NewReader(`{"create_request": {"key": "aw=="}}`))
		if err != nil {
			w.Fatal(err)
		}
		defer watch.Body.Close()
		for range 2 {
			c := w.Client(JSON)
			c.Put("k").Succeeds()
			c.Close()
			w.Skip(40 * second)
		}

		w.Stop(w.M1)
		w.Sleep(second)
		w.Expect(w.Proxy.Logged("member is stopping") == 1, "the proxy hasn't noticed the stop")
	})
}

// A request that has waited keeps its frames. grpc-go never answers one that ends with its header.
func TestRequestWithoutMessageIsAnswered(t *testing.T) {
	Run(t, Config{Members: 1}, func(w *World) {
		c := w.Client(GRPC)
		defer time.AfterFunc(second, c.cancel).Stop()
		stream, _ := pb.NewLeaseClient(c.conn).LeaseKeepAlive(c.ctx)
		_ = stream.CloseSend()
		_, err := stream.Recv()
		w.Expect(errors.Is(err, io.EOF), "got %v", err)
	})
}
