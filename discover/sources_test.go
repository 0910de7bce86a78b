package discover

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"etcdops/discover/member"
	"etcdops/discover/source"
	"etcdops/scripts/testkit/fake"
)

// Not every event in the registry is a new member: there are also updates, deletions and a new
// size.
func TestBootstrapWait(t *testing.T) {
	peer := newPeer(t, clusterA)
	registry := fake.NewRegistry(t, "3", fake.Entries("http://a:2380")...)
	changes := []func(){
		func() { registry.Nodes[0].Value = "a=http://a:2381" },
		func() { registry.Register("b=http://b:2380") },
		func() { registry.Nodes = registry.Nodes[:1] },
		func() { registry.Size = "4" },
		func() { registry.Status = http.StatusServiceUnavailable },
		func() {
			registry.Status, registry.Size = 0, "2"
			registry.Register("m=" + peer.URL)
		},
	}
	var seen []string
	m := refresh(t, NewFollower(Config{DiscoveryURL: registry.TokenURL(), Waiting: func(w *source.WaitingError) {
		if len(seen) < len(changes) {
			registry.Change(changes[len(seen)])
		}
		seen = append(seen, w.Progress)
	}}))
	want := []string{
		"1 of 3 members registered", "1 of 3 members registered", "2 of 3 members registered",
		"1 of 3 members registered", "1 of 4 members registered", "1 of 4 members registered, responded with status 503",
	}
	if m.ClusterID != clusterA || !slices.Equal(seen, want) {
		t.Errorf("got %+v after %q", m, seen)
	}
	if registry.Writes > 0 {
		t.Errorf("%d requests tried to change the registry", registry.Writes)
	}
}

// This test uses real time, because the clock of testing/synctest would stop while the service delays
// its response.
func TestBootstrapTimeLimit(t *testing.T) {
	limitSources(t, time.Minute)
	peer := newPeer(t, clusterA)
	registry := fake.NewRegistry(t, "2", fake.Entries(peer.URL)...)
	dataDir := t.TempDir()
	writeFile(t, dataDir, fmt.Sprintf(`{"PeerURLs":[%q],"cluster_id":"cdf818194e3a8c32","flags":"old"}`, peer.URL))
	resolution, err := Resolve(t.Context(), Config{
		DiscoveryURL: registry.TokenURL(), InitialCluster: cluster(peer.URL), DataDir: dataDir,
		BootstrapWait: 100 * time.Millisecond,
	})
	var waiting *source.WaitingError
	if !errors.As(err, &waiting) || !errors.Is(err, ErrNoCluster) || waiting.Progress != "1 of 2 members registered" {
		t.Errorf("got %v", err)
	}
	// Neither another source nor the cluster file is tried.
	want := "cluster file=not used discovery=waiting initial-cluster=not used default=not used"
	if got := sourceStates(resolution.Sources); got != want || peer.timesAsked() > 0 {
		t.Errorf("got %s, and the peer was asked %d times", got, peer.timesAsked())
	}
	if took := resolution.Sources[1].Took; took < member.Milliseconds(100*time.Millisecond) {
		t.Errorf("took %v", took)
	}
	checkComplete(t, resolution)
}

func TestTokenDeletedDuringBootstrap(t *testing.T) {
	registry := fake.NewRegistry(t, "2", fake.Entries("http://a:2380")...)
	friend := newPeer(t, clusterA)
	resolution, err := resolve(t, Config{
		DiscoveryURL: registry.TokenURL(), InitialCluster: cluster(friend.URL),
		Waiting: func(*source.WaitingError) { registry.Change(func() { registry.Size, registry.Nodes = "", nil }) },
	})
	if got := sourceStates(resolution.Sources); err != nil || got != "cluster file=not set discovery=failed initial-cluster=used default=not used" {
		t.Errorf("got %s, %v", got, err)
	}
	if reason := resolution.Sources[1].Reason; reason != "token not found" {
		t.Errorf("got %q", reason)
	}
}

func TestBootstrapWaitIsCancelled(t *testing.T) {
	registry := fake.NewRegistry(t, "2", fake.Entries("http://a:2380")...)
	_, err := ask(t, func(ctx context.Context) (*Resolution, error) {
		ctx, cancel := context.WithCancel(ctx)
		return Resolve(ctx, Config{DiscoveryURL: registry.TokenURL(), Waiting: func(*source.WaitingError) { cancel() }})
	})
	if !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
}

// If a load balancer briefly answers instead of the service, no other source is tried, because that
// source could name another cluster.
func TestBootstrapWaitSurvivesALoadBalancer(t *testing.T) {
	peer, stranger := newPeer(t, clusterA), newPeer(t, clusterB)
	registry := fake.NewRegistry(t, "2", fake.Entries(peer.URL)...)
	m := refresh(t, NewFollower(Config{
		DiscoveryURL: registry.TokenURL(), InitialCluster: cluster(stranger.URL),
		Waiting: func(w *source.WaitingError) {
			registry.Change(func() {
				registry.Status = http.StatusNotFound
				if strings.Contains(w.Progress, "not a discovery service") {
					registry.Status, registry.Size = 0, "1"
				}
			})
		},
	}))
	if m.ClusterID != clusterA || stranger.timesAsked() > 0 {
		t.Errorf("got %+v, the other cluster was asked %d times", m, stranger.timesAsked())
	}
}

// If a registry has lost entries, a proxy doesn't wait for them: it uses the cluster in its cluster
// file.
func TestNoBootstrapWaitWithAClusterFile(t *testing.T) {
	peer := newPeer(t, clusterA)
	peer.set(func(p *fakePeer) { p.down = true })
	registry := fake.NewRegistry(t, "3", fake.Entries(peer.URL)...)
	config := Config{DiscoveryURL: registry.TokenURL(), DataDir: t.TempDir()}
	writeFile(t, config.DataDir, fmt.Sprintf(`{"PeerURLs":[%q],"cluster_id":"cdf818194e3a8c32","flags":%q}`, peer.URL, config.canonicalFlags()))
	f := NewFollower(config)
	var waiting *source.WaitingError
	if _, err := ask(t, f.Refresh); !errors.As(err, &waiting) {
		t.Fatalf("got %v", err)
	}
	peer.set(func(p *fakePeer) { p.down = false })
	refresh(t, f)
}

// If a service sends no index, the proxy waits only for future events. If it also asked for past
// events, the service would respond at once every time.
func TestBootstrapWaitWithoutIndex(t *testing.T) {
	limitSources(t, time.Minute)
	registry := fake.NewRegistry(t, "2", fake.Entries("http://a:2380")...)
	var waits atomic.Int32
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Get("wait") == "true" {
			waits.Add(1)
			if r.URL.Query().Get("waitIndex") == "" {
				<-r.Context().Done()
			}
		}
		recorder := httptest.NewRecorder()
		registry.ServeHTTP(recorder, r)
		w.WriteHeader(recorder.Code)
		_, _ = w.Write(recorder.Body.Bytes())
	}))
	defer front.Close()
	_, err := Resolve(t.Context(), Config{DiscoveryURL: front.URL + fake.TokenPath, BootstrapWait: 500 * time.Millisecond})
	var waiting *source.WaitingError
	if !errors.As(err, &waiting) || waits.Load() > 1 {
		t.Errorf("got %v after %d waits", err, waits.Load())
	}
}

// Later refreshes don't wait for a bootstrap, because known members may come back.
func TestFollowerDoesNotWaitForABootstrapLater(t *testing.T) {
	peer := newPeer(t, clusterA)
	registry := fake.NewRegistry(t, "1", fake.Entries(peer.URL)...)
	f := NewFollower(Config{DiscoveryURL: registry.TokenURL(), BootstrapWait: 0})
	refresh(t, f)
	registry.Change(func() { registry.Size = "5" })
	peer.set(func(p *fakePeer) { p.down = true })
	var waiting *source.WaitingError
	if _, err := ask(t, f.Refresh); !errors.As(err, &waiting) {
		t.Errorf("got %v", err)
	}
	peer.set(func(p *fakePeer) { p.down = false })
	refresh(t, f)
}

func FuzzParseDiscoveryURL(f *testing.F) {
	f.Add("http://user:secret@a:2379/v2/keys/T")
	f.Add("http://%zz/T")
	f.Fuzz(func(t *testing.T, raw string) {
		u, err := source.ParseDiscoveryURL(raw)
		if err != nil {
			return
		}
		again, err := source.ParseDiscoveryURL(u.String())
		if err != nil || again.String() != u.String() {
			t.Fatalf("%q does not parse to itself: %v, %v", u, again, err)
		}
		flags := Config{DiscoveryURL: raw}.canonicalFlags()
		if password, found := u.User.Password(); found && len(password) > 8 && strings.Contains(flags, url.QueryEscape(password)) && !strings.Contains(u.Path+u.Host, password) {
			t.Fatalf("%q contains the password", flags)
		}
	})
}

func TestSRVOfASilentNameServer(t *testing.T) {
	fake.NewDNS(t).Set(func(d *fake.DNS) { d.Silent = true }).Use(t)
	limitSources(t, 2*time.Second)
	resolution, err := resolve(t, Config{SRVDomain: "example.test"})
	if err == nil || !strings.Contains(err.Error(), "no response from the name server in time") {
		t.Errorf("got %v", err)
	}
	checkComplete(t, resolution)
}

func TestFollowerAsksTheDNSAgain(t *testing.T) {
	old, next := newPeer(t, clusterA), newPeer(t, clusterA)
	record := func(p *fakePeer) string {
		_, port, _ := net.SplitHostPort(hostOf(t, p.URL))
		return fmt.Sprintf("_etcd-server._tcp.example.test. 1 IN SRV 0 0 %s here.example.test.", port)
	}
	server := fake.NewDNS(t, "here.example.test. 1 IN A 127.0.0.1", record(old)).Use(t)
	f := NewFollower(Config{SRVDomain: "example.test"})
	refresh(t, f)
	moved := fake.NewDNS(t, record(next))
	const key = "_etcd-server._tcp.example.test. SRV"
	server.Set(func(d *fake.DNS) { d.Zone[key] = moved.Zone[key] })
	old.set(func(p *fakePeer) { p.down = true })
	if m := refresh(t, f); !slices.Equal(m.PeerURLs, []string{next.URL}) {
		t.Errorf("got %+v", m)
	}
}

// The cluster file is used even if the order, the case or the names in the flags have changed.
func TestCanonicalFlags(t *testing.T) {
	was := Config{InitialCluster: "a=http://a:1,b=http://b:1", SRVDomain: "example.org"}
	for _, test := range []struct {
		name string
		now  Config
		same bool
	}{
		{"order, names and spaces", Config{InitialCluster: " x=http://b:1, y=http://a:1", SRVDomain: "example.org"}, true},
		{"case and final dot", Config{InitialCluster: "a=HTTP://A:1,b=http://B:1", SRVDomain: "Example.org."}, true},
		{"one member added", Config{InitialCluster: "a=http://a:1,b=http://b:1,c=http://c:1", SRVDomain: "example.org"}, false},
		{"one source removed", Config{InitialCluster: "a=http://a:1,b=http://b:1"}, false},
		{"none", Config{}, false},
	} {
		t.Run(test.name, func(t *testing.T) {
			if a, b := was.canonicalFlags(), test.now.canonicalFlags(); (a == b) != test.same {
				t.Errorf("%q and %q: want equal %v", a, b, test.same)
			}
		})
	}
}

func TestNamesDoNotMatterToTheClusterFile(t *testing.T) {
	named := Config{InitialCluster: "a=http://a:2380,b=http://b:2380"}.canonicalFlags()
	if got := (Config{InitialCluster: "http://b:2380,x=http://a:2380"}).canonicalFlags(); got != named {
		t.Errorf("got %q, want %q", got, named)
	}
}
