package sim

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"

	"etcdops/proxy/policy"
	"etcdops/scripts/testkit/sim/model"
)

// keepAlive is the only stream of a program that has three leases.
type keepAlive struct {
	*Client
	stream pb.Lease_LeaseKeepAliveClient
	leases []int64
	owed   []int64
}

func openKeepAlive(c *Client, ttl int64) *keepAlive {
	k := &keepAlive{Client: c}
	for range 3 {
		lease, err := c.etcd.Grant(c.ctx, ttl)
		if err != nil {
			c.w.Fatal(err)
		}
		k.leases = append(k.leases, int64(lease.ID))
	}
	k.stream, _ = pb.NewLeaseClient(c.conn).LeaseKeepAlive(c.ctx)
	return k
}

// renew sends n requests, for the leases in turn.
func (k *keepAlive) renew(n int) *keepAlive {
	for range n {
		k.owed, k.leases = append(k.owed, k.leases[0]), append(k.leases[1:], k.leases[0])
		_ = k.stream.Send(&pb.LeaseKeepAliveRequest{ID: k.leases[2]}) // Recv returns the error
	}
	return k
}

func (k *keepAlive) receive() (*pb.LeaseKeepAliveResponse, error) {
	defer time.AfterFunc(minute, k.cancel).Stop()
	return k.stream.Recv()
}

// at expects that these members, or any, answer the open requests in order.
func (k *keepAlive) at(members ...*model.Member) {
	k.w.Helper()
	for _, id := range k.owed {
		answer, err := k.receive()
		isFrom := func(m *model.Member) bool { return m.ID == answer.GetHeader().GetMemberId() }
		k.w.Expect(answer.GetID() == id && answer.GetTTL() > 0 && (members == nil || slices.ContainsFunc(members, isFrom)), "lease %d: %v, %v", id, answer, err)
	}
	k.owed = nil
}

// ends expects this error instead of another answer.
func (k *keepAlive) ends(text string) {
	k.w.Helper()
	answer, err := k.receive()
	k.w.Expect(err != nil && strings.Contains(err.Error(), text), "got %v, %v; want %q", answer, err, text)
}

func TestKeepAliveStreamMoves(t *testing.T) {
	t.Parallel()
	faults := map[string]memberFault{
		"crash": (*World).Crash, "stop": (*World).Stop, "pause": (*World).Pause, "dead machine": (*World).PowerOff, "silence": (*World).Silence,
	}
	for _, own := range []string{"m1", "m2"} {
		t.Run("at "+own, func(t *testing.T) {
			runEach(t, Config{Prefer: own}, faults, func(w *World, fault memberFault) {
				busy, idle := openKeepAlive(w.Client(GRPC), 30), openKeepAlive(w.Client(GRPC), 30)
				idle.renew(1).at(w.Member(own))
				busy.renew(50)
				w.Sleep(ms)

				fault(w, w.M1)
				busy.renew(50).at()
				w.Sleep(5 * second)
				for _, k := range []*keepAlive{busy, idle} {
					k.renew(4).at(w.M2, w.M3)
					_ = k.stream.CloseSend()
					k.ends("EOF")
				}
			})
		})
	}
}

// Each renewal is judged by itself, even after another's answer.
func TestStuckRenewalOnOneStream(t *testing.T) {
	Run(t, Config{Prefer: "m2"}, func(w *World) {
		k := openKeepAlive(w.Client(GRPC), 30)
		var renewals atomic.Int64
		for _, m := range w.Cluster.Members {
			m.Intercept(func(ctx context.Context, call model.Call) error {
				if !call.IsProbe && renewals.Add(1)%4 == 1 {
					<-ctx.Done()
				}
				return ctx.Err()
			})
		}
		for range 10 {
			k.renew(2).at()
		}
	})
}

func TestKeepAliveStreamOutlastsRollingRestarts(t *testing.T) {
	Run(t, Config{}, func(w *World) {
		k := openKeepAlive(w.Client(GRPC), 600)
		k.renew(1).at()
		for _, m := range slices.Repeat(w.Cluster.Members, 3) {
			w.Stop(m).End()
			w.awaitMembers()
			w.Sleep(2 * second)
		}
		k.renew(1).at()
	})
}

// Without another member, the stream outlasts what a direct one would, and then waits as long as a new call.
func TestKeepAliveStreamWithoutOtherMember(t *testing.T) {
	Run(t, Config{Members: 1, ElectionTimeout: 500 * ms}, func(w *World) {
		k := openKeepAlive(w.Client(GRPC), 60)
		k.renew(1).at()
		pause := w.Pause(w.M1)
		k.renew(2)
		pause.For(12 * second)
		k.at()

		w.Crash(w.M1).For(second)
		k.renew(1).at()

		crash := w.Crash(w.M1)
		k.ends("no member answered")
		w.Expect(isBetween(time.Since(crash.began), 2500*ms, 3*second), "the stream has ended after %v", time.Since(crash.began))
	})
}

func TestRefusalEndsKeepAliveStream(t *testing.T) {
	refusals := map[string]error{"no leader": rpctypes.ErrGRPCNoLeader, "token": rpctypes.ErrGRPCInvalidAuthToken}
	runEach(t, Config{Prefer: "m2"}, refusals, func(w *World, refusal error) {
		staying, moving := openKeepAlive(w.Client(GRPC), 30), openKeepAlive(w.Client(GRPC), 30)
		staying.renew(1).at(w.M2)
		moving.renew(1).at(w.M2)
		w.M2.Intercept(failNext(refusal))
		staying.renew(1).ends(refusal.Error())

		for _, m := range w.Cluster.Members {
			m.Intercept(failNext(slices.Repeat([]error{refusal}, 20)...))
		}
		w.Crash(w.M2)
		moving.renew(1).ends(refusal.Error())
	})
}

// Only m2 still knows the token. If it stays frozen, the refusal elsewhere comes in time for a new login.
func TestKeepAliveWithOldTokenStaysDuringPause(t *testing.T) {
	Run(t, Config{Prefer: "m2", Auth: true}, func(w *World) {
		c := w.Client(GRPC)
		k := openKeepAlive(c, 19)
		for range 21 {
			w.Skip(15 * second)
			k.renew(3).at(w.M2)
		}
		for _, m := range []*model.Member{w.M2, w.M1} {
			pause := w.Pause(m)
			k.renew(3)
			c.Get("k")
			pause.For(8 * second)
			k.at(w.M2)
			w.Until("the member is back", func() bool { k.renew(3).at(w.M2); w.Sleep(second); return w.Proxy.UsesAll() })
		}

		pause := w.Pause(w.M2)
		k.renew(1).ends("invalid auth token")
		w.Expect(isBetween(time.Since(pause.began), 10*second, 11*second), "the stream has ended after %v", time.Since(pause.began))
	})
}

// clientv3 keeps its lease, although the stream first waits for the only member that knows its token.
func TestLeaseWithOldTokenOutlastsItsMember(t *testing.T) {
	runEach(t, Config{Prefer: "m2", Auth: true}, silentFaults, func(w *World, fault memberFault) {
		for _, ttl := range []time.Duration{8, 10, 15, 30} {
			w.Client(GRPC).HoldLease(ttl * second)
		}
		w.Skip(5*minute + 10*second)
		fault(w, w.M2)
		w.Sleep(35 * second)
		w.Expect(w.Figures(GRPC).LostLeases == 0, "leases are lost")
	})
}

// Unlike clientv3, some libraries open a stream for each renewal, without another login.
func TestSingleRenewalWithTokenStaysDuringPause(t *testing.T) {
	Run(t, Config{Prefer: "m2", Auth: true}, func(w *World) {
		k := openKeepAlive(w.Client(GRPC), 30)
		login, _ := pb.NewAuthClient(k.conn).Authenticate(k.ctx, &pb.AuthenticateRequest{})
		conn, _ := grpc.NewClient("passthrough:///"+strings.TrimPrefix(w.Proxy.URL, "http://"),
			grpc.WithContextDialer(k.process.DialAddress), grpc.WithTransportCredentials(insecure.NewCredentials()))
		defer conn.Close()
		for _, length := range []time.Duration{0, 7 * second} {
			pause := w.Pause(w.M2)
			k.stream, _ = pb.NewLeaseClient(conn).LeaseKeepAlive(metadata.AppendToOutgoingContext(k.ctx, "token", login.GetToken()))
			k.renew(1)
			pause.For(length)
			k.at(w.M2)
			w.Sleep(5 * second)
		}
	})
}

// The next member gets the token, which it knows for five minutes after the login.
func TestKeepAliveWithNewTokenMoves(t *testing.T) {
	Run(t, Config{Prefer: "m2", Auth: true}, func(w *World) {
		k := openKeepAlive(w.Client(GRPC), 30)
		k.renew(1).at(w.M2)
		w.Stop(w.M2).End()
		k.renew(1).at(w.M1, w.M3)
	})
}

func TestUnansweredRenewalsUseMemory(t *testing.T) {
	Run(t, Config{Prefer: "m2"}, func(w *World) {
		w.Proxy.Memory.Replay.Add(policy.ReplayLimit) // as if other clients had used it
		defer w.Proxy.Memory.Replay.Add(-policy.ReplayLimit)
		c := w.Client(GRPC)
		streams := []*keepAlive{openKeepAlive(c, 30), openKeepAlive(c, 30)}
		for _, k := range streams {
			k.renew(1).at(w.M2)
		}
		w.Pause(w.M2)
		streams[0].renew(1)
		streams[1].renew(10000).ends("lost member")
		streams[0].at(w.M1, w.M3)
	})
}

// A member that is cut off ends such a stream with "no leader" before the next renewal is due.
func TestIdleKeepAliveLeavesCutOffMember(t *testing.T) {
	runEach(t, Config{Members: 5, Prefer: "m2"}, map[string]func(*World){
		"alone":                 func(*World) {},
		"another one is, too":   func(w *World) { w.Partition(w.M3) },
		"another one is frozen": func(w *World) { w.Pause(w.M3) },
	}, func(w *World, secondFault func(*World)) {
		var streams []*keepAlive
		for range 6 {
			k := openKeepAlive(w.Client(GRPC), 30)
			k.stream, _ = pb.NewLeaseClient(k.conn).LeaseKeepAlive(clientv3.WithRequireLeader(k.ctx))
			k.renew(1).at(w.M2)
			streams = append(streams, k)
		}
		w.Partition(w.M2)
		secondFault(w)
		w.Client(GRPC).Get("k")
		w.Sleep(10 * second)
		for _, k := range streams {
			k.renew(1).at()
		}
	})
}

// The frozen members still count as serving when the checks of the running ones fail.
func TestStreamsStayWithoutQuorum(t *testing.T) {
	runBoth(t, Config{Members: 5, Prefer: "m4"}, func(w *World, api API) {
		c, own := w.Client(api), w.Member("m4")
		watch, k := c.Watch("k"), openKeepAlive(w.Client(GRPC), 60)
		k.renew(1).at(own)
		w.Sleep(second)
		pauses := []*Fault{w.Pause(w.M1), w.Pause(w.M2), w.Pause(w.M3)}
		own.Intercept(func(_ context.Context, call model.Call) error { // so that its checks end first
			if call.Method == "KV.Range" {
				return rpctypes.ErrGRPCNoLeader
			}
			return nil
		})
		w.Sleep(25 * second)
		own.Intercept(nil)
		for _, pause := range pauses {
			pause.End()
		}
		w.Until("all members are back", w.Proxy.UsesAll)
		w.Expect(len(watch.Errors()) == 0, "the watch has ended: %v", watch.Errors())
		k.renew(1).at(own)
	})
}
