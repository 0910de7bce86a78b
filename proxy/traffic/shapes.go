package traffic

import (
	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/encoding/protowire"

	"etcdops/proxy/policy"
)

// shape describes where a message has its keys (etcd's rpc.proto, v3lock.proto and v3election.proto).
type shape struct {
	key, end protowire.Number // 0 if there is no such field; in JSON, they are "key" or "name", and "range_end"
	isName   bool             // the key is the name of a lock or an election
	change   Change
	inner    []inner
}

// hasOneKey reports whether nothing but values can follow the first key of a request.
func (s *shape) hasOneKey() bool { return s != txnShape && s != watchShape && s.end == 0 }

// inner is a field that contains another message, or a list of them.
type inner struct {
	number protowire.Number
	name   string // the field's name in JSON, in lower case and without underscores
	shape  *shape
	branch branch
}

// branch is the part of the outermost Txn in which an operation is.
type branch uint8

const (
	always branch = iota
	success
	failure
)

// deepest limits the nesting of messages. Keys below it are unknown.
const deepest = 16

var (
	rangeShape  = &shape{key: 1, end: 2}
	putShape    = &shape{key: 1, change: Put}
	deleteShape = &shape{key: 1, end: 2, change: Delete}
	txnShape    = func() *shape {
		txn := &shape{}
		op := &shape{inner: []inner{
			{1, "requestrange", rangeShape, always},
			{2, "requestput", putShape, always},
			{3, "requestdeleterange", deleteShape, always},
			{4, "requesttxn", txn, always},
		}}
		txn.inner = []inner{{1, "compare", &shape{key: 3, end: 64}, always}, {2, "success", op, success}, {3, "failure", op, failure}}
		return txn
	}()
	watchShape = &shape{inner: []inner{{watchCreate, "createrequest", rangeShape, always}}}
)

// The fields of a WatchRequest.
const watchCreate, watchCancel, watchProgress = 1, 2, 3

var (
	txnCall    = policy.CallOf(etcdserverpb.KV_Txn_FullMethodName)
	deleteCall = policy.CallOf(etcdserverpb.KV_DeleteRange_FullMethodName)
	alarmCall  = policy.CallOf(etcdserverpb.Maintenance_Alarm_FullMethodName)
)

// shapes contains the request of each call that has keys.
var shapes = func() (all [policy.NumCalls]*shape) {
	leader := func(change Change) *shape {
		return &shape{inner: []inner{{1, "leader", &shape{key: 2, change: change}, always}}}
	}
	for method, s := range map[string]*shape{
		"/etcdserverpb.KV/Range":          rangeShape,
		"/etcdserverpb.KV/RangeStream":    rangeShape,
		"/etcdserverpb.KV/Put":            putShape,
		"/etcdserverpb.KV/DeleteRange":    deleteShape,
		"/etcdserverpb.KV/Txn":            txnShape,
		"/etcdserverpb.Watch/Watch":       watchShape,
		"/v3lockpb.Lock/Lock":             {key: 1, isName: true, change: Put},
		"/v3lockpb.Lock/Unlock":           {key: 1, change: Delete},
		"/v3electionpb.Election/Campaign": {key: 1, isName: true, change: Put},
		"/v3electionpb.Election/Proclaim": leader(Put),
		"/v3electionpb.Election/Leader":   {key: 1, isName: true},
		"/v3electionpb.Election/Observe":  {key: 1, isName: true},
		"/v3electionpb.Election/Resign":   leader(Delete),
	} {
		all[policy.CallOf(method)] = s
	}
	return all
}()

// addFrom adds the key of a message with this shape.
func (k *Keys) addFrom(s *shape, in branch, start, end []byte) {
	next := key{start: start, end: end}
	if s.isName && len(start) > 0 {
		next.start, next.end = dir(start)
	}
	if in != failure {
		next.then = s.change
	}
	if in != success {
		next.otherwise = s.change
	}
	k.add(next)
}
