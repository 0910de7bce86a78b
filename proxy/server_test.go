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
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"etcdops/discover/datadir"
	"etcdops/discover/member"
	"etcdops/proxy/control"
	"etcdops/proxy/director"
	"etcdops/proxy/ports"
	"etcdops/proxy/proxytest/loopback"
	"etcdops/proxy/proxytest/peers"
	"etcdops/proxy/proxytest/wait"
)

// patience is how long the tests wait for a condition.
const patience = time.Minute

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
	end  func()
}

// reserve returns an address, host:port, that no other process will use.
func reserve(t *testing.T) string {
	t.Helper()
	addr, err := loopback.Reserve(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return addr
}

// startServer runs a proxy that finds no members, unless the function change sets s.Members.
func startServer(t *testing.T, change func(s *Server)) *running {
	t.Helper()
	log := &logBook{}
	s := &Server{
		Options: Options{
			DataDir: t.TempDir(), Options: ports.Options{ListenClientURLs: []url.URL{{Scheme: "http", Host: reserve(t)}}},
			RefreshInterval: 20 * time.Millisecond, DrainTimeout: patience,
			Limits: director.Limits{DialTimeout: patience, MaxStreams: 10000, MaxHeaderBytes: 64 << 10, HeaderTimeout: patience, IdleTimeout: patience},
		},
		Members: refreshFunc(func(context.Context) (member.List, error) { return member.List{}, errors.New("there are no members") }),
		Version: "test", Logger: slog.New(slog.NewTextHandler(log, nil)),
	}
	if change != nil {
		change(s)
	}
	ctx, cancel := context.WithCancel(t.Context())
	if err := s.Start(ctx, t.Context()); err != nil {
		t.Fatal(err)
	}
	ended := make(chan struct{})
	go func() { defer close(ended); s.Wait(ctx); s.Close() }()
	end := func() { cancel(); <-ended }
	t.Cleanup(end)
	return &running{s, s.ListenClientURLs[0].Host, log, end}
}

// refreshFunc is a MemberList that accepts no other cluster.
type refreshFunc func(ctx context.Context) (member.List, error)

func (f refreshFunc) Refresh(ctx context.Context) (member.List, error) { return f(ctx) }

func (refreshFunc) Accept(context.Context, member.ClusterID) error {
	return errors.New("no other cluster answers")
}

func (s *Server) followMembers(list func() []member.Member) {
	s.Members = refreshFunc(func(context.Context) (member.List, error) { return member.List{At: time.Now(), Members: list()}, nil })
}

func one(url string) func() []member.Member {
	return func() []member.Member { return []member.Member{{ID: 1, Name: "m", ClientURLs: []string{url}}} }
}

// startFor runs a proxy for a member at url, and waits until the proxy has a member list.
func startFor(t *testing.T, url string, change func(s *Server)) *running {
	t.Helper()
	p := startServer(t, func(s *Server) {
		s.followMembers(one(url))
		if change != nil {
			change(s)
		}
	})
	wait.Until(t, "the proxy has a member list", func() bool { return p.Status().ListAt != nil })
	return p
}

// refreshed waits for the result of a refresh that began after the call.
func (p *running) refreshed(t *testing.T) {
	t.Helper()
	began := time.Now()
	wait.Until(t, "the member list has been refreshed", func() bool { return p.Status().ListAt.After(began) })
}

func get(t *testing.T, url string) (int, string) {
	t.Helper()
	c := http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: patience}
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
	url := httpMember(t, "a member")
	var fail atomic.Bool
	fail.Store(true)
	p := startServer(t, func(s *Server) {
		s.Members = refreshFunc(func(context.Context) (member.List, error) {
			if fail.Load() {
				return member.List{}, errors.New("all peers are down")
			}
			return member.List{At: time.Now(), Members: []member.Member{{ID: 1, Name: "m", ClientURLs: []string{url}}}}, nil
		})
	})
	wait.Until(t, "the first refresh failed", func() bool { return p.Status().RefreshError == "all peers are down" })
	if status, body := get(t, "http://"+p.addr+"/version"); status != 503 || !strings.Contains(body, "all peers are down") {
		t.Fatalf("got %d %s", status, body)
	}
	fail.Store(false)
	wait.Until(t, "the proxy has a member list", func() bool { return p.Status().ListAt != nil })
	fail.Store(true)
	wait.Until(t, "a refresh has failed again", func() bool { return p.Status().RefreshError != "" })
	if status, body := get(t, "http://"+p.addr+"/version"); status != 200 || body != "a member" {
		t.Fatalf("got %d %s", status, body)
	}
	if p.Status().ListAt == nil {
		t.Fatal("the status has no time for the member list")
	}
}

// httpMember starts a member that gives the same answer to every request.
func httpMember(t *testing.T, answer string) string {
	t.Helper()
	m := peers.NewMember(t, func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, answer) })
	return m.URL
}

// After a failure, the list is refreshed immediately, and then at growing intervals.
func TestRefreshTimes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var times []time.Time
		ctx, cancel := context.WithCancel(t.Context())
		log := slog.New(slog.DiscardHandler)
		s := &Server{
			Options: Options{RefreshInterval: 30 * time.Second}, Logger: log, director: &director.Director{Logger: log}, memberFailed: make(chan struct{}, 1),
			Group: &ports.Group{}, isOwnURL: func(string) bool { return false },
			Members: refreshFunc(func(context.Context) (member.List, error) {
				times = append(times, time.Now())
				return member.List{At: time.Now(), Members: []member.Member{{ID: 1, ClientURLs: []string{"http://127.0.0.1:1"}}}}, nil
			}),
		}
		s.membership.Store(&membership{})
		go s.follow(ctx)
		for range 2 {
			time.Sleep(5 * time.Minute)
			s.memberFailed <- struct{}{}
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
	wait.Until(t, "the proxy has a member list", func() bool { return len(p.Status().Endpoints) == 4 })
	want := map[string]string{"good": "", "learner": "learner", "": "unstarted", "loop": control.WhyOwnAddress}
	for _, e := range p.Status().Endpoints {
		if e.Used != (want[e.MemberName] == "") || e.Why != want[e.MemberName] {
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

func TestRefusals(t *testing.T) {
	first := startServer(t, nil)
	start := func(change func(s *Server)) error {
		s := &Server{
			Options: Options{DataDir: filepath.Join(t.TempDir(), "data"), Options: ports.Options{ListenClientURLs: []url.URL{{Scheme: "http", Host: "127.0.0.1:0"}}}},
			Logger:  slog.New(slog.DiscardHandler),
		}
		change(s)
		err := s.Start(t.Context(), t.Context())
		if _, statErr := os.Stat(filepath.Join(s.DataDir, datadir.StateFolder, "control.sock")); statErr == nil && s.DataDir != first.DataDir {
			t.Error("a failed start left a control socket")
		}
		return err
	}
	t.Run("same data directory", func(t *testing.T) {
		var locked *datadir.LockedError
		if err := start(func(s *Server) { s.DataDir = first.DataDir }); !errors.As(err, &locked) || locked.PID != os.Getpid() {
			t.Fatalf("got %v", err)
		}
	})
	t.Run("same port", func(t *testing.T) {
		var listen *ports.ListenError
		dir := filepath.Join(t.TempDir(), "data")
		err := start(func(s *Server) { s.DataDir = dir; s.ListenClientURLs[0].Host = first.addr })
		if !errors.As(err, &listen) || !errors.Is(err, syscall.EADDRINUSE) {
			t.Fatalf("got %v", err)
		}
		if _, err := os.Stat(dir); !errors.Is(err, os.ErrNotExist) {
			t.Fatalf("a failed start created the data directory: %v", err)
		}
	})
	t.Run("a file at the socket path", func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "file")
		if err := os.WriteFile(path, []byte("mine"), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := start(func(s *Server) { s.ListenClientURLs = []url.URL{{Scheme: "unix", Path: path}} }); err == nil {
			t.Fatal("the proxy started")
		}
		if body, err := os.ReadFile(path); err != nil || string(body) != "mine" {
			t.Fatalf("the file is %q, %v", body, err)
		}
	})
}

// On Linux, the control socket works even if its path is too long for a unix socket.
func TestControlAndRegistration(t *testing.T) {
	run := t.TempDir()
	dir := filepath.Join(t.TempDir(), strings.Repeat("d", 100), strings.Repeat("e", 100))
	p := startServer(t, func(s *Server) { s.DataDir, s.RunDir = dir, run })
	found := control.Registered(t.Context(), []string{filepath.Join(run, "none"), run})
	if len(found) != 1 || found[0].DataDir != dir || found[0].PID != os.Getpid() || found[0].Forbidden {
		t.Fatalf("registered: %+v", found)
	}
	var report control.Report
	err := (&control.Client{Path: found[0].Control}).Get(t.Context(), control.ReportPath, nil, &report)
	if err != nil || report.Status.DataDir != dir || report.Status.Mode != "on" {
		t.Fatalf("report %+v, %v", report, err)
	}
	if info, err := os.Stat(found[0].Control); err != nil || info.Mode().Perm() != 0o600 {
		t.Fatalf("control socket: %v %v", info, err)
	}
	// The registration of a killed proxy is ignored.
	stale := `{"pid":1,"data_dir":"/gone","control":"` + filepath.Join(run, "gone.sock") + `"}`
	if err := os.WriteFile(filepath.Join(run, "stale.json"), []byte(stale), 0o600); err != nil {
		t.Fatal(err)
	}
	if found := control.Registered(t.Context(), []string{run}); len(found) != 1 {
		t.Fatalf("registered: %+v", found)
	}
	p.end()
	if found := control.Registered(t.Context(), []string{run}); len(found) != 0 {
		t.Fatalf("still registered: %+v", found)
	}
	if _, err := os.Stat(found[0].Control); !errors.Is(err, os.ErrNotExist) {
		t.Fatalf("the control socket still exists: %v", err)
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
			first, two, err := sniff(far, patience)
			if err != nil || two != tc.two || !strings.HasPrefix(tc.sent, string(first)) {
				t.Fatalf("%q, %v, %v", first, two, err)
			}
			far.Close()
		})
	}
}

// If one member belongs to another cluster, the proxy still tries the others.
func TestForeignMemberBesideADeadOne(t *testing.T) {
	foreign := peers.NewMember(t, http.NotFound)
	foreign.ClusterID.Store(8)
	dead := "http://" + reserve(t)
	for status, urls := range map[int][]string{http.StatusServiceUnavailable: {foreign.URL}, http.StatusBadGateway: {foreign.URL, dead}} {
		p := startServer(t, func(s *Server) {
			s.Members = refreshFunc(func(context.Context) (member.List, error) {
				v := member.List{ClusterID: 7, At: time.Now()}
				for i, url := range urls {
					v.Members = append(v.Members, member.Member{ID: member.MemberID(i + 1), Name: "m", ClientURLs: []string{url}})
				}
				return v, nil
			})
		})
		wait.Until(t, fmt.Sprintf("status %d", status), func() bool { got, _ := get(t, "http://"+p.addr+"/version"); return got == status })
	}
}
