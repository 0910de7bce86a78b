package source

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"etcdops/discover/member"
	"etcdops/discover/prose"
	"etcdops/discover/remote"
	"etcdops/scripts/testkit/fake"
)

func TestMain(m *testing.M) {
	fake.OnlyLoopback()
	m.Run()
}

// readRegistry reads in a testing/synctest bubble, so a slow machine doesn't cause timeouts.
func readRegistry(t *testing.T, service Service) (registry *Registry, err error) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) { registry, err = service.Read(t.Context()) })
	return registry, err
}

func someRegistry(size int, members ...Registration) *Registry {
	r, err := newRegistry(strconv.Itoa(size), members)
	if err != nil {
		panic(err)
	}
	return r
}

func ids(members []Registration) []string {
	var all []string
	for _, m := range members {
		all = append(all, path.Base(m.ID))
	}
	return all
}

func TestURLRegistryCauses(t *testing.T) {
	var bomb bytes.Buffer
	packer := gzip.NewWriter(&bomb)
	_, _ = packer.Write(make([]byte, 2*remote.BodyLimit))
	_ = packer.Close()
	answer := func(status int, body string) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(status)
			_, _ = w.Write([]byte(body))
		}
	}
	for _, test := range []struct {
		name   string
		handle http.HandlerFunc // nil: a fake.Registry with this size and these values
		size   string
		values []string
		want   string // a part of the error; "" = none
		final  bool
	}{
		{"full", nil, "1", fake.Entries("http://a:2380"), "", false},
		{"token not found", nil, "", nil, "token not found", true},
		{"size missing", nil, "", fake.Entries("http://a:2380"), "size missing", true},
		{"size is a word", nil, "three", nil, `bad size "three"`, true},
		{"size is 0", nil, "0", nil, `bad size "0"`, true},
		{"size is negative", nil, "-3", nil, `bad size "-3"`, true},
		{"a web page", answer(200, "<html>hello</html>"), "", nil, "not a discovery service", true},
		{"other JSON", answer(200, `{"node":null}`), "", nil, "not a discovery service", true},
		{"wrong types", answer(200, `{"node":{"nodes":[{"createdIndex":"x"}]}}`), "", nil, "not a discovery service", true},
		{"etcd without the v2 API", answer(404, "404 page not found\n"), "", nil, "--discovery-token", true},
		{"forbidden", answer(403, "no"), "", nil, "not a discovery service: it responded with status 403", true},
		{"auth enabled", answer(401, `{"message":"Insufficient credentials"}`), "", nil, "it requires authentication", true},
		{"unavailable", answer(503, ""), "", nil, "responded with status 503", false},
		{"too many requests", answer(429, ""), "", nil, "responded with status 429", false},
		{"the token is a key with a value", answer(200, `{"node":{"value":"3"}}`), "", nil, "not a directory", true},
		{"huge", answer(200, `{"node":{"value":"`+strings.Repeat("x", remote.BodyLimit)+`"}}`), "", nil, "its response is larger than the limit of 4.0 MiB", true},
		{"huge header", func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("X", strings.Repeat("x", remote.HeaderLimit))
		}, "", nil, "headers exceeded 65536 bytes", false},
		{"a gzip bomb", func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Encoding", "gzip")
			_, _ = w.Write(bomb.Bytes())
		}, "", nil, "not a discovery service", true},
		{"incomplete", func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Length", "100")
			_, _ = w.Write([]byte("{"))
		}, "", nil, "connection closed", false},
		{"connection closed", func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }, "", nil, "connection closed", false},
		{"endless redirects", func(w http.ResponseWriter, r *http.Request) {
			http.Redirect(w, r, r.URL.Path+"x", http.StatusTemporaryRedirect)
		}, "", nil, "redirects more than 5 times", true},
	} {
		t.Run(test.name, func(t *testing.T) {
			var token string
			if test.handle == nil {
				token = fake.NewRegistry(t, test.size, test.values...).TokenURL()
			} else {
				server := httptest.NewServer(test.handle)
				t.Cleanup(server.Close)
				token = server.URL + fake.TokenPath
			}
			registry, err := readRegistry(t, Service{URL: token})
			if test.want == "" {
				if err != nil || registry.Size != 1 || len(registry.Members) != 1 {
					t.Errorf("got %+v, %v", registry, err)
				}
				return
			}
			var final *RegistryError
			if err == nil || !strings.Contains(err.Error(), test.want) || errors.As(err, &final) != test.final || strings.Contains(err.Error(), "\n") {
				t.Errorf("got %v, want %q, final %v", err, test.want, test.final)
			}
		})
	}
}

func TestUnreachableURLRegistry(t *testing.T) {
	fake.NewDNS(t).Use(t)
	secure := httptest.NewTLSServer(http.NotFoundHandler())
	defer secure.Close()
	plain := fake.NewRegistry(t, "1", fake.Entries("http://a:2380")...)
	for name, test := range map[string]struct {
		service Service
		want    string
	}{
		"refused":               {Service{URL: fake.RefusingURL(t) + "/token"}, "connection refused"},
		"no such host":          {Service{URL: "http://nobody.invalid/token"}, "no such host nobody.invalid"},
		"unknown authority":     {Service{URL: secure.URL + "/token"}, "certificate signed by unknown authority"},
		"https on a plain port": {Service{URL: strings.Replace(plain.TokenURL(), "http:", "https:", 1)}, "does not speak TLS"},
		"proxy down": {
			Service{URL: plain.TokenURL(), Proxy: strings.TrimPrefix(fake.RefusingURL(t), "http://")},
			"through the discovery proxy: connection refused",
		},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := readRegistry(t, test.service)
			var final *RegistryError
			if err == nil || !strings.Contains(err.Error(), test.want) || errors.As(err, &final) {
				t.Errorf("got %v, want %q", err, test.want)
			}
		})
	}
}

func TestURLRegistryThatHangs(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }))
	defer server.Close()
	defer func(before time.Duration) { Timeout = before }(Timeout)
	Timeout = 50 * time.Millisecond
	_, err := Service{URL: server.URL + "/token"}.Read(t.Context())
	if err == nil || !strings.Contains(err.Error(), "no response in time") {
		t.Errorf("got %v", err)
	}
}

func TestURLRegistryFollowsRedirects(t *testing.T) {
	registry := fake.NewRegistry(t, "2", fake.Entries("http://a:2380", "http://b:2380")...)
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		http.Redirect(w, r, registry.URL+"/v2/keys/_etcd/registry"+r.URL.RequestURI(), http.StatusTemporaryRedirect)
	}))
	defer front.Close()
	got, err := readRegistry(t, Service{URL: front.URL + "/token"})
	if err != nil || len(got.Members) != 2 {
		t.Errorf("got %+v, %v", got, err)
	}

	secure := httptest.NewTLSServer(http.RedirectHandler(registry.TokenURL(), http.StatusTemporaryRedirect))
	defer secure.Close()
	_, err = readRegistry(t, Service{URL: secure.URL + "/token", TLS: fake.Trusting(secure)})
	if err == nil || !strings.Contains(err.Error(), "redirects from https to http") {
		t.Errorf("redirect to http: got %v", err)
	}
}

func TestURLRegistryUsesDiscoveryProxy(t *testing.T) {
	registry := fake.NewRegistry(t, "1", fake.Entries("http://a:2380")...)
	var asked []string
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		asked = append(asked, r.URL.String())
		registry.ServeHTTP(w, r)
	}))
	defer proxy.Close()
	t.Setenv("HTTP_PROXY", fake.RefusingURL(t)) // must be ignored
	_, err := readRegistry(t, Service{
		URL: "http://registry.example" + fake.TokenPath, Proxy: strings.TrimPrefix(proxy.URL, "http://"),
	})
	if err != nil || len(asked) != 2 || !strings.HasPrefix(asked[0], "http://registry.example/v2/keys/") {
		t.Errorf("got %v, asked %q", err, asked)
	}
}

func TestRegistryOrder(t *testing.T) {
	node := func(created uint64, value string) Registration {
		return newRegistration(fmt.Sprint(created), value, created)
	}
	for _, test := range []struct {
		name     string
		size     int
		members  []Registration
		full     bool
		inside   []string // ids
		peerURLs []string
	}{
		{"none", 2, nil, false, nil, nil},
		{"not full yet", 2, []Registration{node(7, "a=http://a:1")}, false, []string{"7"}, []string{"http://a:1"}},
		{
			"more entries than the size", 2,
			[]Registration{node(9, "c=http://c:1"), node(7, "b=http://b:1"), node(3, "a=http://a:1,a=http://a:2")},
			true,
			[]string{"3", "7"},
			[]string{"http://a:1", "http://a:2", "http://b:1"},
		},
		{
			"an invalid entry counts, but isn't asked", 2,
			[]Registration{node(1, "nonsense"), node(2, "b=http://b:1"), node(3, "c=http://c:1")},
			true,
			[]string{"1", "2"},
			[]string{"http://b:1"},
		},
		{"only invalid entries", 1, []Registration{node(1, "a=ftp://a:1")}, true, []string{"1"}, nil},
	} {
		t.Run(test.name, func(t *testing.T) {
			r := someRegistry(test.size, test.members...)
			inside := slices.DeleteFunc(slices.Clone(r.Members), func(m Registration) bool { return !m.InCluster })
			peerURLs, err := r.PeerURLs()
			if r.Bootstrapped() != test.full || !slices.Equal(ids(inside), test.inside) || !slices.Equal(peerURLs, test.peerURLs) {
				t.Errorf("bootstrapped %v, in the cluster %v, peers %v, %v", r.Bootstrapped(), ids(inside), peerURLs, err)
			}
			if (err == nil) != (len(test.peerURLs) > 0) {
				t.Errorf("error %v", err)
			}
		})
	}
}

func TestRegistryTaken(t *testing.T) {
	full := someRegistry(2,
		newRegistration("1", "a=http://a:1,a=http://a:2", 1), newRegistration("2", "b=http://b:1", 2), newRegistration("3", "c=http://c:1", 3),
	)
	for _, test := range []struct {
		name     string
		peerURLs []string
		want     bool
	}{
		{"a registered member", []string{"http://b:1"}, false},
		{"another order, with a duplicate", []string{"http://a:2", "http://a:1", "http://a:2"}, false},
		{"only some of its peer URLs", []string{"http://a:1"}, true},
		{"registered too late", []string{"http://c:1"}, true},
		{"not registered", []string{"http://d:1"}, true},
	} {
		if got := full.Taken(test.peerURLs); got != test.want {
			t.Errorf("%s: got %v", test.name, got)
		}
	}
	if someRegistry(3, full.Members[:1]...).Taken([]string{"http://d:1"}) {
		t.Error("a registry that isn't full is taken")
	}
}

func TestParseDiscoveryURL(t *testing.T) {
	for raw, want := range map[string]string{
		"https://discovery.example.org/3e86b59982e49066c5d813af1c2e2579cbf573de": "https://discovery.example.org/3e86b59982e49066c5d813af1c2e2579cbf573de",
		"http://a:2379/v2/keys/_etcd/registry/T/":                                "http://a:2379/v2/keys/_etcd/registry/T",
		"http://a:2379//v2/keys/T":                                               "http://a:2379/v2/keys/T",
		"http://[::1]:2379/T":                                                    "http://[::1]:2379/T",
		"":                                                                       "",
		"discovery.example.org/T":                                                "",
		"ftp://a/T":                                                              "",
		"https://discovery.example.org":                                          "",
		"https://discovery.example.org/":                                         "",
		"http://a//.":                                                            "",
		"http://a/x/..":                                                          "",
		"http://a/T?":                                                            "http://a/T",
		"http:///T":                                                              "",
		"http://a/T?size=3":                                                      "",
	} {
		got, err := ParseDiscoveryURL(raw)
		var bad *prose.Problem
		switch {
		case want == "" && (!errors.As(err, &bad) || bad.Hint == ""):
			t.Errorf("%q: got %v, %v", raw, got, err)
		case want != "" && (err != nil || got.String() != want):
			t.Errorf("%q: got %v, %v", raw, got, err)
		}
	}
}

func FuzzRegistryAnswer(f *testing.F) {
	f.Add(200, []byte(`{"action":"get","node":{"key":"/t","dir":true,"nodes":[{"key":"/t/a","value":"m=http://a:2380","createdIndex":3}]}}`), []byte("3"))
	f.Add(404, []byte(`{"errorCode":100,"cause":"/t"}`), []byte("0"))
	f.Add(200, []byte(`{"node":{"nodes":[{"createdIndex":18446744073709551616}]}}`), []byte("99999999999999999999"))
	f.Fuzz(func(t *testing.T, status int, body, value []byte) {
		answer, err := readAnswer(status, body)
		if (answer == nil) == (err == nil) {
			t.Fatalf("got %v and %v", answer, err)
		}
		if err != nil {
			return
		}
		var members []Registration
		for _, node := range answer.Nodes {
			members = append(members, newRegistration(node.Key, node.Value+string(value), node.CreatedIndex))
		}
		r := someRegistry(1+len(members)/2, members...)
		peerURLs, _ := r.PeerURLs()
		for _, peerURL := range peerURLs {
			if again, err := member.ParsePeerURL(peerURL); err != nil || again != peerURL {
				t.Fatalf("%q: %q, %v", peerURL, again, err)
			}
		}
		if _, err := json.Marshal(r); err != nil {
			t.Fatal(err)
		}
		r.Taken(peerURLs)
	})
}
