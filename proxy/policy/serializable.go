package policy

import (
	"bytes"
	"regexp"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/encoding/protowire"
)

// A member answers a Txn without a leader if all its operations are serializable ranges. These functions only decide
// whether a call waits for a leader, so a wrong result for an unusual request does no harm.

// IsSerializableGRPC reports whether a whole gRPC request is such a Txn.
func IsSerializableGRPC(call Call, body []byte) bool {
	const prefix = 5
	const success, failure, requestRange, serializable = 2, 3, 1, 7 // fields of TxnRequest, RequestOp and RangeRequest
	if calls[call].method != etcdserverpb.KV_Txn_FullMethodName || len(body) < prefix || body[0] != 0 {
		return false
	}
	for wire := body[prefix:]; len(wire) > 0; {
		number, _, size := protowire.ConsumeField(wire)
		if size < 0 {
			return false
		}
		if number == success || number == failure {
			flag := fieldValue(fieldValue(fieldValue(wire, number), requestRange), serializable)
			if isSet, _ := protowire.ConsumeVarint(flag); isSet == 0 {
				return false
			}
		}
		wire = wire[size:]
	}
	return true
}

// fieldValue returns the first value of a field, without its length; or nil.
func fieldValue(wire []byte, want protowire.Number) []byte {
	for {
		number, kind, size := protowire.ConsumeField(wire)
		if size < 0 {
			return nil
		}
		if number == want {
			value := wire[protowire.SizeTag(number):size]
			if kind == protowire.BytesType {
				value, _ = protowire.ConsumeBytes(value)
			}
			return value
		}
		wire = wire[size:]
	}
}

var jsonSerializable = regexp.MustCompile(`"serializable"\s*:\s*true`)

// IsSerializableJSON does the same for the JSON gateway, in which the name of each operation begins with "request".
func IsSerializableJSON(call Call, body []byte) bool {
	if calls[call].method != etcdserverpb.KV_Txn_FullMethodName {
		return false
	}
	ranges := len(jsonSerializable.FindAllIndex(body, -1))
	return ranges > 0 && ranges == bytes.Count(body, []byte(`"request`))
}
