package discover

import (
	"bufio"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"path"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
)

// fakeRegistry is a v2 discovery service with one token. It supports the requests that a proxy
// sends, and counts requests that would change the registry.
type fakeRegistry struct {
	*httptest.Server
	mu     sync.Mutex
	size   string
	nodes  []keyNode
	index  uint64
	writes int
	status int // if not 0, the status of all responses
}

const fakeToken = "/v2/keys/_etcd/registry/token"

func newRegistryServer(t *testing.T, size string, values ...string) *fakeRegistry {
	t.Helper()
	r := &fakeRegistry{size: size}
	for _, value := range values {
		r.change(func() { r.register(value) })
	}
	r.Server = httptest.NewServer(r)
	t.Cleanup(func() {
		r.CloseClientConnections() // otherwise Close blocks until the client ends its last wait request
		r.Close()
	})
	return r
}

func (r *fakeRegistry) token() string { return r.URL + fakeToken }

// register adds a member, like a PUT request from etcd. Call it only in a function that is passed
// to change.
func (r *fakeRegistry) register(value string) {
	r.nodes = append(r.nodes, keyNode{
		Key: fmt.Sprintf("/_etcd/registry/token/%x", 0xa0+r.index), Value: value, CreatedIndex: r.index,
	})
}

func (r *fakeRegistry) change(do func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.index++
	do()
}

func (r *fakeRegistry) ServeHTTP(w http.ResponseWriter, request *http.Request) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if request.Method != http.MethodGet {
		r.writes++
	}
	if request.URL.Query().Get("wait") == "true" {
		after, _ := strconv.ParseUint(request.URL.Query().Get("waitIndex"), 10, 64)
		for r.index < after && request.Context().Err() == nil {
			r.mu.Unlock()
			time.Sleep(time.Millisecond)
			r.mu.Lock()
		}
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("X-Etcd-Index", strconv.FormatUint(r.index, 10))
	var node map[string]any
	switch {
	case r.status != 0:
		w.WriteHeader(r.status)
		return
	case request.URL.Path == fakeToken && (r.size != "" || len(r.nodes) > 0):
		node = map[string]any{"key": "/_etcd/registry/token", "dir": true, "nodes": r.nodes}
	case request.URL.Path == fakeToken+"/_config/size" && r.size != "":
		node = map[string]any{"key": "/_etcd/registry/token/_config/size", "value": r.size}
	default:
		w.WriteHeader(http.StatusNotFound)
		_ = json.NewEncoder(w).Encode(map[string]any{
			"errorCode": keyNotFound, "message": "Key not found", "cause": strings.TrimPrefix(request.URL.Path, "/v2/keys"),
		})
		return
	}
	_ = json.NewEncoder(w).Encode(map[string]any{"action": "get", "node": node})
}

// pipe returns a connection for one request, without a network. A request that waits gets no response.
func (r *fakeRegistry) pipe() net.Conn {
	conn, ours := net.Pipe()
	go func() {
		request, err := http.ReadRequest(bufio.NewReader(ours))
		if err != nil || request.URL.Query().Has("wait") {
			return
		}
		response := httptest.NewRecorder()
		r.ServeHTTP(response, request)
		_ = response.Result().Write(ours)
		ours.Close()
	}()
	return conn
}

func entries(peerURLs ...string) []string {
	var values []string
	for n, peerURL := range peerURLs {
		values = append(values, fmt.Sprintf("m%d=%s", n, peerURL))
	}
	return values
}

func someRegistry(size int, members ...Registration) *Registry {
	r, err := newRegistry(strconv.Itoa(size), members)
	if err != nil {
		panic(err)
	}
	return r
}

func ids(members []Registration) []string {
	var all []string
	for _, m := range members {
		all = append(all, path.Base(m.ID))
	}
	return all
}
