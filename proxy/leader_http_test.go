package proxy

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"etcdops/proxy/proxytest/peers"
)

// Like etcd's gateway, the proxy takes Grpc-Timeout for the deadline of a JSON write.
func TestHeldJSONWriteIsNotSent(t *testing.T) {
	p := startPair(t)
	reads := p.follower.Reads.Load()
	p.crash(t)
	patient := p.send("POST", "/v3/kv/put")
	wait.Until(t, "the proxy asks for a leader", func() bool { return p.follower.Reads.Load() > reads })
	request, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+p.addr+"/v3/kv/put", strings.NewReader("{}"))
	request.Header.Set("Grpc-Timeout", "100m")
	answer, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(request)
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	// Without the deadline, the hold would end first, and the member would get the write.
	body, _ := io.ReadAll(answer.Body)
	if answer.StatusCode != http.StatusServiceUnavailable || !strings.Contains(string(body), "the write was not sent") {
		t.Errorf("got %s: %s", answer.Status, body)
	}
	p.follower.State.Store(peers.Serves)
	succeed(t, patient)
	if posts := p.posts.Load(); posts != 1 {
		t.Errorf("the member has got %d writes", posts)
	}
}
