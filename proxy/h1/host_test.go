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
