package proxy

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"etcdops/discover/member"
	"etcdops/proxy/policy"
	"etcdops/proxy/stats"
	"etcdops/scripts/testkit/peers"
	"etcdops/scripts/testkit/wait"
)

// pair is a proxy in front of two fake members. Its clients use the follower.
type pair struct {
	*running
	leader, follower *peers.Member
	conn             *grpc.ClientConn
	posts            atomic.Int64 // HTTP writes that the follower has received with their bodies
	respond          atomic.Pointer[http.HandlerFunc]
}

func startPair(t *testing.T) *pair {
	t.Helper()
	p := &pair{}
	serve := func(w http.ResponseWriter, r *http.Request) {
		if respond := p.respond.Load(); respond != nil {
			(*respond)(w, r)
		} else if _, err := io.ReadAll(r.Body); err == nil && r.Method != http.MethodGet {
			p.posts.Add(1)
		}
	}
	p.leader, p.follower = peers.NewMember(t, serve), peers.NewMember(t, serve)
	var list []member.Member
	for i, m := range []*peers.Member{p.follower, p.leader} {
		m.ID.Store(uint64(i + 1))
		m.Leader.Store(2)
		m.Term.Store(5)
		list = append(list, member.Member{ID: member.MemberID(i + 1), Name: fmt.Sprint("m", i+1), ClientURLs: []string{m.URL}})
	}
	var known atomic.Int64
	known.Store(1)
	p.running = startServer(t, func(s *Server) {
		s.FailureWait = patience
		s.Members.Source = refreshFunc(func(context.Context) (member.List, error) {
			return member.List{At: time.Now(), ClusterID: 7, Members: list[:known.Load()]}, nil
		})
	})
	var err error
	if p.conn, err = grpc.NewClient("passthrough:///"+p.addr, grpc.WithTransportCredentials(insecure.NewCredentials())); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = p.conn.Close() })
	// A client with an open stream keeps its member.
	wait.Until(t, "the follower serves", func() bool { return p.Evidence().Members[1].Good != time.Time{} })
	p.watch(t)
	get(t, "http://"+p.addr+"/version")
	known.Store(2)
	wait.Until(t, "the leader serves", func() bool { return p.Evidence().Members[2].Good != time.Time{} })
	return p
}

// watch opens a watch, and returns how it ends.
func (p *pair) watch(t *testing.T) <-chan error {
	t.Helper()
	stream, err := pb.NewWatchClient(p.conn).Watch(t.Context())
	if err == nil {
		_ = stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: []byte("k")}}})
		_, err = stream.Recv()
	}
	if err != nil {
		t.Fatal(err)
	}
	return background(func() error { _, err := stream.Recv(); return err })
}

func background(f func() error) <-chan error {
	result := make(chan error, 1)
	go func() { result <- f() }()
	return result
}

func (p *pair) put(ctx context.Context) <-chan error {
	return background(func() error { _, err := pb.NewKVClient(p.conn).Put(ctx, &pb.PutRequest{}); return err })
}

// send makes an HTTP request. A status other than 200 is an error.
func (p *pair) send(method, path string) <-chan error {
	return background(func() error {
		request, _ := http.NewRequest(method, "http://"+p.addr+path, strings.NewReader("{}"))
		answer, err := (&http.Client{Transport: &http.Transport{DisableKeepAlives: true}}).Do(request)
		if err != nil {
			return err
		}
		defer answer.Body.Close()
		if body, err := io.ReadAll(answer.Body); err != nil || answer.StatusCode != http.StatusOK {
			return fmt.Errorf("%d %s: %w", answer.StatusCode, body, err)
		}
		return nil
	})
}

// crash ends the leader, and waits until the proxy holds writes.
func (p *pair) crash(t *testing.T) {
	t.Helper()
	p.follower.State.Store(peers.NoQuorum)
	p.leader.Close()
	wait.Until(t, "the proxy has noticed", func() bool { return p.log.count("endpoint down") > 0 })
	for _, e := range p.director.Endpoints() {
		if e.URL == p.follower.URL { // another goroutine begins the hold
			wait.Until(t, "the hold has begun", func() bool { defer e.WriteAnswered(); return !e.TakesWrite(time.Now()) })
		}
	}
}

func (p *pair) awaitHeld(t *testing.T, n int64) {
	t.Helper()
	wait.Until(t, fmt.Sprint(n, " writes are held"), func() bool { return p.director.Held() == n })
}

func succeed(t *testing.T, results ...<-chan error) {
	t.Helper()
	for i, result := range results {
		if err := wait.Receive(t, "a response", result); err != nil {
			t.Errorf("request %d: %v", i, err)
		}
	}
}

// After a crash, writes of all APIs wait until their member has reached a leader. Other requests don't.
func TestWritesWaitAfterCrash(t *testing.T) {
	p := startPair(t)
	reads := p.follower.Reads.Load()
	p.crash(t)
	if p.follower.Reads.Load() != reads {
		t.Error("the proxy has asked, although no write waits")
	}
	writes := []<-chan error{p.put(t.Context()), p.put(t.Context()), p.send("POST", "/v3/kv/txn"), p.send("PUT", "/v2/keys/k")}
	p.awaitHeld(t, 4)
	if _, err := pb.NewKVClient(p.conn).Range(t.Context(), &pb.RangeRequest{Serializable: true}); err != nil {
		t.Error(err)
	}
	succeed(t, p.send("GET", "/v2/keys/k"), p.send("POST", "/v3/lock/unlock"))
	if puts, posts := p.follower.Puts.Load(), p.posts.Load(); puts != 0 || posts != 1 {
		t.Errorf("the member has got %d puts and %d posts", puts, posts)
	}
	p.follower.State.Store(peers.Serves)
	succeed(t, writes...)
	held := p.Stats().Held
	if held.Sent != 4 || held.NotSent != 0 || held.Last.Writes != 4 || held.Last.Member != "m2" {
		t.Errorf("got %+v, %+v", held, held.Last)
	}
}

func TestHeldWriteIsNotSent(t *testing.T) {
	p := startPair(t)
	p.crash(t)
	var err error
	for limit := 200 * time.Millisecond; err == nil || status.Code(err) == codes.DeadlineExceeded; limit *= 2 { // the machine may be slow
		ctx, cancel := context.WithTimeout(t.Context(), limit)
		err = <-p.put(ctx)
		cancel()
	}
	if status.Code(err) != codes.Unavailable || !strings.Contains(err.Error(), "the write was not sent") {
		t.Errorf("got %v", err)
	}
	ctx, leave := context.WithCancel(t.Context())
	p.put(ctx)
	p.awaitHeld(t, 1)
	leave()
	p.awaitHeld(t, 0)
	p.follower.State.Store(peers.Serves)
	succeed(t, p.put(t.Context()))
	if puts := p.follower.Puts.Load(); puts != 1 {
		t.Errorf("the member has got %d puts", puts)
	}
}

// A member that knows that it has no leader keeps writes itself.
func TestNoHoldWithoutQuorum(t *testing.T) {
	p := startPair(t)
	p.crash(t)
	p.put(t.Context())
	p.awaitHeld(t, 1)
	p.follower.State.Store(peers.NoLeader)
	wait.Until(t, "the member has the write", func() bool { return p.follower.Puts.Load() == 1 })
}

// If the leader stands still, no link ends.
func TestWritesWaitAfterSilence(t *testing.T) {
	p := startPair(t)
	p.leader.State.Store(peers.Hangs)
	p.follower.State.Store(peers.NoQuorum)
	var writes []<-chan error
	wait.Until(t, "a write is held", func() bool {
		if p.follower.Puts.Load() == int64(len(writes)) { // all earlier ones have passed
			writes = append(writes, p.put(t.Context()))
		}
		return p.director.Held() > 0
	})
	p.follower.State.Store(peers.Serves)
	succeed(t, writes...)
	if puts := p.follower.Puts.Load(); puts != int64(len(writes)) || p.Stats().Held.Last.Cause != string(stats.NoAnswer) {
		t.Errorf("%d puts for %d writes; %+v", puts, len(writes), p.Stats().Held.Last)
	}
}

// Held writes use the client's share of memory. Beyond it, they go to the member.
func TestHeldWritesUseMemory(t *testing.T) {
	p := startPair(t)
	p.Memory.Replay.Add(policy.ReplayLimit)
	p.crash(t)
	const count = 40
	var writes []<-chan error
	for range count {
		writes = append(writes, p.put(t.Context()))
	}
	wait.Until(t, "most writes are at the member", func() bool { return p.follower.Puts.Load() >= count-8 })
	p.follower.State.Store(peers.Serves)
	succeed(t, writes...)
}

// Large held writes leave room in the connection's window for the client's other calls.
func TestHeldWritesBlockNoReads(t *testing.T) {
	p := startPair(t)
	p.crash(t)
	kv := pb.NewKVClient(p.conn)
	const count = 40
	for range count {
		background(func() error {
			_, err := kv.Put(t.Context(), &pb.PutRequest{Value: make([]byte, 60<<10)})
			return err
		})
	}
	wait.Until(t, "most writes are at the member", func() bool { return p.follower.Puts.Load() >= count-8 })
	if _, err := kv.Range(t.Context(), &pb.RangeRequest{Serializable: true}); err != nil {
		t.Error(err)
	}
}

// A stopping member doesn't wait for our clients' watches, and an idle proxy asks nothing about it.
func TestStoppingMemberIsReleased(t *testing.T) {
	p := startPair(t)
	p.respond.Store(new(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.ReadAll(r.Body)
		_ = http.NewResponseController(w).Flush()
		p.posts.Add(1)
		<-r.Context().Done()
	})))
	watch, jsonWatch := p.watch(t), p.send("POST", "/v3/watch")
	wait.Until(t, "the member has the JSON watch", func() bool { return p.posts.Load() == 1 })
	succeed(t, background(func() error { p.follower.Shutdown(); return nil }))
	if err := wait.Receive(t, "the end of the watch", watch); status.Code(err) != codes.Unavailable {
		t.Errorf("got %v", err)
	}
	wait.Receive(t, "the end of the JSON watch", jsonWatch)
	if asked, failed := p.leader.Statuses.Load(), p.Stats().Failed; asked != 0 || failed != 0 {
		t.Errorf("%d questions, %d failed requests", asked, failed)
	}
	succeed(t, p.put(t.Context()))
}

// While the leader stops, writes wait for the hand-over. With auth, only the term shows it.
func TestWritesWaitForHandOver(t *testing.T) {
	for _, needsLogin := range []bool{false, true} {
		t.Run(fmt.Sprint("login=", needsLogin), func(t *testing.T) {
			p := startPair(t)
			p.follower.NeedsLogin.Store(needsLogin)
			go p.leader.Shutdown()
			wait.Until(t, "a write has waited", func() bool {
				succeed(t, p.put(t.Context()))
				return p.Stats().Held.Last != nil && p.follower.Statuses.Load() > 0
			})
			want := map[bool]stats.HoldCause{false: stats.LeaderStopped, true: stats.MemberStopped}[needsLogin]
			if last := p.Stats().Held.Last; last.Cause != string(want) || last.Member != "m2" {
				t.Errorf("got %+v", last)
			}
		})
	}
}

func TestGRPCProofs(t *testing.T) {
	dropped := status.Error(codes.Unknown, "raft proposal dropped")
	for _, c := range []struct {
		name   string
		errors []error
		want   error
	}{
		{"dropped", []error{dropped, dropped}, nil},
		{"no leader", []error{rpctypes.ErrGRPCNoLeader}, nil},
		{"the last answer arrives", []error{dropped, rpctypes.ErrGRPCNoSpace}, rpctypes.ErrGRPCNoSpace},
		{"time-out", []error{rpctypes.ErrGRPCTimeout}, rpctypes.ErrGRPCTimeout},
		{"too many requests", []error{rpctypes.ErrGRPCRequestTooManyRequests}, rpctypes.ErrGRPCRequestTooManyRequests},
		{"refused token", []error{rpctypes.ErrGRPCInvalidAuthToken}, rpctypes.ErrGRPCInvalidAuthToken},
	} {
		t.Run(c.name, func(t *testing.T) {
			p := startPair(t)
			for _, err := range c.errors {
				p.follower.Errors <- err
			}
			err, want := <-p.put(t.Context()), int64(len(c.errors))
			if c.want == nil {
				want++
			}
			if status.Convert(err).String() != status.Convert(c.want).String() || p.follower.Puts.Load() != want {
				t.Errorf("got %v after %d attempts", err, p.follower.Puts.Load())
			}
		})
	}
	t.Run("read", func(t *testing.T) {
		p := startPair(t)
		p.follower.Errors <- rpctypes.ErrGRPCLeaderChanged
		if _, err := pb.NewKVClient(p.conn).Range(t.Context(), &pb.RangeRequest{Key: []byte("fails")}); err != nil {
			t.Error(err)
		}
	})
	t.Run("no leader for long", func(t *testing.T) {
		p := startPair(t)
		for range cap(p.follower.Errors) {
			p.follower.Errors <- rpctypes.ErrGRPCNoLeader
		}
		if err := <-p.put(t.Context()); rpctypes.Error(err) != rpctypes.ErrNoLeader || p.follower.Puts.Load() > 5 { //nolint:errorlint // a value
			t.Errorf("got %v after %d attempts", err, p.follower.Puts.Load())
		}
		wait.Until(t, "a call fails without being repeated", func() bool {
			before := p.follower.Puts.Load()
			return <-p.put(t.Context()) != nil && p.follower.Puts.Load() == before+1
		})
	})
}

// A write that is waiting for its next attempt ends with its client.
func TestNoRepeatAfterClientLeft(t *testing.T) {
	p := startPair(t)
	ctx, leave := context.WithCancel(t.Context())
	defer leave()
	p.respond.Store(new(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.ReadAll(r.Body)
		leave()
		w.WriteHeader(http.StatusInternalServerError)
		_, _ = io.WriteString(w, `{"code":2,"message":"raft proposal dropped"}`)
	})))
	request, _ := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+p.addr+"/v3/kv/put", strings.NewReader("{}"))
	if answer, err := new(http.Transport).RoundTrip(request); err == nil {
		_ = answer.Body.Close()
	}
	wait.Until(t, "the proxy has noticed", func() bool { return p.h1.Stats.Left.Load() == 1 })
}
