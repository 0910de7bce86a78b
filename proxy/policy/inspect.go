package policy

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
)

const (
	// InspectLimit is the maximum size of a request that can be inspected, in bytes: etcd's own limit with its gRPC
	// overhead (etcd 3.7, embed.DefaultMaxRequestBytes and v3rpc's grpcOverheadBytes).
	InspectLimit = 1536<<10 + 512<<10

	inspectDepth = 32 // the maximum nesting depth of messages
)

// readMessages are the types of nested messages that change nothing. Any other type is refused.
var readMessages = map[protoreflect.FullName]bool{
	"etcdserverpb.TxnRequest":   true,
	"etcdserverpb.Compare":      true,
	"etcdserverpb.RequestOp":    true,
	"etcdserverpb.RangeRequest": true,
}

var (
	errTooDeep     = fmt.Errorf("it is nested deeper than %d", inspectDepth)
	errNotReadable = errors.New("it can't be parsed")
	errAction      = errors.New("its action is not GET")
)

// inspectField returns an error if the field's message may change something.
func inspectField(field protoreflect.FieldDescriptor) error {
	if !readMessages[field.Message().FullName()] {
		return fmt.Errorf("it has a %s", field.Name())
	}
	return nil
}

// isAction reports whether the field is the one that makes an alarm request a read or a write.
func isAction(field protoreflect.FieldDescriptor) bool {
	return field.FullName() == "etcdserverpb.AlarmRequest.action"
}

// InspectGRPC returns the reason why a read-only proxy refuses the body of an inspected call, or ""
// if the body contains only reads. The body must be one uncompressed message after its prefix
// (grpc.io, PROTOCOL-HTTP2.md). Unknown fields, and fields with a wrong type, are refused.
func InspectGRPC(fullMethod string, body []byte) (refusal string) {
	const prefix = 5
	switch {
	case len(body) < prefix:
		return fullMethod + " without a message is refused: this endpoint is read-only"
	case body[0] != 0:
		return fullMethod + " with a compressed message is refused: this endpoint is read-only and can't inspect it"
	case uint64(binary.BigEndian.Uint32(body[1:])) != uint64(len(body)-prefix):
		return fullMethod + " without exactly one message is refused: this endpoint is read-only"
	}
	if err := inspectWire(calls[CallOf(fullMethod)].request.ProtoReflect().Descriptor(), body[prefix:], inspectDepth); err != nil {
		return fmt.Sprintf("%s is refused because %v: this endpoint is read-only", fullMethod, err)
	}
	return ""
}

// inspectWire scans a message instead of decoding it, because decoding can take 30 times its size in memory.
func inspectWire(message protoreflect.MessageDescriptor, wire []byte, depth int) error {
	if depth == 0 {
		return errTooDeep
	}

	for len(wire) > 0 {
		number, kind, size := protowire.ConsumeTag(wire)
		if size < 0 {
			return errNotReadable
		}
		wire = wire[size:]
		field := message.Fields().ByNumber(number)
		if field == nil {
			return fmt.Errorf("it has an unknown field %d in a %s", number, message.Name())
		}

		want := protowire.VarintType // for all fields except these:
		switch field.Kind() {
		case protoreflect.MessageKind, protoreflect.BytesKind, protoreflect.StringKind:
			want = protowire.BytesType
		}
		if size = protowire.ConsumeFieldValue(number, kind, wire); size < 0 || kind != want {
			return errNotReadable
		}
		value := wire[:size]
		wire = wire[size:]

		if field.Kind() == protoreflect.MessageKind {
			inner, _ := protowire.ConsumeBytes(value)
			err := inspectField(field)
			if err == nil {
				err = inspectWire(field.Message(), inner, depth-1)
			}
			if err != nil {
				return err
			}
		} else if action, _ := protowire.ConsumeVarint(value); isAction(field) && action != 0 {
			return errAction
		}
	}
	return nil
}

// InspectJSON does the same as InspectGRPC for the JSON gateway. The body must be one JSON object
// with the message's field names as keys, in snake_case or camelCase. Unknown or repeated keys, and
// two fields of one oneof, are refused, because JSON parsers differ in which of them they ignore.
func InspectJSON(path string, body []byte) (refusal string) {
	decoder := json.NewDecoder(bytes.NewReader(body))
	decoder.UseNumber()
	err := inspectJSON(calls[CallAt(path)].request.ProtoReflect().Descriptor(), false, decoder, inspectDepth)
	if err == nil {
		if _, end := decoder.Token(); !errors.Is(end, io.EOF) {
			err = errors.New("there is more data after the JSON object")
		}
	}
	if err != nil {
		return fmt.Sprintf("POST %s is refused because %v: this endpoint is read-only", path, err)
	}
	return ""
}

func inspectJSON(message protoreflect.MessageDescriptor, isList bool, decoder *json.Decoder, depth int) error {
	token, err := decoder.Token()
	switch {
	case depth == 0:
		return errTooDeep
	case err != nil || isList != (token == json.Delim('[')) || (!isList && token != json.Delim('{')):
		return errNotReadable
	}

	seen := map[protoreflect.Descriptor]bool{}
	for decoder.More() {
		if isList {
			err = inspectJSON(message, false, decoder, depth)
		} else {
			err = inspectKey(message, seen, decoder, depth)
		}
		if err != nil {
			return err
		}
	}

	if _, err = decoder.Token(); err != nil {
		return errNotReadable
	}
	return nil
}

// inspectKey inspects a key and its value, and adds the key's field and its oneof to seen.
func inspectKey(message protoreflect.MessageDescriptor, seen map[protoreflect.Descriptor]bool, decoder *json.Decoder, depth int) error {
	token, _ := decoder.Token()
	key, isKey := token.(string)
	if !isKey {
		return errNotReadable
	}

	field := message.Fields().ByJSONName(key)
	if field == nil {
		field = message.Fields().ByTextName(key)
	}
	if field == nil {
		return fmt.Errorf("it has an unknown key %.40q in a %s", key, message.Name())
	}

	oneof := field.ContainingOneof()
	if seen[field] || (oneof != nil && seen[oneof]) {
		return fmt.Errorf("it repeats the key %.40q, or sets two fields of one oneof", key)
	}
	seen[field], seen[oneof] = true, true

	if field.Kind() == protoreflect.MessageKind {
		if err := inspectField(field); err != nil {
			return err
		}
		return inspectJSON(field.Message(), field.IsList(), decoder, depth-1)
	}

	value, _ := decoder.Token()
	if _, isDelim := value.(json.Delim); isDelim || value == nil {
		return errNotReadable
	}
	if isAction(field) && value != "GET" && value != json.Number("0") {
		return errAction
	}
	return nil
}
