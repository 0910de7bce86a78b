package director

import (
	"testing"

	"etcdops/discover/member"
)

func TestHostHeader(t *testing.T) {
	for url, want := range map[string]string{
		"http://m1.example:2379":        "m1.example:2379",
		"https://m1.example:443/path":   "m1.example:443",
		"http://[::1]:2379":             "[::1]:2379",
		"http://[fe80::1%25eth0]:2379":  "[fe80::1]:2379",
		"unix:///run/etcd/client.sock":  "localhost",
		"unixs://m1.example:2379/other": "localhost",
	} {
		e, err := new(Director).newEndpoint(member.Member{ServerName: "example"}, url, nil) // as after SRV discovery
		if err != nil {
			t.Fatal(err)
		}
		if got := e.HostHeader(); got != want {
			t.Errorf("%s: got %q, want %q", url, got, want)
		}
	}
}

// An http member gets every name that somebody else could have pointed at the proxy.
func TestHostFor(t *testing.T) {
	plain, _ := parseEndpoint("http://m1:2379")
	secure, _ := parseEndpoint("https://m1:2379")
	for host, isKept := range map[string]bool{
		"": false, "localhost": false, "LocalHost:2379": false, "127.0.0.1": false, "10.0.0.1:2379": false, "10.0.0.1:": false,
		"[::1]": false, "[2001:db8::1]:2379": false, "[::ffff:10.0.0.1]:1": false,
		"proxy": true, "proxy.example:2379": true, "localhost.example": true, "a.localhost": true, "localhost.": true,
		"localhoſt": true, "127.0.0.1.example:2379": true, "1.example.1": true,
	} {
		want := "m1:2379"
		if got := secure.HostFor(host); got != want {
			t.Errorf("%q: an https member gets %q", host, got)
		}
		if isKept {
			want = host
		}
		if got := plain.HostFor(host); got != want {
			t.Errorf("%q: an http member gets %q", host, got)
		}
		if allocs := testing.AllocsPerRun(10, func() { plain.HostFor(host) }); allocs > 0 {
			t.Errorf("%q: %v allocations", host, allocs)
		}
	}
	for _, host := range []string{"1.2.3", "1.2.3.256", "1.2.3.4.", "2130706433", "[example]", ":2379"} {
		if got := plain.HostFor(host); got != host {
			t.Errorf("%q is no address, but an http member gets %q", host, got)
		}
	}
}
