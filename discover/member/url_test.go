package member

import (
	"errors"
	"net"
	"testing"
)

func TestParseURL(t *testing.T) {
	for raw, want := range map[string]struct {
		network, address string
		secure           bool
	}{
		"http://a:2379":         {"tcp", "a:2379", false},
		"https://a:2379/path":   {"tcp", "a:2379", true},
		"http://[::1]:2379":     {"tcp", "[::1]:2379", false},
		"unix:///run/etcd.sock": {"unix", "/run/etcd.sock", false},
		"unix://localhost:2379": {"unix", "localhost:2379", false},
		"unixs:///run/s":        {"unix", "/run/s", true},
		"http://a":              {},
		"a:2379":                {},
		"10.0.0.1:2379":         {},
		"ftp://a:1":             {},
		"http://:2379":          {},
		"http://a:0":            {},
		"http://a:99999":        {},
		"http://%zz:1":          {},
		"unix://":               {},
		"":                      {},
	} {
		u, err := ParseURL(raw)
		if (err != nil) != (want.network == "") {
			t.Errorf("%q: %v", raw, err)
		}
		if err != nil {
			continue
		}
		if network, address := Address(u); network != want.network || address != want.address || IsSecure(u) != want.secure {
			t.Errorf("%q has the address %s %s, secure %v", raw, network, address, IsSecure(u))
		}
	}
}

func TestURLHint(t *testing.T) {
	const (
		restart = "m1 needs its own address in --advertise-client-urls, such as "
		here    = "that URL points to this machine, not to m1: " + restart
	)
	refused, unknown := errors.New("connection refused"), &net.DNSError{IsNotFound: true}
	for _, test := range []struct {
		client, peer string
		err          error
		want         string
	}{
		{"http://localhost:2379", "http://192.0.2.1:2380", refused, here + "http://192.0.2.1:2379"},
		{"https://127.0.0.1:4001", "https://m1.test:2380", refused, here + "https://m1.test:4001"},
		{"http://0.0.0.0:2379", "http://[2001:db8::1]:2380", refused, here + "http://[2001:db8::1]:2379"},
		{"http://[::]:2379", "http://192.0.2.1:2380", refused, here + "http://192.0.2.1:2379"},
		{"unix:///run/etcd.sock", "http://192.0.2.1:2380", refused, here + "http://192.0.2.1:2379"},
		{"http://m1.local:2379", "http://192.0.2.1:2380", unknown, "add that name to DNS; otherwise, " + restart + "http://192.0.2.1:2379"},
		{"http://m1.local:2379", "http://localhost:2380", unknown, "add that name to DNS; otherwise, " + restart + "http://HOST:2379"},
		{"http://m1.local:2379", "http://M1.local:2380", unknown, ""}, // the proposal would be the URL that has failed
		{"http://m1.local:2379", "http://192.0.2.1:2380", refused, ""},
		{"http://192.0.2.1:2379", "http://192.0.2.1:2380", refused, ""},
		{"http://localhost:2379", "http://localhost:2380", refused, ""}, // the member runs on this machine
	} {
		m := Member{Name: "m1", PeerURLs: []string{test.peer}, ClientURLs: []string{test.client}}
		if got := m.URLHint(test.client, test.err); got != test.want {
			t.Errorf("%s, %v:\n%q, want\n%q", test.client, test.err, got, test.want)
		}
	}
}
