package traffic

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"etcdops/proxy/policy"
	"etcdops/proxy/stats"
)

const secret = "the-secret-value"

var (
	rangeCall = policy.CallOf(pb.KV_Range_FullMethodName)
	watchCall = policy.CallOf(pb.Watch_Watch_FullMethodName)
)

func callNamed(method string) policy.Call {
	for c := range policy.Call(policy.NumCalls) {
		if strings.HasSuffix(c.String(), "/"+method) {
			return c
		}
	}
	panic(method)
}

func framed(m proto.Message) []byte {
	wire, _ := proto.Marshal(m)
	return append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(wire))), wire...)
}

// asJSON returns a message in both styles of names: rangeEnd and range_end.
func asJSON(m proto.Message) [][]byte {
	camel, _ := protojson.Marshal(m)
	snake, _ := protojson.MarshalOptions{UseProtoNames: true, EmitUnpopulated: true}.Marshal(m)
	return [][]byte{camel, snake}
}

// summary writes each key as START..END=THEN/OTHERWISE. "+N" counts further keys, and "?" means that some are unknown.
func summary(k *Keys) string {
	var words []string
	for _, key := range k.list {
		word := string(key.start)
		if len(key.end) > 0 {
			word += ".." + string(key.end)
		}
		if names := []string{"", "put", "delete", "both"}; key.then|key.otherwise != 0 {
			word += "=" + names[key.then] + "/" + names[key.otherwise]
		}
		words = append(words, word)
	}
	if k.more > 0 {
		words = append(words, fmt.Sprint("+", k.more))
	}
	if !k.complete {
		words = append(words, "?")
	}
	return strings.Join(words, " ")
}

type ops = []*pb.RequestOp

func get(key, end string) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: []byte(key), RangeEnd: []byte(end), Limit: 9}}}
}

func put(key string) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: []byte(key), Value: []byte(secret), Lease: 7}}}
}

func del(key, end string) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: &pb.DeleteRangeRequest{Key: []byte(key), RangeEnd: []byte(end)}}}
}

func nested(txn *pb.TxnRequest) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestTxn{RequestTxn: txn}}
}

func compare(key, end string) []*pb.Compare {
	return []*pb.Compare{{Key: []byte(key), RangeEnd: []byte(end), Target: pb.Compare_VALUE, TargetUnion: &pb.Compare_Value{Value: []byte(secret)}}}
}

func create(key, end string) *pb.WatchRequest {
	return &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: []byte(key), RangeEnd: []byte(end), PrevKv: true}}}
}

var leader = &v3electionpb.LeaderKey{Name: []byte("/e"), Key: []byte("/e/1"), Rev: 3, Lease: 1}

var examples = []struct {
	method  string
	request proto.Message
	want    string
}{
	{"Range", get("/a", "").GetRequestRange(), "/a"},
	{"Range", get("\xfb\xff\xfe", "\xff").GetRequestRange(), "\xfb\xff\xfe..\xff"},
	{"RangeStream", get("/a", "/b").GetRequestRange(), "/a../b"},
	{"Put", put("/a").GetRequestPut(), "/a=put/put"},
	{"DeleteRange", del("/a", "/b").GetRequestDeleteRange(), "/a../b=delete/delete"},
	{"Txn", &pb.TxnRequest{}, ""},
	{"Txn", &pb.TxnRequest{Compare: compare("/a", "/b"), Success: ops{put("/c"), get("/d", "/e")}, Failure: ops{del("/f", "/g")}}, "/a../b /c=put/ /d../e /f../g=/delete"},
	{"Txn", &pb.TxnRequest{Compare: compare("/a", ""), Success: ops{put("/a"), del("/a", "")}, Failure: ops{get("/a", ""), get("/a", "/b")}}, "/a=both/ /a../b"},
	{"Txn", &pb.TxnRequest{Failure: ops{nested(&pb.TxnRequest{Compare: compare("/a", ""), Success: ops{put("/b")}, Failure: ops{del("/c", "")}})}}, "/a /b=/put /c=/delete"},
	{"Watch", create("/a", "/b"), "/a../b"},
	{"Lock", &v3lockpb.LockRequest{Name: []byte("/l"), Lease: 1}, "/l/../l0=put/put"},
	{"Unlock", &v3lockpb.UnlockRequest{Key: []byte("/l/1")}, "/l/1=delete/delete"},
	{"Campaign", &v3electionpb.CampaignRequest{Name: []byte("/e"), Lease: 1, Value: []byte(secret)}, "/e/../e0=put/put"},
	{"Proclaim", &v3electionpb.ProclaimRequest{Leader: leader, Value: []byte(secret)}, "/e/1=put/put"},
	{"Leader", &v3electionpb.LeaderRequest{Name: []byte("/e")}, "/e/../e0"},
	{"Observe", &v3electionpb.LeaderRequest{Name: []byte("/e")}, "/e/../e0"},
	{"Resign", &v3electionpb.ResignRequest{Leader: leader}, "/e/1=delete/delete"},
}

// readAll returns the summary of a request's keys, which must be the same for gRPC and JSON.
func readAll(t *testing.T, call policy.Call, m proto.Message) string {
	t.Helper()
	var k Keys
	k.ReadGRPC(call, framed(m))
	want := summary(&k)
	for _, body := range asJSON(m) {
		if k.ReadHTTP(call, "POST", "/v3/x", body); summary(&k) != want {
			t.Errorf("%s has the keys %q, but %q in gRPC", body, summary(&k), want)
		}
	}
	return want
}

func TestKeys(t *testing.T) {
	var tested [policy.NumCalls]bool
	for _, e := range examples {
		call := callNamed(e.method)
		tested[call] = true
		if got := readAll(t, call, e.request); got != e.want {
			t.Errorf("%s: got %q, want %q", call, got, e.want)
		}
	}
	for call, s := range shapes {
		if s != nil && !tested[call] {
			t.Errorf("%s has no example", policy.Call(call))
		}
	}
}

func TestEachCallWithKeysHasAShape(t *testing.T) {
	for call := range policy.Call(policy.NumCalls) {
		if call == 0 || strings.HasPrefix(call.String(), "grpc.") || strings.Contains(call.String(), ".Auth/") { // a role's ranges aren't accessed
			continue
		}
		method, err := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(strings.ReplaceAll(call.String(), "/", ".")))
		if err != nil {
			t.Fatalf("%s: %v", call, err)
		}
		if want := hasKey(method.(protoreflect.MethodDescriptor).Input(), 3); want != (shapes[call] != nil) {
			t.Errorf("%s: has keys: %v, has a shape: %v", call, want, !want)
		}
	}
}

func hasKey(m protoreflect.MessageDescriptor, depth int) bool {
	for i := range m.Fields().Len() {
		f := m.Fields().Get(i)
		if f.Kind() == protoreflect.BytesKind && (f.Name() == "key" || f.Name() == "name") || f.Message() != nil && depth > 0 && hasKey(f.Message(), depth-1) {
			return true
		}
	}
	return false
}

func TestLimitsOnKeys(t *testing.T) {
	var many, long ops
	deep := &pb.TxnRequest{Success: ops{put("/deep")}}
	for i := range maxKeys + 2 {
		many = append(many, get(fmt.Sprint(i), ""))
	}
	for i := range 20 {
		long = append(long, get(fmt.Sprint(i, strings.Repeat("k", 2*MaxKeyLen)), ""))
		deep = &pb.TxnRequest{Success: ops{nested(deep)}}
	}
	for name, c := range map[string]struct {
		txn   *pb.TxnRequest
		words int
		end   string
	}{
		"many": {&pb.TxnRequest{Success: many}, maxKeys + 1, " 127 +2"},
		"long": {&pb.TxnRequest{Success: long}, 18, " 16" + strings.Repeat("k", MaxKeyLen-2) + " +3"},
		"deep": {deep, 1, "?"},
	} {
		if got := readAll(t, txnCall, c.txn); len(strings.Fields(got)) != c.words || !strings.HasSuffix(got, c.end) {
			t.Errorf("%s: got %q", name, got)
		}
	}
}

// Part of a request never yields part of a key, and never passes for the whole request if a key or a range's end is missing.
func TestTruncatedRequests(t *testing.T) {
	for _, e := range examples {
		call := callNamed(e.method)
		var whole, k Keys
		whole.ReadGRPC(call, framed(e.request))
		for i, body := range append(asJSON(e.request), framed(e.request)) {
			for n := range body {
				if k.ReadHTTP(call, "POST", "/v3/x", body[:n]); i == 2 {
					k.ReadGRPC(call, body[:n])
				}
				invented := slices.ContainsFunc(k.list, func(a key) bool {
					return !slices.ContainsFunc(whole.list, func(b key) bool { return slices.Equal(a.start, b.start) })
				})
				if invented || k.complete && summary(&k) != e.want {
					t.Errorf("%s: %q has the keys %q", call, body[:n], summary(&k))
				}
			}
		}
	}
}

func TestPartlyReadableGRPC(t *testing.T) {
	var k Keys
	call, body := callNamed("Put"), framed(put("/a").GetRequestPut())
	if k.ReadGRPC(call, body[:len(body)-8]); summary(&k) != "/a=put/put" {
		t.Errorf("with half of the value: %q", summary(&k))
	}
	body[0] = 1
	if k.ReadGRPC(call, body); summary(&k) != "?" {
		t.Errorf("compressed: %q", summary(&k))
	}
}

func TestHTTPKeys(t *testing.T) {
	for _, c := range []struct{ method, target, body, want string }{
		{"GET", "/v2/keys", "", "/"},
		{"GET", "/v2/keys/a%20b//c/?recursive=true", "", "/a b/c/../a b/c0"},
		{"PUT", "/v2/keys/a?value=" + secret, "value=" + secret, "/a=put/"},
		{"POST", "/v2/keys/a", "", "/a=put/"},
		{"DELETE", "/v2/keys/a?recursive=True", "", "/a/../a0=delete/"},
		{"DELETE", "/v2/keys/a?recursive=false", "", "/a=delete/"},
		{"POST", "/v3/kv/range", `{"key":"-__-","range_end":"/w"}`, "\xfb\xff\xfe..\xff"},
		{"POST", "/v3/watch", `{"create_request":{"key":"YQ=="}}`, "a"},
		{"POST", "/v3/kv/range", `{"key":5}`, "?"},
		{"POST", "/v3/kv/range", "", "?"},
	} {
		var k Keys
		if k.ReadHTTP(policy.CallAt(c.target), c.method, c.target, []byte(c.body)); summary(&k) != c.want {
			t.Errorf("%+v: got %q", c, summary(&k))
		}
	}
}

func TestKeysInLongJSON(t *testing.T) {
	const key = `"key":"L2E="`
	value := func(n int) string { return `"value":"` + strings.Repeat("A", n) + `"` }
	exactly := bodyStart - len(`{"value":"",`+key)
	for name, c := range map[string]struct{ method, body, want string }{
		"before the value":   {"Put", "{" + key + "," + value(bodyStart) + "}", "/a=put/put"},
		"after the value":    {"Put", "{" + value(exactly) + "," + key + "}", "/a=put/put"},
		"one byte too late":  {"Put", "{" + value(exactly+1) + "," + key + "}", "?"},
		"in a Txn":           {"Txn", `{"success":[{"request_put":{` + key + "," + value(bodyStart) + "}}]}", "/a=put/ ?"},
		"in another message": {"Proclaim", `{"leader":{` + key + "}," + value(bodyStart) + "}", "/a=put/put"},
	} {
		var k Keys
		if k.ReadHTTP(callNamed(c.method), "POST", "/v3/x", []byte(c.body)); summary(&k) != c.want {
			t.Errorf("%s: got %q, want %q", name, summary(&k), c.want)
		}
	}
}

// Part of a response may leave the branch unknown, but it never shows the wrong one.
func TestElse(t *testing.T) {
	header := &pb.ResponseHeader{ClusterId: 1 << 60, MemberId: 2, Revision: 3, RaftTerm: 4}
	inner := []*pb.ResponseOp{{Response: &pb.ResponseOp_ResponseTxn{ResponseTxn: &pb.TxnResponse{Succeeded: true}}}}
	for _, res := range []*pb.TxnResponse{
		{Header: header},
		{Header: header, Responses: inner},
		{Header: header, Succeeded: true},
		{Header: header, Succeeded: true, Responses: inner},
	} {
		for i, isElse := range []func(policy.Call, []byte) bool{GRPCElse, JSONElse} {
			body := [][]byte{framed(res), asJSON(res)[0]}[i]
			if isElse(txnCall, body) == res.Succeeded || isElse(rangeCall, body) {
				t.Errorf("wrong branch for %q", body)
			}
			for n := range body {
				if res.Succeeded && isElse(txnCall, body[:n]) {
					t.Errorf("wrong branch for the start %q", body[:n])
				}
			}
		}
	}
}

func FuzzKeys(f *testing.F) {
	for _, e := range examples {
		f.Add(uint8(callNamed(e.method)), framed(e.request))
		f.Add(uint8(callNamed(e.method)), asJSON(e.request)[0])
	}
	f.Fuzz(func(t *testing.T, n uint8, body []byte) {
		call := policy.Call(int(n) % policy.NumCalls)
		var keys [3]Keys
		keys[0].ReadGRPC(call, body)
		keys[1].ReadHTTP(call, "POST", "/v3/maintenance/alarm", body) // only Alarm looks at its path
		keys[2].ReadHTTP(0, "PUT", "/v2/keys"+string(body), nil)
		for _, k := range keys {
			if len(k.list) > maxKeys || len(k.memory) > keysLimit+2*MaxKeyLen {
				t.Errorf("%d keys in %d bytes", len(k.list), len(k.memory))
			}
		}
		cut := min(int(n), len(body))
		tunnel := WebSocket{Stream: new(Tap).BeginStream(nil, stats.JSON, watchCall)}
		tunnel.Write(body)
		tunnel.Stream.Receive(body, "")
		if whole, split := watched(body), watched(body[:cut], body[cut:]); whole != split || len(whole) > grpcStart {
			t.Errorf("watches: %q, but %q in two parts", whole, split)
		}
	})
}
