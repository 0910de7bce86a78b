package policy

import (
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"
)

// HTTPRead reports whether an HTTP request is known to change nothing. Only then may it be sent to
// a second member if the first one doesn't answer. path has no query. GET and HEAD are reads in
// etcd's v2 API, and no write in the JSON gateway accepts them.
func HTTPRead(method, path string) bool {
	return slices.Contains(safeMethods, method) || (method == "POST" && CallAt(path).ChangesNothing())
}

var safeMethods = []string{"GET", "HEAD", "OPTIONS"}

// ReadonlyGRPC returns the reason why a read-only proxy refuses a gRPC call, or "" if it accepts the call or has
// to inspect the message first ([Call.Inspected]). It refuses everything that isn't known to be a read.
func ReadonlyGRPC(fullMethod string) (refusal string) {
	if access := calls[CallOf(fullMethod)].access; access == read || access == inspected {
		return ""
	}
	return fullMethod + " is refused: this endpoint is read-only"
}

// ReadonlyHTTP returns the reason why a read-only proxy refuses an HTTP request, or "" if it
// accepts the request. If inspect isn't empty, the body must also pass InspectJSON, with inspect as
// the path. rawPath is the request's target in origin form, without the query. override is the
// value of X-HTTP-Method-Override, or "". webSocket means that the request asks to switch to
// WebSocket; other protocols in Upgrade are never forwarded.
//
//	path, decoded as in etcd     method              accepted
//	the JSON gateway's, or a     any                 if the exact path is a read, or is inspected
//	  similar one (case, dots,
//	  slashes, other versions)
//	any other: v2 API, /health,  GET, HEAD, OPTIONS  yes
//	  /version, /metrics …       any other           no
//	any, as a WebSocket          GET                 only /v3/watch
//	any, with a method override  any                 no
func ReadonlyHTTP(method, rawPath, override string, webSocket bool) (refusal, inspect string) {
	const readonly = ": this endpoint is read-only"
	decoded, err := url.PathUnescape(rawPath)
	if err != nil {
		return "an invalid path is refused" + readonly, ""
	}
	gateway, access := likeGateway(decoded), calls[CallAt(decoded)].access
	switch {
	case override != "":
		return "X-HTTP-Method-Override is refused" + readonly, ""
	case webSocket && rawPath != "/v3/watch":
		return "a WebSocket at " + rawPath + " is refused" + readonly, ""
	case gateway && access == inspected:
		return "", decoded
	case gateway && access == read, !gateway && slices.Contains(safeMethods, method):
		return "", ""
	case gateway:
		method += " " + decoded
	}
	return method + " is refused" + readonly, ""
}

// likeGateway reports whether etcd, or another proxy, might find the JSON gateway at a path.
func likeGateway(decoded string) bool {
	clean := strings.ToLower(path.Clean("/" + strings.ReplaceAll(decoded, `\`, "/")))
	return strings.HasPrefix(clean, "/v3") || strings.HasPrefix(clean, "/v4")
}

// V2Flag reports whether a boolean in the query of a target is true, as etcd 3.5's v2http reads it.
func V2Flag(target, name string) bool {
	_, query, _ := strings.Cut(target, "?")
	if !strings.Contains(query, name) {
		return false
	}
	values, _ := url.ParseQuery(query)
	on, _ := strconv.ParseBool(values.Get(name))
	return on
}
