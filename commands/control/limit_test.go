package control

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// spaces is an endless reader.
type spaces struct{}

func (spaces) Read(p []byte) (int, error) { return copy(p, strings.Repeat(" ", len(p))), nil }

func TestEndlessAnswer(t *testing.T) {
	for start, want := range map[string]string{
		"HTTP/1.1 200 OK\r\n\r\n":       "response is larger than the limit of 16 MiB",
		"HTTP/1.1 409 Conflict\r\n\r\n": "response is larger than the limit of 16 MiB",
		"HTTP/1.1 200 OK\r\nX: y":       "headers exceeded 65536 bytes",
	} {
		client := &Client{Path: filepath.Join(t.TempDir(), "control.sock")}
		client.isCurrent.Store(true)
		l, err := net.Listen("unix", client.Path)
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		go func() {
			if conn, err := l.Accept(); err == nil {
				defer conn.Close()
				_, _ = conn.Read(make([]byte, 4096))
				_, _ = io.Copy(conn, io.MultiReader(strings.NewReader(start), spaces{}))
			}
		}()
		if _, err := slowRoute.call(t.Context(), client, ""); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v", start, err)
		}
	}
}

var slowRoute = Route[string, string]{"POST", "/test", time.Minute}

func TestLargeRequest(t *testing.T) {
	const want = "request is larger than the limit of 4.0 MiB"
	if _, err := slowRoute.call(t.Context(), &Client{Path: Socket(serve(t, reporting(oldestAgent)))}, strings.Repeat("x", requestLimit)); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("the command got %v", err)
	}
	mux := http.NewServeMux()
	slowRoute.Handle(mux, func(context.Context, string) (string, error) { return "", nil })
	HandleTraffic(mux, nil)
	for path, method := range map[string]string{slowRoute.path: slowRoute.method, trafficRoute.path: trafficRoute.method} {
		res := httptest.NewRecorder()
		mux.ServeHTTP(res, httptest.NewRequestWithContext(t.Context(), method, path, spaces{}))
		if res.Code != http.StatusBadRequest || !strings.Contains(res.Body.String(), want) {
			t.Errorf("%s: the agent responded with %d %s", path, res.Code, res.Body)
		}
	}
}
