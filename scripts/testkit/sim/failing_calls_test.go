package sim

import (
	"errors"
	"io"
	"net/http"
	"os"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"golang.org/x/net/websocket"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"etcdops/discover/member"
	"etcdops/scripts/testkit/sim/model"
)

// In these scenarios, a member passes its probes, but one kind of call fails there.

var twoPreferringM2 = Config{Members: 2, Prefer: "m2"}

// expectNamed expects that the status names this call, and no other, as failing at the member.
func expectNamed(w *World, m *model.Member, call string, failure member.Failure) {
	w.Helper()
	named := w.Proxy.Endpoint(m).Failing
	w.Expect(len(named) == 1 && named[0].String() == call && named[0].Failure == failure, "want %s, %s at %s: %#v", call, failure, m.Name, named)
}

func expectNoneNamed(w *World) {
	w.Helper()
	for _, e := range w.Proxy.Members.Status().Endpoints {
		w.Expect(len(e.Failing) == 0, "the status names %v at %s", e.Failing, e.MemberName)
	}
}

// failThreePuts sends as many failing puts as the proxy needs to avoid their member.
func failThreePuts(c *Client, text string) {
	c.w.Helper()
	for range 3 {
		c.Put("k").Fails(text)
		c.w.Sleep(10 * ms)
	}
}

// Only the clients of the failing call move, also with a token. The member is named once the call works elsewhere.
func TestFailingWritesLeaveTheirMember(t *testing.T) {
	errs := map[member.Failure]error{member.NoAnswer: rpctypes.ErrGRPCTimeout, member.Errors: status.Error(codes.Internal, "etcdserver: broken")}
	cases := map[string]member.Failure{"timeouts": member.NoAnswer, "errors": member.Errors}
	runEach(t, Config{Members: 2, Prefer: "m2", Auth: true}, cases, func(w *World, failure member.Failure) {
		writer, reader := w.Client(GRPC), w.Client(GRPC)
		w.M1.Intercept(delayPuts(100*ms, nil))
		w.M2.Intercept(delayPuts(0, errs[failure]))
		failThreePuts(writer, "etcdserver")

		trial := writer.Put("k")
		w.Sleep(50 * ms)
		writer.Get("k").At(w.M2) // so far, puts may fail everywhere
		expectNoneNamed(w)
		trial.At(w.M1)
		expectNamed(w, w.M2, "Put", failure)
		writer.Get("k").At(w.M1)
		writer.Put("k").At(w.M1)
		reader.Get("k").At(w.M2)
		w.Client(GRPC).Put("k").At(w.M1)

		w.M2.Intercept(nil)
		w.Skip(minute)
		w.Client(GRPC).Put("k").At(w.M2)
		expectNoneNamed(w)
	})
}

// The neighbour's token has expired at m1. The writer's has, too, but m2 is of no use to it, so it logs in there.
func TestOldTokenIgnoresNeighboursFailures(t *testing.T) {
	runBoth(t, Config{Members: 2, Prefer: "m2", Auth: true}, func(w *World, api API) {
		writer, neighbour := w.Client(api), w.Client(api)
		for range 3 {
			writer.Put("k").At(w.M2)
			neighbour.Put("k").At(w.M2)
			w.Skip(2 * minute)
		}
		w.M2.Intercept(delayPuts(0, rpctypes.ErrGRPCTimeout))
		failThreePuts(writer, "timed out")
		w.M2.Intercept(nil)
		writer.Put("k").Wait()
		writer.Put("k").At(w.M1)
		writer.Put("k").At(w.M1)

		neighbour.Get("k").At(w.M2)
		neighbour.Put("k").At(w.M2)
	})
}

// One write that works ends the avoidance at once, even if it was sent before.
func TestLateSuccessClearsMember(t *testing.T) {
	Run(t, twoPreferringM2, func(w *World) {
		c := w.Client(GRPC)
		w.M2.Intercept(delayPuts(500*ms, nil))
		slow := c.Put("k")
		w.Sleep(20 * ms)
		w.M2.Intercept(delayPuts(0, rpctypes.ErrGRPCTimeout))
		failThreePuts(c, "timed out")
		c.Put("k").At(w.M1)

		w.M2.Intercept(nil)
		slow.At(w.M2)
		expectNoneNamed(w)
		w.Client(GRPC).Put("k").At(w.M2)
	})
}

// If a call fails at all members, they are equal again.
func TestCallFailsEverywhere(t *testing.T) {
	runBoth(t, twoPreferringM2, func(w *World, api API) {
		for _, m := range w.Cluster.Members {
			m.Intercept(delayPuts(0, status.Error(codes.Internal, m.Name+" is broken")))
		}
		c := w.Client(api)
		failThreePuts(c, "m2 is broken")
		failThreePuts(c, "m1 is broken")
		c.Put("k").Fails("m2 is broken")
		expectNoneNamed(w)
	})
}

// Calls that fail together, as after an election, count once. So does one call that is overdue for seconds.
func TestSimultaneousFailuresCountOnce(t *testing.T) {
	Run(t, twoPreferringM2, func(w *World) {
		c := w.Client(GRPC)
		w.M2.Intercept(delayPuts(5*second, rpctypes.ErrGRPCTimeout))
		for _, calls := range []int{10, 1, 1} {
			for _, write := range atOnce(calls, c.Put, "k") {
				write.Fails("timed out")
			}
		}
		c.Put("k").At(w.M1)
	})
}

// The proxy forgets what has failed at a member when that loses its leader, and counts no failures until it is back.
func TestOutageClearsFailingCalls(t *testing.T) {
	Run(t, twoPreferringM2, func(w *World) {
		c := w.Client(GRPC)
		handleHTTP(w.M2, http.NotFound)
		w.Client(JSON).Get("k").At(w.M1)
		expectNamed(w, w.M2, "Range in JSON", member.NoAPI)
		c.Put("k").At(w.M2)

		partition := w.Partition(w.M2)
		w.Until("no member is healthy", func() bool { return w.Proxy.Members.Status().Health.Healthy == 0 })
		expectNoneNamed(w)
		w.M2.Intercept(delayPuts(0, status.Error(codes.Internal, "m2 is broken")))
		failThreePuts(c, "m2 is broken")

		partition.End()
		w.Until("both members are back", w.Proxy.UsesAll)
		failThreePuts(c, "m2 is broken")
	})
}

// A stuck keep-alive moves, but not the client's watch. The proxy's own renewals show when the member works again.
func TestKeepAlivesLeaveTheirMember(t *testing.T) {
	Run(t, twoPreferringM2, func(w *World) {
		c := w.Client(GRPC)
		watch := c.Watch("k")
		first := openKeepAlive(c, 60)
		first.renew(1).at(w.M2)

		w.M2.Intercept(hangOn("Lease.LeaseKeepAlive"))
		first.renew(1).at(w.M1)
		openKeepAlive(c, 60).renew(1).at(w.M1)
		expectNamed(w, w.M2, "LeaseKeepAlive", member.NoAnswer)

		w.M2.Intercept(nil)
		w.Skip(12 * second)
		openKeepAlive(c, 60).renew(1).at(w.M2)
		w.Expect(len(watch.Errors()) == 0, "the watch has ended: %v", watch.Errors())
	})
}

func TestJSONKeepAlivesLeaveTheirMember(t *testing.T) {
	Run(t, twoPreferringM2, func(w *World) {
		c := w.Client(JSON)
		w.M2.Intercept(hangOn("Lease.LeaseKeepAlive"))

		c.sendHTTP("POST /v3/lease/keepalive").gets("200")
		c.sendHTTP("POST /v3/lease/keepalive").gets("200")
		expectNamed(w, w.M2, "LeaseKeepAlive in JSON", member.NoAnswer)
	})
}

func TestWebSocketKeepAlivesLeaveTheirMember(t *testing.T) {
	Run(t, twoPreferringM2, func(w *World) {
		echo := func(m *model.Member, answers int64) {
			handleHTTP(m, websocket.Handler(func(socket *websocket.Conn) {
				_, _ = io.CopyN(socket, socket, answers)
				_, _ = io.Copy(io.Discard, socket)
			}).ServeHTTP)
		}
		echo(w.M1, 2)
		w.M2.Intercept(hangOn("Lease.LeaseKeepAlive"))
		c := w.Client(JSON)

		for _, answers := range []int64{1, 0} {
			echo(w.M2, answers)
			err := renewTwiceOnWebSocket(c)
			w.Expect(err != nil && !errors.Is(err, os.ErrDeadlineExceeded), "want that the proxy closes the WebSocket: %v", err)
		}
		err := renewTwiceOnWebSocket(c)
		w.Expect(err == nil, "the next WebSocket has got %v", err)
		expectNamed(w, w.M2, "LeaseKeepAlive in JSON", member.NoAnswer)
	})
}

func renewTwiceOnWebSocket(c *Client) error {
	config, _ := websocket.NewConfig(c.w.Proxy.URL+"/v3/lease/keepalive", c.w.Proxy.URL)
	conn, err := c.process.DialAddress(c.ctx, config.Location.Host)
	if err != nil {
		return err
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(5 * second))
	socket, err := websocket.NewClient(config, conn)
	for i := 0; i < 2 && err == nil; i++ {
		_, _ = socket.Write([]byte("x")) // Read returns the error
		_, err = socket.Read(make([]byte, 1))
	}
	return err
}

// If a member lacks an HTTP API, no request fails, and gRPC clients stay.
func TestMissingAPI(t *testing.T) {
	names := map[string]string{"POST /v3/kv/range": "Range in JSON", "POST /v3/kv/put": "Put in JSON", "GET /v2/keys/a": "the v2 API"}
	cases := map[string]string{"read": "POST /v3/kv/range", "write": "POST /v3/kv/put", "v2": "GET /v2/keys/a"}
	runEach(t, twoPreferringM2, cases, func(w *World, line string) {
		c, served := w.Client(GRPC), handleHTTP(w.M1, echoBody)
		handleHTTP(w.M2, http.NotFound)
		for range 3 {
			c.sendHTTP(line).gets("200")
		}
		w.Expect(served.Load() == 3, "m1 has served %d requests", served.Load())
		expectNamed(w, w.M2, names[line], member.NoAPI)
		c.Put("k").At(w.M2)
	})
}

// A 404 arrives unchanged if it is the API's own, if all members send it, or if no other one can be reached.
func TestNotFound(t *testing.T) {
	Run(t, twoPreferringM2, func(w *World) {
		c := w.Client(JSON)
		expectThrice := func(line, want string) {
			w.Helper()
			for range 3 {
				c.sendHTTP(line).gets(want)
			}
			expectNoneNamed(w)
		}
		handleHTTP(w.M1, http.NotFound)
		handleHTTP(w.M2, respondWith(http.StatusNotFound, `{"code":5}`))
		expectThrice("POST /v3/lease/timetolive", `404 {"code":5}`)

		handleHTTP(w.M2, http.NotFound)
		expectThrice("POST /v3/lease/timetolive", "404 404 page not found")

		w.Refuse(w.M1)
		expectThrice("POST /v3/kv/range", "404 404 page not found")
	})
}

// If each member lacks one of a client's calls, its reads still get a member that has all of its writes.
func TestClientReadsOwnWritesAtAnotherMember(t *testing.T) {
	Run(t, Config{Prefer: "m3"}, func(w *World) {
		w.Hide(w.M2)
		for m, missing := range map[*model.Member]string{w.M1: "/v3/kv/range", w.M3: "/v3/kv/put"} {
			m.InterceptHTTP(func(response http.ResponseWriter, r *http.Request, gateway http.Handler) {
				if r.URL.Path == missing {
					gateway = http.NotFoundHandler()
				}
				gateway.ServeHTTP(response, r)
			})
		}
		c := w.Client(JSON)
		c.Put("k").At(w.M1)
		c.Get("k").At(w.M3)

		w.SlowDisk(w.M3, harmlessDelay)
		for range 3 {
			c.Put("k").At(w.M1)
			c.GetLocal("k").At(w.M3)
		}
	})
}
