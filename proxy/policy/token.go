package policy

import (
	"bytes"
	"strings"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

// IsTokenField reports whether a header field of a gRPC or JSON call contains an etcd token. A value with a scheme, such as
// "Basic", is for a gateway in front of the members.
//
// Relays leave these fields out of a login. Since 3.6, clientv3 sends its old token along, and etcd before 3.4.28 and
// 3.5.10 refuses the login if it doesn't know that token. Only a direct client would then try the member that does.
func IsTokenField(name, value string) bool {
	name = strings.TrimPrefix(strings.ToLower(name), "grpc-metadata-")
	return (name == rpctypes.TokenFieldNameGRPC || name == rpctypes.TokenFieldNameSwagger) && !strings.Contains(value, " ")
}

// maxRefusalBytes is more than a refused watch's answer has, even in JSON.
const maxRefusalBytes = 512

var (
	watchInvalidToken = []byte(rpctypes.ErrGRPCInvalidAuthToken.Error())
	watchDenied       = []byte(rpctypes.ErrGRPCPermissionDenied.Error())
)

// IsWatchRefused reports whether the answer to a new watch may mean that its token is invalid. Members say that in a
// message instead of a status, and older ones call it "permission denied" (server/etcdserver/api/v3rpc/watch.go, recvLoop).
// That only counts if the client sent no token, because a real user may well lack the permission.
func IsWatchRefused(answer []byte, hasToken bool) bool {
	answer = answer[:min(len(answer), maxRefusalBytes)]
	return bytes.Contains(answer, watchInvalidToken) || (!hasToken && bytes.Contains(answer, watchDenied))
}
