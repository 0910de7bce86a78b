package fake

import (
	"bufio"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
)

// Registry is a v2 discovery service with one token. It supports the requests that a proxy
// sends, and counts requests that would change the registry.
type Registry struct {
	*httptest.Server
	mu     sync.Mutex
	Size   string
	Nodes  []Node
	index  uint64
	Writes int
	Status int // if not 0, the status of all responses
}

// Node is an entry of a Registry.
type Node struct {
	Key          string `json:"key"`
	Value        string `json:"value"`
	CreatedIndex uint64 `json:"createdIndex"`
}

// TokenPath is the path of a Registry's token.
const TokenPath = "/v2/keys/_etcd/registry/token"

// NewRegistry serves a Registry until the test ends.
func NewRegistry(t *testing.T, size string, values ...string) *Registry {
	t.Helper()
	r := &Registry{Size: size}
	for _, value := range values {
		r.Change(func() { r.Register(value) })
	}
	r.Server = httptest.NewServer(r)
	t.Cleanup(func() {
		r.CloseClientConnections() // otherwise Close blocks until the client ends its last wait request
		r.Close()
	})
	return r
}

// TokenURL returns the value for --discovery.
func (r *Registry) TokenURL() string { return r.URL + TokenPath }

// Register adds a member, like a PUT request from etcd. Call it only in a function that is passed
// to Change.
func (r *Registry) Register(value string) {
	r.Nodes = append(r.Nodes, Node{
		Key: fmt.Sprintf("/_etcd/registry/token/%x", 0xa0+r.index), Value: value, CreatedIndex: r.index,
	})
}

// Change calls a function that changes the fields.
func (r *Registry) Change(do func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.index++
	do()
}

func (r *Registry) ServeHTTP(w http.ResponseWriter, request *http.Request) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if request.Method != http.MethodGet {
		r.Writes++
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
	case r.Status != 0:
		w.WriteHeader(r.Status)
		return
	case request.URL.Path == TokenPath && (r.Size != "" || len(r.Nodes) > 0):
		node = map[string]any{"key": "/_etcd/registry/token", "dir": true, "nodes": r.Nodes}
	case request.URL.Path == TokenPath+"/_config/size" && r.Size != "":
		node = map[string]any{"key": "/_etcd/registry/token/_config/size", "value": r.Size}
	default:
		w.WriteHeader(http.StatusNotFound)
		_ = json.NewEncoder(w).Encode(map[string]any{
			"errorCode": 100, "message": "Key not found", "cause": strings.TrimPrefix(request.URL.Path, "/v2/keys"),
		})
		return
	}
	_ = json.NewEncoder(w).Encode(map[string]any{"action": "get", "node": node})
}

// Pipe returns a connection for one request, without a network. A request that waits gets no response.
func (r *Registry) Pipe() net.Conn {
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

// Entries returns the values with which members at these peer URLs register.
func Entries(peerURLs ...string) []string {
	var values []string
	for n, peerURL := range peerURLs {
		values = append(values, fmt.Sprintf("m%d=%s", n, peerURL))
	}
	return values
}
