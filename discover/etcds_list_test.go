package discover

import (
	"fmt"
	"net/http"
	"testing"

	"etcdops/discover/member"
	"etcdops/scripts/testkit/fake"
)

func TestEtcdsList(t *testing.T) {
	old, other := newPeer(t, clusterA), newPeer(t, clusterB)
	shared, unlisted := fake.RefusingURL(t), fake.RefusingURL(t)
	gone, broken := fake.NewRegistry(t, "").TokenURL(), fake.NewRegistry(t, "")
	broken.Change(func() { broken.Status = http.StatusNotFound })
	for name, test := range map[string]struct {
		config Config
		flags  string // of the file
		want   member.ClusterID
	}{
		"a shared peer":                  {config: Config{InitialCluster: cluster(unlisted, shared)}, want: clusterA},
		"a shared peer, strict":          {config: Config{InitialCluster: shared, Strict: true}, want: clusterA},
		"a shared peer in a registry":    {config: Config{DiscoveryURL: fake.NewRegistry(t, "1", "m="+shared).TokenURL()}, want: clusterA},
		"the source finds a cluster":     {config: Config{InitialCluster: cluster(shared, other.URL)}, want: clusterB},
		"a later source finds a cluster": {config: Config{DiscoveryURL: fake.NewRegistry(t, "1", "m="+shared).TokenURL(), InitialCluster: other.URL}, want: clusterB},
		"another cluster is pinned":      {config: Config{InitialCluster: shared, ClusterID: clusterB}},
		"no shared peer":                 {config: Config{InitialCluster: unlisted}},
		"our file for other flags":       {config: Config{InitialCluster: shared}, flags: "other"},
		"no token":                       {config: Config{DiscoveryURL: gone}, want: clusterA},
		"no token, and ETCD_ENDPOINTS":   {config: Config{DiscoveryURL: gone, LastEndpoints: []string{unlisted}}, want: clusterA},
		"no token, and both endpoints":   {config: Config{DiscoveryURL: gone, Endpoints: []string{unlisted}, LastEndpoints: []string{unlisted}}},
		"no token, and another source":   {config: Config{DiscoveryURL: gone, InitialCluster: unlisted}},
		"no token, and our file":         {config: Config{DiscoveryURL: gone}, flags: "other"},
		"no discovery service":           {config: Config{DiscoveryURL: unlisted + "/token"}},
		"another server's 404":           {config: Config{DiscoveryURL: broken.TokenURL()}},
		"a new cluster is forming":       {config: Config{DiscoveryURL: fake.NewRegistry(t, "3", "m="+shared).TokenURL(), BootstrapWait: -1}},
	} {
		t.Run(name, func(t *testing.T) {
			test.config.DataDir = t.TempDir()
			writeFile(t, test.config.DataDir, fmt.Sprintf(`{"PeerURLs":[%q,%q],"flags":%q}`, shared, old.URL, test.flags))
			r, err := resolve(t, test.config)
			if r.ClusterID != test.want {
				t.Errorf("got cluster %q, %v, want %q", r.ClusterID, err, test.want)
			}
			checkComplete(t, r)
		})
	}
}
