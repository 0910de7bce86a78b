package discover

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"etcdops/discover/member"
	"etcdops/discover/prose"
	"etcdops/discover/remote"
	"etcdops/scripts/testkit/fake"
)

func refresh(t *testing.T, f *Follower) member.List {
	t.Helper()
	m, err := ask(t, f.Refresh)
	if err != nil {
		t.Fatal(err)
	}
	return m
}

func TestFollowerSurvivesTheReplacementOfAllMembers(t *testing.T) {
	first, second := newPeer(t, clusterA), newPeer(t, clusterA)
	dataDir := t.TempDir()
	config := Config{InitialCluster: cluster(first.URL), DataDir: dataDir}
	f := NewFollower(config)
	if m := refresh(t, f); !slices.Equal(m.PeerURLs, []string{first.URL}) || m.ClusterID != clusterA || m.At.IsZero() {
		t.Fatalf("got %+v", m)
	}

	both := []member.Member{voter(1, first.URL), voter(2, second.URL)}
	first.set(func(p *fakePeer) { p.members = both })
	second.set(func(p *fakePeer) { p.members = both })
	if m := refresh(t, f); !slices.Equal(m.PeerURLs, []string{first.URL, second.URL}) {
		t.Fatalf("got %+v", m)
	}

	first.set(func(p *fakePeer) { p.down = true })
	second.set(func(p *fakePeer) { p.members = both[1:] })
	m := refresh(t, f)
	if !slices.Equal(m.PeerURLs, []string{second.URL}) || clientURLs(m.Members)[0].URL != "http://10.0.0.2:2379" {
		t.Fatalf("got %+v", m)
	}

	// A restarted proxy with the old flags finds the new members through the cluster file.
	if m := refresh(t, NewFollower(config)); !slices.Equal(m.PeerURLs, []string{second.URL}) {
		t.Errorf("after a restart: %+v", m)
	}
}

// The list from a joining member may lack client URLs. Because of a bug, the proxy used to accept such
// a list, and stopped using the members without client URLs.
func TestFollowerIgnoresTheListOfAJoiningMember(t *testing.T) {
	old, joining := newPeer(t, clusterA), newPeer(t, clusterA)
	f := NewFollower(Config{InitialCluster: cluster(old.URL)})
	silent := func(m member.Member) member.Member { m.ClientURLs = nil; return m }
	now := []member.Member{voter(1, old.URL), voter(2, joining.URL)}
	old.set(func(p *fakePeer) { p.members = now })
	refresh(t, f)
	for _, test := range []struct {
		name    string
		members []member.Member
	}{
		{"without its own client URLs", []member.Member{voter(1, old.URL), silent(voter(2, joining.URL))}},
		{"without any client URLs", []member.Member{silent(voter(1, old.URL)), silent(voter(2, joining.URL))}},
		{"without those of a known member", []member.Member{silent(voter(1, old.URL)), voter(2, joining.URL)}},
		{"with a removed member", []member.Member{voter(9, fake.RefusingURL(t)), silent(voter(2, joining.URL))}},
		{"caught up", now},
	} {
		t.Run(test.name, func(t *testing.T) {
			joining.set(func(p *fakePeer) { p.members = test.members })
			asked := joining.timesAsked()
			for range 2 { // the first refresh asks one member, and the second asks the other
				m := refresh(t, f)
				if len(m.Members) != len(now) || !slices.Equal(m.Members[0].ClientURLs, now[0].ClientURLs) {
					t.Errorf("got %+v", m.Members)
				}
			}
			if joining.timesAsked() == asked {
				t.Error("the joining member wasn't asked")
			}
		})
	}
	old.set(func(p *fakePeer) { p.down = true })
	joining.set(func(p *fakePeer) {
		p.members = []member.Member{silent(voter(1, old.URL)), silent(voter(2, joining.URL))}
	})
	if m, err := ask(t, f.Refresh); err == nil || len(m.Members) < 2 || len(m.Members[0].ClientURLs) == 0 {
		t.Errorf("without any other member: %+v, %v", m.Members, err)
	}
}

func TestFollowerKeepsTheLastGoodList(t *testing.T) {
	peer := newPeer(t, clusterA)
	dataDir := t.TempDir()
	f := NewFollower(Config{InitialCluster: cluster(peer.URL), DataDir: dataDir})
	peer.set(func(p *fakePeer) { p.down = true })
	if m, err := ask(t, f.Refresh); err == nil || len(m.Members) > 0 {
		t.Errorf("before the first answer: %+v, %v", m, err)
	}
	if _, err := os.Stat(filepath.Join(dataDir, "proxy")); !os.IsNotExist(err) {
		t.Errorf("a directory was created before the first answer: %v", err)
	}
	peer.set(func(p *fakePeer) { p.down = false })
	good := refresh(t, f)
	file := readFile(t, dataDir)

	for _, test := range []struct {
		name  string
		spoil func(p *fakePeer)
	}{
		{"another cluster", func(p *fakePeer) { p.clusterID, p.members = clusterB, []member.Member{voter(9, "http://x:1")} }},
		{"empty list", func(p *fakePeer) { p.clusterID, p.members = clusterA, nil }},
		{"down", func(p *fakePeer) { p.down = true }},
	} {
		peer.set(test.spoil)
		m, err := ask(t, f.Refresh)
		if !errors.Is(err, ErrNoCluster) {
			t.Errorf("%s: got error %v", test.name, err)
		}
		if m.ClusterID != clusterA || len(m.Members) != 1 || m.Members[0].ID != 1 || m.At != good.At {
			t.Errorf("%s: the last good list became %+v", test.name, m)
		}
		if readFile(t, dataDir) != file {
			t.Errorf("%s: the file became %s", test.name, readFile(t, dataDir))
		}
	}
}

func TestFollowerIsPinnedByTheFirstAnswer(t *testing.T) {
	peer := newPeer(t, clusterA)
	f := NewFollower(Config{InitialCluster: cluster(peer.URL)})
	refresh(t, f)
	peer.set(func(p *fakePeer) { p.clusterID = clusterB })
	_, err := ask(t, f.Refresh)
	var wrong *member.WrongClusterError
	if !errors.As(err, &wrong) || wrong.Pinned != clusterA || wrong.Seen != clusterB || wrong.PinnedBy != "the first answer" {
		t.Errorf("got %v", err)
	}
	peer.set(func(p *fakePeer) { p.clusterID = clusterA })
	refresh(t, f)
}

func TestFollowerGoesBackToTheSources(t *testing.T) {
	// The members advertise an address that can't be reached from here.
	peer := newPeer(t, clusterA)
	dead := fake.RefusingURL(t)
	peer.set(func(p *fakePeer) { p.members = []member.Member{voter(1, dead)} })
	f := NewFollower(Config{InitialCluster: cluster(peer.URL), DataDir: t.TempDir()})
	for range 3 {
		if m := refresh(t, f); !slices.Equal(m.PeerURLs, []string{dead}) {
			t.Errorf("got %+v", m)
		}
	}
	if peer.timesAsked() != 3 {
		t.Errorf("the peer was asked %d times, want 3", peer.timesAsked())
	}
}

func TestFollowerAsksAllVotersInTurn(t *testing.T) {
	peers := []*fakePeer{newPeer(t, clusterA), newPeer(t, clusterA), newPeer(t, clusterA), newPeer(t, clusterA)}
	members := []member.Member{
		{ID: 4, Name: "learner", IsLearner: true, PeerURLs: []string{peers[3].URL}},
		voter(1, peers[0].URL), voter(2, peers[1].URL), voter(3, peers[2].URL),
	}
	for _, p := range peers {
		p.set(func(p *fakePeer) { p.members = members })
	}
	f := NewFollower(Config{InitialCluster: cluster(peers[0].URL)})
	for range 7 {
		refresh(t, f)
	}
	// The first refresh asks the source, which names the first member, and compares its list with the
	// other voters'. The other refreshes ask the voters in turn.
	for i, want := range []int{3, 3, 3, 0} {
		if got := peers[i].timesAsked(); got != want {
			t.Errorf("member %d was asked %d times, want %d", i+1, got, want)
		}
	}
}

// The last list is kept until the peers agree, but for at most two refreshes.
func TestFollowerKeepsTheListWhilePeersDisagree(t *testing.T) {
	one, two := newPeer(t, clusterA), newPeer(t, clusterA)
	before := []member.Member{voter(1, one.URL), voter(2, two.URL)}
	after := append(slices.Clone(before), voter(3, fake.RefusingURL(t)))
	say := func(first, second []member.Member) {
		one.set(func(p *fakePeer) { p.members = first })
		two.set(func(p *fakePeer) { p.members = second })
	}
	const disagree = -1
	for _, test := range []struct {
		name    string
		refresh [][2][]member.Member // the lists of both voters at each refresh; the voter that is asked first alternates
		want    []int                // the number of members after each refresh, or -1 for ErrDisagree
	}{
		{"both have the new list", [][2][]member.Member{{after, after}}, []int{3}},
		{"only the second has it", [][2][]member.Member{{before, after}, {before, after}, {after, after}}, []int{2, disagree, 3}},
		{"they agree later", [][2][]member.Member{{after, before}, {after, after}}, []int{disagree, 3}},
		{"the change is reverted", [][2][]member.Member{{after, before}, {before, before}}, []int{disagree, 2}},
		{"they never agree", [][2][]member.Member{{after, before}, {after, before}, {after, before}}, []int{disagree, disagree, 3}},
		{"they swap their lists", [][2][]member.Member{{after, before}, {before, after}, {before, after}}, []int{disagree, disagree, 3}},
		{"they agree in between", [][2][]member.Member{{after, before}, {after, before}, {before, before}, {before, after}}, []int{disagree, disagree, 2, disagree}},
	} {
		t.Run(test.name, func(t *testing.T) {
			say(before, before)
			f := NewFollower(Config{InitialCluster: cluster(one.URL)})
			refresh(t, f)
			for i, lists := range test.refresh {
				say(lists[0], lists[1])
				m, err := ask(t, f.Refresh)
				got := len(m.Members)
				if errors.Is(err, ErrDisagree) && got == len(before) && strings.Contains(err.Error(), "m1, m2, m3") {
					got, err = disagree, nil
				}
				if got != test.want[i] || err != nil {
					t.Fatalf("refresh %d: got %d, %v, want %d", i+1, got, err, test.want[i])
				}
			}
		})
	}
	say(before, after)
	f := NewFollower(Config{InitialCluster: cluster(one.URL)})
	refresh(t, f)
	two.set(func(p *fakePeer) { p.down = true })
	one.set(func(p *fakePeer) { p.members = after })
	if m := refresh(t, f); len(m.Members) != 3 {
		t.Errorf("with one voter left: %+v", m.Members)
	}
}

// If the fastest voter has a new list, a voter that was too slow is asked again.
func TestFollowerAsksASlowVoterAgain(t *testing.T) {
	one, two := newPeer(t, clusterA), newPeer(t, clusterA)
	before := []member.Member{voter(1, one.URL), voter(2, two.URL)}
	one.set(func(p *fakePeer) { p.members = before })
	f := NewFollower(Config{InitialCluster: cluster(one.URL)})
	refresh(t, f)
	two.set(func(p *fakePeer) { p.members = before[:1] })
	dial := remote.Dial
	t.Cleanup(func() { remote.Dial = dial })
	var slow sync.Once
	remote.Dial = func(ctx context.Context, network, address string, timeout time.Duration) (net.Conn, error) {
		if "http://"+address == one.URL {
			slow.Do(func() { time.Sleep(2 * headStart) })
		}
		return dial(ctx, network, address, timeout)
	}
	if m, err := ask(t, f.Refresh); !errors.Is(err, ErrDisagree) || len(m.Members) != 2 {
		t.Errorf("got %+v, %v", m.Members, err)
	}
}

// A voter that is disconnected from the others can't prevent the use of the new list, and its own
// old list is never used.
func TestFollowerWithADisconnectedVoter(t *testing.T) {
	peers := []*fakePeer{newPeer(t, clusterA), newPeer(t, clusterA), newPeer(t, clusterA)}
	before := []member.Member{voter(1, peers[0].URL), voter(2, peers[1].URL), voter(3, peers[2].URL)}
	for _, p := range peers {
		p.set(func(p *fakePeer) { p.members = before })
	}
	f := NewFollower(Config{InitialCluster: cluster(peers[0].URL)})
	refresh(t, f)
	after := append(slices.Clone(before), voter(4, fake.RefusingURL(t)))
	for _, p := range peers[:2] {
		p.set(func(p *fakePeer) { p.members = after })
	}
	for i := range 3 * len(peers) {
		if m, err := ask(t, f.Refresh); len(m.Members) != 4 {
			t.Errorf("refresh %d: %d members, %v", i+1, len(m.Members), err)
		}
	}
}

func TestFollowerResumesTLSSessions(t *testing.T) {
	peer := newPeer(t, clusterA)
	var resumed []bool
	secure := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		resumed = append(resumed, r.TLS.DidResume)
		peer.ServeHTTP(w, r)
	}))
	defer secure.Close()
	peer.set(func(p *fakePeer) { p.members = []member.Member{voter(1, secure.URL)} })
	f := NewFollower(Config{InitialCluster: cluster(secure.URL), PeerTLS: fake.Trusting(secure)})
	refresh(t, f)
	refresh(t, f)
	f.SetTLS(fake.Trusting(secure), nil, nil)
	refresh(t, f)
	if want := []bool{false, true, false}; !slices.Equal(resumed, want) {
		t.Errorf("resumed %v, want %v", resumed, want)
	}
}

func TestFollowerAcceptsAnotherCluster(t *testing.T) {
	peer := newPeer(t, clusterA)
	config := Config{InitialCluster: cluster(peer.URL), DataDir: t.TempDir()}
	f := NewFollower(config)
	refresh(t, f)
	accept := func(ctx context.Context) (member.List, error) { return f.Last(), f.Accept(ctx, clusterB) }
	if m, err := ask(t, accept); err == nil {
		t.Fatalf("a cluster without any reachable member was accepted: %+v", m)
	}
	refresh(t, f)
	peer.set(func(p *fakePeer) { p.clusterID = clusterB })
	var wrong *member.WrongClusterError
	if _, err := ask(t, f.Refresh); !errors.As(err, &wrong) {
		t.Fatalf("got %v", err)
	}
	if _, err := ask(t, accept); err != nil || f.Last().ClusterID != clusterB {
		t.Fatalf("got %+v, %v", f.Last(), err)
	}
	refresh(t, f)
	if m := refresh(t, NewFollower(config)); m.ClusterID != clusterB {
		t.Errorf("after a restart: %+v", m)
	}
	// Restart with the cluster ID from the file, then with IDs from the config, and then with any
	// cluster.
	peer.set(func(p *fakePeer) { p.clusterID = clusterA })
	if _, err := ask(t, NewFollower(config).Refresh); !errors.As(err, &wrong) || wrong.Pinned != clusterB {
		t.Errorf("cluster ID from the file: %v", err)
	}
	config.ClusterID = clusterB
	if _, err := ask(t, NewFollower(config).Refresh); !errors.As(err, &wrong) || wrong.PinnedBy != "--cluster-id" {
		t.Errorf("cluster ID from the config: %v", err)
	}
	config.ClusterID = clusterA
	if m := refresh(t, NewFollower(config)); m.ClusterID != clusterA {
		t.Errorf("cluster ID from the config and another one in the file: %+v", m)
	}
	peer.set(func(p *fakePeer) { p.clusterID = clusterB })
	config.ClusterID, config.AnyCluster = 0, true
	f = NewFollower(config)
	if m := refresh(t, f); m.ClusterID != clusterB {
		t.Errorf("any cluster: %+v", m)
	}
	peer.set(func(p *fakePeer) { p.clusterID = clusterA })
	if _, err := ask(t, f.Refresh); !errors.As(err, &wrong) {
		t.Errorf("any cluster, after the first answer: %v", err)
	}
}

func TestFollowerReportsAFileThatCannotBeWritten(t *testing.T) {
	peer := newPeer(t, clusterA)
	dataDir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dataDir, "proxy"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	var log strings.Builder
	f := NewFollower(Config{InitialCluster: cluster(peer.URL), DataDir: dataDir, Logger: slog.New(slog.NewTextHandler(&log, nil))})
	m, err := ask(t, f.Refresh)
	if err != nil || len(m.Members) != 1 {
		t.Fatalf("the member list was lost: %+v, %v", m, err)
	}
	if got := log.String(); !strings.Contains(got, "write "+filepath.Join(dataDir, "proxy", "cluster")) || strings.Count(got, "\n") != 1 || strings.Contains(got, `\n`) {
		t.Errorf("got %s", got)
	}
	if err := os.Remove(filepath.Join(dataDir, "proxy")); err != nil {
		t.Fatal(err)
	}
	refresh(t, f)
	readFile(t, dataDir)
}

func TestFollowerStopsWriting(t *testing.T) {
	peer := newPeer(t, clusterA)
	dataDir := t.TempDir()
	f := NewFollower(Config{InitialCluster: cluster(peer.URL), DataDir: dataDir})
	refresh(t, f)
	f.StopWriting()
	added := fake.RefusingURL(t)
	if err := os.Rename(filepath.Join(dataDir, "proxy"), filepath.Join(dataDir, "aside")); err != nil {
		t.Fatal(err)
	}
	peer.set(func(p *fakePeer) { p.members = append(p.members, voter(2, added)) })
	if m := refresh(t, f); len(m.Members) != 2 {
		t.Errorf("the member list is no longer refreshed: %+v", m)
	}
	if _, err := os.Stat(filepath.Join(dataDir, "proxy")); !os.IsNotExist(err) {
		t.Errorf("the directory is back: %v", err)
	}
	f.ResumeWriting()
	refresh(t, f)
	if file := readFile(t, dataDir); !strings.Contains(file, added) {
		t.Errorf("after ResumeWriting the file has %s", file)
	}
}

// A proxy that starts during a promotion reads the cluster file in the renamed directory, and writes
// none.
func TestFollowerReadsTheRenamedDir(t *testing.T) {
	first, second := newPeer(t, clusterA), newPeer(t, clusterA)
	dataDir := t.TempDir()
	config := Config{InitialCluster: cluster(first.URL), DataDir: dataDir}
	first.set(func(p *fakePeer) { p.members = []member.Member{voter(2, second.URL)} })
	refresh(t, NewFollower(config))
	aside := filepath.Join(dataDir, "aside")
	if err := os.Rename(filepath.Join(dataDir, "proxy"), aside); err != nil {
		t.Fatal(err)
	}
	first.set(func(p *fakePeer) { p.down = true })
	added := fake.RefusingURL(t)
	second.set(func(p *fakePeer) { p.members = []member.Member{voter(2, second.URL), voter(3, added)} })

	config.ClusterFile = filepath.Join(aside, "cluster")
	f := NewFollower(config)
	if m := refresh(t, f); len(m.Members) != 2 {
		t.Errorf("got %+v", m)
	}
	if _, err := os.Stat(filepath.Join(dataDir, "proxy")); !os.IsNotExist(err) {
		t.Errorf("the directory is back: %v", err)
	}
	// The promotion is undone: the directory gets its old name back, and the file is read and written
	// again.
	if err := os.Rename(aside, filepath.Join(dataDir, "proxy")); err != nil {
		t.Fatal(err)
	}
	f.ResumeWriting()
	refresh(t, f)
	if file := readFile(t, dataDir); !strings.Contains(file, added) {
		t.Errorf("the file has %s", file)
	}
	if m := refresh(t, NewFollower(config)); len(m.Members) != 2 {
		t.Errorf("without the renamed directory: %+v", m)
	}
}

func TestFollowerWithABadClusterFails(t *testing.T) {
	_, err := ask(t, NewFollower(Config{InitialCluster: "oops"}).Refresh)
	var bad *prose.Problem
	if !errors.As(err, &bad) {
		t.Errorf("got %v", err)
	}
}

func TestClusterFileIsNotEmptiedByUnusablePeerURLs(t *testing.T) {
	peer := newPeer(t, clusterA)
	peer.set(func(p *fakePeer) { p.members = []member.Member{voter(1, "unix://localhost:m0")} })
	dataDir := t.TempDir()
	f := NewFollower(Config{InitialCluster: cluster(peer.URL), DataDir: dataDir})
	for range 2 {
		refresh(t, f)
	}
	if want := fmt.Sprintf(`{"PeerURLs":[%q]`, peer.URL); !strings.HasPrefix(readFile(t, dataDir), want) {
		t.Errorf("file has %s", readFile(t, dataDir))
	}
}

// A member that restarts finds its cluster without the sources, but still reports one.
func TestSourceOfOwnMember(t *testing.T) {
	own, other := newPeer(t, clusterA), newPeer(t, clusterB)
	for want, registered := range map[string]string{SourceDiscovery: own.URL, SourceInitialCluster: other.URL} {
		f := NewFollower(Config{DiscoveryURL: fake.NewRegistry(t, "1", "m="+registered).TokenURL()})
		f.SetOwnMember([]string{own.URL}, nil, nil)
		if list, err := ask(t, f.Refresh); list.ClusterID != clusterA || f.Source() != want {
			t.Errorf("got cluster %s through %q, %v, want %s", list.ClusterID, f.Source(), err, want)
		}
	}
}
