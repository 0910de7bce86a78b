package h2

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"golang.org/x/net/http2/hpack"
)

// The encoder's cache must never change what the peer decodes.
func TestEncoderOutputIsDecoded(t *testing.T) {
	t.Parallel()
	names := []string{":path", "content-type", "user-agent", "x-a", "x-b", "token", "grpc-timeout", "te", "a-name-of-some-length"}
	for seed := range uint64(50) {
		rnd := rand.New(rand.NewPCG(seed, 1))
		enc := newEncoder()
		var got []hpack.HeaderField
		dec := hpack.NewDecoder(tableSize, func(f hpack.HeaderField) { got = append(got, f) })
		for range 300 {
			if rnd.IntN(40) == 0 {
				size := uint32(rnd.IntN(2 * tableSize))
				enc.limit(size)
				dec.SetAllowedMaxDynamicTableSize(tableSize)
			}
			var list []hpack.HeaderField
			for range rnd.IntN(8) {
				name := names[rnd.IntN(len(names))]
				long := rnd.IntN(3) * rnd.IntN(200)
				list = append(list, hpack.HeaderField{Name: name, Value: fmt.Sprintf("%0*d", long, rnd.IntN(4)), Sensitive: rnd.IntN(20) == 0})
			}
			got = nil
			if _, err := dec.Write(enc.block(list, "")); err != nil {
				t.Fatalf("seed %d: %v", seed, err)
			}
			if err := dec.Close(); err != nil {
				t.Fatalf("seed %d: %v", seed, err)
			}
			same := func(a, b hpack.HeaderField) bool { return a.Name == b.Name && a.Value == b.Value }
			if !slices.EqualFunc(got, list, same) {
				t.Fatalf("seed %d: wrote %v, read %v", seed, list, got)
			}
			for _, f := range got {
				if slices.Contains(neverIndexed, f.Name) && !f.Sensitive {
					t.Fatalf("%s may be indexed", f.Name)
				}
			}
		}
	}
}

// A repeated list is encoded from the cache, until the table size changes.
func TestEncoderCache(t *testing.T) {
	enc := newEncoder()
	list := fieldsOf(":method", "POST", ":path", "/etcdserverpb.KV/Range", "user-agent", "grpc-go", "token", "secret", "te", "trailers")
	enc.block(list, "")
	size := len(enc.block(list, ""))
	if allocs := testing.AllocsPerRun(100, func() { enc.block(list, "") }); allocs > 0 {
		t.Errorf("%v allocations per list", allocs)
	}
	remembered := 0
	for _, k := range enc.known {
		if k.index != 0 {
			remembered++
		}
	}
	if remembered != 4 { // all fields except the token
		t.Errorf("%d fields are cached", remembered)
	}
	enc.limit(0)
	if again := len(enc.block(list, "")); again <= size {
		t.Errorf("%d bytes without a table, %d with one", again, size)
	}
}

func BenchmarkEncoder(b *testing.B) {
	enc := newEncoder()
	list := fieldsOf(":method", "POST", ":scheme", "http", ":path", "/etcdserverpb.KV/Range", ":authority", "127.0.0.1:2379",
		"content-type", "application/grpc", "user-agent", "grpc-go/1.80.0", "te", "trailers", "grpc-timeout", "4999m", "via", "2 etcdops-0123456789abcdef")
	for b.Loop() {
		enc.block(list, "")
	}
}

// The same bytes stand for other fields once the table has changed.
func TestRepeatedBlocks(t *testing.T) {
	random, rd := rand.New(rand.NewPCG(1, 2)), newReader(nil, nil, 1<<10)
	var block bytes.Buffer
	encoder := hpack.NewEncoder(&block)
	encoder.SetMaxDynamicTableSize(110) // three entries
	for i := range 5000 {
		var fields []hpack.HeaderField
		block.Reset()
		for range random.IntN(3) {
			fields = append(fields, hpack.HeaderField{Name: "a", Value: strconv.Itoa(random.IntN(4))})
			_ = encoder.WriteField(fields[len(fields)-1])
		}
		rd.blockEnd = random.IntN(2) == 0
		if !rd.decode(block.Bytes()) || !slices.Equal(rd.fields, fields) || rd.listSize != 34*len(fields) {
			t.Fatalf("block %d: got %v with size %d, want %v", i, rd.fields, rd.listSize, fields)
		}
	}
}
