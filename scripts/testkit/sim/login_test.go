package sim

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"etcdops/proxy/stats"
	"etcdops/scripts/testkit/sim/model"
)

const loginMethod = "Auth.Authenticate"

// tokenClient keeps its first token, unlike clientv3, and has no deadlines.
type tokenClient struct {
	w     *World
	api   API
	http  *Client
	conn  grpc.ClientConnInterface
	token string
}

func newTokenClient(w *World, api API) *tokenClient {
	c := &tokenClient{w: w, api: api, http: w.Client(JSON)}
	c.conn = c.http.plainConn()
	login, err := pb.NewAuthClient(c.conn).Authenticate(w.Context(), &pb.AuthenticateRequest{})
	w.Expect(err == nil, "the login has got %v", err)
	c.token = login.GetToken()
	return c
}

func (c *tokenClient) logsIn() bool {
	if c.api == JSON {
		return strings.HasPrefix(c.http.sendHTTP("POST /v3/auth/authenticate").gets("").result, "200")
	}
	_, err := pb.NewAuthClient(c.conn).Authenticate(c.w.Context(), &pb.AuthenticateRequest{})
	return err == nil
}

func (c *tokenClient) reads() bool {
	if c.api == JSON {
		return strings.HasPrefix(c.http.sendHTTP("POST /v3/kv/range", "Authorization", c.token).gets("").result, "200")
	}
	ctx := metadata.AppendToOutgoingContext(c.w.Context(), rpctypes.TokenFieldNameGRPC, c.token)
	_, err := pb.NewKVClient(c.conn).Range(ctx, &pb.RangeRequest{})
	return err == nil
}

// expect checks a call's result, and how much simulated time it takes at most.
func (c *tokenClient) expect(call func() bool, want bool, within time.Duration) {
	began := time.Now()
	got := call()
	c.w.Expect(got == want && time.Since(began) <= within, "success: got %v after %v, want %v within %v", got, time.Since(began), want, within)
}

// runWithOldToken runs a scenario with a token that has expired at all members but m2.
func runWithOldToken(t *testing.T, scenario func(*World, *tokenClient)) {
	runBoth(t, Config{Prefer: "m2", Auth: true}, func(w *World, api API) {
		c := newTokenClient(w, api)
		for range 3 {
			c.expect(c.reads, true, second)
			w.Skip(2 * minute)
		}
		scenario(w, c)
	})
}

func TestRefusedTokenWaitsForItsMember(t *testing.T) {
	runWithOldToken(t, func(w *World, c *tokenClient) {
		time.AfterFunc(9*second, w.Pause(w.M2).End)
		c.expect(c.reads, false, 2*second)
		began := time.Now()
		c.http.sendHTTP("POST /v3/kv/range", "Authorization", "other.0").gets("401")
		c.http.sendHTTP("POST /v3/maintenance/status", "Authorization", c.token).gets("")
		w.Expect(time.Since(began) < 100*ms, "another token or method has waited")
		c.expect(c.reads, false, 6*second) // one check
		c.expect(c.reads, true, 3*second)
	})
}

func TestRefusedTokenDoesNotWaitForCrashedMember(t *testing.T) {
	runWithOldToken(t, func(w *World, c *tokenClient) {
		w.Crash(w.M2)
		w.Sleep(second)
		for range 3 {
			c.expect(c.reads, false, 100*ms)
		}
	})
}

// One thread of a program logs in again, while another one still sends the old token.
func TestLoginEndsWaitOfRefusedToken(t *testing.T) {
	runWithOldToken(t, func(w *World, c *tokenClient) {
		w.Pause(w.M2)
		c.expect(c.reads, false, 2*second)
		time.AfterFunc(100*ms, func() { c.expect(c.logsIn, true, 300*ms) })
		c.expect(c.reads, false, 200*ms)
		w.Sleep(second)
	})
}

// While a leader hands over to a paused member, it drops what followers forward, and tells nobody.
func TestDroppedLoginIsSentAgain(t *testing.T) {
	runBoth(t, Config{Prefer: "m2", Auth: true}, func(w *World, api API) {
		c := newTokenClient(w, api)
		w.Pause(w.M3)
		go w.M3.Lead()
		w.Sleep(100 * ms)
		c.expect(c.logsIn, true, 1500*ms)
		w.Expect(w.Proxy.Stats().Retries[stats.Unanswered].Count == 1, "got %v", w.Proxy.Stats().Retries)
	})
}

// A password's hash may take a member seconds of CPU time.
func TestSlowLoginIsSentOnce(t *testing.T) {
	runBoth(t, Config{Prefer: "m2", Auth: true}, func(w *World, api API) {
		w.M2.Intercept(delayLogins(2 * second))
		c := newTokenClient(w, api)
		before := w.Received(loginMethod)
		for range 2 {
			w.Skip(minute)
			c.expect(c.logsIn, true, 2500*ms)
		}
		w.Expect(w.Received(loginMethod) == before+2, "a login was sent twice")
	})
}

func delayLogins(d time.Duration) model.Interceptor {
	return func(_ context.Context, call model.Call) error {
		if call.Method == loginMethod {
			time.Sleep(d)
		}
		return nil
	}
}

// The pause stands for a member whose CPU is busy with the hashes.
func TestOnlyLoneLoginLeavesSilentMember(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		logins, resent int
		within         time.Duration
	}{"one": {1, 1, 2 * second}, "a burst": {50, 0, 5 * second}} {
		t.Run(name, func(t *testing.T) {
			runBoth(t, Config{Prefer: "m2", Auth: true}, func(w *World, api API) {
				w.M2.Intercept(delayLogins(80 * ms))
				c := newTokenClient(w, api)
				before := w.Received(loginMethod)
				var logins sync.WaitGroup
				for range test.logins {
					logins.Go(func() { c.expect(c.logsIn, true, test.within) })
				}
				w.Sleep(50 * ms)
				w.Pause(w.M2).For(4 * second)
				logins.Wait()
				got := w.Received(loginMethod) - before
				w.Expect(got == test.logins+test.resent, "the members have received %d logins", got)
			})
		})
	}
}

// Reads fail for a moment, so the token's reads go to a member at which it has expired. They return after one refusal,
// also if a neighbour's success there has made the whole client move.
func TestRefusedTokenReturnsFromSubstitute(t *testing.T) {
	t.Parallel()
	for name, hasNeighbour := range map[string]bool{"alone": false, "with a neighbour": true} {
		t.Run(name, func(t *testing.T) {
			runWithOldToken(t, func(w *World, c *tokenClient) {
				w.M2.Intercept(failNext(slices.Repeat([]error{rpctypes.ErrGRPCCorrupt}, 3)...))
				for range 3 {
					c.expect(c.reads, false, second)
					w.Sleep(10 * ms)
				}
				if hasNeighbour {
					neighbour := newTokenClient(w, c.api)
					neighbour.expect(neighbour.reads, true, second)
				}
				c.expect(c.reads, false, second)
				for range 5 {
					c.expect(c.reads, true, second)
				}
			})
		})
	}
}
