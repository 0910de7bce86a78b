package collect

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"etcdops/discover/member"
)

func TestPeerPortIsEvidence(t *testing.T) {
	serve := func(start func(http.Handler) *httptest.Server, clusterID, list string) string {
		s := start(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("X-Etcd-Cluster-Id", clusterID)
			fmt.Fprint(w, list)
		}))
		t.Cleanup(s.Close)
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
		m := new(Inspector).Inspect(t.Context(), []member.Member{{ClusterID: 0xa, ID: 1, PeerURLs: []string{test.url}}})[0]
		if got := (evidence{m.Runs(), m.PeerNoTLS, m.OtherClusterServed, m.OtherClusterID}); got != test.want {
			t.Errorf("%s: got %+v, want %+v", name, got, test.want)
		}
	}
}
