package h2

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"golang.org/x/net/http/httpguts"
	"golang.org/x/net/http2/hpack"

	"etcdops/discover/remote"
	"etcdops/proxy/director"
	"etcdops/proxy/policy"
)

// requestHead contains what the relay needs to know about a request. It is never changed.
type requestHead struct {
	// fields contains the client's fields, followed by the proxy's own. The value of timeoutField and a login's token
	// are left out.
	fields                          []hpack.HeaderField
	ours                            int // how many of the fields are the proxy's own
	call                            policy.Call
	method, scheme, path, authority string
	isGRPC                          bool // otherwise, the HTTP/1.1 relay serves the request: see Bridge
	via                             []string
	token                           director.Token // 0 if there is none
	check                           bool           // the request is another proxy's check of its endpoint
	demandsLeader                   bool
	length                          int64 // content-length, or -1
}

// timeoutField contains the deadline of a call, which is different in each call.
const timeoutField = "grpc-timeout"

// repeatedBy reports whether a header list is the one that h was parsed from, except for its timeout.
func (h *requestHead) repeatedBy(fields []hpack.HeaderField) (timeout string, ok bool) {
	if len(h.fields) != len(fields)+h.ours {
		return "", false
	}
	for i, f := range fields {
		if f.Name == timeoutField && h.fields[i].Name == f.Name && httpguts.ValidHeaderFieldValue(f.Value) {
			timeout = f.Value
		} else if f != h.fields[i] {
			return "", false
		}
	}
	return timeout, true
}

// hasToken reports whether the request has an auth token, or asks for one.
func (h *requestHead) hasToken() bool { return h.token != 0 || h.call.IsLogin() }

// asksCluster reports whether another proxy asks for the ID of our cluster.
func (h *requestHead) asksCluster() bool { return h.check && h.path == director.ClusterIDCall }

// noUser is the last field of a request without a token. stream.headFor removes or replaces it for some members.
var noUser = hpack.HeaderField{Name: rpctypes.TokenFieldNameGRPC, Value: policy.NoUser}

// gateway hides the user in our certificate where noUser can't be used.
var gateway = hpack.HeaderField{Name: remote.GatewayField, Value: "*/*"}

// headFor returns the header list that a member gets. The caller must hold s.mu.
//
// A watch is refused in a message, where explainNoUser can't correct the error. clientv3 3.4.22 to 3.4.24 and 3.5.6 treat
// the error as an expired token, and open new streams continuously. So a watch goes without the token where it can.
func (s *stream) headFor(m *memberConn) []hpack.HeaderField {
	switch last := len(s.head) - 1; {
	case s.head[last] != noUser: // the request has its own token or is a login, so there is no noUser to remove
	case m.sock.CertUser && m.ep.Status().ExposesUser(time.Now()): // an old member, which refuses noUser
		return append(s.head[:last:last], gateway)
	case !m.ep.NeedsNoUser(m.sock, true):
		return s.head[:last]
	case s.call.Kind() == policy.Watch && m.ep.Status().NoCertUserAt == m.sock.RemoteAddr().String():
		return append(s.head[:last:last], gateway)
	}
	return s.head
}

// parseRequest parses and checks a request's header list (RFC 9113 sections 8.2 and 8.3). It adds a
// Via field and, unless the request has a token or is a login, noUser.
func parseRequest(fields []hpack.HeaderField, via string) (h *requestHead, ok bool) {
	h = &requestHead{length: -1, ours: 2}
	h.fields = append(append(make([]hpack.HeaderField, 0, len(fields)+2), fields...), hpack.HeaderField{Name: "via", Value: via}, noUser)

	pseudo := map[string]*string{":method": &h.method, ":scheme": &h.scheme, ":path": &h.path, ":authority": &h.authority}
	regular := false
	for i, f := range fields {
		if strings.HasPrefix(f.Name, ":") {
			into := pseudo[f.Name]
			if regular || into == nil || *into != "" || !httpguts.ValidHeaderFieldValue(f.Value) {
				return h, false // the pseudo-header is after a regular field, unknown, repeated, or invalid
			}
			*into = f.Value
			continue
		}

		regular = true
		if invalid(f) {
			return h, false
		}
		switch f.Name {
		case "te":
			if f.Value != "trailers" {
				return h, false
			}
		case "content-length":
			n, err := strconv.ParseUint(f.Value, 10, 63)
			if err != nil || (h.length >= 0 && h.length != int64(n)) {
				return h, false
			}
			h.length = int64(n)
		case timeoutField:
			h.fields[i].Value = ""
		case "via":
			h.via = append(h.via, f.Value)
		case director.ClusterIDField:
			h.check = true
		case rpctypes.MetadataRequireLeaderKey:
			h.demandsLeader = f.Value == rpctypes.MetadataHasLeader
		case "host":
			if h.authority == "" {
				h.authority = f.Value
			}
		case rpctypes.TokenFieldNameGRPC, rpctypes.TokenFieldNameSwagger:
			h.ours = 1
			if f.Value != policy.NoUser {
				h.token = director.TokenOf(f.Value)
			}
		}
	}

	if h.call = policy.CallOf(h.path); h.call.IsLogin() {
		h.ours = 1
	}
	h.isGRPC = h.isForGRPCServer(valueOf(fields, "content-type")) // if that is repeated, members use the first one, too
	h.fields = h.fields[:len(fields)+h.ours]
	if h.call.IsLogin() {
		h.fields = slices.DeleteFunc(h.fields, func(f hpack.HeaderField) bool { return policy.IsTokenField(f.Name, f.Value) })
	}
	return h, h.hasValidMethod() && h.hasValidTarget()
}

// grpcPath matches /package.Service/Method, so that methods of later versions of etcd pass too.
var grpcPath = regexp.MustCompile(`^/\w+(\.\w+)+/\w+$`)

// isForGRPCServer reports whether only a member's gRPC server can get the request, so that the rules for HTTP needn't apply.
// With TLS, a member first routes by the path, and its JSON gateway takes any content type (createMux in
// server/embed/serve.go). A web page may add any parameter to text/plain, but needs a preflight for gRPC's own type.
func (h *requestHead) isForGRPCServer(contentType string) bool {
	return strings.HasPrefix(contentType, "application/grpc") && (h.call != 0 || grpcPath.MatchString(h.path))
}

// hasValidMethod reports whether the method is well-formed, and isn't CONNECT.
func (h *requestHead) hasValidMethod() bool {
	return h.method != "" && h.method != "CONNECT" && validName(strings.ToLower(h.method))
}

// hasValidTarget reports whether there is a scheme, and the authority and the path are well-formed.
func (h *requestHead) hasValidTarget() bool {
	if h.scheme == "" || !plainText(h.authority) || !plainText(h.path) {
		return false
	}
	return strings.HasPrefix(h.path, "/") || (h.path == "*" && h.method == "OPTIONS")
}

// invalid reports whether a field isn't allowed after the pseudo-headers, or in trailers.
func invalid(f hpack.HeaderField) bool {
	return !validName(f.Name) || !httpguts.ValidHeaderFieldValue(f.Value) || slices.Contains(connectionSpecific, f.Name)
}

// connectionSpecific are the fields that HTTP/2 forbids (RFC 9113 section 8.2.2).
var connectionSpecific = []string{"connection", "keep-alive", "proxy-connection", "transfer-encoding", "upgrade"}

func validName(s string) bool {
	return httpguts.ValidHeaderFieldName(s) && s == strings.ToLower(s)
}

func plainText(s string) bool {
	return !strings.ContainsFunc(s, func(r rune) bool { return r <= ' ' || r == 0x7f })
}

// valueOf returns the value of the first field with this name, or "".
func valueOf(fields []hpack.HeaderField, name string) string {
	for _, f := range fields {
		if f.Name == name {
			return f.Value
		}
	}
	return ""
}

// percentEncode encodes a message for grpc-message (grpc.io, PROTOCOL-HTTP2.md, "Percent-Encoded").
func percentEncode(s string) string {
	var b strings.Builder
	for i := range len(s) {
		if c := s[i]; c < 0x20 || c > 0x7e || c == '%' {
			fmt.Fprintf(&b, "%%%02X", c)
		} else {
			b.WriteByte(c)
		}
	}
	return b.String()
}
