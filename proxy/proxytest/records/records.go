// Package records collects what a relay tells the listeners of package traffic.
package records

import (
	"bytes"
	"fmt"
	"io"
	"testing"

	"etcdops/proxy/socket"
	"etcdops/proxy/traffic"
)

type noClients struct{}

func (noClients) Clients() []*socket.Conn { return nil }

// Listen begins to listen. stop returns a line for each request that has ended: its call, key, result and member.
func Listen(t *testing.T, tap *traffic.Tap) (stop func() []string) {
	t.Helper()
	l, err := tap.Listen(traffic.Filter{}, noClients{})
	if err != nil {
		t.Fatal(err)
	}
	return func() (lines []string) {
		t.Helper()
		l.Close()
		var sent bytes.Buffer
		if err := l.Send(t.Context(), &sent); err != nil {
			t.Fatal(err)
		}
		for reader := traffic.NewReader(&sent); ; {
			switch r, err := reader.Next(); {
			case err == io.EOF:
				return lines
			case err != nil:
				t.Fatal(err)
			case r.Kind == traffic.Ended:
				change := map[traffic.Change]string{traffic.Put: "=put", traffic.Delete: "=delete"}[r.Change]
				lines = append(lines, fmt.Sprintf("%s [%s%s] %s [%s]", r.Call, r.Key, change, r.Result, r.Member))
			}
		}
	}
}
