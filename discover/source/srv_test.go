package source

import (
	"cmp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"etcdops/discover/member"
	"etcdops/discover/remote"
	"etcdops/scripts/testkit/fake"
)

func srvStates(names []DNSName) string {
	var lines []string
	for _, name := range names {
		line := strings.TrimSuffix(name.Name, ".example.test") + "=" + name.State
		for _, record := range name.Records {
			line += " " + record.PeerURL
			if record.State == RecordSkipped && name.State == DNSFound {
				line += "!" + record.Reason
			}
		}
		lines = append(lines, line)
	}
	return strings.Join(lines, "\n")
}

func TestSRV(t *testing.T) {
	const (
		ssl   = "_etcd-server-ssl._tcp.example.test. 1 IN SRV 0 0 2380 "
		plain = "_etcd-server._tcp.example.test. 1 IN SRV 0 0 2380 "
	)
	hosts := []string{
		"a.example.test. 1 IN A 127.0.0.1", "a.example.test. 1 IN A 127.0.0.2",
		"b.example.test. 1 IN A 127.0.0.3", "six.example.test. 1 IN AAAA ::1",
	}
	for _, test := range []struct {
		name    string
		records []string
		domain  string // "" = example.test
		suffix  string
		fails   []string
		want    string
		urls    []string
		err     string // a part of the error
	}{
		{
			"only http",
			[]string{plain + "a.example.test."},
			"", "", nil,
			"_etcd-server-ssl._tcp=absent\n_etcd-server._tcp=found http://a.example.test:2380",
			[]string{"http://a.example.test:2380"},
			"",
		},
		{
			"only https",
			[]string{ssl + "b.example.test."},
			"", "", nil,
			"_etcd-server-ssl._tcp=found https://b.example.test:2380\n_etcd-server._tcp=absent",
			[]string{"https://b.example.test:2380"},
			"",
		},
		{
			"both, with the same host",
			[]string{ssl + "a.example.test.", plain + "a.example.test."},
			"", "", nil,
			"_etcd-server-ssl._tcp=found https://a.example.test:2380\n_etcd-server._tcp=found http://a.example.test:2380",
			[]string{"https://a.example.test:2380", "http://a.example.test:2380"},
			"",
		},
		{
			"one lookup fails",
			[]string{plain + "a.example.test."},
			"", "",
			[]string{"_etcd-server-ssl._tcp.example.test."},
			"_etcd-server-ssl._tcp=failed\n_etcd-server._tcp=found http://a.example.test:2380",
			[]string{"http://a.example.test:2380"},
			"",
		},
		{
			"domain with a final dot, record with capitals",
			[]string{"_ETCD-server._tcp.Example.test. 1 IN SRV 0 0 2380 B.example.test."},
			"example.test.", "", nil,
			"_etcd-server-ssl._tcp.example.test.=absent\n_etcd-server._tcp.example.test.=found http://b.example.test:2380",
			[]string{"http://b.example.test:2380"},
			"",
		},
		{
			"a missing target, and an IPv6 target",
			[]string{plain + "gone.example.test.", "_etcd-server._tcp.example.test. 1 IN SRV 1 0 2380 six.example.test."},
			"", "", nil,
			"_etcd-server-ssl._tcp=absent\n_etcd-server._tcp=found !no such host gone.example.test http://six.example.test:2380",
			[]string{"http://six.example.test:2380"},
			"",
		},
		{
			"only a missing target",
			[]string{plain + "gone.example.test."},
			"", "", nil,
			"_etcd-server-ssl._tcp=absent\n_etcd-server._tcp=found !no such host gone.example.test", nil,
			"no usable SRV record: no such host gone.example.test",
		},
		{
			"no such service, and port 0",
			[]string{ssl + ".", "_etcd-server._tcp.example.test. 1 IN SRV 0 0 0 a.example.test."},
			"", "", nil,
			"_etcd-server-ssl._tcp=found !its target \".\" means that there is no such service\n_etcd-server._tcp=found !port 0 is not between 1 and 65535", nil, "port 0 is not",
		},
		{
			"with --discovery-srv-name",
			[]string{"_etcd-server-ssl-east._tcp.example.test. 1 IN SRV 0 0 2380 b.example.test.", plain + "a.example.test."},
			"", "east", nil,
			"_etcd-server-ssl-east._tcp=found https://b.example.test:2380\n_etcd-server-east._tcp=absent",
			[]string{"https://b.example.test:2380"},
			"",
		},
		{
			"records without the name in --discovery-srv-name",
			[]string{plain + "a.example.test."},
			"", "east", nil,
			"_etcd-server-ssl-east._tcp=absent\n_etcd-server-east._tcp=absent\n_etcd-server._tcp=near miss ", nil, "lacks the name in --discovery-srv-name",
		},
		{
			"underscores",
			[]string{"_etcd_server._tcp.example.test. 1 IN SRV 0 0 2380 a.example.test."},
			"", "", nil,
			"_etcd-server-ssl._tcp=absent\n_etcd-server._tcp=absent\n_etcd_server._tcp=near miss ", nil,
			"there is _etcd_server._tcp.example.test (it needs a hyphen between etcd and server)",
		},
		{
			"for clients",
			[]string{"_etcd-client._tcp.example.test. 1 IN SRV 0 0 2379 a.example.test."},
			"", "", nil,
			"_etcd-server-ssl._tcp=absent\n_etcd-server._tcp=absent\n_etcd-client._tcp=found http://a.example.test:2379",
			[]string{"http://a.example.test:2379"},
			"",
		},
		{
			"without _tcp",
			[]string{"_etcd-server.example.test. 1 IN SRV 0 0 2380 a.example.test."},
			"", "", nil,
			"_etcd-server-ssl._tcp=absent\n_etcd-server._tcp=absent\n_etcd-server=near miss ", nil, "there is _etcd-server.example.test (it lacks ._tcp)",
		},
		{
			"neither", nil, "", "", nil, "_etcd-server-ssl._tcp=absent\n_etcd-server._tcp=absent", nil,
			"neither _etcd-server-ssl._tcp.example.test nor _etcd-server._tcp.example.test exists",
		},
		{
			"both fail", nil, "", "",
			[]string{"_etcd-server-ssl._tcp.example.test.", "_etcd-server._tcp.example.test."},
			"_etcd-server-ssl._tcp=failed\n_etcd-server._tcp=failed", nil, "server misbehaving",
		},
	} {
		t.Run(test.name, func(t *testing.T) {
			server := fake.NewDNS(t, append(slices.Clone(hosts), test.records...)...)
			for _, name := range test.fails {
				server.Set(func(d *fake.DNS) { d.Fails[name] = true })
			}
			server.Use(t)
			var urls []string
			var names []DNSName
			var err error
			synctest.Test(t, func(t *testing.T) {
				names, urls, err = LookUpSRV(t.Context(), cmp.Or(test.domain, "example.test"), test.suffix)
			})
			if got := srvStates(names); got != test.want {
				t.Errorf("got\n%s\nwant\n%s", got, test.want)
			}
			if !slices.Equal(urls, test.urls) {
				t.Errorf("got %q, want %q", urls, test.urls)
			}
			if (err == nil) != (test.err == "") || err != nil && !strings.Contains(err.Error(), test.err) {
				t.Errorf("got %v, want %q", err, test.err)
			}
			for _, name := range names {
				if name.Reason == "" {
					t.Errorf("no reason: %+v", name)
				}
			}
		})
	}
	t.Run("addresses", func(t *testing.T) {
		fake.NewDNS(t, append(slices.Clone(hosts), plain+"a.example.test.")...).Use(t)
		names, _, err := LookUpSRV(t.Context(), "example.test", "")
		if err != nil {
			t.Fatal(err)
		}
		if got := names[1].Records[0]; !slices.Equal(got.Addresses, []string{"127.0.0.1", "127.0.0.2"}) || got.Port != 2380 {
			t.Errorf("got %+v", got)
		}
	})
}

func TestSRVRecordsHaveAFixedOrder(t *testing.T) {
	const srv = "_etcd-server._tcp.example.test. 1 IN SRV "
	fake.NewDNS(t, "a.example.test. 1 IN A 127.0.0.1", "b.example.test. 1 IN A 127.0.0.2",
		srv+"1 100 1 a.example.test.", srv+"0 100 2 b.example.test.", srv+"0 100 4 a.example.test.", srv+"0 1 3 a.example.test.").Use(t)
	want := []string{"http://a.example.test:3", "http://a.example.test:4", "http://b.example.test:2", "http://a.example.test:1"}
	if _, got, err := LookUpSRV(t.Context(), "example.test", ""); !slices.Equal(got, want) {
		t.Errorf("got %v, %v; want %v", got, err, want)
	}
}

func TestParseSRVDomain(t *testing.T) {
	for raw, good := range map[string]bool{
		"example.test": true, "example.test.": true, "a-b.c_d.test": true, "localhost": true,
		"": false, ".": false, "a..b": false, "http://example.test": false, "exa mple.test": false,
		"_etcd-server._tcp.example.test": false, strings.Repeat("a", 64) + ".test": false, strings.Repeat("a.", 130): false,
	} {
		if err := ParseSRVDomain(raw); (err == nil) != good {
			t.Errorf("%q: got %v", raw, err)
		}
	}
}

func FuzzSRV(f *testing.F) {
	f.Add("a.example.test.", uint16(2380), "https")
	f.Add(".", uint16(0), "http")
	f.Add("a b\x00\".", uint16(1), "http")
	f.Fuzz(func(t *testing.T, target string, port uint16, scheme string) {
		if scheme != "https" {
			scheme = "http"
		}
		record := SRVRecord{Target: strings.TrimSuffix(target, "."), Port: port}
		peerURL, err := record.peerURL(scheme)
		if err != nil {
			if remote.Cause(err) == "" || peerURL != "" {
				t.Fatalf("no reason: %+v", record)
			}
			return
		}
		if again, err := member.ParsePeerURL(peerURL); err != nil || again != peerURL {
			t.Fatalf("%q: %q, %v", peerURL, again, err)
		}
		if _, err := member.ParseURL(peerURL); err != nil {
			t.Fatal(err)
		}
	})
}
