package control

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"etcdops/commands/console"
	"etcdops/commands/maintenance"
	"etcdops/discover/datadir"
	"etcdops/discover/health"
	"etcdops/discover/prose"
	"etcdops/discover/remote"
	"etcdops/proxy/admin"
	"etcdops/proxy/traffic"
)

// reporting returns the routes of an agent that only reports its version and its mode.
func reporting(version string) *http.ServeMux {
	mux := http.NewServeMux()
	ReportRoute.Handle(mux, func(context.Context, struct{}) (admin.Report, error) {
		return admin.Report{Status: admin.Status{Version: version, Mode: "on"}}, nil
	})
	return mux
}

// An old agent gets no request but the one for its report, even if it would answer.
func TestOldAgentIsRefused(t *testing.T) {
	for version, isOld := range map[string]bool{
		"0.1.0": true, "(devel)": true, "v0.5.0": true, "1.0.0": true, "1.3.0": true, "1.10.0": true,
		"2.0.0": false, "2.0.0-rc.1": false, "2.1.0": false, "10.0.0": false,
	} {
		mux := reporting(version)
		if version == "0.1.0" {
			mux = http.NewServeMux()
		}
		mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
			switch {
			case r.URL.Path == ReportRoute.path:
				http.NotFound(w, r)
			case isOld:
				t.Errorf("%s got a request for %s", version, r.URL.Path)
			default:
				fmt.Fprint(w, "{}")
			}
		})
		client, ctx := &Client{Path: Socket(serve(t, mux))}, t.Context()

		_, members := client.Members(ctx, MembersRequest{Depth: health.DepthStatus})
		_, measure := client.Measure(ctx, remote.Credentials{}, time.Second)
		_, discover := client.Discover(ctx)
		_, accept := client.AcceptCluster(ctx, 1)
		_, state := client.State(ctx)
		_, change := client.Change(ctx, Update, ChangeRequest{})
		_, recovery := client.Recover(ctx, RecoverRequest{})
		_, call := client.Call(ctx, maintenance.Request{})
		records, listen := client.Listen(ctx, traffic.Filter{})
		if listen == nil {
			records.Close()
		}
		for i, err := range []error{members, measure, discover, accept, state, change, recovery, call, listen} {
			old, isRefused := errors.AsType[*OldAgentError](err)
			if isRefused != isOld || (isOld && old.Version != version) || (!isOld && err != nil) {
				t.Errorf("%s, request %d: got %v", version, i, err)
			}
		}
	}
}

func TestReleasedRegistrations(t *testing.T) {
	for _, release := range []string{"ba54547", "7c1f8e5", "96824d5e", "056e7863", "0f07a4c5", "e041bca5", "740804b0", "da7055b9", "598bb7ab", "3b823699", "9d8cf6a8"} {
		text, err := os.ReadFile("../../testdata/data-dirs/" + release + "-registration.json")
		if err != nil {
			t.Fatal(err)
		}
		dataDir, runDir := serve(t, reporting(oldestAgent)), t.TempDir()
		here := regexp.MustCompile(`net:\[\d+\]`).ReplaceAllString(strings.ReplaceAll(string(text), "/srv/p.etcd", dataDir), networkNamespace())
		if err := os.WriteFile(filepath.Join(runDir, "1.json"), []byte(here), 0o600); err != nil {
			t.Fatal(err)
		}
		if found := Registered(t.Context(), []string{runDir}); len(found) != 1 || found[0].DataDir != dataDir || found[0].Mode != "on" {
			t.Errorf("%s: found %+v", release, found)
		}
	}
}

// An agent may word an error as it likes, and its hints keep their marks.
func TestCodesAndMarks(t *testing.T) {
	const hint prose.Text = "`true` helps"
	mux := reporting(oldestAgent)
	AcceptRoute.Handle(mux, func(context.Context, AcceptRequest) (AcceptAnswer, error) {
		return AcceptAnswer{}, prose.AlsoWrap(errors.New("other words"), ErrExiting)
	})
	DiscoveryRoute.Handle(mux, func(context.Context, struct{}) (Discovery, error) {
		return Discovery{Failure: &console.Failure{Hint: hint}}, nil
	})
	client := &Client{Path: Socket(serve(t, mux))}
	if _, err := client.AcceptCluster(t.Context(), 1); !errors.Is(err, ErrExiting) || err.Error() != "other words" {
		t.Errorf("got %v", err)
	}
	if d, err := client.Discover(t.Context()); err != nil || d.Failure.Hint != hint {
		t.Errorf("got %+v, %v", d, err)
	}
}

// serve answers requests at the control socket of a new data directory.
func serve(t *testing.T, mux *http.ServeMux) (dataDir string) {
	t.Helper()
	dataDir = t.TempDir()
	if err := os.Mkdir(filepath.Dir(Socket(dataDir)), 0o700); err != nil {
		t.Fatal(err)
	}
	l, err := datadir.ListenSocket(t.Context(), Socket(dataDir), datadir.Access{Mode: 0o600})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(admin.Serve(t.Context(), l, mux, 0, slog.New(slog.DiscardHandler)))
	return dataDir
}
