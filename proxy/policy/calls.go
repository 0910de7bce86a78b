// Package policy decides which requests are allowed. Relays call [Instance.Seen] to detect loops.
// In a read-only proxy, they also call [ReadonlyHTTP] or [ReadonlyGRPC]. A [Share] of a [Budget]
// limits the memory that each client may use for buffered requests.
package policy

import (
	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"
)

// call is one of etcd's gRPC methods, with its paths in the JSON gateway.
type call struct {
	method  string   // the full name: /package.Service/Method
	paths   []string // the JSON paths, without the gateway's prefix; the HTTP method is always POST
	access  access
	kind    Kind
	member  affinity
	login   bool
	single  bool          // the call makes at most one proposal
	relayed bool          // the member makes the call with a client of its own, whose errors prove nothing
	request proto.Message // the type of the message, if the call is inspected
}

// access is what a call may change, and so whether a read-only proxy refuses it. The zero value is the safe one.
type access uint8

const (
	refused    access = iota // may change something
	read                     // changes nothing
	repeatable               // changes nothing, but is refused: it returns all data, or is useless without a refused call
	inspected                // a read or a write, depending on its message
)

// Kind is how a call is answered. All kinds except Unary may stay open for a long time.
type Kind uint8

// The kinds of calls. Clients resume Watch and KeepAlive on another connection.
const (
	Unary     Kind = iota // one response
	Stream                // several responses, without waiting for an event
	Watch                 // a stream of events
	KeepAlive             // a stream with one response to each message, which may be repeated
	Wait                  // one response, when a lock or an election is won
	Observe               // a stream of events that clients don't resume
)

// affinity is why it matters which member gets a call (docs/reference/routing.md, "State at one member"). 0 means that it doesn't.
type affinity uint8

const (
	ownCopy         affinity = iota + 1 // the member may answer from its own copy, which may be behind
	describesMember                     // the response is about that member
	blocksMember                        // the call takes long, and the member serves nobody meanwhile
	leaderOnly                          // other members refuse the call
)

// calls contains all gRPC methods of etcd 3.7 (api/v3/etcdserverpb/rpc.proto, v3lock.proto,
// v3election.proto). The first entry is for unknown methods.
var calls = [...]call{
	{method: "/other"},
	{method: "/etcdserverpb.KV/Range", paths: []string{"/kv/range"}, access: read, member: ownCopy},
	{method: "/etcdserverpb.KV/RangeStream", access: read, kind: Stream},
	{method: "/etcdserverpb.KV/Put", paths: []string{"/kv/put"}, single: true},
	{method: "/etcdserverpb.KV/DeleteRange", paths: []string{"/kv/deleterange"}, single: true},
	{method: "/etcdserverpb.KV/Txn", paths: []string{"/kv/txn"}, single: true, access: inspected, member: ownCopy, request: &etcdserverpb.TxnRequest{}},
	{method: "/etcdserverpb.KV/Compact", paths: []string{"/kv/compaction"}, single: true, member: describesMember},
	{method: "/etcdserverpb.Watch/Watch", paths: []string{"/watch"}, access: read, kind: Watch},
	{method: "/etcdserverpb.Lease/LeaseGrant", paths: []string{"/lease/grant"}, single: true},
	{method: "/etcdserverpb.Lease/LeaseRevoke", paths: []string{"/lease/revoke", "/kv/lease/revoke"}, single: true},
	{method: "/etcdserverpb.Lease/LeaseKeepAlive", paths: []string{"/lease/keepalive"}, kind: KeepAlive},
	{method: "/etcdserverpb.Lease/LeaseTimeToLive", paths: []string{"/lease/timetolive", "/kv/lease/timetolive"}, access: read},
	{method: "/etcdserverpb.Lease/LeaseLeases", paths: []string{"/lease/leases", "/kv/lease/leases"}, access: read, member: ownCopy},
	{method: "/etcdserverpb.Cluster/MemberAdd", paths: []string{"/cluster/member/add"}},
	{method: "/etcdserverpb.Cluster/MemberRemove", paths: []string{"/cluster/member/remove"}},
	{method: "/etcdserverpb.Cluster/MemberUpdate", paths: []string{"/cluster/member/update"}},
	{method: "/etcdserverpb.Cluster/MemberList", paths: []string{"/cluster/member/list"}, access: read, member: ownCopy},
	{method: "/etcdserverpb.Cluster/MemberPromote", paths: []string{"/cluster/member/promote"}},
	{method: "/etcdserverpb.Maintenance/Alarm", paths: []string{"/maintenance/alarm"}, access: inspected, request: &etcdserverpb.AlarmRequest{}},
	{method: "/etcdserverpb.Maintenance/Status", paths: []string{"/maintenance/status"}, access: read, member: describesMember},
	{method: "/etcdserverpb.Maintenance/Defragment", paths: []string{"/maintenance/defragment"}, member: blocksMember},
	{method: "/etcdserverpb.Maintenance/Hash", paths: []string{"/maintenance/hash"}, access: read, member: describesMember},
	{method: "/etcdserverpb.Maintenance/HashKV", paths: []string{"/maintenance/hashkv"}, access: read, member: describesMember},
	{method: "/etcdserverpb.Maintenance/Snapshot", paths: []string{"/maintenance/snapshot"}, access: repeatable, kind: Stream, member: describesMember},
	{method: "/etcdserverpb.Maintenance/MoveLeader", paths: []string{"/maintenance/transfer-leadership"}, member: leaderOnly},
	{method: "/etcdserverpb.Maintenance/Downgrade", paths: []string{"/maintenance/downgrade"}},
	{method: "/etcdserverpb.Auth/AuthEnable", paths: []string{"/auth/enable"}},
	{method: "/etcdserverpb.Auth/AuthDisable", paths: []string{"/auth/disable"}},
	{method: "/etcdserverpb.Auth/AuthStatus", paths: []string{"/auth/status"}, access: read},
	{method: "/etcdserverpb.Auth/Authenticate", paths: []string{"/auth/authenticate"}, access: read, login: true, single: true},
	{method: "/etcdserverpb.Auth/UserAdd", paths: []string{"/auth/user/add"}},
	{method: "/etcdserverpb.Auth/UserGet", paths: []string{"/auth/user/get"}, access: read},
	{method: "/etcdserverpb.Auth/UserList", paths: []string{"/auth/user/list"}, access: read},
	{method: "/etcdserverpb.Auth/UserDelete", paths: []string{"/auth/user/delete"}},
	{method: "/etcdserverpb.Auth/UserChangePassword", paths: []string{"/auth/user/changepw"}},
	{method: "/etcdserverpb.Auth/UserGrantRole", paths: []string{"/auth/user/grant"}},
	{method: "/etcdserverpb.Auth/UserRevokeRole", paths: []string{"/auth/user/revoke"}},
	{method: "/etcdserverpb.Auth/RoleAdd", paths: []string{"/auth/role/add"}},
	{method: "/etcdserverpb.Auth/RoleGet", paths: []string{"/auth/role/get"}, access: read},
	{method: "/etcdserverpb.Auth/RoleList", paths: []string{"/auth/role/list"}, access: read},
	{method: "/etcdserverpb.Auth/RoleDelete", paths: []string{"/auth/role/delete"}},
	{method: "/etcdserverpb.Auth/RoleGrantPermission", paths: []string{"/auth/role/grant"}},
	{method: "/etcdserverpb.Auth/RoleRevokePermission", paths: []string{"/auth/role/revoke"}},
	{method: "/v3lockpb.Lock/Lock", paths: []string{"/lock/lock"}, kind: Wait},
	{method: "/v3lockpb.Lock/Unlock", paths: []string{"/lock/unlock"}, single: true, relayed: true},
	{method: "/v3electionpb.Election/Campaign", paths: []string{"/election/campaign"}, kind: Wait},
	{method: "/v3electionpb.Election/Proclaim", paths: []string{"/election/proclaim"}, single: true, relayed: true},
	{method: "/v3electionpb.Election/Leader", paths: []string{"/election/leader"}, access: repeatable},
	{method: "/v3electionpb.Election/Observe", paths: []string{"/election/observe"}, access: repeatable, kind: Observe},
	{method: "/v3electionpb.Election/Resign", paths: []string{"/election/resign"}, single: true, relayed: true},
	{method: "/grpc.health.v1.Health/Check", access: read, member: describesMember},
	{method: "/grpc.health.v1.Health/List", access: read, member: describesMember},
	{method: "/grpc.health.v1.Health/Watch", access: read, kind: Observe, member: describesMember},
	{method: "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo", access: read, kind: Stream},
	{method: "/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo", access: read, kind: Stream},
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
	callAt = map[string]Call{} // the calls by path, with each of the gateway's prefixes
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

// Kind returns how the call is answered.
func (c Call) Kind() Kind { return calls[c].kind }

// ChangesNothing reports whether the call may be sent to a second member.
func (c Call) ChangesNothing() bool { return calls[c].access == read || calls[c].access == repeatable }

// IsProposal reports whether the call consists of one proposal to the leader. A login is such a call. clientv3
// logs in whenever it resumes a watch, which happens just when a stopping leader hands over.
func (c Call) IsProposal() bool { return calls[c].single }

// Inspected reports whether a read-only proxy must inspect the message before it accepts the call.
func (c Call) Inspected() bool { return calls[c].access == inspected }

// NoUser is the token that the proxy adds to requests without a token. If auth is enabled, members
// refuse this token. Without auth, members ignore the token, or the proxy leaves it out (director, NeedsNoUser).
// Without any token, members with --client-cert-auth take the user from a common name (etcd 3.4 to
// 3.7):
//
//	gRPC  in our certificate (auth/store.go, AuthInfoFromTLS)
//	v2    in our certificate or one of its CAs (api/v2http/client_auth.go, userFromClientCertificate)
//	JSON  in the member's own certificate, if the request has no Accept field: the gateway connects with it
const NoUser = "no-user"

// IsLogin reports whether the call returns a token. It needs no user, and etcd 3.4 refuses it with NoUser.
func (c Call) IsLogin() bool { return calls[c].login }

// MeansOneMember reports whether the call is about the member that gets it, so that no other member can serve it.
func (c Call) MeansOneMember() bool { return calls[c].member > ownCopy }

// Defragments reports whether the call blocks its member until it is complete, even if it is cancelled.
func (c Call) Defragments() bool { return calls[c].member == blocksMember }
