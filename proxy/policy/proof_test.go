package policy

import (
	"fmt"
	"slices"
	"testing"

	"google.golang.org/grpc/codes"
)

func TestProposals(t *testing.T) {
	var got []string
	for c := range Call(NumCalls) {
		if c.IsProposal() {
			got = append(got, c.String())
		}
	}
	want := []string{
		"etcdserverpb.KV/Put", "etcdserverpb.KV/DeleteRange", "etcdserverpb.KV/Txn", "etcdserverpb.KV/Compact",
		"etcdserverpb.Lease/LeaseGrant", "etcdserverpb.Lease/LeaseRevoke", "etcdserverpb.Auth/Authenticate",
		"v3lockpb.Lock/Unlock", "v3electionpb.Election/Proclaim", "v3electionpb.Election/Resign",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %v", got)
	}
}

func TestProofs(t *testing.T) {
	const dial = `connection error: desc = "transport: Error while dialing: dial tcp"`
	for _, c := range []struct {
		path           string
		code           codes.Code
		message        string
		isGRPC, isJSON bool
	}{
		{"/kv/put", codes.Unknown, "raft proposal dropped", true, true},
		{"/kv/range", codes.Unavailable, "etcdserver: leader changed", true, true},
		{"/kv/put", codes.Unavailable, dial, false, true},
		{"/kv/put", codes.Unavailable, "raft proposal dropped", false, false},
		{"/kv/put", codes.Unknown, "raft proposal dropped!", false, false},
		{"/kv/put", codes.Unavailable, `connection error: desc = "error reading from server: EOF"`, false, false},
		{"/lock/lock", codes.Unknown, "raft proposal dropped", false, false},
		{"/lock/unlock", codes.Unknown, "raft proposal dropped", false, false},
		{"/election/proclaim", codes.Unknown, "raft proposal dropped", false, false},
		{"/election/resign", codes.Unavailable, "etcdserver: no leader", false, false},
		{"/election/campaign", codes.Unavailable, "etcdserver: no leader", false, false},
		{"/election/leader", codes.Unavailable, "etcdserver: leader changed", false, false},
		{"/watch", codes.Unavailable, "etcdserver: no leader", true, true},
		{"/lease/keepalive", codes.Unavailable, "etcdserver: no leader", true, true},
		{"/election/observe", codes.Unavailable, "etcdserver: no leader", false, false},
		{"/unknown", codes.Unavailable, "etcdserver: no leader", false, false},
	} {
		call := CallAt("/v3" + c.path)
		chunk := fmt.Sprintf("4f\r\n{\"error\":\"x\", \"code\":%d, \"message\":%q}\r\n0\r\n", c.code, c.message)
		if (GRPCProof(call, c.code, c.message) != nil) != c.isGRPC || (JSONProof(call, []byte(chunk)) != nil) != c.isJSON {
			t.Errorf("wrong for %+v", c)
		}
		if JSONProof(call, []byte(chunk[:len(chunk)-7])) != nil {
			t.Errorf("a truncated body is a proof: %+v", c)
		}
	}
}
