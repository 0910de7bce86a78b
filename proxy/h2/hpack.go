package h2

import (
	"bytes"
	"slices"
	"strings"

	"golang.org/x/net/http2/hpack"
)

// encoder is the HPACK encoder for one peer (RFC 7541). It caches the encoding of fields that are in a table.
// Most fields are the same in all requests, and searching for them took a tenth of the relay's CPU.
type encoder struct {
	hpack *hpack.Encoder
	buf   bytes.Buffer
	// known is the cache: fields by their position in the header list, with their encoded index.
	// Trailers have their own positions. The cache is cleared when the dynamic table changes.
	known [16]struct {
		field hpack.HeaderField
		index byte // 0 if the entry is empty
	}
}

// reusedBlock is the maximum size of a block whose memory is reused, in bytes.
const reusedBlock = 4 << 10

func newEncoder() *encoder {
	e := &encoder{}
	e.hpack = hpack.NewEncoder(&e.buf)
	e.hpack.SetMaxDynamicTableSizeLimit(tableSize)
	return e
}

// limit sets the size of the dynamic table that the peer allows, in bytes.
func (e *encoder) limit(size uint32) {
	if size = min(size, tableSize); size == e.hpack.MaxDynamicTableSize() {
		return
	}
	// SetMaxDynamicTableSizeLimit never makes the table larger, so set its size, too. Empty the table
	// first: if its size is reduced and then increased, the next block must contain two size updates
	// (RFC 7541 section 4.2), and Go's decoder accepts the second one only if the table is empty.
	e.hpack.SetMaxDynamicTableSize(0)
	e.hpack.SetMaxDynamicTableSizeLimit(size)
	e.hpack.SetMaxDynamicTableSize(size)
	clear(e.known[:])
}

// block encodes a header list. The result is valid until the next call.
func (e *encoder) block(fields []hpack.HeaderField, timeout string) []byte {
	e.begin()
	from := 0
	if len(fields) > 0 && !strings.HasPrefix(fields[0].Name, ":") {
		from = len(e.known) * 3 / 4
	}
	for i, f := range fields {
		e.field(from+i, f, timeout)
	}
	return e.buf.Bytes()
}

// request is like block, but addresses the request to the next hop. The fields don't change, because other
// requests share them, and the request may be sent to another member.
func (e *encoder) request(scheme, authority string, fields []hpack.HeaderField, timeout string) []byte {
	e.begin()
	e.field(0, hpack.HeaderField{Name: ":scheme", Value: scheme}, "")
	e.field(1, hpack.HeaderField{Name: ":authority", Value: authority}, "")
	position := 2
	for _, f := range fields {
		if f.Name != ":scheme" && f.Name != ":authority" && f.Name != "host" {
			e.field(position, f, timeout)
			position++
		}
	}
	return e.buf.Bytes()
}

// begin starts a new block.
func (e *encoder) begin() {
	if e.buf.Reset(); e.buf.Cap() > reusedBlock {
		e.buf = bytes.Buffer{}
	}
}

// field adds a field to the block. If it is timeoutField, timeout replaces its value.
func (e *encoder) field(position int, f hpack.HeaderField, timeout string) {
	if timeout != "" && f.Name == timeoutField {
		f.Value = timeout
	}
	k := &e.known[position%len(e.known)]
	if k.index != 0 && k.field == f {
		e.buf.WriteByte(k.index)
		return
	}
	f.Sensitive = f.Sensitive || (slices.Contains(neverIndexed, f.Name) && f != noUser)
	before := e.buf.Len()
	_ = e.hpack.WriteField(f)                 // writing to a bytes.Buffer never fails
	switch wrote := e.buf.Bytes()[before:]; { // RFC 7541 section 6
	case wrote[0]&0x80 != 0 && len(wrote) == 1: // only a short index
		k.field, k.index = f, wrote[0]
	case wrote[0]&0xc0 == 0x40, wrote[0]&0xe0 == 0x20: // a new table entry, or after a size update
		clear(e.known[:])
	}
}

// neverIndexed are the fields that are secret, or have a different value in each request.
var neverIndexed = []string{"authorization", "token", timeoutField, "content-length"}
