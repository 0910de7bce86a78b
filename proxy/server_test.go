package proxy

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"etcdops/discover/member"
	"etcdops/proxy/director"
	"etcdops/proxy/ports"
	"etcdops/scripts/testkit/peers"
	"etcdops/scripts/testkit/wait"
)

// testTimeout is how long the tests wait for a condition.
const testTimeout = time.Minute

// logBook is a log that can be read while it is written.
type logBook struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (b *logBook) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *logBook) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}

func (b *logBook) count(text string) int { return strings.Count(b.String(), text) }

type running struct {
	*Server
	addr string
	log  *logBook
	stop func() (failed int)
}

// startServer runs a proxy that finds no members, unless the function change sets s.Members.Source.
func startServer(t testing.TB, change func(s *Server)) *running {
	t.Helper()
	log := &logBook{}
	logger := slog.New(slog.NewTextHandler(log, nil))
	s := &Server{
		Options: Options{
			Options: ports.Options{ListenClientURLs: []url.URL{{Scheme: "http", Host: reserve(t)}}}, DrainTimeout: testTimeout,
			Limits: director.Limits{DialTimeout: testTimeout, MaxStreams: 10000, MaxHeaderBytes: 64 << 10, HeaderTimeout: testTimeout, IdleTimeout: testTimeout},
		},
		Members: NewMemberList(20*time.Millisecond, logger), Logger: logger,
	}
	s.Members.Source = refreshFunc(func(context.Context) (member.List, error) { return member.List{}, errors.New("there are no members") })
	if change != nil {
		change(s)
	}
	s.listenAndStart(t)
	var following sync.WaitGroup
	following.Go(func() { s.Members.Follow(t.Context()) })
	stop := sync.OnceValue(func() int { return s.Stop(context.Background()) })
	t.Cleanup(func() { stop(); following.Wait() })
	return &running{s, s.ListenClientURLs[0].Host, log, stop}
}

// refreshFunc is a Source that accepts no other cluster.
type refreshFunc func(ctx context.Context) (member.List, error)

func (f refreshFunc) Refresh(ctx context.Context) (member.List, error) { return f(ctx) }

func (refreshFunc) Accept(context.Context, member.ClusterID) error {
	return errors.New("no other cluster answers")
}

func (s *Server) followMembers(list func() []member.Member) {
	s.Members.Source = refreshFunc(func(context.Context) (member.List, error) { return member.List{At: time.Now(), Members: list()}, nil })
}

func one(url string) func() []member.Member {
	return func() []member.Member { return []member.Member{{ID: 1, Name: "m", ClientURLs: []string{url}}} }
}

// startFor runs a proxy for a member at url, and waits until the proxy has a member list.
func startFor(t testing.TB, url string, change func(s *Server)) *running {
	t.Helper()
	p := startServer(t, func(s *Server) {
		s.followMembers(one(url))
		if change != nil {
			change(s)
		}
	})
	wait.Until(t, "the proxy has a member list", func() bool { return p.Members.Status().ListAt != nil })
	return p
}

// refreshed waits for the result of a refresh that began after the call.
func (p *running) refreshed(t *testing.T) {
	t.Helper()
	began := time.Now()
	wait.Until(t, "the member list has been refreshed", func() bool { return p.Members.Status().ListAt.After(began) })
}

func get(t testing.TB, url string) (int, string) {
	t.Helper()
	c := http.Client{Transport: &http.Transport{DialContext: dialerOf(t, 1), DisableKeepAlives: true}, Timeout: testTimeout}
	res, err := c.Get(url)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	if err != nil {
		t.Fatal(err)
	}
	return res.StatusCode, string(body)
}

// While there is no member list, the response is 503 with a reason. If a refresh fails, the proxy
// keeps the last list.
func TestListStays(t *testing.T) {
	simulate(t, func(t testing.TB) {
		url := httpMember(t, "a member")
		var fail atomic.Bool
		fail.Store(true)
		p := startServer(t, func(s *Server) {
			s.Members.Source = refreshFunc(func(context.Context) (member.List, error) {
				if fail.Load() {
					return member.List{}, errors.New("all peers are down")
				}
				return member.List{At: time.Now(), Members: []member.Member{{ID: 1, Name: "m", ClientURLs: []string{url}}}}, nil
			})
		})
		wait.Until(t, "the first refresh failed", func() bool { return p.Members.Status().RefreshError == "all peers are down" })
		if status, body := get(t, "http://"+p.addr+"/version"); status != 503 || !strings.Contains(body, "all peers are down") {
			t.Fatalf("got %d %s", status, body)
		}
		fail.Store(false)
		wait.Until(t, "the proxy has a member list", func() bool { return p.Members.Status().ListAt != nil })
		fail.Store(true)
		wait.Until(t, "a refresh has failed again", func() bool { return p.Members.Status().RefreshError != "" })
		if status, body := get(t, "http://"+p.addr+"/version"); status != 200 || body != "a member" {
			t.Fatalf("got %d %s", status, body)
		}
		if p.Members.Status().ListAt == nil {
			t.Fatal("the status has no time for the member list")
		}
	})
}

// httpMember starts a member that gives the same answer to every request.
func httpMember(t testing.TB, answer string) string {
	t.Helper()
	m := startMember(t, func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, answer) })
	return m.URL
}

// After a failure, the list is refreshed immediately, and then at growing intervals.
func TestRefreshTimes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var times []time.Time
		ctx, cancel := context.WithCancel(t.Context())
		l := NewMemberList(30*time.Second, slog.New(slog.DiscardHandler))
		l.Source = refreshFunc(func(context.Context) (member.List, error) {
			times = append(times, time.Now())
			return member.List{At: time.Now(), Members: []member.Member{{ID: 1, ClientURLs: []string{"http://127.0.0.1:1"}}}}, nil
		})
		go l.Follow(ctx)
		for range 2 {
			time.Sleep(5 * time.Minute)
			l.RefreshSoon()
		}
		cancel()
		synctest.Wait()
		for i, want := range []time.Duration{1, 2, 4, 8, 16, 30, 30, 30, 30} {
			if got := times[i+1].Sub(times[i]).Seconds(); got > float64(want) || got < 0.75*float64(want) {
				t.Errorf("refresh %d after %v s, want %d", i+1, got, want)
			}
		}
		if n := len(times); n < 30 || n > 40 {
			t.Errorf("%d refreshes in 10 minutes with one failure", n)
		}
	})
}

// Only clients get the prefix "etcdops:". Commands put their own before the error of a refresh.
func TestPrefixOfAWrongCluster(t *testing.T) {
	v, l := &membership{err: withAcceptHint(&member.WrongClusterError{Pinned: 1, Seen: 2})}, new(MemberList)
	l.now.Store(v)
	if text := l.Status().RefreshError.String(); strings.Contains(text, "etcdops:") {
		t.Errorf("commands get %q", text)
	}
	if text := v.problem().Error(); strings.Count(text, "etcdops:") != 1 {
		t.Errorf("clients get %q", text)
	}
}

// Learners, unstarted members and the proxy's own address aren't used as endpoints.
func TestEndpoints(t *testing.T) {
	url := httpMember(t, "ok")
	var own atomic.Value
	p := startServer(t, func(s *Server) {
		_, port, _ := net.SplitHostPort(s.ListenClientURLs[0].Host)
		own.Store("http://localhost:" + port)
		s.followMembers(func() []member.Member {
			return []member.Member{
				{ID: 1, Name: "good", ClientURLs: []string{url}},
				{ID: 2, Name: "learner", ClientURLs: []string{"http://127.0.0.1:1"}, IsLearner: true},
				{ID: 3},
				{ID: 4, Name: "loop", ClientURLs: []string{own.Load().(string)}},
			}
		})
	})
	wait.Until(t, "the proxy has a member list", func() bool { return len(p.Members.Status().Endpoints) == 4 })
	want := map[string]string{"good": "", "learner": "learner", "": "unstarted", "loop": member.WhyOwnAddress}
	for _, e := range p.Members.Status().Endpoints {
		if e.Used != (want[e.MemberName] == "") || e.Why.String() != want[e.MemberName] {
			t.Errorf("%s: used %v, why %q", e.MemberName, e.Used, e.Why)
		}
	}
	// The warning is logged once, and again only if the address had disappeared in the meantime.
	p.refreshed(t)
	warning := `level=WARN msg="member advertises this proxy, endpoint dropped" member=loop url=` + own.Load().(string)
	if n := p.log.count(warning); n != 1 {
		t.Errorf("%d warnings", n)
	}
	mistake := own.Swap("http://127.0.0.1:1")
	p.refreshed(t)
	own.Store(mistake)
	p.refreshed(t)
	if n := p.log.count(warning); n != 2 {
		t.Errorf("%d warnings after the address came back", n)
	}
	status, body := get(t, "http://"+p.addr+"/v2/config/local/proxy")
	var local struct{ Endpoints []string }
	if err := json.Unmarshal([]byte(body), &local); err != nil || status != 200 || len(local.Endpoints) != 1 || local.Endpoints[0] != url {
		t.Fatalf("got %d %s", status, body)
	}
}

// The member list and the counters outlive a server, and the next server begins with the last list.
func TestListOutlivesServer(t *testing.T) {
	p := startFor(t, httpMember(t, "a member"), nil)
	get(t, "http://"+p.addr+"/version")
	p.stop()
	p.refreshed(t)
	status, counters := p.Members.Status(), p.Stats()
	if !status.NoProxy || len(status.Endpoints) != 1 || len(status.NotReady) != 0 || len(counters.Requests) != 1 {
		t.Errorf("without a server: %+v, %+v", status, counters)
	}
	next := &Server{Options: p.Options, Members: p.Members, Logger: p.Logger}
	next.listenAndStart(t)
	defer next.Stop(t.Context())
	if _, body := get(t, "http://"+p.addr+"/version"); body != "a member" {
		t.Errorf("the next server answers %q", body)
	}
}

func TestSniff(t *testing.T) {
	for _, tc := range []struct {
		name, sent string
		two        bool
	}{
		{"http/1.1", "GET / HTTP/1.1\r\nHost: x\r\n\r\n", false},
		{"http/2", "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\nmore", true},
		{"starts like http/2", "PRI * HTTP/1.1\r\nHost: x\r\n\r\n", false},
		{"put", "PUT /v2/keys/a HTTP/1.1\r\n", false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			near, far := net.Pipe()
			defer near.Close()
			go func() {
				for i := range tc.sent { // byte by byte, the worst case
					if _, err := near.Write([]byte{tc.sent[i]}); err != nil {
						return
					}
				}
			}()
			first, two, err := sniff(far, testTimeout)
			if err != nil || two != tc.two || !strings.HasPrefix(tc.sent, string(first)) {
				t.Fatalf("%q, %v, %v", first, two, err)
			}
			far.Close()
		})
	}
}

// If one member belongs to another cluster, the proxy still tries the others.
func TestForeignMemberBesideADeadOne(t *testing.T) {
	simulate(t, func(t testing.TB) {
		foreign := startMember(t, http.NotFound)
		foreign.ClusterID.Store(8)
		dead := "http://" + reserve(t)
		for status, urls := range map[int][]string{http.StatusServiceUnavailable: {foreign.URL}, http.StatusBadGateway: {foreign.URL, dead}} {
			p := startServer(t, func(s *Server) {
				s.Members.Source = refreshFunc(func(context.Context) (member.List, error) {
					v := member.List{ClusterID: 7, At: time.Now()}
					for i, url := range urls {
						v.Members = append(v.Members, member.Member{ID: member.MemberID(i + 1), Name: "m", ClientURLs: []string{url}})
					}
					return v, nil
				})
			})
			wait.Until(t, fmt.Sprintf("status %d", status), func() bool { got, _ := get(t, "http://"+p.addr+"/version"); return got == status })
		}
	})
}

// A member's 404 for a missing API arrives if the other member passes its checks, but refuses new connections.
func TestMissingAPIAndNoOtherMember(t *testing.T) {
	simulate(t, func(t testing.TB) {
		port := t.(simulated).process.Listen(0)
		list := append(one(startMember(t, http.NotFound).URL)(), member.Member{ID: 2, ClientURLs: []string{peers.ServeMember(t, port, nil).URL}})
		p := startFor(t, "", func(s *Server) {
			s.Prefer.Names = []string{"m"}
			s.followMembers(func() []member.Member { return list })
		})
		_ = port.Close()
		c := p.dial(t)
		c.send("POST /v3/kv/range HTTP/1.1\r\nHost: x\r\nContent-Length: 2\r\n\r\n{}")
		c.answered(http.StatusNotFound, "page not found")
	})
}
