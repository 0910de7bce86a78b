package config

import (
	"crypto/x509"
	"fmt"
	"os"
	"strings"
	"testing"
)

func TestLastResortSettings(t *testing.T) {
	const cluster = "--initial-cluster m=http://m:2380 "
	all := map[string]string{"ETCD_ENDPOINTS": "a:1", "ETCD_CACERT": "ca", "ETCD_CERT": "c", "ETCD_KEY": "k"}
	for name, test := range map[string]struct {
		settings settings
		want     string // the settings; the last resort; what the notes are about
	}{
		"beside another source":     {settings{args: cluster, environ: all}, "[] ; {[https://a:1] ca c k}; []"},
		"without another source":    {settings{environ: all}, "[https://a:1] cack; {[]   }; []"},
		"the other one is cleared":  {settings{args: "--initial-cluster=", environ: all, file: "initial-cluster: m=http://m:2380"}, "[https://a:1] cack; {[]   }; []"},
		"with --endpoints":          {settings{args: cluster + "--endpoints b:1", environ: all}, "[https://b:1] cack; {[]   }; []"},
		"with the key endpoints":    {settings{args: cluster, environ: all, file: "endpoints: b:1"}, "[https://a:1] cack; {[]   }; []"},
		"the file has its own":      {settings{environ: all, file: "discovery-srv: a.test\ncert: x\nkey: y\ncacert: z"}, "[] zxy; {[https://a:1]   }; [ETCD_CACERT ETCD_CERT, ETCD_KEY]"},
		"a key instead of its path": {settings{args: cluster, environ: map[string]string{"ETCD_KEY": "-----BEGIN PRIVATE KEY-----", "ETCD_CERT": "c"}}, "[] ; {[]   }; [ETCD_KEY ETCD_CERT]"},
		"half a pair":               {settings{args: cluster, environ: map[string]string{"ETCD_KEY": "k"}}, "[] ; {[]   }; [ETCD_KEY]"},
		"the other half is a flag":  {settings{args: cluster + "--cert x", environ: map[string]string{"ETCD_KEY": "k"}}, "[] xk; {[]   }; []"},
		"endpoints in another form": {settings{args: cluster, environ: map[string]string{"ETCD_ENDPOINTS": "a:1,b"}}, "[] ; {[]   }; [ETCD_ENDPOINTS]"},
	} {
		c, _, err := test.settings.read(t)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		var noted []string
		for _, note := range c.Notes {
			noted = append(noted, note.Where)
		}
		if got := fmt.Sprintf("%v %s; %v; %v", c.Sources.Endpoints, c.CACertFile+c.ClientCertFile+c.ClientKeyFile, c.lastResort, noted); got != test.want {
			t.Errorf("%s: got %s, want %s", name, got, test.want)
		}
	}
}

// The files in the variables come after the others, and a broken one changes nothing.
func TestLastResortTLS(t *testing.T) {
	f := newTLSDir(t)
	conf, _, err := settings{
		args:    strings.ReplaceAll("--discovery-srv a.test --peer-cert-file @good.pem --peer-key-file @good-key.pem --peer-trusted-ca-file @good.pem", "@", f.dir+"/"),
		environ: map[string]string{"ETCD_CACERT": f.path("other.pem"), "ETCD_CERT": f.path("other.pem"), "ETCD_KEY": f.path("other-key.pem")},
	}.read(t)
	if err != nil {
		t.Fatal(err)
	}
	check := func(loaded *TLS, wanted int) {
		t.Helper()
		if err := loaded.Load(t.Context(), Members, conf, quiet); err != nil || len(loaded.Members.Certificates) != wanted {
			t.Fatalf("got %+v, %v, want %d certificates", loaded.Members, err, wanted)
		}
		for _, pair := range loaded.Members.Certificates {
			if _, err := pair.Leaf.Verify(x509.VerifyOptions{Roots: loaded.Members.RootCAs}); err != nil {
				t.Error(err)
			}
		}
	}
	loaded, err := conf.LoadTLS(t.Context(), quiet, Peers)
	if err != nil {
		t.Fatal(err)
	}
	check(loaded, 2)
	if len(loaded.Peers.Certificates) != 1 || !loaded.Members.Certificates[0].Leaf.Equal(loaded.Peers.Certificates[0].Leaf) {
		t.Error("the peer certificate doesn't come first")
	}
	before := loaded.Checksum(conf)
	if err := os.Remove(f.path("other.pem")); err != nil || loaded.Checksum(conf) == before {
		t.Errorf("the change isn't noticed: %v", err)
	}
	check(loaded, 2)
	check(&TLS{}, 1)
}
