package source

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"path"
	"strconv"

	"etcdops/discover/remote"
)

const (
	maxRedirects = 5
	keyNotFound  = 100 // etcd's error code for a missing key of the v2 API (server/etcdserver/api/v2error/error.go of 3.5)
)

// urlRegistry reads a registry over the v2 API, with GET only. These are the responses and their
// meaning:
//
//	key           response                   meaning
//	_config/size  200, a node with a number  the size of the cluster
//	              200, another value         bad size
//	              404, code 100              size missing, or token not found if TOKEN is missing, too
//	TOKEN         200, a directory              its nodes, except _config, are the members
//	              404, code 100              token not found
//	either        3xx                        followed up to five times, but not from https to http
//	              401                        authentication is required: the URL must contain the user
//	              5xx, 429                   a temporary problem: try again
//	              any other                  not a discovery service
type urlRegistry struct {
	token   url.URL
	client  *http.Client
	lookups *remote.LookupTrace
	index   string // X-Etcd-Index at the last call of fetch; "" if the service didn't send one
}

func newURLRegistry(service Service) (*urlRegistry, error) {
	token, err := ParseDiscoveryURL(service.URL)
	var proxy *url.URL
	if err == nil && service.Proxy != "" {
		proxy, err = ParseDiscoveryProxy(service.Proxy)
	}
	if err != nil {
		return nil, err
	}
	lookups := new(remote.LookupTrace)
	transport := &http.Transport{
		DialContext: lookups.Dial, TLSClientConfig: service.TLS, Proxy: http.ProxyURL(proxy),
		DisableCompression: true, DisableKeepAlives: true, MaxResponseHeaderBytes: remote.HeaderLimit,
	}
	return &urlRegistry{token: *token, client: &http.Client{Transport: transport, CheckRedirect: checkRedirect}, lookups: lookups}, nil
}

func checkRedirect(next *http.Request, before []*http.Request) error {
	last := before[len(before)-1].URL
	switch {
	case len(before) > maxRedirects:
		return notDiscovery(fmt.Sprintf("it redirects more than %d times", maxRedirects))
	case last.Scheme == "https" && next.URL.Scheme != "https":
		return notDiscovery("it redirects from https to " + next.URL.Scheme + "://" + next.URL.Host)
	}
	return nil
}

func (r *urlRegistry) close() { r.client.CloseIdleConnections() }

type keyNode struct {
	Key          string    `json:"key"`
	Value        string    `json:"value"`
	Dir          bool      `json:"dir"`
	Nodes        []keyNode `json:"nodes"`
	CreatedIndex uint64    `json:"createdIndex"`
}

func (r *urlRegistry) fetch(ctx context.Context) (*Registry, error) {
	dir, err := r.get(ctx, "", nil)
	if err != nil {
		return nil, err
	}
	size, err := r.get(ctx, "/_config/size", nil)
	switch {
	case errors.Is(err, ErrTokenNotFound):
		size = &keyNode{}
	case err != nil:
		return nil, err
	}
	if !dir.Dir {
		return nil, &RegistryError{Reason: "the token is a key with a value, not a directory", ofToken: true}
	}
	var members []Registration
	for _, node := range dir.Nodes {
		if id := path.Base(node.Key); id != "_config" && !node.Dir {
			members = append(members, newRegistration(id, node.Value, node.CreatedIndex))
		}
	}
	return newRegistry(size.Value, members)
}

// await waits for the next event below the token. If the last response had no X-Etcd-Index, await
// may miss an event, and then the next read is delayed.
func (r *urlRegistry) await(ctx context.Context) {
	query := url.Values{"recursive": {"true"}, "wait": {"true"}}
	if index, err := strconv.ParseUint(r.index, 10, 64); err == nil {
		query.Set("waitIndex", strconv.FormatUint(index+1, 10))
	}
	_, _ = r.get(ctx, "", query) // the next call of fetch shows what has changed
}

func (r *urlRegistry) get(ctx context.Context, key string, query url.Values) (*keyNode, error) {
	u := r.token
	u.Path += key
	u.RawQuery = query.Encode()
	response, err := r.client.Do((&http.Request{Method: http.MethodGet, URL: &u}).WithContext(ctx))
	if operation, ok := errors.AsType[*net.OpError](err); ok && operation.Op == "proxyconnect" {
		return nil, fmt.Errorf("through the discovery proxy: %s", remote.Cause(operation.Err))
	}
	if err != nil {
		return nil, r.lookups.Explain(err)
	}
	defer response.Body.Close()
	body, err := remote.ReadAll(response.Body, "its response", remote.BodyLimit)
	if errors.As(err, new(*remote.TooLargeError)) {
		return nil, notDiscovery(err.Error())
	}
	if err != nil {
		return nil, err
	}
	if query == nil && key == "" {
		r.index = response.Header.Get("X-Etcd-Index")
	}
	return readAnswer(response.StatusCode, body)
}

// readAnswer implements the table in the comment of urlRegistry.
func readAnswer(status int, body []byte) (*keyNode, error) {
	var answer struct {
		Node      *keyNode `json:"node"`
		ErrorCode int      `json:"errorCode"`
	}
	isJSON := json.Unmarshal(body, &answer) == nil
	switch {
	case status == http.StatusOK && isJSON && answer.Node != nil:
		return answer.Node, nil
	case status == http.StatusNotFound && isJSON && answer.ErrorCode == keyNotFound:
		return nil, ErrTokenNotFound
	case status == http.StatusUnauthorized && isJSON:
		return nil, &RegistryError{Reason: "it requires authentication: add the user to the URL, as in http://user:password@host"}
	case status >= http.StatusInternalServerError || status == http.StatusTooManyRequests:
		return nil, fmt.Errorf("responded with status %d", status)
	case status == http.StatusNotFound:
		return nil, notDiscovery("it responded with status 404; for etcd 3.5 and earlier, the path must be /v2/keys/_etcd/registry/TOKEN; for etcd 3.6 and later, use --discovery-token")
	case status == http.StatusOK:
		return nil, notDiscovery("its response is not in the format of etcd's v2 API")
	}
	return nil, notDiscovery(fmt.Sprintf("it responded with status %d", status))
}
