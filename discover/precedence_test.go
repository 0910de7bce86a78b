package discover

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"etcdops/discover/member"
	"etcdops/discover/remote"
	"etcdops/scripts/testkit/fake"
)

// The behaviours of a source in this test.
const (
	isUnset = iota
	works
	fails
	behaviours // the number of behaviours
)

var behaviourNames = [behaviours]string{"unset", "works", "fails"}

type sourceRig struct {
	urls, statics [behaviours]string
	servers       [behaviours]*fake.DNS
	filePeer      *fakePeer
}

// newSourceRig returns a sourceRig. Each working source has its own peer, and all peers are in the
// same cluster.
func newSourceRig(t *testing.T) *sourceRig {
	t.Helper()
	byURL, bySRV, static := newPeer(t, clusterA), newPeer(t, clusterA), newPeer(t, clusterA)
	_, port, err := net.SplitHostPort(hostOf(t, bySRV.URL))
	if err != nil {
		t.Fatal(err)
	}
	return &sourceRig{
		urls:    [behaviours]string{"", fake.NewRegistry(t, "1", "m="+byURL.URL).TokenURL(), fake.RefusingURL(t) + "/token"},
		statics: [behaviours]string{"", cluster(static.URL), cluster(fake.RefusingURL(t))},
		servers: [behaviours]*fake.DNS{
			nil,
			fake.NewDNS(t, "here.example.test. 1 IN A 127.0.0.1", fmt.Sprintf("_etcd-server._tcp.example.test. 1 IN SRV 0 0 %s here.example.test.", port)),
			fake.NewDNS(t),
		},
		filePeer: newPeer(t, clusterA),
	}
}

func (r *sourceRig) config(t *testing.T, url, srv, static int) Config {
	t.Helper()
	c := Config{DiscoveryURL: r.urls[url], InitialCluster: r.statics[static]}
	if srv != isUnset {
		c.SRVDomain = "example.test"
		r.servers[srv].Use(t)
	}
	return c
}

// TestPrecedenceOfAllSources tests all combinations of a discovery URL, SRV and initial cluster,
// each without a cluster file, with one for the same flags, and with one for other flags.
func TestPrecedenceOfAllSources(t *testing.T) {
	rig := newSourceRig(t)
	replaceDefaults(t, newPeer(t, clusterA).URL)
	for _, file := range []string{"none", "same", "other"} {
		for url := range behaviours {
			for srv := range behaviours {
				for static := range behaviours {
					name := fmt.Sprintf("url %s, srv %s, static %s, file %s", behaviourNames[url], behaviourNames[srv], behaviourNames[static], file)
					t.Run(name, func(t *testing.T) {
						config := rig.config(t, url, srv, static)
						config.DataDir = t.TempDir()
						if file != "none" {
							flags := "other"
							if file == "same" {
								flags = config.canonicalFlags()
							}
							writeFile(t, config.DataDir, fmt.Sprintf(`{"PeerURLs":[%q],"cluster_id":"cdf818194e3a8c32","flags":%q}`, rig.filePeer.URL, flags))
						}
						resolution, err := resolve(t, config)
						want, used := expectedStates(file, [3]int{url, srv, static})
						if got := sourceStates(resolution.Sources); got != want || (err == nil) != (used != "") {
							t.Errorf("got  %s, %v\nwant %s", got, err, want)
						}
						checkComplete(t, resolution)
					})
				}
			}
		}
	}
}

// After a source that hangs, the next source still gets its full time limit.
func TestSourcesThatHang(t *testing.T) {
	const limit = 2 * time.Second
	config := Config{
		DiscoveryURL: "http://registry.example.test:2379/token", SRVDomain: "example.test", InitialCluster: cluster(fake.SilentURL),
		DataDir: t.TempDir(),
	}
	limitSources(t, limit)
	fake.DialSilence(t)
	fake.NewDNS(t).Set(func(d *fake.DNS) { d.Silent = true }).Use(t)
	writeFile(t, config.DataDir, fmt.Sprintf(`{"PeerURLs":[%q],"flags":"others"}`, newPeer(t, clusterA).URL))
	resolution, err := ask(t, func(ctx context.Context) (*Resolution, error) {
		defer time.Sleep(time.Minute) // wait until the resolver's goroutines have ended
		return Resolve(ctx, config)
	})
	want := "cluster file=not used discovery=failed discovery-srv=failed initial-cluster=failed default=not used"
	if got := sourceStates(resolution.Sources); !errors.Is(err, ErrNoCluster) || got != want {
		t.Errorf("got %s, %v", got, err)
	}
	for _, source := range resolution.Sources {
		if source.State == SourceFailed && source.Took != member.Milliseconds(limit) {
			t.Errorf("%s took %v", source.Name, source.Took)
		}
	}
	checkComplete(t, resolution)
}

func expectedStates(file string, behaviour [3]int) (sourceStates, used string) {
	var all []string
	add := func(name, state string) { all = append(all, name+"="+state) }
	anySet := behaviour != [3]int{}
	switch file {
	case "same":
		used = SourceClusterFile
		add(SourceClusterFile, SourceUsed)
	case "other":
		add(SourceClusterFile, SourceNotUsed)
	default:
		add(SourceClusterFile, SourceNotSet)
	}
	for i, name := range []string{SourceDiscovery, SourceDiscoverySRV, SourceInitialCluster} {
		switch {
		case behaviour[i] == isUnset:
			if name == SourceInitialCluster {
				add(name, SourceNotSet)
			}
		case used != "":
			add(name, SourceNotUsed)
		case behaviour[i] == works:
			used = name
			add(name, SourceUsed)
		default:
			add(name, SourceFailed)
		}
	}
	switch {
	case anySet || used != "":
		add(SourceDefault, SourceNotUsed)
	default:
		used = SourceDefault
		add(SourceDefault, SourceUsed)
	}
	return strings.Join(all, " "), used
}

func TestStrictSources(t *testing.T) {
	rig := newSourceRig(t)
	replaceDefaults(t, fake.RefusingURL(t))
	for _, test := range []struct {
		name             string
		url, srv, static int
		file             string
		want             string
	}{
		{"the first works", works, fails, works, "", "cluster file=not set discovery=used discovery-srv=not used initial-cluster=not used default=not used"},
		{"the first fails", fails, works, works, "", "cluster file=not set discovery=failed discovery-srv=not used initial-cluster=not used default=not used"},
		{"the last fails", isUnset, isUnset, fails, "other", "cluster file=not used initial-cluster=failed default=not used"},
		{"the cluster file doesn't count", isUnset, isUnset, works, "dead", "cluster file=failed initial-cluster=used default=not used"},
		{"the default doesn't count", isUnset, isUnset, isUnset, "other", "cluster file=not used initial-cluster=not set default=failed"},
	} {
		t.Run(test.name, func(t *testing.T) {
			config := rig.config(t, test.url, test.srv, test.static)
			config.Strict, config.DataDir = true, t.TempDir()
			switch test.file {
			case "other":
				writeFile(t, config.DataDir, fmt.Sprintf(`{"PeerURLs":[%q],"flags":"others"}`, rig.filePeer.URL))
			case "dead":
				writeFile(t, config.DataDir, fmt.Sprintf(`{"PeerURLs":[%q],"flags":%q}`, fake.RefusingURL(t), config.canonicalFlags()))
			}
			resolution, err := resolve(t, config)
			if got := sourceStates(resolution.Sources); got != test.want || (err == nil) != strings.Contains(test.want, "=used") {
				t.Errorf("got  %s, %v\nwant %s", got, err, test.want)
			}
			checkComplete(t, resolution)
		})
	}
}

func TestTokenComesAfterTheURL(t *testing.T) {
	peer := newPeer(t, clusterA)
	resolution, err := resolve(t, Config{
		DiscoveryURL: fake.RefusingURL(t) + "/token", DiscoveryToken: "T", DiscoveryEndpoints: []string{fake.RefusingURL(t)},
		DiscoveryClient: remote.Dialer{DialTimeout: time.Minute}, DiscoveryRequestTimeout: time.Minute,
		InitialCluster: cluster(peer.URL),
	})
	want := "cluster file=not set discovery=failed discovery-token=failed initial-cluster=used default=not used"
	if got := sourceStates(resolution.Sources); err != nil || got != want {
		t.Errorf("got %s, %v", got, err)
	}
	if reason := resolution.Sources[2].Reason; !strings.Contains(reason, "connection refused") {
		t.Errorf("got %q", reason)
	}
}
