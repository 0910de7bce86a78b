package sim

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"etcdops/scripts/testkit/sim/model"
)

// httpCall is an HTTP request that the laws don't see. Its fields are valid once it has ended.
type httpCall struct {
	w      *World
	name   string
	done   chan struct{}
	result string // the status and the body, or "error: …"
	took   time.Duration
}

// sendHTTP begins a request such as "POST /v3/kv/put", whose body is {} for POST and PUT. fields are names and values.
func (c *Client) sendHTTP(line string, fields ...string) *httpCall {
	method, path, _ := strings.Cut(line, " ")
	var body io.Reader
	if method == http.MethodPost || method == http.MethodPut {
		body = strings.NewReader("{}")
	}
	ctx, cancel := context.WithTimeout(c.ctx, c.Timeout)
	request, _ := http.NewRequestWithContext(ctx, method, c.w.Proxy.URL+path, body)
	for field := range slices.Chunk(fields, 2) {
		request.Header.Set(field[0], field[1])
	}
	call, began := &httpCall{w: c.w, name: line, done: make(chan struct{})}, time.Now()
	c.w.tasks.Go(func() {
		defer close(call.done)
		defer cancel()
		call.result = readResponse(c.HTTP.Do(request))
		call.took = time.Since(began)
		c.w.timeline.add(c.Name, "%s, after %v: %q", line, call.took, call.result)
	})
	return call
}

func readResponse(response *http.Response, err error) string {
	if err != nil {
		return fmt.Sprint("error: ", err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		return fmt.Sprint("error: ", err)
	}
	return fmt.Sprintf("%d %s", response.StatusCode, body)
}

// gets waits for the call's end, and expects a result that begins with start and contains the parts.
func (call *httpCall) gets(start string, parts ...string) *httpCall {
	call.w.Helper()
	<-call.done
	lacksPart := slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(call.result, part) })
	call.w.Expect(strings.HasPrefix(call.result, start) && !lacksPart, "%s: got %q, want %s %q", call.name, call.result, start, parts)
	return call
}

// handleHTTP replaces a member's gateway, and counts the requests.
func handleHTTP(m *model.Member, handle http.HandlerFunc) *atomic.Int64 {
	count := new(atomic.Int64)
	m.InterceptHTTP(func(w http.ResponseWriter, r *http.Request, _ http.Handler) {
		count.Add(1)
		handle(w, r)
	})
	return count
}

// echoBody responds with the request's body.
func echoBody(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	_, _ = w.Write(body)
}

// respondWith returns a handler that reads the request, and then responds with JSON.
func respondWith(code int, body string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.ReadAll(r.Body)
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(code)
		_, _ = io.WriteString(w, body)
	}
}

// hangOn returns an interceptor that never answers these methods, not even in a probe.
func hangOn(methods ...string) model.Interceptor {
	return func(ctx context.Context, call model.Call) error {
		if slices.Contains(methods, call.Method) {
			<-ctx.Done()
		}
		return ctx.Err()
	}
}

// delayPuts returns an interceptor that delays each put. If err isn't nil, the put then fails.
func delayPuts(delay time.Duration, err error) model.Interceptor {
	return func(_ context.Context, call model.Call) error {
		if call.Method != "KV.Put" {
			return nil
		}
		time.Sleep(delay)
		return err
	}
}

// failNext returns an interceptor that fails the clients' next calls, each with one of the errors.
func failNext(errs ...error) model.Interceptor {
	var count atomic.Int64
	return func(_ context.Context, call model.Call) error {
		if !call.IsProbe {
			if n := int(count.Add(1)); n <= len(errs) {
				return errs[n-1]
			}
		}
		return nil
	}
}

// probesAt returns how often the proxy has probed one member with a method; "" means any.
func probesAt(m *model.Member, method string) int {
	return len(slices.DeleteFunc(m.Calls(), func(call model.Call) bool { return !call.IsProbe || method != "" && call.Method != method }))
}

// atOnce begins n calls.
func atOnce(n int, begin func(key string) *Call, key string) (calls []*Call) {
	for range n {
		calls = append(calls, begin(key))
	}
	return calls
}

// runEach plays a scenario once for each case.
func runEach[Case any](t *testing.T, config Config, cases map[string]Case, scenario func(w *World, test Case)) {
	t.Helper()
	t.Parallel()
	for name, test := range cases {
		t.Run(name, func(t *testing.T) { Run(t, config, func(w *World) { scenario(w, test) }) })
	}
}
