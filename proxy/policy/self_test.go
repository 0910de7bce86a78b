package policy

import (
	"context"
	"net"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func tcpAddr(s string) net.Addr { return net.TCPAddrFromAddrPort(netip.MustParseAddrPort(s)) }

func unixAddr(s string) net.Addr { return &net.UnixAddr{Name: s, Net: "unix"} }

var interfaces = []net.Addr{
	&net.IPNet{IP: net.IPv4(10, 0, 0, 1), Mask: net.CIDRMask(24, 32)},
	&net.IPNet{IP: net.ParseIP("fd00::1"), Mask: net.CIDRMask(64, 128)},
	&net.IPNet{IP: net.ParseIP("fe80::1"), Mask: net.CIDRMask(64, 128)},
}

// lookup is a fake name server. Like a real one, it ignores case and a final dot.
func lookup(host string) []netip.Addr {
	switch strings.TrimSuffix(strings.ToLower(host), ".") {
	case "localhost":
		return []netip.Addr{netip.MustParseAddr("::1"), netip.MustParseAddr("::ffff:127.0.0.1")}
	case "me.example":
		return []netip.Addr{netip.MustParseAddr("10.0.0.1")}
	case "both.example":
		return []netip.Addr{netip.MustParseAddr("10.0.0.9"), netip.MustParseAddr("10.0.0.1")}
	case "any.example":
		return []netip.Addr{netip.IPv6Unspecified()}
	case "link.example":
		return []netip.Addr{netip.MustParseAddr("fe80::1%eth0")}
	case "other.example":
		return []netip.Addr{netip.MustParseAddr("10.0.0.9")}
	}
	return nil
}

// fakeMachine replaces this machine's addresses and its name server until the test ends.
func fakeMachine(t *testing.T) {
	realLookup, realAddrs := lookupNetIP, interfaceAddrs
	t.Cleanup(func() { lookupNetIP, interfaceAddrs = realLookup, realAddrs })
	interfaceAddrs = func() ([]net.Addr, error) { return interfaces, nil }
	lookupNetIP = func(r *net.Resolver, ctx context.Context, network, host string) ([]netip.Addr, error) {
		if _, err := netip.ParseAddr(host); err == nil {
			return realLookup(r, ctx, network, host) // it only parses the address
		}
		return lookup(host), nil
	}
}

func TestSelf(t *testing.T) {
	fakeMachine(t)
	for name, c := range map[string]struct {
		listener net.Addr
		url      string
		want     bool
	}{
		"same address":              {tcpAddr("10.0.0.1:2379"), "http://10.0.0.1:2379", true},
		"another port":              {tcpAddr("10.0.0.1:2379"), "http://10.0.0.1:2380", false},
		"another host":              {tcpAddr("10.0.0.1:2379"), "http://10.0.0.9:2379", false},
		"another loopback address":  {tcpAddr("127.0.0.1:2379"), "http://127.0.0.2:2379", false},
		"not the bound address":     {tcpAddr("127.0.0.1:2379"), "http://10.0.0.1:2379", false},
		"all addresses, own":        {tcpAddr("0.0.0.0:2379"), "http://10.0.0.1:2379", true},
		"all addresses, own IPv6":   {tcpAddr("[::]:2379"), "http://[fd00::1]:2379", true},
		"all addresses, loopback":   {tcpAddr("[::]:2379"), "http://127.0.0.1:2379", true},
		"all addresses, 127/8":      {tcpAddr("0.0.0.0:2379"), "http://127.9.9.9:2379", true},
		"all addresses, ::1":        {tcpAddr("0.0.0.0:2379"), "http://[::1]:2379", true},
		"all addresses, other host": {tcpAddr("0.0.0.0:2379"), "http://10.0.0.9:2379", false},
		"unspecified":               {tcpAddr("127.0.0.1:2379"), "http://0.0.0.0:2379", true},
		"unspecified, IPv6":         {tcpAddr("10.0.0.1:2379"), "http://[::]:2379", true},
		"unspecified, on ::1":       {tcpAddr("[::1]:2379"), "http://0.0.0.0:2379", true},
		"unspecified, another port": {tcpAddr("[::1]:2379"), "http://0.0.0.0:2380", false},
		"both unspecified":          {tcpAddr("[::]:2379"), "http://0.0.0.0:2379", true},
		"::1":                       {tcpAddr("[::1]:2379"), "http://[::1]:2379", true},
		"::1 against 127.0.0.1":     {tcpAddr("127.0.0.1:2379"), "http://[::1]:2379", false},

		"mapped listener":       {tcpAddr("[::ffff:10.0.0.1]:2379"), "http://10.0.0.1:2379", true},
		"mapped URL":            {tcpAddr("10.0.0.1:2379"), "http://[::ffff:10.0.0.1]:2379", true},
		"mapped loopback":       {tcpAddr("[::]:2379"), "http://[::ffff:127.0.0.1]:2379", true},
		"mapped unspecified":    {tcpAddr("127.0.0.1:2379"), "http://[::ffff:0.0.0.0]:2379", true},
		"mapped, in hex":        {tcpAddr("10.0.0.1:2379"), "http://[::ffff:a00:1]:2379", true},
		"zone in both":          {tcpAddr("[fe80::1%eth0]:2379"), "http://[fe80::1%25eth0]:2379", true},
		"zone in the URL":       {tcpAddr("[::]:2379"), "http://[fe80::1%25eth0]:2379", true},
		"zone in the listener":  {tcpAddr("[fe80::1%eth0]:2379"), "http://[::]:2379", true},
		"zone by its number":    {tcpAddr("[fe80::1%eth0]:2379"), "http://[fe80::1%252]:2379", true},
		"zone, another address": {tcpAddr("[::]:2379"), "http://[fe80::9%25eth0]:2379", false},
		"name with a zone":      {tcpAddr("[::]:2379"), "http://link.example:2379", true},

		"localhost":                       {tcpAddr("127.0.0.1:2379"), "http://localhost:2379", true},
		"localhost, ::1":                  {tcpAddr("[::1]:2379"), "http://localhost:2379", true},
		"LOCALHOST":                       {tcpAddr("127.0.0.1:2379"), "HTTP://LOCALHOST:2379", true},
		"localhost with a dot":            {tcpAddr("127.0.0.1:2379"), "http://localhost.:2379", true},
		"another name of this host":       {tcpAddr("0.0.0.0:2379"), "https://me.example:2379", true},
		"the same, upper case and dot":    {tcpAddr("10.0.0.1:2379"), "https://Me.Example.:2379", true},
		"one address of a name":           {tcpAddr("10.0.0.1:2379"), "https://both.example:2379", true},
		"name of the unspecified address": {tcpAddr("10.0.0.1:2379"), "https://any.example:2379", true},
		"name of another host":            {tcpAddr("0.0.0.0:2379"), "https://other.example:2379", false},
		"unknown name":                    {tcpAddr("0.0.0.0:2379"), "https://no.example:2379", false},

		"no port, not ours": {tcpAddr("10.0.0.1:2379"), "http://10.0.0.1", false},
		"port with a zero":  {tcpAddr("10.0.0.1:2379"), "http://10.0.0.1:02379", true},
		"port too large":    {tcpAddr("10.0.0.1:2379"), "http://10.0.0.1:67915", false}, // 65536 more
		"no host":           {tcpAddr("10.0.0.1:2379"), "http://:2379", false},

		"unix":                   {unixAddr("/run/x"), "unix:///run/x", true},
		"another unix":           {unixAddr("/run/x"), "unix:///run/y", false},
		"unix with TLS":          {unixAddr("/run/x"), "unixs:///run/x", true},
		"unix in upper case":     {unixAddr("/run/x"), "unix:///RUN/X", false},
		"unix, not a clean path": {unixAddr("/run/x"), "unix:///run/../run/./x", true},
		"unix, host and port":    {unixAddr("localhost:2379"), "unix://localhost:2379", true},
		"unix against tcp":       {tcpAddr("127.0.0.1:2379"), "unix:///run/x", false},
		"tcp against unix":       {unixAddr("127.0.0.1:2379"), "http://127.0.0.1:2379", false},
	} {
		t.Run(name, func(t *testing.T) {
			s, u := Self{[]net.Addr{c.listener}}, parseURL(t, c.url)
			if got := s.Is(t.Context(), u); got != c.want {
				t.Errorf("%s on %s: %v", c.url, c.listener, got)
			}
		})
	}
}

func parseURL(t *testing.T, raw string) *url.URL {
	t.Helper()
	u, err := url.Parse(raw)
	if err != nil {
		t.Fatal(err)
	}
	return u
}

// A path is recognised as our own even if it is relative or contains a symbolic link.
func TestSelfUnixPaths(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	for _, path := range []string{"p.sock", "other.sock"} {
		l, err := net.Listen("unix", path)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = l.Close() })
	}
	if err := os.Mkdir("sub", 0o700); err != nil {
		t.Fatal(err)
	}
	for link, to := range map[string]string{"link": dir, "link.sock": "p.sock"} {
		if err := os.Symlink(to, link); err != nil {
			t.Fatal(err)
		}
	}
	abs := filepath.Join(dir, "p.sock")
	for name, c := range map[string]struct {
		listener, url string
		want          bool
	}{
		"relative and absolute":           {"p.sock", "unix://" + abs, true},
		"absolute and relative":           {abs, "unix://p.sock", true},
		"both relative":                   {"./p.sock", "unix://p.sock", true},
		"relative, not a clean path":      {abs, "unix://sub/../p.sock", true},
		"through a link to the directory": {abs, "unix://" + dir + "/link/p.sock", true},
		"through a link to the socket":    {abs, "unix://link.sock", true},
		"doesn't exist yet":               {"new.sock", "unix://" + dir + "/new.sock", true},
		"another socket":                  {abs, "unix://other.sock", false},
		"another that doesn't exist":      {abs, "unix://sub/p.sock", false},
	} {
		t.Run(name, func(t *testing.T) {
			s := Self{Listeners: []net.Addr{unixAddr(c.listener)}}
			if got := s.Is(t.Context(), parseURL(t, c.url)); got != c.want {
				t.Errorf("%s on %s: %v", c.url, c.listener, got)
			}
		})
	}
}
