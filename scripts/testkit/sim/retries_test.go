package sim

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
)

// These errors of the JSON gateway prove that a call wasn't applied.
const (
	droppedJSON     = `{"code":2,"message":"raft proposal dropped"}`
	lostGatewayJSON = `{"code":14,"message":"connection error: desc = \"transport: Error while dialing: refused\""}`
)

// plainConn returns a gRPC connection to the proxy without the retries of clientv3. It ends with the client.
func (c *Client) plainConn() *grpc.ClientConn {
	conn, err := grpc.NewClient(strings.Replace(c.w.Proxy.URL, "http://", "passthrough:///", 1),
		grpc.WithContextDialer(c.process.DialAddress), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		c.w.Fatal(err)
	}
	context.AfterFunc(c.ctx, func() { _ = conn.Close() })
	return conn
}

// Law 1: a call is only sent again after an error that proves that it wasn't applied.
func TestGRPCProofs(t *testing.T) {
	Run(t, Config{Members: 1}, func(w *World) {
		kv, dropped := pb.NewKVClient(w.Client(JSON).plainConn()), status.Error(codes.Unknown, "raft proposal dropped")
		for _, results := range [][]error{ // of each attempt
			{dropped, dropped, nil},
			{rpctypes.ErrGRPCNoLeader, nil},
			{dropped, rpctypes.ErrGRPCNoSpace},
			{rpctypes.ErrGRPCTimeout},
			{rpctypes.ErrGRPCRequestTooManyRequests},
			{rpctypes.ErrGRPCInvalidAuthToken},
		} {
			w.M1.Intercept(failNext(results...))
			before := w.Received("KV.Put")
			_, err := kv.Put(w.Context(), &pb.PutRequest{})
			attempts := w.Received("KV.Put") - before
			w.Expect(errors.Is(err, results[len(results)-1]) && attempts == len(results), "%v: got %v after %d attempts", results, err, attempts)
		}

		w.M1.Intercept(failNext(rpctypes.ErrGRPCLeaderChanged))
		_, err := kv.Range(w.Context(), &pb.RangeRequest{})
		w.Expect(err == nil, "a read has got %v", err)
	})
}

// If retries haven't helped one call, the next one gets the error at once.
func TestLastingErrorIsNotRetried(t *testing.T) {
	runBoth(t, Config{Members: 1}, func(w *World, api API) {
		c := w.Client(api)
		w.M1.Intercept(delayPuts(0, rpctypes.ErrGRPCNoLeader))

		c.Put("k").Fails("etcdserver: no leader")
		attempts := w.Received("KV.Put")
		c.Put("k").Fails("etcdserver: no leader")
		w.Expect(attempts <= 5 && w.Received("KV.Put") == attempts+1, "%d attempts, and then %d", attempts, w.Received("KV.Put")-attempts)
	})
}

// The proofs also hold for JSON, but not for locks and the v2 API.
func TestJSONProofs(t *testing.T) {
	Run(t, Config{Members: 1}, func(w *World) {
		c := w.Client(JSON)
		for _, test := range []struct {
			path, first string
			attempts    int64
		}{
			{"/v3/kv/put", droppedJSON, 2},
			{"/v3/kv/range", `{"code":14,"message":"etcdserver: leader changed"}`, 2},
			{"/v3/lease/grant", lostGatewayJSON, 2},
			{"/v3/kv/put", `{"code":14,"message":"etcdserver: request timed out"}`, 1},
			{"/v3/lock/lock", droppedJSON, 1},
			{"/v2/keys/k", droppedJSON, 1},
		} {
			var hasFailed atomic.Bool
			attempts := handleHTTP(w.M1, func(response http.ResponseWriter, r *http.Request) {
				if hasFailed.Swap(true) {
					echoBody(response, r)
				} else {
					respondWith(http.StatusServiceUnavailable, test.first)(response, r)
				}
			})
			c.sendHTTP("POST " + test.path).gets(map[int64]string{1: "503 " + test.first, 2: "200 {}"}[test.attempts])
			w.Expect(attempts.Load() == test.attempts, "%v: %d attempts", test, attempts.Load())
		}
	})
}

// A write that is waiting for its next attempt ends with its client.
func TestNoRetryAfterClientLeft(t *testing.T) {
	runBoth(t, Config{Members: 1}, func(w *World, api API) {
		w.M1.Intercept(delayPuts(0, errors.New("raft proposal dropped")))
		write := w.Client(api).Put("k")
		w.Until("m1 has the write", func() bool { return w.Received("KV.Put") == 1 })
		w.Sleep(5 * ms)

		write.Cancel()
		w.Sleep(3 * second)
		w.Expect(w.Received("KV.Put") == 1 && w.Proxy.Stats().Failed == 0, "%d attempts, %d failed requests", w.Received("KV.Put"), w.Proxy.Stats().Failed)
	})
}

// A member that closes the connection before 100 Continue has no body to apply. Later, the outcome is unknown.
func TestJSONWriteMeetsClosingMember(t *testing.T) {
	runEach(t, Config{Members: 2, Prefer: "m2"}, map[string]bool{"after the head": false, "after the body": true}, func(w *World, readsBody bool) {
		attempts := handleHTTP(w.M2, func(response http.ResponseWriter, r *http.Request) {
			if readsBody {
				_, _ = io.ReadAll(r.Body)
			}
			conn, _, _ := http.NewResponseController(response).Hijack()
			_ = conn.Close()
		})

		write := w.Client(JSON).Put("k")
		if readsBody {
			write.Fails("outcome unknown")
			w.Expect(w.Received("KV.Put") == 0, "m1 has got the write, too")
		} else {
			write.At(w.M1)
		}
		w.Expect(attempts.Load() == 1, "m2 has got the write %d times", attempts.Load())
	})
}

// A load balancer may refuse the proxy's Expect field.
func TestRefusedExpect(t *testing.T) {
	Run(t, Config{Members: 1}, func(w *World) {
		w.M1.InterceptHTTP(func(response http.ResponseWriter, r *http.Request, gateway http.Handler) {
			if r.Header.Get("Expect") != "" {
				response.WriteHeader(http.StatusExpectationFailed)
			} else {
				gateway.ServeHTTP(response, r)
			}
		})
		c := w.Client(JSON)
		c.Put("k").Succeeds()
		c.Put("k").Succeeds()
	})
}

// A member whose first 100 Continue is late is asked again, but not after the second time.
func TestLateContinue(t *testing.T) {
	Run(t, Config{Members: 1}, func(w *World) {
		var asked atomic.Int64
		handleHTTP(w.M1, func(response http.ResponseWriter, r *http.Request) {
			if r.Header.Get("Expect") == "" {
				return
			}
			asked.Add(1)
			conn, buffered, _ := http.NewResponseController(response).Hijack()
			defer conn.Close()
			_, _ = io.CopyN(io.Discard, buffered, r.ContentLength)
			_, _ = io.WriteString(conn, "HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\nContent-Length: 0\r\nConnection: close\r\n\r\n")
		})
		c := w.Client(JSON)
		for i, want := range []int64{1, 2, 2} {
			c.sendHTTP("POST /v3/kv/put").gets("200")
			w.Expect(asked.Load() == want, "%d of %d writes had Expect, want %d", asked.Load(), i+1, want)
		}
	})
}

// A stopping member with several client URLs may pass its probes after its gateway has lost its connection.
func TestLostGateway(t *testing.T) {
	Run(t, Config{Members: 2, Prefer: "m2"}, func(w *World) {
		handleHTTP(w.M2, respondWith(http.StatusServiceUnavailable, lostGatewayJSON))
		c := w.Client(JSON)
		c.Get("k").At(w.M1)
		c.Put("k").At(w.M1)
		c.Get("k").At(w.M1)
	})
}
