package h1

import "testing"

// An http member gets every name that somebody else could have pointed at the proxy.
func TestHostFor(t *testing.T) {
	plain := endpointAt("http://m1:2379")
	secure := endpointAt("https://m1:2379")
	for host, isKept := range map[string]bool{
		"": false, "localhost": false, "LocalHost:2379": false, "127.0.0.1": false, "10.0.0.1:2379": false, "10.0.0.1:": false,
		"[::1]": false, "[2001:db8::1]:2379": false, "[::ffff:10.0.0.1]:1": false,
		"proxy": true, "proxy.example:2379": true, "localhost.example": true, "a.localhost": true, "localhost.": true,
		"localhoſt": true, "127.0.0.1.example:2379": true, "1.example.1": true,
	} {
		want := "m1:2379"
		if got := hostFor(secure, &quirks{}, host); got != want {
			t.Errorf("%q: an https member gets %q", host, got)
		}
		if isKept {
			want = host
		}
		if got := hostFor(plain, &quirks{}, host); got != want {
			t.Errorf("%q: an http member gets %q", host, got)
		}
		if allocs := testing.AllocsPerRun(10, func() { hostFor(plain, &quirks{}, host) }); allocs > 0 {
			t.Errorf("%q: %v allocations", host, allocs)
		}
	}
	for _, host := range []string{"1.2.3", "1.2.3.256", "1.2.3.4.", "2130706433", "[example]", ":2379"} {
		if got := hostFor(plain, &quirks{}, host); got != host {
			t.Errorf("%q is no address, but an http member gets %q", host, got)
		}
	}
}

func TestAllowsOrigin(t *testing.T) {
	r := &Relay{CORS: []string{"https://dashboard.example"}, HostNames: []string{"etcd.example"}}
	for _, test := range []struct {
		origin, host string
		isTLS, want  bool
	}{
		{"https://dashboard.example", "localhost:2379", false, true},
		{"http://127.0.0.1:2379", "127.0.0.1:2379", false, true},
		{"http://[::1]:2379", "[::1]:2379", false, true},
		{"ws://LOCALHOST:2379/v3/watch", "localhost:2379", false, true},
		{"http://proxy:2379", "proxy:2379", false, true},
		{"http://etcd.example:2379", "etcd.example:2379", false, true},
		{"https://other.example:2379", "other.example:2379", true, true},

		{"http://other.example:2379", "other.example:2379", false, false}, // its name leads here
		{"https://other.example", "localhost:2379", true, false},
		{"http://localhost:8080", "localhost:2379", false, false},
		{"https://dashboard.example.org", "localhost:2379", false, false},
		{"null", "localhost:2379", false, false},
		{"null", "", false, false},
	} {
		if r.allowsOrigin(test.origin, test.host, test.isTLS) != test.want {
			t.Errorf("%+v", test)
		}
	}
}
