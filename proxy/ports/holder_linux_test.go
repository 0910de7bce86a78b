package ports

import (
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"slices"
	"testing"

	"etcdops/scripts/testkit/needs"
	"etcdops/scripts/testkit/wait"
)

func TestOverlap(t *testing.T) {
	for _, c := range []struct {
		member, proxy string
		want          bool
	}{
		{"127.0.0.1:2379", "localhost:2379", true},
		{"127.0.0.1:2379", "[::ffff:127.0.0.1]:2379", true},
		{"127.0.0.1:2379", ":2379", true},
		{"[::1]:2379", "0.0.0.0:2379", true},
		{"[::1]:2379", "[::1]:2379", true},
		{"[::]:2379", "localhost:2379", true},
		{"[::]:2379", "localhost:23790", false},
		{"[::1]:2379", "127.0.0.1:2379", false},
		{"10.0.0.1:2379", "localhost:2379", false},
	} {
		wanted, err := Resolve(t.Context(), c.proxy)
		if got := Overlap(netip.MustParseAddrPort(c.member), wanted); err != nil || got != c.want {
			t.Errorf("%s and %s: got %t, %v", c.member, c.proxy, got, err)
		}
	}
}

func TestKernelListsListeners(t *testing.T) {
	for _, address := range []string{"127.0.0.1:0", "[::1]:0", ":0"} {
		t.Run(address, func(t *testing.T) {
			if address == "[::1]:0" {
				needs.IPv6(t)
			}
			l, err := net.Listen("tcp", address)
			if err != nil {
				t.Fatal(err)
			}
			defer l.Close()
			all := tcpListeners()
			i := slices.IndexFunc(all, func(found tcpListener) bool { return found.address.String() == l.Addr().String() })
			if i < 0 || int(all[i].uid) != os.Geteuid() || socketsOfProcess(all[i].inode) == nil {
				t.Errorf("%s has index %d in %v", l.Addr(), i, all)
			}
		})
	}
}

func TestHolderOf(t *testing.T) {
	at := netip.MustParseAddrPort
	all := []tcpListener{
		{address: at("127.0.0.1:2379"), inode: 1, cgroup: 7},
		{address: at("127.0.0.2:2379"), inode: 2, cgroup: 7},
		{address: at("127.0.0.2:2380"), inode: 3, cgroup: 7},
		{address: at("127.0.0.3:2380"), inode: 4, cgroup: 8},
		{address: at("127.0.0.4:2380"), inode: 5, cgroup: 7, uid: 100},
	}
	if got := holderOf(all[0], all, nil).others; !slices.Equal(got, []netip.AddrPort{all[2].address}) {
		t.Errorf("a hidden process has %v", got)
	}
	if got := holderOf(all[0], all, map[uint32]bool{1: true}).others; got != nil {
		t.Errorf("a process with one socket has %v", got)
	}
}

func TestIsMember(t *testing.T) {
	t.Parallel()
	serve := func(handler http.HandlerFunc) netip.AddrPort {
		server := httptest.NewServer(handler)
		t.Cleanup(server.Close)
		return netip.MustParseAddrPort(server.Listener.Addr().String())
	}
	healthy := serve(func(http.ResponseWriter, *http.Request) {})
	peer := serve(func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("X-Etcd-Cluster-ID", "1") })
	silent := serve(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
	unrelated := serve(http.NotFound)
	for name, c := range map[string]struct {
		port, other   netip.AddrPort
		isKnown, want bool
	}{
		"a member with an unusual peer port": {healthy, peer, false, true},
		"a member that is starting":          {silent, silent, true, true},
		"a proxy with metrics":               {healthy, unrelated, false, false},
		"a proxy with metrics at 2380":       {healthy, unrelated, true, false},
		"a web server in a member's group":   {unrelated, peer, true, false},
	} {
		var peerPorts []uint16
		if c.isKnown {
			peerPorts = []uint16{c.other.Port()}
		}
		h := holder{address: c.port, others: []netip.AddrPort{c.other}}
		wait.Until(t, name+" is recognized", func() bool { return h.isMember(t.Context(), peerPorts) == c.want })
	}
}
