package h2

import (
	"slices"
	"testing"

	"golang.org/x/net/http2/hpack"
)

func fieldsOf(kv ...string) (fields []hpack.HeaderField) {
	for i := 0; i < len(kv); i += 2 {
		fields = append(fields, hpack.HeaderField{Name: kv[i], Value: kv[i+1]})
	}
	return fields
}

func TestParseRequest(t *testing.T) {
	good := []string{":method", "POST", ":scheme", "http", ":path", "/a", ":authority", "x"}
	for _, tc := range []struct {
		name string
		add  []string
		ok   bool
	}{
		{"plain", nil, true},
		{"te trailers", []string{"te", "trailers"}, true},
		{"te other", []string{"te", "gzip"}, false},
		{"connection", []string{"connection", "close"}, false},
		{"transfer-encoding", []string{"transfer-encoding", "chunked"}, false},
		{"upper case name", []string{"Accept", "x"}, false},
		{"empty name", []string{"", "x"}, false},
		{"line break in value", []string{"x", "a\r\nb: c"}, false},
		{"repeated pseudo-header", []string{":path", "/b"}, false},
		{"response pseudo-header", []string{":status", "200"}, false},
		{"pseudo-header after others", []string{"x", "y", ":path", "/b"}, false},
		{"content-length", []string{"content-length", "12"}, true},
		{"negative content-length", []string{"content-length", "-1"}, false},
		{"two content-lengths", []string{"content-length", "1", "content-length", "2"}, false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			if _, ok := parseRequest(fieldsOf(append(good[:len(good):len(good)], tc.add...)...), ""); ok != tc.ok {
				t.Fatalf("ok is %v", ok)
			}
		})
	}
	for _, tc := range []struct {
		name   string
		fields []string
	}{
		{"no method", []string{":scheme", "http", ":path", "/"}},
		{"no path", []string{":method", "GET", ":scheme", "http"}},
		{"space in path", []string{":method", "GET", ":scheme", "http", ":path", "/ HTTP/1.1"}},
		{"method is not a token", []string{":method", "G ET", ":scheme", "http", ":path", "/"}},
		{"connect", []string{":method", "CONNECT", ":authority", "x"}},
		{"relative path", []string{":method", "GET", ":scheme", "http", ":path", "a"}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			if h, ok := parseRequest(fieldsOf(tc.fields...), ""); ok {
				t.Fatalf("accepted as %+v", h)
			}
		})
	}
}

func TestIsGRPC(t *testing.T) {
	isGRPC := func(path, contentType string) bool {
		h, _ := parseRequest(fieldsOf(":path", path, "content-type", contentType), "")
		return h.isGRPC
	}
	for contentType, want := range map[string]bool{
		"application/grpc": true, "application/grpc+proto": true, "application/grpc;charset=x": true, "application/grpc-web": true,
		"text/plain; x=application/grpc": false, "Application/gRPC": false, "application/json": false, "": false,
	} {
		if isGRPC("/etcdserverpb.KV/Put", contentType) != want {
			t.Errorf("%q: %v", contentType, !want)
		}
	}
	for path, want := range map[string]bool{
		"/etcdserverpb.KV/Later": true, "/a.v1.B/C": true,
		"/v3/kv/put": false, "/v3/watch": false, "/v3beta/watch": false, "/v2/keys": false, "/debug/requests": false, "/other": false,
		"/etcdserverpb.KV/../v3/kv/put": false, "/etcdserverpb.KV/..%2Fv3%2Fwatch": false, "/../metrics": false, "/v3/watch?/a.B/C": false,
	} {
		if isGRPC(path, "application/grpc") != want {
			t.Errorf("%q: %v", path, !want)
		}
	}
}

// If a request has two content types, and only the second is gRPC's, members pass the request to
// their JSON gateway. The gateway ignores noUser, and the request would run as the user in the
// member's certificate.
func TestRepeatedContentType(t *testing.T) {
	for _, first := range []string{"text/plain", ""} {
		if h, _ := parseRequest(fieldsOf(":path", "/etcdserverpb.KV/Put", "content-type", first, "content-type", "application/grpc"), ""); h.isGRPC {
			t.Errorf("%q, then gRPC's: accepted", first)
		}
	}
}

func TestLoginHasNoToken(t *testing.T) {
	login := []string{":path", "/etcdserverpb.Auth/Authenticate"}
	h, _ := parseRequest(fieldsOf(append(login, "token", "old.1", "authorization", "old.1", "authorization", "Basic gateway")...), "us")
	if want := fieldsOf(append(login, "authorization", "Basic gateway", "via", "us")...); !slices.Equal(h.fields, want) {
		t.Errorf("got %v", h.fields)
	}
}

// A request without a token ends with noUser, which takes one byte once it is in the HPACK table. A
// client's token is never added to the table.
func TestNoUser(t *testing.T) {
	for name, want := range map[string]int{"x": 1, "token": 0, "authorization": 0} {
		h, _ := parseRequest(fieldsOf(name, "secret"), "")
		if got := len(h.fields) - 2; got != want || want == 1 && h.fields[2] != noUser {
			t.Errorf("%s: %v", name, h.fields)
		}
	}
	if h, _ := parseRequest(fieldsOf(":path", "/etcdserverpb.Auth/Authenticate"), ""); len(h.fields) != 2 {
		t.Errorf("login: %v", h.fields)
	}
	enc := newEncoder()
	size := func(f hpack.HeaderField) int {
		enc.block([]hpack.HeaderField{f}, "")
		return len(enc.block([]hpack.HeaderField{f}, ""))
	}
	if ours, theirs := size(noUser), size(hpack.HeaderField{Name: "token", Value: "secret"}); ours != 1 || theirs <= len("secret") {
		t.Errorf("%d and %d bytes", ours, theirs)
	}
}
