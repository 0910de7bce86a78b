package commands

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"etcdops/commands/config"
	"etcdops/commands/console"
	"etcdops/commands/memberstart"
	"etcdops/discover/datadir"
)

// serveRegistry returns the discovery URL of a cluster of one. Another machine has the place once the file "full" exists.
func serveRegistry(t *testing.T) string {
	t.Helper()
	registry := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case strings.HasSuffix(r.URL.Path, "/size"):
			fmt.Fprint(w, `{"node":{"value":"1"}}`)
		case datadir.Exists("full"):
			fmt.Fprint(w, `{"node":{"dir":true,"nodes":[{"key":"/token/1","value":"other=http://other.test:2380"}]}}`)
		default:
			fmt.Fprint(w, `{"node":{"dir":true}}`)
		}
	}))
	t.Cleanup(registry.Close)
	return registry.URL + "/token"
}

// The directory "member" is only renamed if this start has made it, and has failed because the cluster is full.
func TestOnlyAFailedStartIsSetAside(t *testing.T) {
	const stopsOnSignal = "trap 'exit 1' TERM; kill -TERM $PPID; while :; do sleep 0.01; done"
	for name, test := range map[string]struct {
		etcd                string // what it does after it has made the directory
		wasThere            bool
		isSetAside, isProxy bool
	}{
		"the cluster has become full":     {etcd: ": >full; exit 1", isSetAside: true, isProxy: true},
		"the directory was there already": {etcd: ": >full; exit 1", wasThere: true, isProxy: true},
		"the cluster has a place left":    {etcd: "exit 1"},
		"etcd has succeeded":              {etcd: ": >full"},
		"etcd was stopped":                {etcd: ": >full; " + stopsOnSignal},
		"etcd has a log":                  {etcd: ": >full; mkdir data/member/wal; : >data/member/wal/0000000000000000-0000000000000000.wal; exit 1"},
		"its log can't be looked for":     {etcd: ": >full; : >data/member/wal; exit 1"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			script := "#!/bin/sh\n[ \"$1\" = --version ] && echo 'etcd Version: 3.5.0' && exit\nmkdir -p data/member\n" + test.etcd
			if err := os.WriteFile("etcd", []byte(script), 0o700); err != nil {
				t.Fatal(err)
			}
			if test.wasThere {
				if err := os.MkdirAll("data/member", 0o700); err != nil {
					t.Fatal(err)
				}
			}

			isProxy := false
			env := &console.Console{Stdout: io.Discard, Stderr: io.Discard, Environ: []string{"PATH=" + os.Getenv("PATH")}}
			err := memberstart.Run(t.Context(), env, memberstart.Options{
				Etcd: "./etcd", Args: []string{"--data-dir", "data", "--discovery", serveRegistry(t)},
				StartProxy: func(context.Context, *config.Config) error {
					isProxy = true
					return nil
				},
			})

			if isSetAside := !datadir.Exists("data/member"); isSetAside != test.isSetAside || isProxy != test.isProxy {
				t.Errorf("set aside is %v, and proxy is %v: %v", isSetAside, isProxy, err)
			}
		})
	}
}
