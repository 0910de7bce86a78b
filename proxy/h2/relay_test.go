package h2

import (
	"maps"
	"slices"
	"testing"

	"etcdops/proxy/policy"
)

func TestOpenCountsByKind(t *testing.T) {
	for path, kind := range map[string]string{
		pathRange:                              "unary",
		"/unknown.Service/Watch":               "unary",
		"/etcdserverpb.Maintenance/Defragment": "unary",
		"/etcdserverpb.Maintenance/Snapshot":   "stream",
		"/etcdserverpb.KV/RangeStream":         "stream",
		"/v3electionpb.Election/Observe":       "stream",
		"/grpc.health.v1.Health/Watch":         "stream",
		pathWatch:                              "watch",
		pathKeepAlive:                          "lease_keepalive",
		"/v3lockpb.Lock/Lock":                  "wait",
		"/v3electionpb.Election/Campaign":      "wait",

		"/grpc.reflection.v1.ServerReflection/ServerReflectionInfo": "stream",
	} {
		cc := &clientConn{conn: &conn{streams: map[uint32]*halfStream{1: {s: &stream{call: policy.CallOf(path)}}}}}
		r := &Relay{clientConns: map[*clientConn]bool{cc: true}}
		if open := r.Open(); !maps.Equal(open, map[string]int64{kind: 1}) || !slices.Contains(Kinds, kind) {
			t.Errorf("%s is counted as %v, want %s of %q", path, open, kind, Kinds)
		}
	}
}
