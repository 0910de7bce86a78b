// Package policy decides which requests are allowed. Relays call [Instance.Seen] to detect loops.
// In a read-only proxy, they also call [ReadonlyHTTP] or [ReadonlyGRPC]. A [Share] of a [Budget]
// limits the memory that each client may use for buffered requests.
package policy

import "go.etcd.io/etcd/api/v3/etcdserverpb"

// call is one of etcd's gRPC methods, with its paths in the JSON gateway.
type call struct {
	method string   // full: /package.Service/Method
	paths  []string // after the gateway's prefix; the HTTP method is always POST
	kind   kind
}

// kind is how a proxy must treat a call. The zero value is the safe one.
type kind uint8

const (
	// refused calls may change something.
	refused kind = iota
	// read calls change nothing, and may be sent to a second member.
	read
	// A read-only proxy refuses repeatable calls, because they return all data, or only make sense
	// together with a refused call. They change nothing, so they may be sent to a second member.
	repeatable
	// inspected calls are reads or writes, depending on their message.
	inspected
)

// calls contains all gRPC methods of etcd 3.7 (api/v3/etcdserverpb/rpc.proto, v3lock.proto,
// v3election.proto). The first entry is for unknown methods. docs/proxy.md, "State at one member", lists the
// calls for which it matters which member gets them: check that for each new call.
var calls = [...]call{
	{"/other", nil, refused},
	{"/etcdserverpb.KV/Range", []string{"/kv/range"}, read},
	{"/etcdserverpb.KV/RangeStream", nil, read},
	{"/etcdserverpb.KV/Put", []string{"/kv/put"}, refused},
	{"/etcdserverpb.KV/DeleteRange", []string{"/kv/deleterange"}, refused},
	{"/etcdserverpb.KV/Txn", []string{"/kv/txn"}, inspected},
	{"/etcdserverpb.KV/Compact", []string{"/kv/compaction"}, refused},
	{"/etcdserverpb.Watch/Watch", []string{"/watch"}, read},
	{"/etcdserverpb.Lease/LeaseGrant", []string{"/lease/grant"}, refused},
	{"/etcdserverpb.Lease/LeaseRevoke", []string{"/lease/revoke", "/kv/lease/revoke"}, refused},
	{"/etcdserverpb.Lease/LeaseKeepAlive", []string{"/lease/keepalive"}, refused},
	{"/etcdserverpb.Lease/LeaseTimeToLive", []string{"/lease/timetolive", "/kv/lease/timetolive"}, read},
	{"/etcdserverpb.Lease/LeaseLeases", []string{"/lease/leases", "/kv/lease/leases"}, read},
	{"/etcdserverpb.Cluster/MemberAdd", []string{"/cluster/member/add"}, refused},
	{"/etcdserverpb.Cluster/MemberRemove", []string{"/cluster/member/remove"}, refused},
	{"/etcdserverpb.Cluster/MemberUpdate", []string{"/cluster/member/update"}, refused},
	{"/etcdserverpb.Cluster/MemberList", []string{"/cluster/member/list"}, read},
	{"/etcdserverpb.Cluster/MemberPromote", []string{"/cluster/member/promote"}, refused},
	{"/etcdserverpb.Maintenance/Alarm", []string{"/maintenance/alarm"}, inspected},
	{"/etcdserverpb.Maintenance/Status", []string{"/maintenance/status"}, read},
	{"/etcdserverpb.Maintenance/Defragment", []string{"/maintenance/defragment"}, refused},
	{"/etcdserverpb.Maintenance/Hash", []string{"/maintenance/hash"}, read},
	{"/etcdserverpb.Maintenance/HashKV", []string{"/maintenance/hashkv"}, read},
	{"/etcdserverpb.Maintenance/Snapshot", []string{"/maintenance/snapshot"}, repeatable},
	{"/etcdserverpb.Maintenance/MoveLeader", []string{"/maintenance/transfer-leadership"}, refused},
	{"/etcdserverpb.Maintenance/Downgrade", []string{"/maintenance/downgrade"}, refused},
	{"/etcdserverpb.Auth/AuthEnable", []string{"/auth/enable"}, refused},
	{"/etcdserverpb.Auth/AuthDisable", []string{"/auth/disable"}, refused},
	{"/etcdserverpb.Auth/AuthStatus", []string{"/auth/status"}, read},
	{"/etcdserverpb.Auth/Authenticate", []string{"/auth/authenticate"}, read},
	{"/etcdserverpb.Auth/UserAdd", []string{"/auth/user/add"}, refused},
	{"/etcdserverpb.Auth/UserGet", []string{"/auth/user/get"}, read},
	{"/etcdserverpb.Auth/UserList", []string{"/auth/user/list"}, read},
	{"/etcdserverpb.Auth/UserDelete", []string{"/auth/user/delete"}, refused},
	{"/etcdserverpb.Auth/UserChangePassword", []string{"/auth/user/changepw"}, refused},
	{"/etcdserverpb.Auth/UserGrantRole", []string{"/auth/user/grant"}, refused},
	{"/etcdserverpb.Auth/UserRevokeRole", []string{"/auth/user/revoke"}, refused},
	{"/etcdserverpb.Auth/RoleAdd", []string{"/auth/role/add"}, refused},
	{"/etcdserverpb.Auth/RoleGet", []string{"/auth/role/get"}, read},
	{"/etcdserverpb.Auth/RoleList", []string{"/auth/role/list"}, read},
	{"/etcdserverpb.Auth/RoleDelete", []string{"/auth/role/delete"}, refused},
	{"/etcdserverpb.Auth/RoleGrantPermission", []string{"/auth/role/grant"}, refused},
	{"/etcdserverpb.Auth/RoleRevokePermission", []string{"/auth/role/revoke"}, refused},
	{"/v3lockpb.Lock/Lock", []string{"/lock/lock"}, refused},
	{"/v3lockpb.Lock/Unlock", []string{"/lock/unlock"}, refused},
	{"/v3electionpb.Election/Campaign", []string{"/election/campaign"}, refused},
	{"/v3electionpb.Election/Proclaim", []string{"/election/proclaim"}, refused},
	{"/v3electionpb.Election/Leader", []string{"/election/leader"}, repeatable},
	{"/v3electionpb.Election/Observe", []string{"/election/observe"}, repeatable},
	{"/v3electionpb.Election/Resign", []string{"/election/resign"}, refused},
	{"/grpc.health.v1.Health/Check", nil, read},
	{"/grpc.health.v1.Health/List", nil, read},
	{"/grpc.health.v1.Health/Watch", nil, read},
	{"/grpc.reflection.v1.ServerReflection/ServerReflectionInfo", nil, read},
	{"/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo", nil, read},
}

// The JSON gateway is at /v3alpha in etcd 3.2, at /v3beta in 3.3, and at /v3 since 3.4.
var gatewayPrefixes = []string{"/v3", "/v3beta", "/v3alpha"}

// NumCalls is the number of values of Call, including 0.
const NumCalls = len(calls)

// Call identifies one of etcd's gRPC methods. 0 is an unknown method.
type Call uint8

// CallOf returns the call for a full gRPC method.
func CallOf(fullMethod string) Call { return callOf[fullMethod] }

// CallAt returns the call for a path of the JSON gateway.
func CallAt(path string) Call { return callAt[path] }

// String returns the service and the method, or "other" for an unknown method.
func (c Call) String() string { return calls[c].method[1:] }

var (
	callOf = map[string]Call{}
	callAt = map[string]Call{} // with all prefixes
)

func init() {
	for i, c := range calls {
		callOf[c.method] = Call(i)
		for _, path := range c.paths {
			for _, prefix := range gatewayPrefixes {
				callAt[prefix+path] = Call(i)
			}
		}
	}
}

func (c Call) kind() kind { return calls[c].kind }

// ChangesNothing reports whether the call may be sent to a second member.
func (c Call) ChangesNothing() bool {
	k := c.kind()
	return k == read || k == repeatable
}

// Inspected reports whether a read-only proxy must inspect the message before it accepts the call.
func (c Call) Inspected() bool { return c.kind() == inspected }

// NoUser is the token that the proxy adds to requests without a token. If auth is enabled, members
// refuse it. Otherwise they ignore it, or the proxy doesn't send it (director, NeedsNoUser).
// Without any token, members with --client-cert-auth take the user from a common name (etcd 3.4 to
// 3.7):
//
//	gRPC  in our certificate (auth/store.go, AuthInfoFromTLS)
//	v2    in our certificate or one of its CAs (api/v2http/client_auth.go, userFromClientCertificate)
//	JSON  in the member's own certificate, if the request has no Accept field: the gateway connects with it
const NoUser = "no-user"

// IsLogin reports whether the call returns a token. It needs no user, and etcd 3.4 refuses it with NoUser.
func (c Call) IsLogin() bool {
	return calls[c].method == etcdserverpb.Auth_Authenticate_FullMethodName
}

// Defragments reports whether the call blocks its member until it is complete, even if it is cancelled.
func (c Call) Defragments() bool {
	return calls[c].method == etcdserverpb.Maintenance_Defragment_FullMethodName
}
