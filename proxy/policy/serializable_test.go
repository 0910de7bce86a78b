package policy

import (
	"testing"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
)

func TestIsSerializable(t *testing.T) {
	const local = `{"request_range":{"key":"eA==","serializable": true}}`
	txn, put := CallAt("/v3/kv/txn"), CallAt("/v3/kv/put")
	for text, want := range map[string]bool{
		`{"success":[` + local + `]}`: true,
		`{"compare":[{"key":"eA=="}],"success":[` + local + `],"failure":[` + local + `]}`: true,
		`{"success":[` + local + `,{"requestRange":{"key":"OAE="}}]}`:                      false,
		`{"success":[` + local + `],"failure":[{"request_put":{"key":"eA=="}}]}`:           false,
		`{"success":[{"request_range":{"serializable":false}}]}`:                           false,
		`{"success":[{"request_txn":{"success":[` + local + `]}}]}`:                        false,
	} {
		var request etcdserverpb.TxnRequest
		if err := protojson.Unmarshal([]byte(text), &request); err != nil {
			t.Fatal(err)
		}
		body, _ := proto.MarshalOptions{}.MarshalAppend(make([]byte, 5), &request)
		if IsSerializableGRPC(txn, body) != want || IsSerializableJSON(txn, []byte(text)) != want {
			t.Errorf("%s: want %v", text, want)
		}
		if IsSerializableGRPC(txn, body[:len(body)-1]) || IsSerializableGRPC(put, body) || IsSerializableJSON(put, []byte(text)) {
			t.Errorf("%s counts although it is truncated, or no Txn", text)
		}
	}
}
