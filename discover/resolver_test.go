package discover

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"etcdops/discover/member"
	"etcdops/discover/prose"
	"etcdops/scripts/testkit/fake"
)

func TestDefaultPeerURLs(t *testing.T) {
	if !slices.Equal(defaultPeerURLs, []string{"http://localhost:2380", "http://localhost:7001"}) {
		t.Errorf("got %q", defaultPeerURLs)
	}
}

func TestPrecedence(t *testing.T) {
	a, b, other := newPeer(t, clusterA), newPeer(t, clusterA), newPeer(t, clusterB)
	dead := fake.RefusingURL(t)
	replaceDefaults(t, other.URL)

	file := func(peerURL, clusterID, flags string) string {
		return fmt.Sprintf(`{"PeerURLs":[%q],"cluster_id":%q,"flags":%q,"written":"2026-01-02T03:04:05Z"}`, peerURL, clusterID, flags)
	}
	const idA, idB = "cdf818194e3a8c32", "1111111111111111"
	flagsOf := func(peerURL string) string { return "initial-cluster=" + peerURL }

	for _, test := range []struct {
		name    string
		cluster string // peer URL of --initial-cluster
		file    string
		prefer  bool
		want    string // source=state, in order
	}{
		{"nothing set", "", "", false, "cluster file=not set initial-cluster=not set default=used"},
		{"flag set", a.URL, "", false, "cluster file=not set initial-cluster=used default=not used"},
		{"flag set, peer down: localhost isn't tried", dead, "", false, "cluster file=not set initial-cluster=failed default=not used"},
		{
			"file for the same flags comes first", a.URL, file(b.URL, idA, flagsOf(a.URL)), false,
			"cluster file=used initial-cluster=not used default=not used",
		},
		{
			"file for the same flags, its peer is down", a.URL, file(dead, idA, flagsOf(a.URL)), false,
			"cluster file=failed initial-cluster=used default=not used",
		},
		{
			"file for the same flags, peer of the flag is down", dead, file(b.URL, idA, flagsOf(dead)), false,
			"cluster file=used initial-cluster=not used default=not used",
		},
		{
			"file for other flags isn't used", a.URL, file(b.URL, idA, flagsOf("http://old:1")), false,
			"cluster file=not used initial-cluster=used default=not used",
		},
		{
			"changed flags may name another cluster", other.URL, file(b.URL, idA, flagsOf("http://old:1")), false,
			"cluster file=not used initial-cluster=used default=not used",
		},
		{
			"file for other flags isn't used even if the peer is down", dead, file(b.URL, idA, flagsOf("http://old:1")), false,
			"cluster file=not used initial-cluster=failed default=not used",
		},
		{
			"file by etcd, flag set", a.URL, `{"PeerURLs":["` + b.URL + `"]}`, false,
			"cluster file=not used initial-cluster=used default=not used",
		},
		{
			"file by etcd, flag set, peer down", dead, `{"PeerURLs":["` + b.URL + `"]}`, false,
			"cluster file=not used initial-cluster=failed default=not used",
		},
		{
			"file by etcd, nothing set", "", `{"PeerURLs":["` + b.URL + `"]}`, false,
			"cluster file=used initial-cluster=not set default=not used",
		},
		{
			"file by etcd, nothing set, peer down: localhost isn't tried", "", `{"PeerURLs":["` + dead + `"]}`, false,
			"cluster file=failed initial-cluster=not set default=not used",
		},
		{
			"file for the default, nothing set", "", file(b.URL, idA, "default"), false,
			"cluster file=used initial-cluster=not set default=not used",
		},
		{
			"file for the default, peer down, localhost is another cluster", "", file(dead, idA, "default"), false,
			"cluster file=failed initial-cluster=not set default=failed",
		},
		{
			"file for the default, peer down, localhost is the same cluster", "", file(dead, idB, "default"), false,
			"cluster file=failed initial-cluster=not set default=used",
		},
		{
			"file for flags that are no longer set", "", file(b.URL, idA, flagsOf(a.URL)), false,
			"cluster file=not used initial-cluster=not set default=used",
		},
		{
			"file for flags that are no longer set, with PreferFile", "", file(b.URL, idA, flagsOf(a.URL)), true,
			"cluster file=used initial-cluster=not set default=not used",
		},
		{
			"bad file, nothing set", "", `{`, false,
			"cluster file=failed initial-cluster=not set default=used",
		},
	} {
		t.Run(test.name, func(t *testing.T) {
			config := Config{DataDir: t.TempDir(), PreferFile: test.prefer}
			if test.cluster != "" {
				config.InitialCluster = "m0=" + test.cluster
			}
			if test.file != "" {
				writeFile(t, config.DataDir, test.file)
			}
			resolution, err := resolve(t, config)
			if got := sourceStates(resolution.Sources); got != test.want {
				t.Errorf("got  %s\nwant %s", got, test.want)
				for _, source := range resolution.Sources {
					t.Log(source.Name, source.Reason)
				}
			}
			if used := strings.Contains(test.want, "=used"); used != (err == nil) || !used && !errors.Is(err, ErrNoCluster) {
				t.Errorf("error %v", err)
			}
			checkComplete(t, resolution)
			if test.file == "" {
				entries, err := os.ReadDir(config.DataDir)
				if err != nil || len(entries) > 0 {
					t.Errorf("Resolve created %v, %v", entries, err)
				}
			} else if readFile(t, config.DataDir) != test.file {
				t.Error("Resolve changed the cluster file")
			}
		})
	}
}

func replaceDefaults(t *testing.T, peerURLs ...string) {
	t.Helper()
	old := defaultPeerURLs
	defaultPeerURLs = peerURLs
	t.Cleanup(func() { defaultPeerURLs = old })
}

func sourceStates(sources []Source) string {
	var all []string
	for _, source := range sources {
		if (strings.HasPrefix(source.Name, "discovery") || source.Name == SourceEndpoints) && source.State == SourceNotSet {
			continue // most tests set none of them
		}
		all = append(all, source.Name+"="+source.State)
	}
	return strings.Join(all, " ")
}

// checkComplete checks that every problem has a reason.
func checkComplete(t *testing.T, resolution *Resolution) {
	t.Helper()
	for _, source := range resolution.Sources {
		if source.State == "" || source.Reason == "" || strings.Contains(source.Reason, "\n") {
			t.Errorf("source without a reason: %+v", source)
		}
	}
	for _, peer := range resolution.Peers {
		if peer.State == "" || peer.Reason == "" && peer.State != PeerAnswered {
			t.Errorf("peer without a reason: %+v", peer)
		}
	}
}

func TestErrorHasEachCauseOnce(t *testing.T) {
	a, b, broken := fake.RefusingURL(t), fake.RefusingURL(t), newPeer(t, clusterA)
	broken.set(func(p *fakePeer) { p.down = true })
	replaceDefaults(t, a, b)
	file := func(flags string) string { return fmt.Sprintf(`{"PeerURLs":[%q],"flags":%q}`, a, flags) }
	for _, test := range []struct {
		name   string
		config Config
		file   string
		want   string
	}{
		{"one peer", Config{InitialCluster: cluster(a)}, "", a + ": connection refused"},
		{"default peers", Config{}, "", a + ", " + b + ": connection refused"},
		{
			"two causes",
			Config{InitialCluster: cluster(a, broken.URL, b)},
			"",
			a + ", " + b + ": connection refused; " + broken.URL + ": responded with status 503",
		},
		{
			"two sources",
			Config{InitialCluster: cluster(a)},
			file("initial-cluster=" + a),
			"cluster file, initial-cluster: " + a + ": connection refused",
		},
		{
			"a file for other flags",
			Config{InitialCluster: cluster(a)},
			file("discovery-token=secret"),
			a + ": connection refused; the cluster file isn't used: FILE was written for other flags; if its members are still the right ones, name one in the flags: " + a,
		},
		{"a source without peers", Config{DiscoveryURL: a + "/token"}, "", "discovery: connection refused"},
	} {
		t.Run(test.name, func(t *testing.T) {
			test.config.DataDir = t.TempDir()
			if test.file != "" {
				writeFile(t, test.config.DataDir, test.file)
			}
			_, err := resolve(t, test.config)
			want := "no member reached: " + strings.ReplaceAll(test.want, "FILE", clusterFilePath(test.config.DataDir))
			if !errors.Is(err, ErrNoCluster) || err.Error() != want {
				t.Errorf("got  %v\nwant %s", err, want)
			}
		})
	}
}

func TestSourcesThatShareAPeerAskItOnce(t *testing.T) {
	peer := newPeer(t, clusterA)
	peer.set(func(p *fakePeer) { p.clusterID = clusterB })
	dataDir := t.TempDir()
	writeFile(t, dataDir, fmt.Sprintf(`{"PeerURLs":[%q],"cluster_id":"cdf818194e3a8c32","flags":"initial-cluster=%s"}`, peer.URL, peer.URL))
	resolution, err := resolve(t, Config{InitialCluster: cluster(peer.URL), DataDir: dataDir})
	if err == nil || peer.timesAsked() != 1 || len(resolution.Peers) != 1 {
		t.Errorf("asked %d times, %v, %+v", peer.timesAsked(), err, resolution.Peers)
	}
}

func TestPinnedClusterIsKept(t *testing.T) {
	stranger, friend := newPeer(t, clusterB), newPeer(t, clusterA)

	t.Run("other peers are tried", func(t *testing.T) {
		resolution, err := resolvePeers(t, Config{ClusterID: clusterA}, stranger.URL, friend.URL)
		if err != nil {
			t.Fatal(err)
		}
		refused := resolution.Peers[0]
		if refused.State != PeerRefused || !strings.Contains(refused.Reason.String(), "1111111111111111") ||
			!strings.Contains(refused.Reason.String(), "cdf818194e3a8c32") {
			t.Errorf("got %+v, want it refused with both IDs", refused)
		}
		if resolution.ClusterID != 0xcdf818194e3a8c32 {
			t.Errorf("got cluster %s", resolution.ClusterID)
		}
	})
	t.Run("all peers belong to another cluster", func(t *testing.T) {
		_, err := resolvePeers(t, Config{ClusterID: clusterA}, stranger.URL, fake.RefusingURL(t))
		var wrong *member.WrongClusterError
		if !errors.As(err, &wrong) || !errors.Is(err, ErrNoCluster) || wrong.Pinned != clusterA || wrong.Seen != clusterB {
			t.Errorf("got %v", err)
		}
	})
	t.Run("pinned by the cluster file", func(t *testing.T) {
		dataDir := t.TempDir()
		writeFile(t, dataDir, fmt.Sprintf(`{"PeerURLs":[%q],"cluster_id":"cdf818194e3a8c32","flags":"initial-cluster=%s"}`,
			fake.RefusingURL(t), stranger.URL))
		_, err := resolve(t, Config{InitialCluster: cluster(stranger.URL), DataDir: dataDir})
		var wrong *member.WrongClusterError
		if !errors.As(err, &wrong) || !strings.Contains(wrong.PinnedBy, dataDir) {
			t.Errorf("got %v, want the path of the file in it", err)
		}
	})
	t.Run("a cluster file of another cluster isn't used", func(t *testing.T) {
		dataDir := t.TempDir()
		writeFile(t, dataDir, fmt.Sprintf(`{"PeerURLs":[%q],"cluster_id":"1111111111111111","flags":"initial-cluster=%s"}`,
			stranger.URL, friend.URL))
		resolution, err := resolve(t, Config{ClusterID: clusterA, InitialCluster: cluster(friend.URL), DataDir: dataDir})
		if err != nil || sourceStates(resolution.Sources) != "cluster file=failed initial-cluster=used default=not used" {
			t.Errorf("got %s, %v", sourceStates(resolution.Sources), err)
		}
	})
}

func TestBadInitialClusterAsksNobody(t *testing.T) {
	peer := newPeer(t, clusterA)
	resolution, err := resolve(t, Config{InitialCluster: cluster(peer.URL) + ",oops"})
	var bad *prose.Problem
	if !errors.As(err, &bad) || !strings.Contains(bad.Message, `"oops"`) || errors.Is(err, ErrNoCluster) || peer.timesAsked() > 0 {
		t.Errorf("got %v", err)
	}
	if len(resolution.Sources) != 1 || resolution.Sources[0].State != SourceFailed {
		t.Errorf("got %+v", resolution.Sources)
	}
}

func TestUnusedClientURLsHaveAReason(t *testing.T) {
	peer := newPeer(t, clusterA,
		voter(1, "http://a:2380"),
		member.Member{ID: 2, Name: "learner", IsLearner: true, PeerURLs: []string{"http://b:2380"}, ClientURLs: []string{"http://b:2379"}},
		member.Member{ID: 3, PeerURLs: []string{"http://c:2380", "unix://localhost:m3"}},
		member.Member{ID: 4, Name: "odd", ClientURLs: []string{"b:2379", "unix:///run/etcd.sock"}},
	)
	resolution, err := resolvePeers(t, Config{}, peer.URL)
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, c := range resolution.Clients {
		if c.Used != (c.Why == "") {
			t.Errorf("Used and Why contradict each other: %+v", c)
		}
		got = append(got, fmt.Sprintf("%s %s %v", c.MemberID, c.URL, c.Used))
	}
	want := []string{
		"0000000000000001 http://10.0.0.1:2379 true",
		"0000000000000002 http://b:2379 false",
		"0000000000000003  false",
		"0000000000000004 b:2379 false",
		"0000000000000004 unix:///run/etcd.sock true",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
	if want := []string{"http://a:2380", "http://b:2380", "http://c:2380"}; !slices.Equal(resolution.PeerURLs, want) {
		t.Errorf("peer URLs %q, want %q", resolution.PeerURLs, want)
	}
}

func TestResolutionAsJSON(t *testing.T) {
	peer := newPeer(t, clusterA, voter(0x8e9e05c52164694d, "http://a:2380"), member.Member{ID: 1})
	good, err := resolvePeers(t, Config{}, peer.URL)
	if err != nil {
		t.Fatal(err)
	}
	encoded, _ := json.Marshal(good)
	for _, want := range []string{
		`"id":"8e9e05c52164694d","name":"m`, `"source":"initial-cluster"`, `"took_ms":`,
		`"cluster_id":"cdf818194e3a8c32"`, `"peer_urls":[]`, `"is_learner":false`,
	} {
		if !strings.Contains(string(encoded), want) {
			t.Errorf("no %s in %s", want, encoded)
		}
	}
}

func TestFlagsOfEarlierReleases(t *testing.T) {
	for _, test := range []struct {
		name   string
		config Config
		saved  string
		same   bool
	}{
		{"capital letters, in their order", Config{InitialCluster: "a=http://a:1,b=http://B:1"}, "initial-cluster=http://B:1,http://a:1", true},
		{"one peer in two cases", Config{InitialCluster: "a=http://a:1,b=http://A:1"}, "initial-cluster=http://A:1,http://a:1", true},
		{"IPv6", Config{InitialCluster: "a=http://[FE80::1%25Eth0]:1"}, "initial-cluster=http://[FE80::1%25Eth0]:1", true},
		{"another peer", Config{InitialCluster: "a=http://a:1"}, "initial-cluster=http://B:1", false},
		{"a discovery URL", Config{DiscoveryURL: "https://u:p@Disco.test/Token/"}, "discovery=https://Disco.test/Token", true},
		{"the case of its token counts", Config{DiscoveryURL: "https://disco.test/token"}, "discovery=https://disco.test/Token", false},
		{
			"all sources",
			Config{DiscoveryURL: "http://D/T", DiscoveryToken: "T 1", DiscoveryEndpoints: []string{"http://e:1", "E:1"}, SRVDomain: "S.test.", SRVName: "N", InitialCluster: "a=http://A:1"},
			"discovery=http://D/T discovery-token=T 1 discovery-endpoints=E:1,http://e:1 discovery-srv=s.test discovery-srv-name=n initial-cluster=http://A:1", true,
		},
		{"no source", Config{}, "default", true},
		{"unreadable flags", Config{}, "initial-cluster=?", false},
		{"ETCD_ENDPOINTS is the last resort", Config{InitialCluster: "a=http://a:1", HasLastEndpoints: true}, "initial-cluster=http://a:1 endpoints=http://a:2", true},
		{"--endpoints was removed", Config{InitialCluster: "a=http://a:1"}, "initial-cluster=http://a:1 endpoints=http://a:2", false},
	} {
		if got := test.config.updateFlags(test.saved); (got == test.config.canonicalFlags()) != test.same {
			t.Errorf("%s: got %q for %q", test.name, got, test.config.canonicalFlags())
		}
	}
}
