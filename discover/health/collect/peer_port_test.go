package collect

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"

	"etcdops/discover/health"
	"etcdops/discover/member"
	"etcdops/scripts/testkit/fake"
)

func TestPeerPortIsEvidence(t *testing.T) {
	serve := func(start func(http.Handler) *httptest.Server, clusterID, list string) string {
		s := start(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("X-Etcd-Cluster-Id", clusterID)
			fmt.Fprint(w, list)
		}))
		t.Cleanup(s.Close)
		address := s.Listener.Addr().String()
		fake.DialPipes(t, map[string]func(context.Context) (net.Conn, error){address: func(context.Context) (net.Conn, error) {
			return new(net.Dialer).DialContext(t.Context(), "tcp", address) // without the deadline, which would pass in real time
		}})
		return s.URL
	}
	type evidence struct {
		runs, noTLS, served bool
		other               member.ClusterID
	}
	ours := serve(httptest.NewServer, "a", "[]")
	for name, test := range map[string]struct {
		url  string
		want evidence
	}{
		"ours":                  {ours, evidence{runs: true}},
		"without TLS":           {strings.Replace(ours, "http", "https", 1), evidence{runs: true, noTLS: true}},
		"only a certificate":    {serve(httptest.NewTLSServer, "b", "[]"), evidence{runs: true}},
		"another program":       {serve(httptest.NewServer, "", "hello"), evidence{}},
		"another cluster":       {serve(httptest.NewServer, "b", `[null, {"clientURLs": ["http://a:1"]}]`), evidence{other: 0xb, served: true}},
		"one that never served": {serve(httptest.NewServer, "b", `[{"name": "m1"}]`), evidence{other: 0xb}},
	} {
		var m health.Row
		synctest.Test(t, func(t *testing.T) { // its clock stands still while a real socket is waited for
			m = new(Inspector).Inspect(t.Context(), []member.Member{{ClusterID: 0xa, ID: 1, PeerURLs: []string{test.url}}})[0]
		})
		if got := (evidence{m.Runs(), m.PeerNoTLS, m.OtherClusterServed, m.OtherClusterID}); got != test.want {
			t.Errorf("%s: got %+v, want %+v", name, got, test.want)
		}
	}
}
