package traffic

import (
	"cmp"
	"encoding/binary"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/encoding/protowire"

	"etcdops/proxy/policy"
)

// messagePrefix is the length of what precedes a gRPC message: whether it is compressed, and its length.
const messagePrefix = 5

func messageLength(prefix []byte) int64 { return int64(binary.BigEndian.Uint32(prefix[1:])) }

// ReadGRPC reads the keys in the first message of a body, or in as much of it as there is.
func (k *Keys) ReadGRPC(call policy.Call, body []byte) {
	k.Reset()
	switch s := shapes[call]; {
	case len(body) < messagePrefix || body[0] != 0: // the message is missing or compressed, so its keys stay unknown
	case call == alarmCall:
		k.complete, k.changes = true, policy.InspectGRPC(etcdserverpb.Maintenance_Alarm_FullMethodName, body) != ""
	case s != nil:
		length, rest := messageLength(body), body[messagePrefix:]
		whole := k.readWire(s, always, rest[:min(length, int64(len(rest)))], deepest) && length <= int64(len(rest))
		k.complete = whole || (s.hasOneKey() && len(k.list) > 0)
		k.copyKeys()
	}
}

// readWire scans a message, because decoding would copy its values. It reports whether it has reached the end.
func (k *Keys) readWire(s *shape, in branch, wire []byte, depth int) (whole bool) {
	var start, end []byte
	for whole = depth > 0; whole && len(wire) > 0; {
		var number protowire.Number
		var value []byte
		if k.fields++; k.fields > maxFields {
			return false
		}
		number, value, wire, whole = nextField(wire)

		switch {
		case value == nil: // a number or an invalid field can't be a key
		case number == s.key && whole:
			start = value
		case number == s.end && whole:
			end = value
		}
		for _, field := range s.inner {
			if field.number == number {
				whole = k.readWire(field.shape, cmp.Or(in, field.branch), value, depth-1) && whole
			}
		}
	}

	if s.key != 0 {
		k.addFrom(s, in, start, end)
	}
	return whole
}

// nextField returns the first field of a message. The value is nil unless it has a length. If the field
// is cut off or invalid, whole is false, and value is what there is of it.
func nextField(wire []byte) (number protowire.Number, value, rest []byte, whole bool) {
	number, kind, n := protowire.ConsumeTag(wire)
	if n < 0 || kind == protowire.StartGroupType {
		return 0, nil, nil, false
	}
	wire = wire[n:]
	if kind != protowire.BytesType {
		n = protowire.ConsumeFieldValue(number, kind, wire)
		return number, nil, wire[max(n, 0):], n >= 0
	}
	length, n := protowire.ConsumeVarint(wire)
	if wire = wire[max(n, 0):]; n < 0 || length > uint64(len(wire)) {
		return number, wire, nil, false
	}
	return number, wire[:length], wire[length:], true
}

// GRPCElse reports whether the first data of a response shows that the comparison of a Txn has failed, or that a
// DeleteRange has found no key.
func GRPCElse(call policy.Call, data []byte) bool {
	const header, succeeded = 1, 2 // the second field, "deleted" for DeleteRange, is left out if it is false or 0
	if (call != txnCall && call != deleteCall) || len(data) < messagePrefix || data[0] != 0 {
		return false
	}
	first, _, rest, whole := nextField(data[messagePrefix:])
	second, _, _, _ := nextField(rest)
	mayLackSucceeded := whole && first == header && second != succeeded
	return mayLackSucceeded && (len(rest) > 0 || int64(len(data)-messagePrefix) == messageLength(data))
}
