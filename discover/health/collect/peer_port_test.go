package collect

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"etcdops/discover/member"
	"etcdops/scripts/testkit/fake"
	"etcdops/scripts/testkit/testnet"
)

func TestPeerPortIsEvidence(t *testing.T) { testnet.Simulate(t, testPeerPortIsEvidence) }

func testPeerPortIsEvidence(t *testing.T) {
	serve := func(start func(*httptest.Server), clusterID, list string) string {
		s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("X-Etcd-Cluster-Id", clusterID)
			fmt.Fprint(w, list)
		}))
		_ = s.Listener.Close()
		s.Listener = testnet.Listen(t)
		start(s)
		t.Cleanup(s.Close)
		address := s.Listener.Addr().String()
		fake.DialPipes(t, map[string]func(context.Context) (net.Conn, error){
			address: func(ctx context.Context) (net.Conn, error) { return testnet.Dialer(t)(ctx, address) },
		})
		return s.URL
	}
	plain, secure := (*httptest.Server).Start, (*httptest.Server).StartTLS
	type evidence struct {
		runs, noTLS, served bool
		other               member.ClusterID
	}
	ours := serve(plain, "a", "[]")
	for name, test := range map[string]struct {
		url  string
		want evidence
	}{
		"ours":                  {ours, evidence{runs: true}},
		"without TLS":           {strings.Replace(ours, "http", "https", 1), evidence{runs: true, noTLS: true}},
		"only a certificate":    {serve(secure, "b", "[]"), evidence{runs: true}},
		"another program":       {serve(plain, "", "hello"), evidence{}},
		"another cluster":       {serve(plain, "b", `[null, {"clientURLs": ["http://a:1"]}]`), evidence{other: 0xb, served: true}},
		"one that never served": {serve(plain, "b", `[{"name": "m1"}]`), evidence{other: 0xb}},
	} {
		m := new(Inspector).Inspect(t.Context(), []member.Member{{ClusterID: 0xa, ID: 1, PeerURLs: []string{test.url}}})[0]
		if got := (evidence{m.Runs(), m.PeerNoTLS, m.OtherClusterServed, m.OtherClusterID}); got != test.want {
			t.Errorf("%s: got %+v, want %+v", name, got, test.want)
		}
	}
}
