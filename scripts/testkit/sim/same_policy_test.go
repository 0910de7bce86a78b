package sim

import (
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"etcdops/proxy/stats"
)

// These scenarios expect the same from both relays.

// A client that has logged in long ago only has a valid token at its own member, so it returns there.
func TestTokenReturnsToItsMember(t *testing.T) {
	runBoth(t, Config{Prefer: "m2", Auth: true}, func(w *World, api API) {
		c := w.Client(JSON)
		kv := pb.NewKVClient(c.plainConn())
		login, err := pb.NewAuthClient(c.plainConn()).Authenticate(w.Context(), &pb.AuthenticateRequest{})
		w.Expect(err == nil, "the login has got %v", err)
		reads := func() bool { // without logging in again
			if api == JSON {
				return strings.HasPrefix(c.sendHTTP("POST /v3/kv/range", "Authorization", login.Token).gets("").result, "200")
			}
			_, err := kv.Range(metadata.AppendToOutgoingContext(w.Context(), rpctypes.TokenFieldNameGRPC, login.Token), &pb.RangeRequest{})
			return err == nil
		}
		for range 3 {
			w.Expect(reads(), "the token is refused")
			w.Skip(2 * minute)
		}

		pause := w.Pause(w.M2)
		w.Expect(!reads(), "another member accepts the token")
		pause.End()
		w.Sleep(200 * ms)
		w.Expect(reads(), "the token is still refused")
	})
}

// A kind of call that an older member lacks goes to the others.
func TestUnimplementedCallLeavesItsMember(t *testing.T) {
	runBoth(t, twoPreferringM2, func(w *World, api API) {
		c := w.Client(api)
		w.M2.Intercept(delayPuts(0, status.Error(codes.Unimplemented, "unknown method")))
		failThreePuts(c, "unknown method")
		c.Put("k").At(w.M1)
	})
}

// A retry counts when the call is sent again.
func TestRetryAfterRefusedConnectionIsCounted(t *testing.T) {
	runBoth(t, twoPreferringM2, func(w *World, api API) {
		w.Refuse(w.M2)
		w.Client(api).Get("k").At(w.M1)
		retries := w.Proxy.Stats().Retries
		w.Expect(retries[stats.NotConnected].Count == 1, "got %v", retries)
	})
}

// A renewal whose client gives up has timed out, like any other call.
func TestAbandonedRenewalHasTimedOut(t *testing.T) {
	runBoth(t, Config{Members: 1}, func(w *World, api API) {
		w.M1.Intercept(hangOn("Lease.LeaseKeepAlive"))
		c := w.Client(JSON)
		if api == JSON {
			c.sendHTTP("POST /v3/lease/keepalive")
		} else {
			stream, _ := pb.NewLeaseClient(c.plainConn()).LeaseKeepAlive(c.ctx)
			_ = stream.Send(&pb.LeaseKeepAliveRequest{ID: 1})
		}
		w.Sleep(700 * ms)
		c.Close()
		w.Sleep(10 * ms)
		w.Expect(w.Proxy.Stats().Failures.Timeouts == 1, "got %+v", w.Proxy.Stats().Failures)
	})
}

// A refused token takes nobody to a member that lacks their writes, and nobody at all if its client logs in again.
func TestRefusedTokenHarmsNoOtherClient(t *testing.T) {
	runEach(t, Config{Prefer: "m2", Auth: true}, map[string]bool{"it logs in": true, "its member lags": false}, func(w *World, logsIn bool) {
		c := w.Client(JSON)
		c.Put("k").At(w.M2)
		pause := w.Pause(w.M2)
		other := c.Get("k").Succeeds().Member
		pause.End()
		w.Until("m2 is back", w.Proxy.UsesAll)
		if !logsIn {
			w.SlowDisk(w.M2, 3*second)
		}
		c.Put("k").At(other)

		c.sendHTTP("POST /v3/kv/range", "Authorization", "stale.0").gets("401")
		if logsIn {
			c.sendHTTP("POST /v3/auth/authenticate").gets("200")
		}
		c.GetLocal("k").At(other)
	})
}

// An old write that is still open doesn't make a cancelled one look overdue.
func TestOpenWriteCausesNoFalseHold(t *testing.T) {
	runBoth(t, Config{Members: 1}, func(w *World, api API) {
		c := w.Client(api)
		slowPut := func() *Call {
			w.M1.Intercept(delayPuts(800*ms, nil))
			defer w.M1.Intercept(nil)
			defer w.Sleep(20 * ms)
			return c.Put("slow")
		}
		old := slowPut()
		c.Put("k").Succeeds()
		slowPut().Cancel()
		w.Sleep(300 * ms)

		c.Put("k").Succeeds()
		old.Succeeds()
		w.Expect(w.Proxy.Stats().Held.Last == nil, "the status reports %+v", w.Proxy.Stats().Held.Last)
	})
}
