package discover

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"etcdops/discover/member"
	"etcdops/discover/source"
	"etcdops/scripts/testkit/fake"
)

// ask calls a function such as Resolve in a testing/synctest bubble. The bubble's clock stops while
// a goroutine waits for the network, so a slow machine doesn't cause timeouts. If nothing
// answers at all (see fake.DialSilence), timeouts take no real time.
func ask[T any](t *testing.T, method func(context.Context) (T, error)) (answer T, err error) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) { answer, err = method(t.Context()) })
	return answer, err
}

const (
	clusterA = 0xcdf818194e3a8c32
	clusterB = 0x1111111111111111
)

// fakePeer answers GET /members like etcd, or as a test requires.
type fakePeer struct {
	*httptest.Server
	mu        sync.Mutex
	clusterID member.ClusterID
	members   []member.Member
	down      bool
	asked     int
}

func newPeer(t *testing.T, clusterID member.ClusterID, members ...member.Member) *fakePeer {
	t.Helper()
	p := &fakePeer{clusterID: clusterID, members: members}
	p.Server = httptest.NewServer(p)
	t.Cleanup(p.Close)
	if len(members) == 0 {
		p.members = []member.Member{voter(1, p.URL)}
	}
	return p
}

func (p *fakePeer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if r.URL.Path != "/members" || p.down {
		http.Error(w, "down", http.StatusServiceUnavailable)
		return
	}
	p.asked++
	w.Header().Set("X-Etcd-Cluster-Id", strconv.FormatUint(uint64(p.clusterID), 16))
	_, _ = w.Write(wireMembers(p.members))
}

func (p *fakePeer) set(change func(*fakePeer)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	change(p)
}

func (p *fakePeer) timesAsked() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.asked
}

// wireMembers returns the body of etcd's response to GET /members.
func wireMembers(members []member.Member) []byte {
	type wire struct {
		ID         uint64   `json:"id"`
		PeerURLs   []string `json:"peerURLs"`
		IsLearner  bool     `json:"isLearner,omitempty"`
		Name       string   `json:"name,omitempty"`
		ClientURLs []string `json:"clientURLs,omitempty"`
	}
	list := []wire{}
	for _, m := range members {
		list = append(list, wire{uint64(m.ID), m.PeerURLs, m.IsLearner, m.Name, m.ClientURLs})
	}
	body, err := json.Marshal(list)
	if err != nil {
		panic(err)
	}
	return body
}

func voter(id member.MemberID, peerURLs ...string) member.Member {
	return member.Member{
		ID: id, Name: fmt.Sprintf("m%d", id), PeerURLs: peerURLs,
		ClientURLs: []string{fmt.Sprintf("http://10.0.0.%d:2379", id)},
	}
}

func resolve(t *testing.T, config Config) (*Resolution, error) {
	t.Helper()
	return ask(t, func(ctx context.Context) (*Resolution, error) { return Resolve(ctx, config) })
}

func limitSources(t *testing.T, limit time.Duration) {
	t.Helper()
	old := source.Timeout
	source.Timeout = limit
	t.Cleanup(func() { source.Timeout = old })
}

func cluster(peerURLs ...string) string {
	var entries []string
	for n, peerURL := range peerURLs {
		entries = append(entries, fmt.Sprintf("m%d=%s", n, peerURL))
	}
	return strings.Join(entries, ",")
}

func hostOf(t *testing.T, rawURL string) string {
	t.Helper()
	u, err := url.Parse(rawURL)
	if err != nil {
		t.Fatal(err)
	}
	return u.Host
}

func TestMain(m *testing.M) {
	fake.OnlyLoopback()
	m.Run()
}
