package control

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"etcdops/commands/console"
	"etcdops/discover/datadir"
	"etcdops/discover/prose"
	"etcdops/discover/remote"
	"etcdops/promote"
	"etcdops/proxy/admin"
	"etcdops/proxy/traffic"
)

// firstAgent answers like the agent of 0.1.0, in a new data directory.
func firstAgent(t *testing.T) (dataDir string) {
	t.Helper()
	dataDir = t.TempDir()
	if err := os.Mkdir(filepath.Dir(Socket(dataDir)), 0o700); err != nil {
		t.Fatal(err)
	}
	l, err := datadir.ListenSocket(t.Context(), Socket(dataDir), datadir.Access{Mode: 0o600})
	if err != nil {
		t.Fatal(err)
	}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /v1/figures", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"status": {"version": "0.1.0", "mode": "on", "cluster_id": "1c45a069f3a1d796", "endpoints": [
			{"member_name": "m1", "used": true, "healthy": true}, {"member_name": "m2", "used": true, "healthy": false}
		]}, "figures": {"failed": 3}}`)
	})
	t.Cleanup(admin.Serve(t.Context(), l, mux, 0, slog.New(slog.DiscardHandler)))
	return dataDir
}

func TestFirstAgent(t *testing.T) {
	client := &Client{Path: Socket(firstAgent(t))}
	report, err := client.Report(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if e := report.Status.Endpoints; report.Stats.Failed != 3 || len(e) != 2 || !e[0].Used || e[1].Used {
		t.Errorf("got %+v", report)
	}
	_, stateErr := client.State(t.Context())
	_, changeErr := client.Change(t.Context(), Update, ChangeRequest{})
	_, measureErr := client.Measure(t.Context(), remote.Credentials{}, time.Second)
	for _, err := range []error{stateErr, changeErr, measureErr} {
		if !errors.As(err, new(*OldAgentError)) || err.Error() != "this proxy still runs version 0.1.0: restart it" {
			t.Errorf("got %v", err)
		}
	}
}

func TestReleasedRegistrations(t *testing.T) {
	for _, release := range []string{"ba54547", "7c1f8e5", "96824d5e", "056e7863", "0f07a4c5", "e041bca5", "740804b0", "da7055b9", "598bb7ab"} {
		text, err := os.ReadFile("../../testdata/data-dirs/" + release + "-registration.json")
		if err != nil {
			t.Fatal(err)
		}
		dataDir, runDir := firstAgent(t), t.TempDir()
		here := regexp.MustCompile(`net:\[\d+\]`).ReplaceAllString(strings.ReplaceAll(string(text), "/srv/p.etcd", dataDir), networkNamespace())
		if err := os.WriteFile(filepath.Join(runDir, "1.json"), []byte(here), 0o600); err != nil {
			t.Fatal(err)
		}
		if found := Registered(t.Context(), []string{runDir}); len(found) != 1 || found[0].DataDir != dataDir || found[0].Mode != "on" {
			t.Errorf("%s: found %+v", release, found)
		}
	}
}

// Old agents send sentences instead of codes, and no marks.
func TestTextsOfAnOldAgent(t *testing.T) {
	mux := http.NewServeMux()
	mux.HandleFunc("/v1/promotion/update", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"failure": {"message": "this process is starting or stopping", "hint": "in a\u0060b, run: etcdops proxy promote --continue; or wait"}}`)
	})
	for path, text := range map[string]string{"/v1/measurement": "the proxy is exiting, and didn't answer", "/v1/traffic": "8 commands are already listening to this proxy"} {
		mux.HandleFunc(path, func(w http.ResponseWriter, _ *http.Request) {
			http.Error(w, fmt.Sprintf(`{"error": %q}`, text), http.StatusConflict)
		})
	}
	client := serve(t, mux)
	answer, err := client.Change(t.Context(), Update, ChangeRequest{})
	if err != nil || answer.Cause.Err() != promote.ErrNotOpen ||
		!slices.Equal(answer.Failure.Hint.Parts(), []string{"in a`b, run: ", "etcdops proxy promote --continue", "; or wait"}) {
		t.Errorf("got %+v, %v", answer, err)
	}
	if _, err := client.Measure(t.Context(), remote.Credentials{}, time.Second); !errors.Is(err, ErrExiting) {
		t.Errorf("got %v", err)
	}
	if _, err := client.Listen(t.Context(), traffic.Filter{}); !errors.Is(err, traffic.ErrTooMany) {
		t.Errorf("got %v", err)
	}
}

// Today's agent may word an error as it likes, and sends no marks to an old command.
func TestCodesAndMarks(t *testing.T) {
	const hint prose.Text = "`true` helps"
	mux := http.NewServeMux()
	AcceptRoute.Handle(mux, func(context.Context, AcceptRequest) (AcceptAnswer, error) {
		return AcceptAnswer{}, prose.AlsoWrap(errors.New("other words"), ErrExiting)
	})
	DiscoveryRoute.Handle(mux, func(context.Context, struct{}) (Discovery, error) {
		return Discovery{Failure: &console.Failure{Hint: hint}}, nil
	})
	client := serve(t, mux)
	if _, err := client.AcceptCluster(t.Context(), 1); !errors.Is(err, ErrExiting) || err.Error() != "other words" {
		t.Errorf("got %v", err)
	}
	if d, err := client.Discover(t.Context()); err != nil || d.Failure.Hint != hint {
		t.Errorf("got %+v, %v", d, err)
	}
	old := httptest.NewRecorder()
	mux.ServeHTTP(old, httptest.NewRequestWithContext(t.Context(), http.MethodGet, DiscoveryRoute.path, nil))
	if !strings.Contains(old.Body.String(), `"true helps"`) {
		t.Errorf("an old command got %s", old.Body)
	}
}

func serve(t *testing.T, mux *http.ServeMux) *Client {
	t.Helper()
	client := &Client{Path: filepath.Join(t.TempDir(), "control.sock")}
	l, err := datadir.ListenSocket(t.Context(), client.Path, datadir.Access{Mode: 0o600})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(admin.Serve(t.Context(), l, mux, 0, slog.New(slog.DiscardHandler)))
	return client
}
