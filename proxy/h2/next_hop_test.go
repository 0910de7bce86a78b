package h2

import (
	"slices"
	"strings"
	"testing"

	"golang.org/x/net/http2"

	"etcdops/scripts/testkit/testnet"
	"etcdops/scripts/testkit/wait"
)

// A call has the name of the member that gets it, also when it is sent again to another one.
func TestCallsAreAddressedToEachMember(t *testing.T) {
	for name, address := range map[string][]string{
		"a name":          {":scheme", "http", ":authority", "proxy.example:2379"},
		"TLS":             {":scheme", "https", ":authority", "localhost"},
		"host beside it":  {":scheme", "http", ":authority", "a", "host", "b"},
		"host instead":    {":scheme", "http", "host", "b", "host", "c"},
		"without any one": {":scheme", "http"},
	} {
		testnet.SimulateCase(t, name, func(t *testing.T) {
			arrived := make(chan string, 2)
			refuse := func(m *fakeMember, p *peer) {
				for f := p.next(); f != nil; f = p.next() {
					if h, ok := f.(*http2.MetaHeadersFrame); ok {
						arrived <- h.PseudoValue("scheme") + "://" + h.PseudoValue("authority") + valueOf(h.Fields, "host") + " at " + m.url
						p.reset(h.StreamID, http2.ErrCodeRefusedStream)
					}
				}
			}
			c := dialRig(t, startRig(t, startMember(t, refuse).url, startMember(t, refuse).url).addr)
			c.Headers(1, true, slices.Concat([]string{":method", "POST", ":path", pathPut}, address, []string{"content-type", "application/grpc"})...)
			first, second := wait.Receive(t, "one member has the call", arrived), wait.Receive(t, "the other member has the call", arrived)
			for _, call := range []string{first, second} {
				if to, at, _ := strings.Cut(call, " at "); to != at || first == second {
					t.Errorf("got %q, then %q", first, second)
				}
			}
		})
	}
}

func TestAddressingDoesNotAllocate(t *testing.T) {
	enc := newEncoder()
	fields := fieldsOf(":method", "POST", ":scheme", "http", ":path", pathPut, ":authority", "x", "content-type", "application/grpc")
	encode := func() { enc.request("https", "m1.example:2379", fields, "") }
	encode()
	if allocs := testing.AllocsPerRun(100, encode); allocs > 0 || enc.buf.Len() != len(fields) {
		t.Errorf("%v allocations, %d bytes", allocs, enc.buf.Len())
	}
}
