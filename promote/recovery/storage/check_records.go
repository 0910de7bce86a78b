package storage

import (
	"bytes"
	"encoding/json"

	"github.com/coreos/go-semver/semver"
	bolt "go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/authpb"
	"go.etcd.io/etcd/client/pkg/v3/types"
	"go.etcd.io/etcd/server/v3/etcdserver/version"
	"go.etcd.io/etcd/server/v3/lease/leasepb"
	"go.etcd.io/etcd/server/v3/storage/schema"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// walkBackwards visits each record of a bucket, until one is damaged or out of order.
func walkBackwards(bucket *bolt.Bucket, visit func(key, value []byte) (isValid bool)) error {
	var later []byte
	cursor := bucket.Cursor()
	for key, value := cursor.Last(); key != nil; key, value = cursor.Prev() {
		isOutOfOrder := later != nil && bytes.Compare(key, later) >= 0
		isBucket := value == nil // etcd has no nested buckets
		if len(key) == 0 || isOutOfOrder || isBucket || !visit(key, value) {
			return errUnreadable
		}
		later = key
	}
	return nil
}

// isValidRecord reports whether etcd can decode a record that isn't a key's. It panics at its start otherwise
// (server/storage/schema).
func (db *database) isValidRecord(bucket, key, value []byte) bool {
	const numberSize = 8
	is := func(name []byte) bool { return bytes.Equal(key, name) }

	switch string(bucket) {
	case schema.Lease.String():
		return len(key) == numberSize && isValidMessage(value, new(leasepb.Lease).ProtoReflect().Descriptor())
	case schema.Members.String(), schema.MembersRemoved.String():
		_, err := types.IDFromString(string(key))
		return err == nil
	case schema.AuthUsers.String():
		needsUTF8 := db.format != "" && db.format != "3.6" // earlier versions accept any bytes in the name of a role
		return isValidMessage(value, new(authpb.User).ProtoReflect().Descriptor()) && (!needsUTF8 || proto.Unmarshal(value, new(authpb.User)) == nil)
	case schema.AuthRoles.String():
		return isValidMessage(value, new(authpb.Role).ProtoReflect().Descriptor())
	}

	switch {
	case is(schema.MetaTermKeyName), is(schema.AuthRevisionKeyName):
		return len(value) == numberSize
	case is(schema.MetaConfStateName):
		return json.Unmarshal(value, new(raftpb.ConfState)) == nil
	case is(schema.ClusterDowngradeKeyName):
		return json.Unmarshal(value, new(version.DowngradeInfo)) == nil
	case is(schema.ClusterClusterVersionKeyName), is(schema.MetaStorageVersionName):
		v, err := semver.NewVersion(string(value))
		return err == nil && v.Major >= 3
	}
	return true
}

// isValidMessage reports whether each version of etcd can decode a protobuf message. proto.Unmarshal accepts a field of the
// wrong type, unlike etcd before 3.7.
func isValidMessage(encoded []byte, kind protoreflect.MessageDescriptor) bool {
	for len(encoded) > 0 {
		number, wireType, size := protowire.ConsumeField(encoded)
		if size < 0 || !number.IsValid() {
			return false
		}
		content := encoded[protowire.SizeTag(number):size]
		encoded = encoded[size:]
		if wireType == protowire.BytesType {
			content, _ = protowire.ConsumeBytes(content)
		}

		// A later version may add fields.
		if field := kind.Fields().ByNumber(number); field != nil && !isValidField(field, wireType, content) {
			return false
		}
	}
	return true
}

func isValidField(field protoreflect.FieldDescriptor, wireType protowire.Type, content []byte) bool {
	hasLength := wireType == protowire.BytesType
	switch field.Kind() {
	case protoreflect.BytesKind, protoreflect.StringKind:
		return hasLength
	case protoreflect.MessageKind:
		return hasLength && isValidMessage(content, field.Message())
	default: // etcd's records have no other numbers than varints
		return wireType == protowire.VarintType
	}
}
