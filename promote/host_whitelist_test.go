package promote

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestHostWhitelist(t *testing.T) {
	const local, own = "http://localhost:2379", "localhost,m4,peer.example,"
	for _, test := range []struct {
		proxy, more, flags string
		isStored           bool
		want               string
	}{
		{proxy: local, more: "https://10.0.0.4:2379", want: own},
		{proxy: "http://127.0.0.4:2379", want: "localhost,127.0.0.4,m4,peer.example,"},
		{proxy: local, flags: "--cors=http://etcd.example.org:2379,*", want: own + "etcd.example.org,"},
		{proxy: local, flags: "--host-whitelist=*", want: "*"},
		{proxy: local, isStored: true},
		{proxy: local, more: "http://10.0.0.4:2379"},
		{proxy: local, flags: "--listen-client-http-urls=http://0.0.0.0:4001"},
		{proxy: local + ",unix:///run/etcd.sock"},
		{proxy: local + ",unixs:///run/etcd.sock"},
		{proxy: "https://localhost:2379"},
	} {
		p := &Promoter{ClientURLs: splitList(test.proxy)}
		plan := &Plan{MoreClientURLs: splitList(test.more), Request: Request{
			PeerURLs: []string{"https://peer.example:2380"}, AdvertiseClientURLs: []string{"https://m4:2379"}, EtcdFlags: strings.Fields(test.flags),
		}}
		if !test.isStored {
			plan.LoopbackNames = []string{"localhost"}
		}
		got := variable(p.Variables(new(p.restrict(*plan, nil)), ""), "ETCD_HOST_WHITELIST")
		if isOurs := test.want != "" && test.want != "*"; p.ChecksHost(plan) != isOurs || (got == "") != (test.want == "") {
			t.Errorf("%+v: at a start, %q", test, got)
		}
		if got := p.MemberSettings(plan)[hostWhitelistFlag]; got != test.want {
			t.Errorf("%+v: %q", test, got)
		}
	}
}

func TestLoopbackNames(t *testing.T) {
	file := filepath.Join(t.TempDir(), "hosts")
	hosts := "# 127.0.0.1 old\n\n127.0.0.1\tlocalhost etcd.local # not.this\r\n10.0.0.4 m4\n127.0.1.1 Node2\n::1 ip6-localhost\n0.0.0.0 blocked.example\n"
	for n := range 2 * maxLoopbackNames {
		hosts += fmt.Sprintf("127.0.0.1 %d.example\n", n+1)
	}
	if err := os.WriteFile(file, []byte(hosts), 0o600); err != nil {
		t.Fatal(err)
	}
	want := strings.Fields("localhost 127.0.0.1 ::1 0.0.0.0 etcd.local 127.0.1.1 Node2 node2 ip6-localhost 1.example")
	if got := loopbackNames(file); len(got) != maxLoopbackNames || !slices.Equal(got[:len(want)], want) {
		t.Errorf("got %q", got)
	}
}
