package discover

import (
	"context"
	"crypto/tls"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"etcdops/discover/choice"
	"etcdops/discover/member"
	"etcdops/discover/prose"
	"etcdops/discover/remote"
	"etcdops/scripts/testkit/fake"
)

func resolvePeers(t *testing.T, config Config, peerURLs ...string) (*Resolution, error) {
	t.Helper()
	config.InitialCluster = cluster(peerURLs...)
	return resolve(t, config)
}

func TestPeerAnswers(t *testing.T) {
	const one = `[{"id":18446744073709551615,"peerURLs":["http://a:2380"],"name":"a","clientURLs":["http://a:2379"]}]`
	for _, test := range []struct {
		name   string
		status int
		id     string
		body   string
		reason string // "" = the answer is good
	}{
		{"good, an ID over 2^53", 200, "cdf818194e3a8c32", one, ""},
		{"good, short cluster ID, unknown fields", 200, "a1", `[{"id":1,"name":"a","new":{}}]`, ""},
		{"no cluster ID", 200, "", one, "not the peer port"},
		{"bad cluster ID", 200, "wxyz", one, "bad X-Etcd-Cluster-Id"},
		{"cluster ID 0", 200, "0", one, "not in a cluster yet"},
		{"not found", 404, "a1", one, "status 404: is this a client port"},
		{"server error", 500, "a1", one, "status 500"},
		{"a gzip bomb, which is not decompressed", 200, "a1", "\x1f\x8b\b" + strings.Repeat("\x00", 100), "not a list of members"},
		{"redirect", 307, "a1", one, "redirects from peers are not followed"},
		{"TLS port", 400, "", "Client sent an HTTP request to an HTTPS server.\n", "it speaks TLS"},
		{"empty list", 200, "a1", `[]`, "not a list of members"},
		{"null", 200, "a1", `null`, "not a list of members"},
		{"an object", 200, "a1", `{"members":[]}`, "not a list of members"},
		{"empty body", 200, "a1", ``, "not a list of members"},
		{"incomplete", 200, "a1", one[:40], "not a list of members"},
		{"ID is a string", 200, "a1", `[{"id":"1"}]`, "not a list of members"},
		{"ID too large", 200, "a1", `[{"id":18446744073709551616}]`, "not a list of members"},
		{"wrong type", 200, "a1", `[{"id":1,"clientURLs":"http://a:2379"}]`, "not a list of members"},
		{"huge", 200, "a1", "[" + strings.Repeat(" ", remote.BodyLimit) + "]", "response is larger than the limit of 4.0 MiB"},
	} {
		t.Run(test.name, func(t *testing.T) {
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				w.Header().Set("Location", "http://"+r.Host+"/members")
				if test.id != "" {
					w.Header().Set("X-Etcd-Cluster-Id", test.id)
				}
				w.WriteHeader(test.status)
				_, _ = w.Write([]byte(test.body))
			}))
			defer server.Close()
			resolution, err := resolvePeers(t, Config{}, server.URL)
			peer := resolution.Peers[0]
			if test.reason == "" {
				if err != nil || peer.State != PeerAnswered || peer.Members != 1 {
					t.Errorf("got %+v, %v", peer, err)
				}
				return
			}
			if err == nil || peer.State != PeerFailed || !strings.Contains(peer.Reason.String(), test.reason) {
				t.Errorf("got %+v, want failed with %q", peer, test.reason)
			}
		})
	}
}

func TestIncompletePeerAnswer(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("X-Etcd-Cluster-Id", "a1")
		w.Header().Set("Content-Length", "100")
		_, _ = w.Write([]byte(`[]`))
	}))
	defer server.Close()
	resolution, _ := resolvePeers(t, Config{}, server.URL)
	if reason := resolution.Peers[0].Reason; reason != "response is incomplete" {
		t.Errorf("got %q", reason)
	}
}

func TestPeerThatClosesTheConnection(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		panic(http.ErrAbortHandler)
	}))
	defer server.Close()
	resolution, _ := resolvePeers(t, Config{}, server.URL)
	if reason := resolution.Peers[0].Reason; reason != "connection closed without a response: is its URL https?" {
		t.Errorf("got %q", reason)
	}
}

// securePeer returns a peer whose certificate is for example.com and 127.0.0.1, and a function that
// returns the configuration for its clients. They expect the certificate to be for serverName or, if
// that is empty, for the host.
func securePeer(t *testing.T) (server *httptest.Server, clientTLS func(serverName string) *tls.Config) {
	t.Helper()
	server = httptest.NewUnstartedServer(newPeer(t, clusterA))
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	t.Cleanup(server.Close)
	return server, func(serverName string) *tls.Config {
		conf := fake.Trusting(server)
		conf.ServerName = serverName
		return conf
	}
}

func TestPeerFailuresHaveACause(t *testing.T) {
	fake.DialSilence(t)
	plain := newPeer(t, clusterA)
	secure, trust := securePeer(t)
	for _, test := range []struct {
		name    string
		peerURL string
		tls     *tls.Config
		reason  string // "" = it answers
	}{
		{"refused", fake.RefusingURL(t), nil, "connection refused"},
		{"unknown authority", secure.URL, nil, "certificate signed by unknown authority"},
		{"trusted authority", secure.URL, trust(""), ""},
		{"other name", secure.URL, trust("etcd.test"), "not etcd.test"},
		{"https to a plain port", "https://" + hostOf(t, plain.URL), nil, "does not speak TLS"},
		{"http to a TLS port", "http://" + hostOf(t, secure.URL), nil, "it speaks TLS"},
		{"TLS to a silent port", "https://" + hostOf(t, fake.SilentURL), nil, "no TLS handshake in time"},
	} {
		t.Run(test.name, func(t *testing.T) {
			resolution, err := resolvePeers(t, Config{PeerTLS: test.tls, DialTimeout: 9 * time.Second}, test.peerURL)
			peer := resolution.Peers[0]
			if test.reason == "" {
				if err != nil {
					t.Errorf("got %+v, %v", peer, err)
				}
				return
			}
			if peer.State != PeerFailed || !strings.Contains(peer.Reason.String(), test.reason) {
				t.Errorf("got %+v, want %q", peer, test.reason)
			}
			if strings.Contains(err.Error(), "deadline exceeded") || strings.Contains(err.Error(), "\n") {
				t.Errorf("error %q", err)
			}
		})
	}
}

// A peer's certificate must be for the configured server name. If there is none, it must be for the
// SRV domain or, without that, for the host. ExplainPeer describes the errors.
func TestPeerServerName(t *testing.T) {
	secure, trust := securePeer(t)
	for _, test := range []struct {
		name, srv, operators string
		reason               string // "" = it answers
	}{
		{"host", "", "", ""},
		{"SRV domain", "srv.test", "", "certificate is valid for example.com"},
		{"configured name", "", "op.test", "certificate is valid for example.com"},
		{"configured name wins", "srv.test", "example.com", ""},
	} {
		t.Run(test.name, func(t *testing.T) {
			a := asker{config: Config{PeerTLS: trust(test.operators), DialTimeout: time.Minute}}
			list, _ := ask(t, func(ctx context.Context) (choice.Answer, error) {
				return a.askOne(ctx, choice.Target{URL: secure.URL, Access: choice.Access{ServerName: test.srv}}), nil
			})
			if (list.Err == nil) != (test.reason == "") || list.Err != nil && !strings.HasPrefix(remote.Cause(list.Err), test.reason) {
				t.Errorf("got %v, want %q", list.Err, test.reason)
			}
		})
	}
	said := Config{PeerTLS: trust("op.test"), ExplainPeer: func(err error) error { return remote.SettingError(remote.TLSCause(err) + ": see the flag") }}
	resolution, _ := resolvePeers(t, said, secure.URL)
	if reason := resolution.Peers[0].Reason; !strings.HasSuffix(reason.String(), "not op.test: see the flag") {
		t.Errorf("got %q", reason)
	}
}

func TestSilentPeerDelaysTheNextByHeadStart(t *testing.T) {
	fake.DialSilence(t)
	good := newPeer(t, clusterA)
	resolution, err := resolvePeers(t, Config{}, fake.SilentURL, good.URL, fake.RefusingURL(t))
	if err != nil {
		t.Fatal(err)
	}
	first, answered, after := resolution.Peers[0], resolution.Peers[1], resolution.Peers[2]
	if first.State != PeerFailed || first.Took != member.Milliseconds(headStart) || !strings.Contains(first.Reason.String(), "no response in time") {
		t.Errorf("first peer: %+v", first)
	}
	if answered.State != PeerAnswered || after.State != PeerNotAsked || after.Reason != prose.F("%s answered first", good.URL) {
		t.Errorf("other peers: %+v, %+v", answered, after)
	}
}

func TestFailedPeerDoesNotDelayTheNext(t *testing.T) {
	config := Config{InitialCluster: cluster(fake.RefusingURL(t), fake.RefusingURL(t), newPeer(t, clusterA).URL)}
	took, err := ask(t, func(ctx context.Context) (time.Duration, error) {
		start := time.Now()
		_, err := Resolve(ctx, config)
		return time.Since(start), err
	})
	if err != nil || took != 0 {
		t.Errorf("took %v, %v", took, err)
	}
}

func TestCancelledResolveAsksNobody(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	peer := newPeer(t, clusterA)
	resolution, err := Resolve(ctx, Config{InitialCluster: cluster(peer.URL)})
	if err == nil || peer.timesAsked() > 0 {
		t.Errorf("got %v, peer asked %d times", err, peer.timesAsked())
	}
	if got := sourceStates(resolution.Sources); got != "cluster file=not set initial-cluster=not used default=not used" {
		t.Errorf("got %s", got)
	}
}

func FuzzDecodeMembers(f *testing.F) {
	f.Add("cdf818194e3a8c32", []byte(`[{"id":18446744073709551615,"peerURLs":["http://a:2380"],"name":"a","clientURLs":["http://a:2379"]}]`))
	f.Add("a1", []byte(`[{"id":1,"peerURLs":["http://a:2380"],"isLearner":true}]`))
	f.Add("0", []byte(`[null,{}]`))
	f.Fuzz(func(t *testing.T, clusterID string, body []byte) {
		header := http.Header{"X-Etcd-Cluster-Id": {clusterID}}
		id, members, err := decodeMembers(header, body)
		if err != nil {
			_ = remote.Cause(err)
			return
		}
		if id == 0 || len(members) == 0 {
			t.Fatal("neither an error nor a member list")
		}
		for _, c := range clientURLs(members) {
			if _, err := member.ParseURL(c.URL); c.Used && err != nil {
				t.Fatalf("unusable %q is used: %v", c.URL, err)
			}
		}
		voters, others := member.AskableURLs(members, false)
		for _, peerURL := range append(voters, others...) {
			if _, err := member.ParsePeerURL(peerURL); err != nil {
				t.Fatalf("unusable %q would be asked: %v", peerURL, err)
			}
		}
	})
}
